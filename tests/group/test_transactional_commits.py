"""Transactional offset commits (KIP-98, KIP-447), and the order in which they take effect."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.coordinator.records import LogEntry, LogRecord, TransactionEnd
from raftkafka.coordinator.timers import Instant
from raftkafka.coordinator.verification import ResultsCallback, VerificationRequest
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.group.state import GroupState
from raftkafka.protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics
from raftkafka.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from tests.group.consumer.members import Member
from tests.group.harness import CapturedResponse, Context, World

ORDERS = TopicPartition("orders", 0)


def send_commit(world: World, offset: int, *, epoch: int = 0, version: int = 5, topic: str = "orders", **who: Any) -> CapturedResponse[Any]:
    partition = TxnOffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
    request = TxnOffsetCommitRequest(
        transactional_id="t",
        group_id="g",
        producer_id=7,
        producer_epoch=epoch,
        topics=[
            TxnOffsetCommitRequestTopic(
                name=topic if version < 6 else "", topic_id=world.topics.id_of(topic) or bytes(16), partitions=[partition]
            )
        ],
        **who,
    )
    response: CapturedResponse[Any] = CapturedResponse(version)
    world.coordinator.txn_offset_commit(request, Context(api_version=version, instant=Instant(*world.time)), response.done)
    return response


def commit(world: World, offset: int, **options: Any) -> list[int]:
    """Returns the error code of the partition in a list, which is empty if there is no response yet."""
    response = send_commit(world, offset, **options)
    return [response.value.topics[0].partitions[0].error_code] if response else []


def end(world: World, *, commits: bool, epoch: int = 1) -> None:
    errors: list[object] = []
    world.coordinator.end_transaction(
        0,
        producer_id=7,
        producer_epoch=epoch,
        commits=commits,
        coordinator_epoch=1,
        has_own_epoch=True,
        done=errors.append,
        now_ms=world.time[0],
        wall_ms=world.time[1],
    )
    assert errors == [None]


def fetch(world: World, *, require_stable: bool = True) -> tuple[int, int]:
    """Returns the fetched offset and its error code."""
    topics = [OffsetFetchRequestTopics(name="orders", partition_indexes=[0])]
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id="g", topics=topics)], require_stable=require_stable)
    response: CapturedResponse[Any] = CapturedResponse(8)
    world.coordinator.offset_fetch(request, Context(api_version=8, instant=Instant(*world.time)), response.done)
    partition = response.value.groups[0].topics[0].partitions[0]
    return partition.committed_offset, partition.error_code


def test_offsets_take_effect_when_their_transaction_commits() -> None:
    world = World()
    assert commit(world, 10) == [0]
    assert fetch(world) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)
    assert fetch(world, require_stable=False) == (-1, 0)
    end(world, commits=True)
    assert fetch(world) == (10, 0)
    commit(world, 20, epoch=1)
    end(world, commits=False, epoch=2)
    assert fetch(world) == (10, 0)


def test_kip_1319_version_6_names_topics_by_id() -> None:
    world = World()
    assert commit(world, 10, version=6, topic="unknown") == [ErrorCode.UNKNOWN_TOPIC_ID]
    (topic,) = send_commit(world, 10, version=6).value.topics
    assert (topic.topic_id, topic.partitions[0].error_code) == (world.topics.id_of("orders"), ErrorCode.NONE)
    end(world, commits=True)
    assert fetch(world) == (10, 0)


@pytest.mark.parametrize(
    ("version", "no_group", "stale"),
    [(5, ErrorCode.ILLEGAL_GENERATION, ErrorCode.ILLEGAL_GENERATION), (6, ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.STALE_MEMBER_EPOCH)],
)
def test_kip_1319_version_6_has_the_errors_of_offset_commit(version: int, no_group: ErrorCode, stale: ErrorCode) -> None:
    world = World()
    assert commit(world, 10, version=version, member_id="A", generation_id=1) == [no_group]
    Member(world, "A").join()
    assert commit(world, 10, version=version, member_id="A", generation_id=1) == [stale]


def test_a_consumer_with_an_instance_id_but_no_generation_commits_for_an_empty_group() -> None:
    world = World()
    world.commit_offset(1)
    assert commit(world, 10, group_instance_id="i") == [ErrorCode.NONE]


def test_partition_is_unstable_until_the_transaction_ends_even_if_a_later_offset_wins() -> None:
    def fetch_all() -> dict[int, tuple[int, int]]:
        (topic,) = world.fetch_offsets(None, require_stable=True).value.groups[0].topics
        return {each.partition_index: (each.committed_offset, each.error_code) for each in topic.partitions}

    world = World()
    world.commit_offset(1, partition=1)
    commit(world, 10)
    assert fetch_all() == {1: (1, 0)}, "a partition without a committed offset is not listed"
    world.commit_offset(20)
    world.fail_over()
    assert fetch_all() == {1: (1, 0), 0: (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)}
    end(world, commits=True)
    assert fetch_all() == {1: (1, 0), 0: (20, 0)}


def test_stable_fetch_does_not_return_the_old_offset_while_a_marker_is_being_replicated() -> None:
    """The fetch waits for an earlier write. The transaction's marker is appended meanwhile, and is committed only afterwards."""
    world = World()
    world.commit_offset(1)
    commit(world, 10)
    world.log.commits_at_once = False
    world.commit_offset(5, partition=1)
    before_marker = world.log.end_offset(0)
    response = world.fetch_offsets({"orders": [0]}, require_stable=True)
    now_ms, wall_ms = world.time
    world.coordinator.end_transaction(
        0,
        producer_id=7,
        producer_epoch=1,
        commits=True,
        coordinator_epoch=1,
        has_own_epoch=True,
        done=lambda error: None,
        now_ms=now_ms,
        wall_ms=wall_ms,
    )
    world.coordinator.high_watermark_advanced(0, before_marker, *world.time)
    (partition,) = response.value.groups[0].topics[0].partitions
    assert (partition.committed_offset, partition.error_code) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)


