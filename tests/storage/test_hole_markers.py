"""A replica that gets the holes of another log serves the same transaction outcomes, wherever its own log had ended."""

from __future__ import annotations

import random
from itertools import count

import attrs
import pytest

from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage.record_batch import HEADER_SIZE, ControlType, batches
from raftkafka.storage.removal import Reason
from tests.storage.log_world import LogWorld
from tests.storage.test_holes import ONE_SEGMENT, copy_hole, copy_of, place_of, read_committed, stop

PRODUCER_IDS = (7, 8, 9)


@attrs.define
class Transaction:
    offsets: list[int] = attrs.field(factory=list)
    marker_offset: int | None = None
    is_committed: bool = False

    @property
    def values(self) -> set[bytes]:
        return {b"%d" % offset for offset in self.offsets}


class History:
    """Random transactions of several producers in short segments. Each batch has one offset, which is also its value."""

    def __init__(self, rng: random.Random) -> None:
        self.leader = LogWorld(ONE_SEGMENT)
        self.transactions: list[Transaction] = []
        self._rng = rng
        self._open: dict[int, Transaction] = {}
        self._sequences = {producer_id: count() for producer_id in PRODUCER_IDS}

    def write(self, batch_count: int) -> None:
        for _ in range(batch_count):
            if self._rng.random() < 0.3:
                self.leader.log.roll()
            producer_id = self._rng.choice([*PRODUCER_IDS, None])
            if producer_id is None:
                self.leader.append(b"unrelated")
            elif producer_id in self._open and self._rng.random() < 0.6:
                self._end(producer_id)
            else:
                self._send(producer_id)

    def end_all(self) -> None:
        for producer_id in list(self._open):
            self._end(producer_id)

    def damage(self) -> None:
        """Removes segment files and flips bits. The transaction indexes and the producer snapshots stay, so every outcome is known."""
        leader, rng = self.leader, self._rng
        leader.log.roll()
        leader.append(b"unrelated")
        removed = [segment.log_path for segment in list(leader.log.segments)[1:-1] if rng.random() < 0.3]
        flipped = [place_of(leader, offset) for offset in range(leader.log.log_end_offset - 1) if rng.random() < 0.1]
        stop(leader, "stopped")
        for path, position in flipped:
            leader.disk.flip_bit(path, position + HEADER_SIZE + 8)
        for path in removed:
            leader.disk.remove_externally(path)
        leader.restart()
        leader.log.found_damage("a read has failed")
        run_to_completion(leader.manager.examining(leader.log))

    def _send(self, producer_id: int) -> None:
        if producer_id not in self._open:
            self._open[producer_id] = Transaction()
            self.transactions.append(self._open[producer_id])
        offset = self.leader.log.log_end_offset
        self._open[producer_id].offsets.append(offset)
        sequence = next(self._sequences[producer_id])
        self.leader.append(b"%d" % offset, producer_id=producer_id, producer_epoch=0, base_sequence=sequence, is_transactional=True)

    def _end(self, producer_id: int) -> None:
        transaction = self._open.pop(producer_id)
        transaction.is_committed = self._rng.random() < 0.6
        outcome = ControlType.COMMIT if transaction.is_committed else ControlType.ABORT
        transaction.marker_offset = self.leader.end_transaction(outcome, producer_id=producer_id).base_offset


def follow(follower: LogWorld, leader: LogWorld) -> LogWorld:
    """Lets a follower catch up. It copies the holes that the leader has not accepted, and gives up its part of the others."""
    log = follower.log
    while log.log_end_offset < leader.log.log_end_offset:
        hole = leader.log.damage.hole_at(log.log_end_offset)
        if hole is not None and not leader.log.damage.is_accepted(hole):
            copy_hole(follower, leader, hole)
            continue
        (records,) = leader.log.read(log.log_end_offset if hole is None else hole.start_offset, max_bytes=1 << 20).records
        log.truncate_to(next(batches(records))[1].base_offset, Reason.DAMAGE)
        log.append_as_follower(records)
    return follower


def accepted(world: LogWorld) -> LogWorld:
    world.log.damage.accept_loss()
    return world


def check_seed(seed: int) -> None:
    rng = random.Random(seed)
    history = History(rng)
    history.write(rng.randint(5, 25))
    follower = copy_of(history.leader)
    follower.log.truncate_to(rng.randint(0, follower.log.log_end_offset), Reason.DIVERGENCE)
    own_end_offset = follower.log.log_end_offset
    history.damage()
    history.write(rng.randint(0, 5))
    leader = history.leader

    source = leader
    if rng.random() < 0.5:
        source = follow(LogWorld(ONE_SEGMENT), leader)
        if rng.random() < 0.5:
            source.restart()
    follows_early = rng.random() < 0.5
    if follows_early:
        follow(follower, source)
        if rng.random() < 0.5:
            follower.restart()
    history.end_all()
    accepted(follow(source, leader))
    stored = follow(LogWorld(ONE_SEGMENT), source)
    follows_stored = not follows_early and rng.random() < 0.5
    accepted(follow(follower, stored if follows_stored else source))

    served = set(read_committed(accepted(leader)))
    committed = [each for each in history.transactions if each.is_committed]
    committed_values = {value for each in committed for value in each.values}
    assert served == {value for value in committed_values if leader.log.damage.hole_at(int(value)) is None}
    assert set(read_committed(stored)) == served
    assert set(read_committed(follower)) <= committed_values

    # These are the two limits in "What a broker cannot repair".
    cut = [each for each in committed if each.offsets[0] < own_end_offset and leader.log.damage.hole_at(each.marker_offset)]
    if any(all(map(leader.log.damage.hole_at, each.offsets)) for each in cut):
        return
    if follows_stored and len(cut) > 1:
        return
    assert set(read_committed(follower)) >= served


@pytest.mark.parametrize("first_seed", range(0, 400, 100))
def test_replicas_serve_the_outcomes_of_a_leader_with_holes(first_seed: int) -> None:
    for seed in range(first_seed, first_seed + 100):
        check_seed(seed)
