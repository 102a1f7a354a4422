"""Random corruption of a log's segments, with deletions, truncations and restarts, changes no outcome that its other files prove.

The search of disks checks the same on whole clusters. This walk is far faster, so it reaches rare combinations of header fields.
"""

from __future__ import annotations

import random
from collections.abc import Callable

import attrs
import pytest

from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage import producer_snapshots
from raftkafka.storage.damage.lost_end import accept_end
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType, read_base_offset
from raftkafka.storage.removal import Reason
from tests.storage.log_world import DIRECTORY, SMALL, LogWorld
from tests.storage.test_holes import ONE_SEGMENT, STOPS, copy_hole, place_of, stop
from tests.sweeps import with_sweep

TRANSACTIONAL_IDS = (7, 8)
IDEMPOTENT_ID = 9
BASE_OFFSET_BYTES = 8
LAST_BYTES_OF_FIELDS = (7, 11, 15, 16, 20, 22, 26, 50, 52, 56, 60)
"""A small change of a header field is more likely to leave a plausible header than a large one."""


@attrs.define
class Transaction:
    headers: list[BatchHeader] = attrs.Factory(list)
    outcome: ControlType | None = None


class Walk:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.world = LogWorld(self.rng.choice((ONE_SEGMENT, SMALL)))
        self.transactions: list[Transaction] = []
        self.open: dict[int, Transaction] = {}
        self.sequences = dict.fromkeys((*TRANSACTIONAL_IDS, IDEMPOTENT_ID), 0)
        self.batches: dict[int, bytes] = {}
        """The batches before the damage, by their base offsets."""

    def write(self) -> None:
        producer_id = self.rng.choice((*TRANSACTIONAL_IDS, IDEMPOTENT_ID))
        if producer_id in self.open and self.rng.random() < 0.5:
            outcome = self.open.pop(producer_id).outcome = self.rng.choice((ControlType.COMMIT, ControlType.ABORT))
            self.world.end_transaction(outcome, producer_id=producer_id)
            return
        values = [bytes(self.rng.choice((1, 7, 40)))] * self.rng.choice((1, 1, 4))
        is_transactional = producer_id in TRANSACTIONAL_IDS
        fields = {"producer_id": producer_id, "producer_epoch": 0, "base_sequence": self.sequences[producer_id]}
        self.world.append(*values, is_transactional=is_transactional, **fields)
        self.sequences[producer_id] += len(values)
        if is_transactional:
            if producer_id not in self.open:
                self.transactions.append(self.open.setdefault(producer_id, Transaction()))
            self.open[producer_id].headers.append(self.world.headers()[-1])

    def write_if_accepted(self) -> None:
        """Writes one more batch, unless a hole has hidden some producer's sequence number."""
        if len(self.right_sequences()) == len(self.world.log.producers):
            offset = self.world.log.log_end_offset
            self.write()
            self.batches[offset] = bytes(self.world.log.read(offset, max_bytes=1).records[0])

    def corrupt(self) -> None:
        """Stops the broker, corrupts some batches, and starts it."""
        rng, world = self.rng, self.world
        headers = rng.sample(world.headers(), rng.randint(1, 4))
        places = [place_of(world, header.base_offset) for header in headers]
        self.stop(rng.choice((*STOPS, "killed")))
        for header, (path, position) in zip(headers, places, strict=True):
            byte = rng.choice((rng.choice(LAST_BYTES_OF_FIELDS), rng.randrange(header.size_bytes)))
            if len(headers) > 1:  # A wrong base offset can go unnoticed next to another corrupt batch (docs/internals/storage.md).
                byte = max(byte, BASE_OFFSET_BYTES)
            flipped = bytes([world.disk.read_file(path)[position + byte] ^ 1 << rng.choice((0, rng.randrange(8)))])
            zeros = bytes(rng.choice((rng.randint(1, header.size_bytes - byte), header.size_bytes - byte)))
            world.disk.overwrite_externally(path, position + byte, rng.choice((flipped, flipped, zeros)))
        self.restart()

    def destroy_adjacent_batches(self) -> None:
        """Stops the broker, zeroes the headers of one or two runs of batches, and starts it."""
        rng, world = self.rng, self.world
        offsets = [header.base_offset for header in world.headers()]
        self.batches = {offset: bytes(world.log.read(offset, max_bytes=1).records[0]) for offset in offsets}
        runs = [offsets[first : first + rng.randint(1, 3)] for first in rng.sample(range(len(offsets)), rng.choice((1, 1, 2)))]
        places = [place_of(world, offset) for run in runs for offset in run]
        self.stop(rng.choice(STOPS))
        for path, position in places:
            world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
        self.restart()

    def remove_snapshots_of_rolls(self) -> None:
        """Keeps only the snapshot of a graceful shutdown. A log also has no snapshot at the offset at which it began."""
        self.stop("stopped")
        for offset in producer_snapshots.offsets(self.world.disk, DIRECTORY)[:-1]:
            self.world.disk.remove_externally(f"{DIRECTORY}/{offset:020d}{producer_snapshots.SUFFIX}")
        self.restart()

    def stop(self, how: str) -> None:
        stop(self.world, how)

    def restart(self) -> None:
        self.world.restart()
        self.examine()

    def examine(self) -> None:
        self.world.log.damage.suspect("a read has found a corrupt batch")
        run_to_completion(self.world.manager.examining(self.world.log))

    def stop_and_restart(self) -> None:
        self.stop(self.rng.choice(STOPS))
        self.restart()

    def delete_records(self) -> None:
        log = self.world.log
        log.advance_log_start(self.rng.randint(log.log_start_offset, log.log_end_offset))

    def repair_new_damage(self) -> None:
        """Destroys a batch or a segment after the holes, truncates the log there, and fetches the rest again."""
        rng, world = self.rng, self.world
        start_offset = max([world.log.log_start_offset, *(hole.end_offset for hole in world.log.damage.holes)])
        offset = self.choose_batch_after(start_offset)
        if offset is None:
            return
        segment = world.log.segments.at(offset)
        path, position = place_of(world, offset)
        right_before = self.right_outcomes()
        self.stop(rng.choice(STOPS))
        if segment.base_offset > start_offset and rng.random() < 0.7:
            offset = segment.base_offset
            for each in world.disk.files_in(DIRECTORY):
                if each.startswith(path.removesuffix("log")):
                    world.disk.remove_externally(each)
        else:
            world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
        self.restart()
        world.log.truncate_to(offset, Reason.DAMAGE)
        self.fetch_rest()
        assert self.right_outcomes() >= right_before

    def undo_new_damage(self) -> None:
        """Destroys a batch after the holes, runs the broker, and puts the file back. The log must then know what it knew before."""
        rng, world = self.rng, self.world
        start_offset = max((hole.end_offset for hole in world.log.damage.holes), default=0)
        offsets = [offset for offset in self.batches if start_offset <= offset < world.log.log_end_offset]
        if not offsets:
            return
        path, position = place_of(world, rng.choice(offsets))
        right_before, sequences_before = self.right_outcomes(), self.right_sequences()
        self.stop(rng.choice(STOPS))
        content = world.disk.read_file(path)
        world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
        self.restart()
        if world.log.damage.expected_end_offset:  # The log has lost its end, and with it the snapshots that know its last holes.
            return
        self.stop(rng.choice(STOPS))
        world.disk.replace_file(path, content)
        self.restart()
        assert self.right_outcomes() >= right_before
        assert self.right_sequences() >= sequences_before

    def diverge(self) -> None:
        """Truncates at a batch that may be in a hole or follow one. A member of the ISR must keep every offset before it."""
        log = self.world.log
        offset = self.choose_batch_after(0)
        if offset is None:
            return
        is_damaged = any(hole.start_offset < offset for hole in log.damage.unaccepted_holes)
        # A commit marker may have been in either of two holes, and the truncation may remove the later one.
        removes_hole = any(offset <= hole.start_offset for hole in log.damage.holes)
        right_before = set() if removes_hole else self.right_outcomes()
        accept_end(log, leader_epoch=None)
        log.truncate_to(offset, Reason.DIVERGENCE)
        assert (log.log_end_offset, log.damage.is_damaged) == (offset, is_damaged)
        self.fetch_rest()
        assert self.world.log.damage.is_in_doubt or not is_damaged
        assert self.right_outcomes() >= right_before

    def truncate(self, *, after_offset: int = 0) -> None:
        offset = self.choose_batch_after(after_offset)
        if offset is not None:
            self.world.log.truncate_to(offset, Reason.DIVERGENCE)

    def choose_batch_after(self, after_offset: int) -> int | None:
        """Returns the base offset of a random batch after this offset and after the log start offset, or None if there is none."""
        log = self.world.log
        offsets = [offset for offset in self.batches if max(log.log_start_offset, after_offset) < offset < log.log_end_offset]
        return self.rng.choice(offsets) if offsets else None

    def continue_with_copy(self) -> None:
        """Lets a new follower copy the log, and take its place."""
        self.world = follow(LogWorld(self.rng.choice((ONE_SEGMENT, SMALL))), self.world)

    def truncate_and_follow_copy(self) -> None:
        """Truncates the log in or after its last hole, and fetches the rest again. An earlier truncation can lose an outcome."""
        leader = follow(LogWorld(self.world.config), self.world)
        self.truncate(after_offset=max((hole.start_offset for hole in self.world.log.damage.holes), default=0))
        follow(self.world, leader)

    def knowledge(self) -> set[tuple[str, int]]:
        """Returns what the log derives from its files."""
        damage = self.world.log.damage
        offsets = range(self.world.log.log_start_offset, self.world.log.log_end_offset)
        holes = {offset: hole for offset in offsets if (hole := damage.hole_at(offset))}
        kept = [header for transaction in self.transactions for header in transaction.headers if header.last_offset in offsets]
        needed_markers = {(header.producer_id, offset) for header in kept for offset in offsets if header.last_offset < offset}
        return {
            *(("accepted" if damage.is_accepted(hole) else "damaged", offset) for offset, hole in holes.items()),
            *(
                ("lost commit", producer_id)
                for offset, producer_id in damage.lost_commits.items()
                if (producer_id, offset) in needed_markers
            ),
            *(("right outcome", offset) for offset in self.right_outcomes()),
            *(("right sequence", producer_id) for producer_id in self.right_sequences()),
        }

    def fetch_rest(self) -> None:
        """Appends the original batches after the end of the log, perhaps after a restart."""
        if self.rng.random() < 0.5:
            self.stop_and_restart()
        log = self.world.log
        accept_end(log, leader_epoch=None)
        for offset, batch in self.batches.items():
            if offset >= log.log_end_offset:
                log.append_as_follower(batch)

    def right_outcomes(self) -> set[int]:
        """Returns the offsets of the intact batches that the log counts as committed, aborted or open, as their transactions are."""
        log = self.world.log
        open_from = dict(log.producers.open_transactions())
        right = set()
        for transaction in self.transactions:
            for header in transaction.headers:
                offset = header.base_offset
                if not log.log_start_offset <= offset < log.log_end_offset or log.damage.hole_at(offset) is not None:
                    continue
                outcome: ControlType | None = ControlType.COMMIT
                if any(each.producer_id == header.producer_id for each in log.aborted_transactions(offset, offset + 1)):
                    outcome = ControlType.ABORT
                elif open_from.get(header.producer_id, offset + 1) <= offset:
                    outcome = None
                if outcome is transaction.outcome:
                    right.add(offset)
        return right

    def right_sequences(self) -> set[int]:
        """Returns the producers whose next sequence number the log knows."""
        entries = self.world.log.producers.entries
        return {each.producer_id for each in entries if each.last_sequence + 1 == self.sequences.get(each.producer_id)}

    def served_header(self, written: BatchHeader) -> BatchHeader | None:
        """Returns the header with which a consumer gets a batch, or None if it does not get that batch."""
        log = self.world.log
        if not log.log_start_offset < written.next_offset <= log.log_end_offset:
            return None
        hole = log.damage.hole_at(max(written.base_offset, log.log_start_offset))
        if hole is None:
            return written
        served = () if log.damage.is_accepted(hole) else hole.batches
        return next((each for each in served if each.base_offset == written.base_offset and each.next_offset > log.log_start_offset), None)

    def check(self) -> None:
        log = self.world.log
        assert log.offline_reason is None
        stable_offset = log.last_stable_offset(log.log_end_offset)
        for transaction in self.transactions:
            for written in transaction.headers:
                header = self.served_header(written)
                # No consumer can tell to which transaction a batch belongs if these fields are corrupt.
                if header is None or (header.producer_id, header.attributes) != (written.producer_id, written.attributes):
                    continue
                aborts = log.aborted_transactions(header.base_offset, header.next_offset)
                is_aborted = any(each.producer_id == header.producer_id and each.first_offset <= header.last_offset for each in aborts)
                if transaction.outcome is ControlType.COMMIT:
                    assert not is_aborted, f"the committed batch at {header.base_offset} is hidden"
                else:
                    is_held_back = stable_offset <= max(header.base_offset, log.log_start_offset)
                    assert is_aborted or is_held_back, f"the uncommitted batch at {header.base_offset} is served"