def test_staged_offsets_survive_a_failover() -> None:
    world = World()
    commit(world, 10)
    world.fail_over()
    assert fetch(world) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)
    end(world, commits=True)
    world.fail_over()
    assert fetch(world) == (10, 0)


def test_commit_with_a_member_id_requires_the_current_generation() -> None:
    world = World()
    assert commit(world, 10, generation_id=3, member_id="m") == [ErrorCode.ILLEGAL_GENERATION]


class FakeTransactionCoordinator:
    """A fake transaction coordinator that responds when the test tells it to."""

    def __init__(self) -> None:
        self.requests: list[tuple[VerificationRequest, ResultsCallback]] = []

    def __call__(self, verification: VerificationRequest, on_results: ResultsCallback) -> None:
        self.requests.append((verification, on_results))

    def answer(self, world: World, code: ErrorCode = ErrorCode.NONE) -> None:
        verification, on_results = self.requests.pop()
        on_results(dict.fromkeys(verification.partitions, code), Instant(*world.time))


def test_kip_890_first_offsets_wait_for_verification() -> None:
    world = World()
    world.coordinator.send_verification = transactions = FakeTransactionCoordinator()
    for version, adds in ((3, False), (5, True)):
        assert commit(world, 10, version=version) == []
        assert transactions.requests[0][0].adds == adds
        transactions.answer(world, ErrorCode.NETWORK_EXCEPTION)
    commit(world, 10)
    transactions.answer(world)
    assert fetch(world) == (-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)
    assert commit(world, 11) == [0], "the transaction is already verified"


