"""The transaction and producer checkers derive their state from the logs alone, and detect violations as batches are appended."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from raftkafka.base.ids import PartitionKey, TopicId, TopicPartition
from raftkafka.coordinator.records import encode_batches
from raftkafka.simulation.invariants.memory import PartitionMemory
from raftkafka.simulation.invariants.mirror import Batch
from raftkafka.simulation.invariants.producer_checker import ProducerChecker
from raftkafka.simulation.invariants.transaction_checker import TransactionChecker
from raftkafka.simulation.workload.transactions.intended import IntendedTransactions
from raftkafka.simulation.world import Violation
from raftkafka.storage.record_batch import (
    ControlType,
    Record,
    build_batch,
    build_end_transaction_marker,
    patch_offset_and_epoch,
    read_header,
)
from raftkafka.transaction.records import transaction_record
from raftkafka.transaction.values import Transaction, TransactionStatus
from tests.simulation.state_builders import KEY, NAME, FixedLog, partition, replica

PRODUCER, EPOCH = 7, 2
PLACE = TopicPartition("records", 0)
STATES = PartitionKey(TopicId(bytes(15) + b"\2"), 0)


class WrittenLog(FixedLog):
    """A log mirror that keeps the bytes of its batches, all in leader epoch 0."""

    def __init__(self) -> None:
        super().__init__()
        self._data: list[bytearray] = []

    def write(self, data: bytes) -> Batch:
        written, base_offset = bytearray(data), self.end_offset
        patch_offset_and_epoch(written, 0, base_offset=base_offset, leader_epoch=0)
        header = read_header(written)
        batch = Batch(base_offset, header.next_offset, 0, header.crc)
        self.batches.append(batch)
        self._data.append(written)
        return batch

    def bytes_between(self, start_offset: int, end_offset: int) -> bytes:
        return b"".join(
            data for batch, data in zip(self.batches, self._data, strict=True) if start_offset <= batch.base_offset < end_offset
        )


class StubCoordinator:
    """A stub coordinator with no loaded state."""

    def read_end_offset(self, partition: int) -> None: ...

    def active_shard(self, partition: int, leader_epoch: int) -> None: ...


class Watched:
    """A data partition and the transaction log, which are checked after every write."""

    def __init__(self) -> None:
        self.intended = IntendedTransactions()
        self.checker = TransactionChecker()
        self.checker.listen(self.intended)
        self._states, self._state_memory = WrittenLog(), PartitionMemory(STATES)
        self._log, self._memory = WrittenLog(), partition()
        self.decide(TransactionStatus.EMPTY)

    def decide(self, status: TransactionStatus, *partitions: TopicPartition, cluster_version: int = 2) -> None:
        """Appends and commits a record with this status to the transaction log."""
        transaction = Transaction(
            producer_id=PRODUCER,
            previous_producer_id=PRODUCER,
            producer_epoch=EPOCH,
            timeout_ms=1,
            update_ms=0,
            status=status,
            partitions=dict.fromkeys(partitions),
        )
        for data, _ in encode_batches([transaction_record("writer", transaction, cluster_version=cluster_version)], wall_ms=0):
            self._state_memory.true_high_watermark = self._states.write(data).next_offset
        view = replica(name="__transaction_state-0", high_watermark=0)
        coordinator: Any = StubCoordinator()
        self.checker.check(view, self._state_memory, self._states, coordinator)

    def append(self, *written: bytes) -> None:
        """Appends batches to the data partition as its leader."""
        new = [self._log.write(each) for each in written]
        self.checker.appended(replica(), self._memory, self._log, new)
        self.checker.check_appends()


def data(*, sequence: int = 0) -> bytes:
    record = Record(0, 0, None, b"v")
    return build_batch([record], producer_id=PRODUCER, producer_epoch=EPOCH, base_sequence=sequence, is_transactional=True)


def marker(control_type: ControlType) -> bytes:
    return build_end_transaction_marker(
        producer_id=PRODUCER, producer_epoch=EPOCH, control_type=control_type, coordinator_epoch=0, timestamp=0
    )


def test_correct_transaction_violates_nothing() -> None:
    watched = Watched()
    for _ in range(2):
        intended = watched.intended.begin(PRODUCER, EPOCH)
        watched.decide(TransactionStatus.ONGOING, PLACE)
        watched.append(data())
        intended.is_commit_requested = True
        watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)
        assert watched.intended.on_commit_response is not None
        watched.intended.on_commit_response(intended)
        watched.append(marker(ControlType.COMMIT))
        watched.decide(TransactionStatus.COMPLETE_COMMIT)


def test_t6_batch_unknown_to_the_coordinator_is_detected() -> None:
    watched = Watched()
    with pytest.raises(Violation, match="T6b"):
        watched.append(data())


def test_t4_marker_of_previous_transaction_must_not_end_the_next() -> None:
    """With transaction protocol version 1, both transactions have the same producer epoch."""
    watched = Watched()
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.decide(TransactionStatus.PREPARE_ABORT, PLACE)
    watched.append(data())
    with pytest.raises(Violation, match="T4 "):
        watched.append(marker(ControlType.COMMIT))


def test_t6_partly_aborted_committed_transaction_is_detected() -> None:
    watched = Watched()
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.append(data())
    watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)
    with pytest.raises(Violation, match="T6a"):
        watched.append(marker(ControlType.ABORT))


@pytest.mark.parametrize("commits", [True, False], ids=["commit", "abort"])
def test_t6c_repeated_marker_that_ends_an_undecided_transaction_is_detected(commits: bool) -> None:
    watched = Watched()
    repeated = marker(ControlType.COMMIT if commits else ControlType.ABORT)
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.append(data())
    watched.decide(TransactionStatus.PREPARE_COMMIT if commits else TransactionStatus.PREPARE_ABORT, PLACE)
    watched.append(repeated)
    watched.decide(TransactionStatus.COMPLETE_COMMIT if commits else TransactionStatus.COMPLETE_ABORT)
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.append(repeated)  # harmless, because the partition has no open transaction yet
    watched.append(data(sequence=1))
    with pytest.raises(Violation, match="T6c"):
        watched.append(repeated)


def test_decision_repeated_after_a_downgrade_does_not_commit_the_next_transaction() -> None:
    watched = Watched()
    watched.intended.begin(PRODUCER, EPOCH).is_commit_requested = True
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)
    following = watched.intended.begin(PRODUCER, EPOCH)
    watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE, cluster_version=0)
    assert not following.is_committed


def test_repeated_decision_is_the_same_transaction() -> None:
    watched = Watched()
    watched.decide(TransactionStatus.ONGOING, PLACE)
    watched.append(data())
    watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)
    watched.append(marker(ControlType.COMMIT))
    watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)
    with pytest.raises(Violation, match="T6b"):
        watched.append(data(sequence=1))


def test_t7_commit_that_the_producer_did_not_request_is_detected() -> None:
    watched = Watched()
    watched.intended.begin(PRODUCER, EPOCH).is_commit_requested = True
    watched.intended.begin(PRODUCER, EPOCH)  # the producer got no response, and begins its next transaction
    watched.decide(TransactionStatus.ONGOING, PLACE)
    with pytest.raises(Violation, match="T7"):
        watched.decide(TransactionStatus.PREPARE_COMMIT, PLACE)


def committed(*written: Sequence[bytes], bumps_epoch_per_transaction: bool = True) -> ProducerChecker:
    """Returns a checker that has seen these lists of batches being committed, one list at a time."""
    checker, log, memory = ProducerChecker(lambda producer_id: bumps_epoch_per_transaction), WrittenLog(), PartitionMemory(KEY)
    for part in written:
        end_offset = [log.write(each) for each in part][-1].next_offset
        checker.committed(replica(high_watermark=end_offset), memory, log)
        memory.true_high_watermark = end_offset
    return checker


def test_t3_only_a_producer_that_keeps_its_epoch_may_start_at_a_nonzero_sequence() -> None:
    committed([data(sequence=3)], bumps_epoch_per_transaction=False)
    committed([data(), data(sequence=1)])
    with pytest.raises(Violation, match="T3") as caught:
        committed([data(sequence=3)])
    assert NAME in caught.value.text


def test_t8_last_stable_offset_is_the_first_open_transaction() -> None:
    plain = build_batch([Record(0, 0, None, b"v")])
    assert committed([plain, data()], [plain]).last_stable_offset(KEY) == 1
    assert committed([plain, data()], [plain], [marker(ControlType.ABORT)]).last_stable_offset(KEY) == 4
