"""A start that is interrupted takes nothing from a damaged log that was durable: no record, no outcome and no consent.

Before each start of a walk, copies of the disk get a start that ends at each of its steps, and then one that completes.
"""

from __future__ import annotations

import contextlib
import copy
import random
from collections.abc import Iterator
from itertools import count

import pytest

from raftkafka.base.errors import ApiError, DiskError
from raftkafka.simulation.disk import KilledMidStep
from tests.storage.log_world import DIRECTORY
from tests.storage.test_holes import STOPS
from tests.storage.test_transactions_with_holes import Walk

BYTES_PER_STEP = 41


class InterruptedWalk(Walk):
    def __init__(self, seed: int, interruption: str) -> None:
        super().__init__(seed)
        self.interruption = interruption
        self.has_reboots = interruption == "power failure" or self.rng.random() < 0.5
        self.former_files: dict[str, bytes] = {}

    def stop(self, how: str) -> None:
        if self.has_reboots or self.rng.random() < 0.5:  # After a reboot, only the checkpoints show which records were durable.
            self.world.flush()
        super().stop(how)
        if how == "stopped" and self.has_reboots and self.rng.random() < 0.5:
            self.world.disk.crash(self.rng)  # This is a reboot, because the shutdown has made everything durable.

    def damage_segment(self) -> None:
        """Stops the broker, removes or shortens a segment, and starts it."""
        rng, disk = self.rng, self.world.disk
        paths = [path for path in disk.files_in(DIRECTORY) if path.endswith(".log")]
        self.stop(rng.choice(STOPS))
        if paths:
            path = rng.choice(paths)
            stem = path.removesuffix("log")
            self.former_files = {each: disk.read_file(each) for each in disk.files_in(DIRECTORY) if each.startswith(stem)}
            if rng.random() < 0.3:
                disk.shorten_externally(path, rng.randint(0, len(self.former_files[path])))
            else:
                for each in rng.choice(([path], self.former_files)):
                    disk.remove_externally(each)
        self.restart()

    def remove_derived_files(self) -> None:
        """Stops the broker, removes all files of one kind, and starts it."""
        self.stop(self.rng.choice(STOPS))
        suffix = self.rng.choice((".txnindex", ".txnindex", ".snapshot", ".index", "leader-epoch-checkpoint"))
        for path in self.world.disk.files_in(DIRECTORY):
            if path.endswith(suffix):
                self.world.disk.remove_externally(path)
        self.restart()

    def restore_segment(self) -> None:
        self.stop(self.rng.choice(STOPS))
        for path, content in self.former_files.items():
            self.world.disk.replace_file(path, content)
        self.restart()

    def restart(self) -> None:
        self.world.disk.kill()
        had_lost_end = self.world.log.damage.expected_end_offset > 0
        interrupted = list(self.interrupted_copies())
        super().restart()
        if self.is_beyond_promise(had_lost_end=had_lost_end):
            return
        expected = self.knowledge()
        for step, other in enumerate(interrupted):
            Walk.restart(other)
            lost = expected - other.knowledge()
            assert not lost, f"after an interruption at step {step}: {other.world.observed}"

    def is_beyond_promise(self, *, had_lost_end: bool) -> bool:
        """Returns whether the interruption loses the only record of which files the log had (docs/internals/storage.md)."""
        log = self.world.log
        if self.has_reboots:
            return had_lost_end or log.damage.is_restored or not log.size_bytes
        return self.interruption == "full disk" and log.damage.is_restored

    def interrupted_copies(self) -> Iterator[InterruptedWalk]:
        """Yields copies of this walk whose broker has been interrupted in its start, each one step later."""
        for step in count():
            other = copy.copy(self)
            other.world = world = copy.copy(self.world)
            world.disk = disk = copy.deepcopy(self.world.disk)
            world.observed = []
            if self.interruption == "full disk":
                disk.capacity_bytes = step * BYTES_PER_STEP
            else:
                disk.changes_before_kill = step
            with contextlib.suppress(KilledMidStep, DiskError, ApiError):
                world.start()
                other.examine()
                if disk.capacity_bytes != 0:
                    return
                disk.capacity_bytes = None
                world.manager.checkpoint({})
                world.process_pending()
            disk.capacity_bytes = disk.changes_before_kill = None
            if self.interruption == "power failure":
                disk.crash(random.Random(step))
            yield other

    def knowledge(self) -> set[tuple[str, int]]:
        """Returns what the log knows about the offsets that it has."""
        log = self.world.log
        assert log.offline_reason is None
        facts = {("outcome", offset) for offset in self.right_outcomes()}
        facts |= {("sequence of producer", producer_id) for producer_id in self.right_sequences()}
        facts |= {("deleted", offset) for offset in range(log.deleted_end_offset)}
        if log.damage.expected_end_offset > log.log_end_offset:
            facts.add(("lost end", log.damage.expected_end_offset))
        for offset in range(log.log_start_offset, log.log_end_offset):
            hole = log.damage.hole_at(offset)
            facts.add(("readable" if hole is None else "accepted" if log.damage.is_accepted(hole) else "in a hole", offset))
        return facts


def run_seed(seed: int, interruption: str) -> None:
    walk = InterruptedWalk(seed, interruption)
    rng = walk.rng
    for _ in range(rng.randint(8, 25)):
        walk.write()
    if rng.random() < 0.2:
        walk.delete_records()
        walk.damage_segment()
    else:
        damages = [walk.damage_segment, walk.corrupt, walk.destroy_adjacent_batches]
        if interruption != "power failure":  # After one, a broker cannot notice that a transaction index is missing.
            damages.append(walk.remove_derived_files)
        rng.choice(damages)()
    for _ in range(2):
        rng.choice((walk.damage_segment, walk.restore_segment, walk.undo_new_damage, walk.world.give_up_holes, walk.stop_and_restart))()


@pytest.mark.slow
@pytest.mark.parametrize(("interruption", "seed_count"), [("kill", 40), ("power failure", 120), ("full disk", 20)])
def test_interrupted_start_loses_nothing(interruption: str, seed_count: int) -> None:
    for seed in range(seed_count):
        try:
            run_seed(seed, interruption)
        except Exception as error:
            error.add_note(f"The seed is {seed}.")
            raise