@pytest.mark.parametrize("version", range(7))
def test_errors_of_the_transaction_coordinator_are_translated_for_the_version(version: int) -> None:
    world = World()
    world.coordinator.send_verification = transactions = FakeTransactionCoordinator()
    expected = {
        ErrorCode.PRODUCER_FENCED: ErrorCode.INVALID_PRODUCER_EPOCH,
        ErrorCode.TRANSACTION_ABORTABLE: ErrorCode.TRANSACTION_ABORTABLE if version >= 4 else ErrorCode.INVALID_TXN_STATE,
        ErrorCode.NOT_COORDINATOR: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS if version >= 2 else ErrorCode.COORDINATOR_NOT_AVAILABLE,
    }
    for code, translated in expected.items():
        response = send_commit(world, 10, version=version)
        transactions.answer(world, code)
        assert response.value.topics[0].partitions[0].error_code == translated


def test_marker_invalidates_a_verification_in_flight() -> None:
    """Otherwise a late commit would stay staged forever, and block every consumer that requires stable offsets."""
    world = World()
    world.coordinator.send_verification = transactions = FakeTransactionCoordinator()
    commit(world, 10)
    end(world, commits=False)
    transactions.answer(world)
    assert fetch(world) == (-1, 0)


Step = tuple[str, int, int]


@given(
    st.lists(
        st.tuples(st.sampled_from(["plain", "staged", "commit", "abort", "delete"]), st.integers(1, 3), st.integers(0, 2)), max_size=20
    )
)
def test_t11_live_state_is_the_replay_also_after_compaction(steps: Sequence[Step]) -> None:
    """The last record in the log wins, regardless of which transaction ends first. Compaction keeps the same record."""
    live = GroupState()
    entries: list[LogEntry] = []
    for number, (what, producer_id, partition) in enumerate(steps):
        committed = None if what == "delete" else CommittedOffset(offset=number, commit_timestamp_ms=0)
        record = offset_record("g", "orders", partition, committed)
        if what in ("commit", "abort"):
            entries.append(TransactionEnd(number, producer_id, what == "commit"))
        else:
            entries.append(LogRecord(number, record.key, record.value, producer_id if what == "staged" else -1))
        live.replay(entries[-1])
    loaded, cleaned = GroupState(), GroupState()
    for entry in entries:
        load(loaded, entry)
    for entry in compacted(entries):
        load(cleaned, entry)
    live.committed(len(entries))
    for state in (loaded, cleaned):
        assert state.offsets("g") == live.offsets("g")
    assert loaded.partitions("g") == live.partitions("g") or set(loaded.partitions("g")) == set(live.partitions("g"))
    assert loaded.groups.keys() == live.groups.keys()


def load(state: GroupState, entry: LogEntry) -> None:
    if isinstance(entry, LogRecord) and entry.producer_id < 0:
        state.load([(entry.key, entry.value)])
    else:
        state.load_transactional([entry])


def compacted(entries: Sequence[LogEntry]) -> list[LogEntry]:
    """Compacts the log as the log cleaner would: drops aborted records, and keeps the last record of each key."""
    open_at: dict[int, list[int]] = {}
    aborted: set[int] = set()
    for index, entry in enumerate(entries):
        if isinstance(entry, TransactionEnd):
            data = open_at.pop(entry.producer_id, [])
            aborted.update(() if entry.commits else data)
        elif entry.producer_id >= 0:
            open_at.setdefault(entry.producer_id, []).append(index)
    if open_at:  # the cleaner stops at the first open transaction, so this model skips compaction
        return list(entries)
    last: dict[bytes, int] = {
        entry.key: index for index, entry in enumerate(entries) if isinstance(entry, LogRecord) and index not in aborted
    }
    return [entry for index, entry in enumerate(entries) if isinstance(entry, TransactionEnd) or last.get(entry.key) == index]


@pytest.mark.parametrize("commits", [True, False])
def test_a_plain_commit_after_the_staged_one_wins(commits: bool) -> None:
    world = World()
    commit(world, 10)
    assert world.commit_code(99) == 0
    end(world, commits=commits)
    assert fetch(world) == (99, 0)
