"""Random corruption of a log's segments, with deletions, truncations and restarts, changes no outcome that its other files prove.

The search of disks checks the same on whole clusters. This walk is far faster, so it reaches rare combinations of header fields.
"""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.scheduler import run_to_completion
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.lost_end import accept_end
from raftkafka.storage.record_batch import HEADER_SIZE, BatchHeader, ControlType
from raftkafka.storage.removal import Reason
from tests.storage.log_world import SMALL, LogWorld
from tests.storage.test_holes import ONE_SEGMENT, STOPS, place_of, stop

TRANSACTIONAL_IDS = (7, 8)
IDEMPOTENT_ID = 9
BASE_OFFSET_BYTES = 8
LAST_BYTES_OF_FIELDS = (7, 11, 15, 16, 20, 22, 26, 50, 52, 56, 60)
"""A small change of a header field is more likely to leave a plausible header than a large one."""


@attrs.define
class Transaction:
    headers: list[BatchHeader] = attrs.Factory(list)
    outcome: ControlType | None = None
    marker_offset: int | None = None


class Walk:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.world = LogWorld(self.rng.choice((ONE_SEGMENT, SMALL)))
        self.transactions: list[Transaction] = []
        self.open: dict[int, Transaction] = {}
        self.sequences = dict.fromkeys((*TRANSACTIONAL_IDS, IDEMPOTENT_ID), 0)

    def write(self) -> None:
        producer_id = self.rng.choice((*TRANSACTIONAL_IDS, IDEMPOTENT_ID))
        if producer_id in self.open and self.rng.random() < 0.5:
            transaction = self.open.pop(producer_id)
            transaction.outcome = self.rng.choice((ControlType.COMMIT, ControlType.ABORT))
            transaction.marker_offset = self.world.end_transaction(transaction.outcome, producer_id=producer_id).base_offset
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

    def corrupt(self) -> None:
        """Stops the broker, corrupts some batches, and starts it."""
        rng, world = self.rng, self.world
        headers = rng.sample(world.headers(), rng.randint(1, 4))
        places = [place_of(world, header.base_offset) for header in headers]
        stop(world, rng.choice((*STOPS, "killed")))
        for header, (path, position) in zip(headers, places, strict=True):
            byte = rng.choice((rng.choice(LAST_BYTES_OF_FIELDS), rng.randrange(header.size_bytes)))
            if len(headers) > 1:  # A wrong base offset can go unnoticed next to another corrupt batch (docs/internals/storage.md).
                byte = max(byte, BASE_OFFSET_BYTES)
            flipped = bytes([world.disk.read_file(path)[position + byte] ^ 1 << rng.choice((0, rng.randrange(8)))])
            zeros = bytes(rng.choice((rng.randint(1, header.size_bytes - byte), header.size_bytes - byte)))
            world.disk.overwrite_externally(path, position + byte, rng.choice((flipped, flipped, zeros)))
        self.restart()

    def restart(self) -> None:
        self.world.restart()
        self.world.log.damage.suspect("a read has found a corrupt batch")
        run_to_completion(self.world.manager.examining(self.world.log))

    def stop_and_restart(self) -> None:
        stop(self.world, self.rng.choice(STOPS))
        self.restart()

    def delete_records(self) -> None:
        log = self.world.log
        log.advance_log_start(self.rng.randint(log.log_start_offset, log.log_end_offset))

    def truncate_after_holes(self) -> None:
        """Truncates at a batch after the holes, which may be destroyed first. No transaction that has ended before it may open again."""
        rng, world = self.rng, self.world
        start_offset = max([world.log.log_start_offset, *(hole.end_offset for hole in world.log.damage.holes)])
        batches = [item for segment in world.log.segments for item in segment.walk_with_holes() if not isinstance(item, Hole)]
        later = [header for _, header in batches if header.base_offset > start_offset]
        if not later:
            return
        offset = rng.choice(later).base_offset
        open_before = world.log.producers.open_transactions()
        if rng.random() < 0.5 and offset < later[-1].base_offset:
            path, position = place_of(world, offset)
            stop(world, rng.choice(STOPS))
            world.disk.overwrite_externally(path, position, bytes(HEADER_SIZE))
            self.restart()
        world.log.truncate_to(offset, Reason.DAMAGE)
        if rng.random() < 0.5:
            self.stop_and_restart()
        ended = [each for each in self.transactions if each.marker_offset in range(world.log.log_start_offset, world.log.log_end_offset)]
        first_batches = {(each.headers[0].producer_id, each.headers[0].base_offset) for each in ended}
        assert first_batches.intersection(world.log.producers.open_transactions()) <= set(open_before)

    def truncate_anywhere(self) -> None:
        """Truncates at a batch that may be in a hole or follow one. A member of the ISR must keep every offset before it."""
        log = self.world.log
        written = [header.base_offset for each in self.transactions for header in each.headers]
        written += [each.marker_offset for each in self.transactions if each.marker_offset is not None]
        offsets = [offset for offset in written if log.log_start_offset < offset < log.log_end_offset]
        if not offsets:
            return
        offset = self.rng.choice(offsets)
        is_damaged = any(hole.start_offset < offset for hole in log.damage.unaccepted_holes)
        accept_end(log, leader_epoch=None)
        log.truncate_to(offset, Reason.DIVERGENCE)
        assert (log.log_end_offset, log.damage.is_damaged) == (offset, is_damaged)
        if self.rng.random() < 0.5:
            self.world.append(b"next")
            offset += 1
        self.stop_and_restart()
        log = self.world.log
        assert log.bounds.end_offset == offset
        assert log.damage.is_in_doubt or not is_damaged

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


def run_seed(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(walk.rng.randint(4, 14)):
        walk.write()
    walk.corrupt()
    walk.check()
    for _ in range(3):
        walk.rng.choice((walk.delete_records, walk.stop_and_restart, walk.world.give_up_holes))()
        walk.check()
    walk.rng.choice((walk.truncate_after_holes, walk.truncate_anywhere))()


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_corruption_changes_no_outcome(part: int) -> None:
    for seed in range(part * 500, part * 500 + 500):
        try:
            run_seed(seed)
        except Exception as error:
            error.add_note(f"The seed is {seed}.")
            raise
