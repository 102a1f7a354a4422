"""The state machine of a share-partition: acquisition, delivery counts and acknowledgements. The limits are the defaults of KIP-932."""

from __future__ import annotations

import random

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import DeliveryState, ShareStateRequest, StateApi, StateBatch
from raftkafka.share.decisions import decide
from raftkafka.share.share_partition import Acknowledgement, AcknowledgeType, FetchLimits, LogBatch, SharePartition
from raftkafka.share.state_records import ShareState

SETTINGS = GroupConfig()
LOCK_MS = SETTINGS.share_record_lock_duration_ms
ACCEPT, RELEASE, REJECT, RENEW = AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT, AcknowledgeType.RENEW
ACKNOWLEDGED, ARCHIVED, AVAILABLE = DeliveryState.ACKNOWLEDGED, DeliveryState.ARCHIVED, DeliveryState.AVAILABLE


def take(
    partition: SharePartition, member: str, *batches: LogBatch, records: int = 500, exact: bool = False, now_ms: int = 0, size: int = 1
) -> list[tuple[int, int, int]]:
    limits = FetchLimits(max_records=records, is_exact=exact, batch_size=size)
    return [tuple(each) for each in partition.acquire(member, batches, limits, SETTINGS, now_ms)]


def acknowledge(partition: SharePartition, member: str, first: int, end: int, *types: int, now_ms: int = 0, writes: bool = True) -> None:
    version = partition.acknowledge(member, [Acknowledgement(first, end, types)], SETTINGS, now_ms)
    if writes and version is not None:
        partition.written(version)


def code_of(partition: SharePartition, member: str, first: int, end: int, *types: int, now_ms: int = 0) -> ErrorCode:
    with pytest.raises(ApiError) as caught:
        partition.acknowledge(member, [Acknowledgement(first, end, types)], SETTINGS, now_ms)
    return caught.value.code


def test_max_records_is_rounded_up_to_batches_unless_exact() -> None:
    log = LogBatch(0, 4), LogBatch(4, 6), LogBatch(6, 9)
    assert take(SharePartition(0), "a", *log, records=5) == [(0, 4, 1), (4, 6, 1)]
    assert take(SharePartition(0), "a", *log, records=5, exact=True) == [(0, 4, 1), (4, 5, 1)]
    assert take(SharePartition(0), "a", *log, size=6) == [(0, 6, 1), (6, 9, 1)]


def test_out_of_order_acknowledgements_advance_the_start_offset() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 10))
    acknowledge(partition, "a", 5, 10, ACCEPT)
    acknowledge(partition, "a", 2, 4, REJECT, ACCEPT)
    assert partition.start_offset == 0
    assert partition.durable() == (
        0,
        [
            *(StateBatch(0, 2, AVAILABLE, 0), StateBatch(2, 3, ARCHIVED, 1), StateBatch(3, 4, ACKNOWLEDGED, 1)),
            *(StateBatch(4, 5, AVAILABLE, 0), StateBatch(5, 10, ACKNOWLEDGED, 1)),
        ],
    )
    acknowledge(partition, "a", 0, 2, ACCEPT)
    assert partition.start_offset == 4
    acknowledge(partition, "a", 4, 5, ACCEPT)
    assert (partition.start_offset, partition.durable()) == (10, (10, []))


def test_releases_and_lock_timeouts_count_toward_the_delivery_limit() -> None:
    partition, now_ms = SharePartition(0), 0
    for delivery in range(1, 6):
        assert take(partition, "a", LogBatch(0, 1), now_ms=now_ms) == [(0, 1, delivery)]
        if delivery % 2:
            acknowledge(partition, "a", 0, 1, RELEASE, now_ms=now_ms)
        else:
            now_ms += LOCK_MS
            partition.expire(SETTINGS, now_ms)
    assert partition.start_offset == 1
    assert take(partition, "a", LogBatch(0, 1), now_ms=now_ms) == []


def test_record_is_redelivered_forever_if_releases_are_not_counted() -> None:
    partition = SharePartition(0, unsafe_ignore_delivery_count=True)
    for _ in range(2 * SETTINGS.share_delivery_count_limit):
        assert take(partition, "a", LogBatch(0, 1)) == [(0, 1, 1)]
        acknowledge(partition, "a", 0, 1, RELEASE)