def follow(follower: LogWorld, leader: LogWorld) -> LogWorld:
    """Lets a follower fetch up to the end of its leader's log, and returns it."""
    while (offset := follower.log.log_end_offset) < leader.log.log_end_offset:
        hole = leader.log.damage.hole_at(offset)
        if hole is not None and not leader.log.damage.is_accepted(hole):
            copy_hole(follower, leader, hole)
            continue
        batch = bytes(leader.log.read(offset if hole is None else hole.start_offset, max_bytes=1).records[0])
        follower.log.truncate_to(read_base_offset(batch), Reason.DIVERGENCE)  # The follower may end within an accepted hole.
        follower.log.append_as_follower(batch)
    return follower


def run_seed(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(walk.rng.randint(4, 14)):
        walk.write()
    walk.corrupt()
    walk.check()
    for _ in range(3):
        walk.rng.choice((walk.delete_records, walk.stop_and_restart, walk.world.give_up_holes))()
        walk.check()


def run_seed_with_truncation(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(walk.rng.randint(10, 30)):
        walk.write()
    if seed % 2:
        walk.remove_snapshots_of_rolls()
    walk.destroy_adjacent_batches()
    walk.rng.choice((walk.stop_and_restart, walk.world.give_up_holes))()
    walk.rng.choice((walk.repair_new_damage, walk.diverge))()


def run_seed_with_returned_file(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(walk.rng.randint(5, 15)):
        walk.write()
    walk.destroy_adjacent_batches()
    walk.world.give_up_holes()
    accept_end(walk.world.log, leader_epoch=0)
    for _ in range(walk.rng.randint(0, 10)):
        walk.write_if_accepted()
    walk.undo_new_damage()


def run_seed_with_restart(seed: int) -> None:
    """A running log updates what it has derived, and a start derives it anew. If the start finds anything else, one of them is wrong."""
    walk = Walk(seed)
    for _ in range(walk.rng.randint(10, 30)):
        walk.write()
    walk.destroy_adjacent_batches()
    accept_end(walk.world.log, leader_epoch=None)
    for _ in range(walk.rng.randint(1, 3)):
        walk.rng.choice((walk.truncate, walk.truncate, walk.delete_records, walk.world.give_up_holes))()
    while_running = walk.knowledge()
    walk.stop_and_restart()
    assert walk.knowledge() - while_running == set()


def run_seed_with_followers(seed: int) -> None:
    """However often a hole is copied, each transaction keeps the outcome that the first damaged log knew."""
    walk = Walk(seed)
    for _ in range(walk.rng.randint(10, 30)):
        walk.write()
    walk.destroy_adjacent_batches()
    if walk.world.log.damage.expected_end_offset:
        return
    steps = (walk.truncate_and_follow_copy, walk.truncate_and_follow_copy, walk.stop_and_restart, walk.world.give_up_holes)
    for _ in range(walk.rng.randint(1, 3)):
        right_before = walk.right_outcomes()
        walk.rng.choice(steps)()
        walk.continue_with_copy()
        assert walk.right_outcomes() >= right_before


@pytest.mark.slow
@pytest.mark.parametrize(
    "run", [run_seed, run_seed_with_truncation, run_seed_with_returned_file, run_seed_with_restart, run_seed_with_followers]
)
@pytest.mark.parametrize("part", with_sweep(range(4), sample=[0]))
def test_corruption_changes_no_outcome(part: int, run: Callable[[int], None]) -> None:
    for seed in range(part * 500, part * 500 + 500):
        try:
            run(seed)
        except Exception as error:
            error.add_note(f"The seed is {seed}.")
            raise
