"""Idempotent producers: invariants T1 and T2 of docs/internals/invariants.md (KIP-98, KIP-360)."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, CorruptRecord, ErrorCode
from raftkafka.storage.producers import AppendOrigin, ProducerStates
from raftkafka.storage.record_batch import MAX_SEQUENCE
from raftkafka.storage.removal import Reason
from tests.storage.log_world import LogWorld


def send(world: LogWorld, sequence: int, *values: bytes, epoch: int = 0) -> tuple[int, bool]:
    result = world.append(*(values or (b"v",)), producer_id=7, producer_epoch=epoch, base_sequence=sequence)
    return result.base_offset, result.duplicate


def assert_rejected(world: LogWorld, sequence: int, code: ErrorCode, *, epoch: int = 0) -> None:
    before = world.log.log_end_offset
    with pytest.raises(ApiError) as caught:
        send(world, sequence, epoch=epoch)
    assert caught.value.code is code
    assert world.log.log_end_offset == before


def test_t1_each_of_the_last_five_batches_is_recognised_as_duplicate() -> None:
    world = LogWorld()
    offsets = [send(world, 2 * index, b"a", b"b")[0] for index in range(7)]
    for index in range(2, 7):
        assert send(world, 2 * index, b"a", b"b") == (offsets[index], True)
    assert_rejected(world, 2, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert world.log.log_end_offset == 14


def test_t1_gap_is_out_of_order() -> None:
    world = LogWorld()
    send(world, 0)
    assert_rejected(world, 2, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)


def test_t1_same_start_but_another_length_is_no_duplicate() -> None:
    world = LogWorld()
    send(world, 0, b"a", b"b")
    assert_rejected(world, 0, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)


def test_t1_sequence_wraps_to_zero() -> None:
    world = LogWorld()
    send(world, MAX_SEQUENCE - 1, b"a", b"b", b"c")
    assert_rejected(world, 0, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert send(world, 1) == (3, False)
    assert send(world, MAX_SEQUENCE - 1, b"a", b"b", b"c") == (0, True)

    world = LogWorld()
    send(world, MAX_SEQUENCE)
    assert send(world, 0) == (1, False)


def test_t1_new_epoch_must_start_at_zero() -> None:
    world = LogWorld()
    send(world, 0)
    assert_rejected(world, 1, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, epoch=1)
    assert send(world, 0, epoch=1) == (1, False)


def test_t2_stale_epoch_is_rejected() -> None:
    world = LogWorld()
    send(world, 0, epoch=3)
    assert_rejected(world, 1, ErrorCode.INVALID_PRODUCER_EPOCH, epoch=2)


def test_t3_unknown_producer_may_start_anywhere() -> None:
    assert send(LogWorld(), 42) == (0, False)


def test_duplicate_is_recognised_after_a_crash_and_after_a_clean_shutdown() -> None:
    world = LogWorld()
    for sequence in range(30):
        send(world, sequence)
    world.flush()
    world.power_failure(seed=1)
    for sequence in range(25, 30):
        assert send(world, sequence) == (sequence, True)
    world.shut_down_cleanly()
    world.restart()
    for sequence in (29, 25, 26, 27, 28):
        assert send(world, sequence) == (sequence, True), "the snapshot keeps the last batch only, as Kafka's does; the log has the others"
    assert_rejected(world, 24, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
    assert send(world, 30) == (30, False)


def test_in_flight_batches_are_recognised_after_a_clean_shutdown_and_more_appends() -> None:
    world = LogWorld()
    for sequence in range(4):
        send(world, sequence)
        world.append(b"other", producer_id=99, producer_epoch=0, base_sequence=sequence)
    world.shut_down_cleanly()
    world.restart()
    send(world, 4)
    for sequence in range(5):
        assert send(world, sequence)[1], "sent before the stop or after it"
    assert_rejected(world, 6, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)


def test_batches_of_an_older_epoch_are_not_recalled() -> None:
    world = LogWorld()
    send(world, 0, epoch=0)
    send(world, 0, epoch=1)
    send(world, 1, epoch=1)
    world.shut_down_cleanly()
    world.restart()
    assert_rejected(world, 5, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, epoch=1)
    entry = world.log.producers.get(7)
    assert entry is not None
    assert [batch.base_sequence for batch in entry.batches] == [0, 1]


def test_coordinator_batches_skip_sequence_checks() -> None:
    world = LogWorld()
    for _ in range(2):
        world.append(b"v", origin=AppendOrigin.COORDINATOR, producer_id=7, producer_epoch=0, base_sequence=5)
    assert world.log.log_end_offset == 2


def test_idle_producers_expire_unless_in_a_transaction() -> None:
    world = LogWorld()
    world.append(b"v", producer_id=1, producer_epoch=0, base_sequence=0)
    world.append(b"v", producer_id=2, producer_epoch=0, base_sequence=0, is_transactional=True)
    assert world.log.producers.expire(1000 + 99, 100) == 0
    assert world.log.producers.expire(1000 + 100, 100) == 1
    assert world.log.producers.get(1) is None
    assert world.log.producers.get(2) is not None


def test_snapshot_round_trip_and_corruption() -> None:
    world = LogWorld()
    world.append(b"a", b"b", producer_id=1, producer_epoch=4, base_sequence=10)
    world.append(b"v", producer_id=2, producer_epoch=0, base_sequence=0, is_transactional=True)
    data = world.log.producers.encode()
    loaded = ProducerStates()
    loaded.load(data, 3)
    assert loaded.encode() == data
    assert loaded.first_unstable_offset(3) == 2
    for position in range(len(data)):
        damaged = bytearray(data)
        damaged[position] ^= 0x10
        with pytest.raises(CorruptRecord):
            ProducerStates().load(bytes(damaged), 3)


def test_non_transactional_batch_inside_a_transaction_is_rejected() -> None:
    world = LogWorld()
    world.append(b"v", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    assert_rejected(world, 1, ErrorCode.INVALID_TXN_STATE)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("is_file_removed", [False, True])
def test_divergence_at_the_log_start_keeps_the_state_of_the_deleted_batches(is_file_removed: bool, restarts: bool) -> None:
    world = LogWorld()
    world.append(b"deleted", producer_id=7, producer_epoch=0, base_sequence=0)
    if is_file_removed:
        world.log.roll()
    world.append(b"uncommitted", producer_id=7, producer_epoch=0, base_sequence=1)
    world.log.advance_log_start(1)
    assert world.log.retention(wall_ms=1000, high_watermark=1) == is_file_removed
    world.log.remove_retired(below_offset=1)
    world.log.truncate_to(1, Reason.DIVERGENCE)
    if restarts:
        world.restart()
    retry = world.append(b"deleted", epoch=1, producer_id=7, producer_epoch=0, base_sequence=0)
    assert (retry.base_offset, world.log.log_end_offset) == (0, 1)