def test_acknowledgement_without_the_lock_is_rejected() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 2))
    assert code_of(partition, "b", 0, 1, ACCEPT) == ErrorCode.INVALID_RECORD_STATE
    assert code_of(partition, "a", 0, 1, ACCEPT, now_ms=LOCK_MS) == ErrorCode.INVALID_RECORD_STATE
    partition.expire(SETTINGS, LOCK_MS)
    assert take(partition, "b", LogBatch(0, 2), now_ms=LOCK_MS) == [(0, 2, 2)]
    assert code_of(partition, "a", 0, 1, ACCEPT, now_ms=LOCK_MS) == ErrorCode.INVALID_RECORD_STATE
    acknowledge(partition, "b", 0, 2, ACCEPT, now_ms=LOCK_MS)
    assert code_of(partition, "b", 0, 2, ACCEPT, now_ms=LOCK_MS) == ErrorCode.INVALID_RECORD_STATE


def test_one_invalid_range_rejects_all_acknowledgements() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 2))
    acknowledgements = [Acknowledgement(0, 1, [ACCEPT]), Acknowledgement(1, 3, [ACCEPT])]
    with pytest.raises(ApiError) as caught:
        partition.acknowledge("a", acknowledgements, SETTINGS, 0)
    assert caught.value.code == ErrorCode.INVALID_REQUEST
    assert code_of(partition, "a", 0, 2, ACCEPT, ACCEPT, ACCEPT) == ErrorCode.INVALID_REQUEST
    assert code_of(partition, "a", 0, 1, 9) == ErrorCode.INVALID_REQUEST
    acknowledge(partition, "a", 0, 2, ACCEPT)
    assert partition.start_offset == 2


def test_renewal_restarts_the_lock_and_writes_nothing() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 2))
    version = partition.version
    acknowledge(partition, "a", 0, 1, RENEW, now_ms=LOCK_MS - 1)
    assert partition.version == version
    partition.expire(SETTINGS, LOCK_MS)
    assert take(partition, "b", LogBatch(0, 2), now_ms=LOCK_MS) == [(1, 2, 2)]
    partition.expire(SETTINGS, 2 * LOCK_MS - 1)
    assert take(partition, "b", LogBatch(0, 2), now_ms=2 * LOCK_MS) == [(0, 1, 2)]


def test_record_is_not_released_while_its_acknowledgement_is_being_written() -> None:
    """KAFKA-18084: the lock expires while the write is in flight."""
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 1))
    acknowledge(partition, "a", 0, 1, ACCEPT, writes=False)
    partition.expire(SETTINGS, 2 * LOCK_MS)
    partition.release("a", SETTINGS)
    assert take(partition, "b", LogBatch(0, 1), now_ms=2 * LOCK_MS) == []
    partition.written(partition.version)
    assert partition.start_offset == 1


@pytest.mark.parametrize(("now_ms", "again"), [(1, []), (LOCK_MS, [(0, 1, 2)])])
def test_failed_write_restores_the_lock_or_releases_the_record(now_ms: int, again: list[tuple[int, int, int]]) -> None:
    """KAFKA-19476: a record must not stay acquired forever."""
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 1))
    acknowledge(partition, "a", 0, 1, ACCEPT, writes=False)
    partition.write_failed(partition.version, SETTINGS, now_ms)
    assert take(partition, "b", LogBatch(0, 1), now_ms=now_ms) == again
    if not again:
        acknowledge(partition, "a", 0, 1, ACCEPT, now_ms=now_ms)
        assert partition.start_offset == 1


def test_gaps_and_hidden_batches_are_archived() -> None:
    partition = SharePartition(0)
    assert take(partition, "a", LogBatch(2, 4), LogBatch(4, 5, is_hidden=True), LogBatch(7, 8)) == [(2, 4, 1), (7, 8, 1)]
    acknowledge(partition, "a", 2, 4, ACCEPT)
    assert partition.start_offset == 7


def test_full_lock_window_delivers_only_released_records() -> None:
    """KAFKA-19808."""
    partition = SharePartition(0)
    take(partition, "a", *(LogBatch(first, first + 100) for first in range(0, 2_000, 100)), records=2_000)
    assert partition.next_offset(SETTINGS) is None
    acknowledge(partition, "a", 1_234, 1_235, RELEASE)
    assert partition.next_offset(SETTINGS) == 1_234
    assert take(partition, "b", LogBatch(1_200, 1_300), LogBatch(2_000, 2_100)) == [(1_234, 1_235, 2)]
    acknowledge(partition, "a", 0, 100, ACCEPT)
    assert partition.next_offset(SETTINGS) == 2_000


def test_poison_record_is_isolated_from_its_neighbors() -> None:
    """Every member that gets record 137 crashes and releases all its records."""
    partition, accepted = SharePartition(0), set[int]()
    for turn in range(10_000):
        name = f"m{turn}"
        acquired = take(partition, name, LogBatch(0, 500))
        if not acquired:
            break
        if any(first <= 137 < end for first, end, _ in acquired):
            partition.release(name, SETTINGS)
            continue
        for first, end, _ in acquired:
            accepted |= set(range(first, end))
            acknowledge(partition, name, first, end, ACCEPT)
    assert accepted == set(range(500)) - {137}
    assert partition.start_offset == 500


def test_new_leader_resumes_from_the_durable_state() -> None:
    """KAFKA-19954: the start offset is in the middle of a log batch."""
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 10))
    acknowledge(partition, "a", 0, 3, ACCEPT)
    acknowledge(partition, "a", 5, 6, ACCEPT)
    start_offset, batches = partition.durable()
    successor = SharePartition(start_offset, batches)
    assert successor.next_offset(SETTINGS) == 3
    assert take(successor, "b", LogBatch(0, 10), size=10) == [(3, 5, 1), (6, 10, 1)]


def test_records_below_the_log_start_offset_are_dropped() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 10))
    partition.advance_log_start(6)
    assert partition.start_offset == 6
    acknowledge(partition, "a", 0, 4, RELEASE)
    assert partition.next_offset(SETTINGS) == 10
    assert code_of(partition, "a", 0, 4, 9) == ErrorCode.INVALID_REQUEST
    acknowledge(partition, "a", 4, 10, ACCEPT)
    assert partition.start_offset == 10
    assert code_of(partition, "a", 6, 10, ACCEPT) == ErrorCode.INVALID_RECORD_STATE


def test_a_deleted_batch_does_not_fail_the_other_acknowledgements_of_the_request() -> None:
    partition = SharePartition(0)
    take(partition, "a", LogBatch(0, 5), LogBatch(5, 10))
    partition.advance_log_start(6)
    acknowledgements = [Acknowledgement(0, 5, [ACCEPT]), Acknowledgement(5, 10, [RELEASE, ACCEPT, ACCEPT, RELEASE, RELEASE])]
    assert partition.acknowledge("a", acknowledgements, SETTINGS, 0) is not None
    assert partition.durable() == (8, [StateBatch(8, 10, AVAILABLE, 1)])


@pytest.mark.parametrize("seed", range(30))
def test_random_walk(seed: int) -> None:
    """Locks match a per-record model, and every record is eventually accepted or delivered five times."""
    rng, partition, now_ms = random.Random(seed), SharePartition(0), 0
    holder: dict[int, tuple[str, int]] = {}
    deliveries = dict.fromkeys(range(60), 0)
    accepted: set[int] = set()
    log = [LogBatch(first, first + 5) for first in range(0, 60, 5)]
    for _ in range(2_000):
        now_ms += rng.randrange(LOCK_MS // 4)
        partition.expire(SETTINGS, now_ms)
        holder = {offset: (name, until) for offset, (name, until) in holder.items() if until > now_ms}
        name = rng.choice("abc")
        start = partition.next_offset(SETTINGS)
        if start is not None:
            batches = [batch for batch in log if batch.end_offset > start]
            for first, end, count in take(partition, name, *batches, records=rng.randrange(1, 9), exact=rng.random() < 0.5, now_ms=now_ms):
                for offset in range(first, end):
                    assert offset not in holder and offset not in accepted
                    deliveries[offset] += 1
                    assert deliveries[offset] == count <= SETTINGS.share_delivery_count_limit
                    holder[offset] = name, now_ms + LOCK_MS
        for offset in [offset for offset, (owner, _) in holder.items() if owner == name and rng.random() < 0.5]:
            kind = rng.choice((ACCEPT, ACCEPT, ACCEPT, RELEASE))
            fails = rng.random() < 0.1
            acknowledge(partition, name, offset, offset + 1, kind, now_ms=now_ms, writes=not fails)
            if fails:
                partition.write_failed(partition.version, SETTINGS, now_ms)
                continue
            del holder[offset]
            accepted |= {offset} if kind is ACCEPT else set()
    assert partition.start_offset == 60
    assert all(offset in accepted or count == SETTINGS.share_delivery_count_limit for offset, count in deliveries.items())


WINDOW = SETTINGS.share_partition_max_record_locks
LARGE = LogBatch(0, 2 * WINDOW)


def with_full_window() -> SharePartition:
    """Member "slow" holds the first 500 records of a large batch. The rest of the lock window is accepted."""
    partition = SharePartition(0)
    assert take(partition, "slow", LARGE, exact=True) == [(0, 500, 1)]
    assert take(partition, "quick", LARGE, records=2 * WINDOW, exact=True) == [(500, WINDOW, 1)]
    acknowledge(partition, "quick", 500, WINDOW, ACCEPT)
    assert partition.next_offset(SETTINGS) is None
    return partition


@pytest.mark.parametrize("exact", [True, False])
@pytest.mark.parametrize("cause", ["release", "lock timeout", "member leaves", "new leader"])
def test_returned_records_are_redelivered_when_their_batch_reaches_past_a_full_lock_window(cause: str, exact: bool) -> None:
    partition = with_full_window()
    if cause == "release":
        acknowledge(partition, "slow", 0, 500, RELEASE)
    elif cause == "lock timeout":
        partition.expire(SETTINGS, LOCK_MS)
    elif cause == "member leaves":
        partition.release("slow", SETTINGS)
    else:
        partition = SharePartition(*partition.durable())
    assert take(partition, "quick", LARGE, records=WINDOW, exact=exact) == [(0, 500, 1 if cause == "new leader" else 2)]
    assert partition.end_offset == WINDOW, "a full window must not grow"
    acknowledge(partition, "quick", 0, 500, ACCEPT)
    assert take(partition, "quick", LARGE, records=WINDOW, exact=exact) == [(WINDOW, 2 * WINDOW, 1)]


@pytest.mark.parametrize("batch", [LogBatch(WINDOW + 5, WINDOW + 6), LARGE._replace(is_hidden=True)], ids=["compacted", "hidden"])
def test_a_full_lock_window_moves_past_released_records_that_can_no_longer_be_delivered(batch: LogBatch) -> None:
    partition = with_full_window()
    acknowledge(partition, "slow", 0, 500, RELEASE)
    assert take(partition, "quick", batch) == []
    assert partition.start_offset == WINDOW


@pytest.mark.parametrize("log_end_offset", [1, 3])
def test_new_records_at_the_offsets_of_lost_records_are_delivered_by_the_next_leader(log_end_offset: int) -> None:
    """The share coordinator merges a write into its state, so the write must reset the offsets that an unclean election has freed."""
    stored = ShareState(state_epoch=0, start_offset=2, state_batches=(StateBatch(2, 4, AVAILABLE, 0), StateBatch(4, 6, ACKNOWLEDGED, 1)))
    partition = SharePartition(stored.start_offset, stored.state_batches)
    partition.log_ends_at(log_end_offset)
    start_offset, batches = partition.durable()
    _, written = decide(StateApi.WRITE, stored, ShareStateRequest(start_offset=start_offset, state_batches=batches), 0)
    assert written is not None
    assert take(SharePartition(written.start_offset, written.state_batches), "a", LogBatch(0, 8)) == [(start_offset, 8, 1)]
