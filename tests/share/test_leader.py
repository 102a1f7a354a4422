"""The share leader without a broker. A fake share coordinator responds when the test tells it to."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import Any
from unittest.mock import Mock

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import NO_START_OFFSET, ResultsCallback, ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.share_fetch import AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest
from raftkafka.share.leader import ShareLeader
from raftkafka.share.log import ReadableRange
from raftkafka.storage.record_batch import Record, build_batch

KEY = PartitionKey(TopicId(b"t" * 16), 0)
EXPIRY_MS = 300
ACCEPT, RENEW = 1, 4


class World:
    """One member, and one partition with two single-record batches. `start_offset` is the group's durable start offset."""

    def __init__(self, start_offset: int = 0, disabled_rules: Rules = NO_RULES) -> None:
        self.now_ms = 0
        self.session_ends_ms = 1_000_000
        self.topics = {KEY.topic_id}
        self.responses: list[Any] = []
        self.state_requests: deque[Any] = deque()
        self.sent_leader_epochs: list[tuple[StateApi, int]] = []
        self._start_offset = start_offset
        one, two = (bytearray(build_batch([Record(0, 0, None, b"v")])) for _ in range(2))
        two[:8] = (1).to_bytes(8, "big")
        self.log = Mock()
        self.log.readable.return_value = ReadableRange(leader_epoch=0, start_offset=0, end_offset=2, log_end_offset=2)
        self.log.read.side_effect = lambda key, start_offset, **_: bytes(one + two if start_offset == 0 else two)
        self.leader = ShareLeader(
            log=self.log,
            send_state_requests=self.send_state_requests,
            settings=lambda group_id: GroupConfig(),
            session_limit=lambda: 10,
            session_lost=lambda now_ms: now_ms >= self.session_ends_ms,
            session_expired=lambda now_ms: now_ms >= self.session_ends_ms + EXPIRY_MS,
            has_topic=lambda topic_id: topic_id in self.topics,
            disabled_rules=disabled_rules,
        )
        self._connection = object()
        self._epoch = 0

    @property
    def instant(self) -> Instant:
        return Instant(self.now_ms, self.now_ms)

    def send_state_requests(self, api: StateApi, group_id: str, state_requests: ShareStateRequests, on_results: ResultsCallback) -> None:
        self.sent_leader_epochs.append((api, state_requests[KEY].leader_epoch))
        self.state_requests.append(partial(on_results, {KEY: ShareStateResult(state_epoch=1, start_offset=self._start_offset)}))

    def pass_time(self, milliseconds: int) -> None:
        self.now_ms += milliseconds
        self.leader.tick(self.instant)
        self.leader.process_pending(self.instant)

    def coordinator_responds(self) -> None:
        while self.state_requests:
            self.coordinator_responds_once()

    def coordinator_responds_once(self) -> None:
        self.state_requests.popleft()(self.instant)
        self.leader.process_pending(self.instant)

    def fetch(self, *acknowledgements: AcknowledgementBatch, **fields: int) -> None:
        partition = FetchPartition(partition_index=0, acknowledgement_batches=list(acknowledgements))
        request = ShareFetchRequest(
            group_id="workers",
            member_id="m",
            share_session_epoch=self._epoch,
            max_wait_ms=500,
            min_bytes=1,
            max_records=1,
            batch_size=1,
            share_acquire_mode=1,
            topics=[FetchTopic(topic_id=KEY.topic_id, partitions=[partition])],
        )
        for name, value in fields.items():
            setattr(request, name, value)
        self._epoch += 1
        self.leader.fetch(
            request, self.responses.append, self.instant, authorize=lambda topic_id: None, connection=self._connection, room=lambda: 1_000
        )

    @property
    def acquired(self) -> list[tuple[int, int]]:
        """The first acquired offset and the error code of each response."""
        partitions = [response.responses[0].partitions[0] for response in self.responses]
        return [(each.acquired_records[0].first_offset if each.acquired_records else -1, each.error_code) for each in partitions]


def test_leader_with_an_expired_session_delivers_no_records() -> None:
    """Another leader may deliver the same records to other members."""
    world = World()
    world.session_ends_ms = -EXPIRY_MS
    world.fetch()
    assert world.acquired == [(-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)]


def test_lock_duration_starts_with_the_response() -> None:
    """The leader acquires no new records while the request's acknowledgements wait for the share coordinator."""
    world = World()
    world.fetch()
    world.coordinator_responds()
    assert world.acquired == [(0, 0)]
    world.fetch(AcknowledgementBatch(first_offset=0, last_offset=0, acknowledge_types=[ACCEPT]))
    world.now_ms = 3_000
    world.leader.tick(world.instant)
    assert len(world.responses) == 1
    world.coordinator_responds()
    assert world.acquired == [(0, 0), (1, 0)]
    (led,) = world.leader.led_partitions()
    assert led.records.next_deadline_ms() == 3_000 + GroupConfig().share_record_lock_duration_ms


def test_start_offset_is_written_before_any_record_is_delivered() -> None:
    """Otherwise the next leader would start at a later log end offset."""
    world, uncommitted = World(NO_START_OFFSET), World(NO_START_OFFSET, frozenset({Rule.WRITE_SHARE_START}))
    for each in (world, uncommitted):
        each.log.offset_at.return_value = 0
        each.fetch()
        each.coordinator_responds_once()
    assert (world.acquired, uncommitted.acquired) == ([], [(0, 0)])
    world.coordinator_responds_once()
    assert world.acquired == [(0, 0)]


def lapsed_with_a_waiting_fetch() -> World:
    """The member holds offset 0 and waits for more."""
    world = World()
    world.fetch()
    world.coordinator_responds()
    world.session_ends_ms = 0
    world.fetch()
    world.pass_time(100)
    assert world.acquired == [(0, 0)]
    return world


def test_a_fetch_waits_through_a_session_lapse_and_locks_are_kept() -> None:
    world = lapsed_with_a_waiting_fetch()
    world.session_ends_ms = 1_000_000
    world.pass_time(1)
    assert world.acquired == [(0, 0), (1, 0)]
    world.fetch(AcknowledgementBatch(first_offset=0, last_offset=1, acknowledge_types=[ACCEPT]))
    world.coordinator_responds()
    (led,) = world.leader.led_partitions()
    assert led.records.start_offset == 2


def test_a_waiting_fetch_gets_an_error_when_the_session_expires_and_locks_are_kept() -> None:
    world = lapsed_with_a_waiting_fetch()
    world.pass_time(EXPIRY_MS - 100)
    assert world.acquired == [(0, 0), (-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)]
    world.session_ends_ms = 1_000_000
    world.fetch()
    assert world.acquired[-1] == (1, 0)


def test_a_fetch_that_began_to_wait_before_the_lapse_gets_an_error_when_the_session_expires() -> None:
    world = World(start_offset=2)
    world.fetch()
    world.coordinator_responds()
    world.session_ends_ms = 0
    world.pass_time(EXPIRY_MS)
    assert world.acquired == [(-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)]


def test_a_fetch_whose_wait_ends_during_a_lapse_gets_an_empty_response() -> None:
    world = World()
    world.fetch()
    world.session_ends_ms = 400
    world.pass_time(450)
    world.coordinator_responds()
    world.pass_time(50)
    assert world.acquired == [(-1, 0)]


def test_a_state_that_arrives_during_a_lapse_is_loaded_afterwards() -> None:
    world = World()
    world.fetch()
    world.session_ends_ms = 0
    world.log.readable.side_effect = ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    world.coordinator_responds()
    world.session_ends_ms, world.log.readable.side_effect = 1_000_000, None
    world.pass_time(100)
    world.coordinator_responds()
    assert world.acquired == [(0, 0)]


def test_a_deleted_topic_has_no_counters_and_the_totals_do_not_decrease() -> None:
    world = World()
    world.fetch()
    world.coordinator_responds()
    world.topics.clear()
    world.leader.counts.topics_deleted([KEY.topic_id])
    error = ErrorCode.UNKNOWN_TOPIC_ID
    world.log.readable.side_effect = ApiError(error)
    world.fetch(AcknowledgementBatch(first_offset=0, last_offset=0, acknowledge_types=[ACCEPT]))
    assert world.leader.counts.fetches == {(NO_TOPIC_ID, 0): 1, (NO_TOPIC_ID, error): 1}
    assert world.leader.counts.acknowledgements == {(NO_TOPIC_ID, error): 1}


def test_an_empty_partition_is_listed_when_it_is_new_in_the_session_and_after_an_error() -> None:
    world = World(start_offset=2)

    def error_codes() -> list[int]:
        world.fetch()
        world.coordinator_responds()
        world.pass_time(500)
        return [partition.error_code for topic in world.responses[-1].responses for partition in topic.partitions]

    assert [error_codes(), error_codes()] == [[0], []]
    world.log.readable.side_effect = ApiError(ErrorCode.KAFKA_STORAGE_ERROR)
    assert error_codes() == [ErrorCode.KAFKA_STORAGE_ERROR]
    world.log.readable.side_effect = None
    assert [error_codes(), error_codes()] == [[0], []]


@pytest.mark.parametrize(("start_offset", "first_offset"), [(0, 0), (2, -1)])
def test_a_fetch_with_min_bytes_0_waits_only_until_the_partition_is_loaded(start_offset: int, first_offset: int) -> None:
    world = World(start_offset)
    world.fetch(min_bytes=0)
    assert not world.responses
    world.coordinator_responds()
    assert world.acquired == [(first_offset, 0)]


@pytest.mark.parametrize("limit", ["max_records", "max_bytes"])
def test_a_fetch_that_allows_no_records_does_not_wait(limit: str) -> None:
    world = World()
    world.fetch(**{limit: 0})
    assert [response.responses for response in world.responses] == [[]]


@pytest.mark.parametrize("fetches_first", [False, True])
@pytest.mark.parametrize("log_start_offset", [1, 2])
def test_acknowledging_a_deleted_record_succeeds_once_the_start_offset_is_durable(log_start_offset: int, fetches_first: bool) -> None:
    world = World()
    world.fetch()
    world.coordinator_responds()
    world.log.readable.return_value = ReadableRange(leader_epoch=0, start_offset=log_start_offset, end_offset=2, log_end_offset=2)
    if fetches_first:
        world.fetch(min_bytes=0)
    world.responses.clear()
    world.fetch(AcknowledgementBatch(first_offset=0, last_offset=0, acknowledge_types=[ACCEPT]), max_records=0)
    assert not world.responses
    world.coordinator_responds()
    assert world.responses[0].responses[0].partitions[0].acknowledge_error_code == ErrorCode.NONE
    (led,) = world.leader.led_partitions()
    assert led.records.start_offset == log_start_offset


@pytest.mark.parametrize(("leader_epoch", "error"), [(1, ErrorCode.NONE), (2, ErrorCode.NOT_LEADER_OR_FOLLOWER)])
def test_a_lock_is_not_renewed_if_another_broker_may_have_led_since(leader_epoch: int, error: ErrorCode) -> None:
    """A broker can apply two elections in one step. A renewal writes nothing, so the share coordinator cannot fence it."""
    world = World()
    world.fetch()
    world.coordinator_responds()
    world.log.readable.return_value = ReadableRange(leader_epoch=leader_epoch, start_offset=0, end_offset=2, log_end_offset=2)
    renewal = AcknowledgementBatch(first_offset=0, last_offset=0, acknowledge_types=[RENEW])
    world.fetch(renewal, is_renew_ack=True, max_records=0, min_bytes=0, max_bytes=0, max_wait_ms=0)
    assert world.responses[-1].responses[0].partitions[0].acknowledge_error_code == error


def test_reelected_leader_writes_with_the_leader_epoch_that_it_read_with() -> None:
    """A reassignment bumps the epoch. The share coordinator would reject the new one, and the members would lose their locks."""
    world = World()
    world.fetch()
    world.coordinator_responds()
    world.log.readable.return_value = ReadableRange(leader_epoch=1, start_offset=0, end_offset=2, log_end_offset=2)
    world.fetch()
    world.fetch(AcknowledgementBatch(first_offset=0, last_offset=0, acknowledge_types=[ACCEPT]))
    assert world.acquired == [(0, 0), (1, 0)]
    assert world.sent_leader_epochs == [(StateApi.READ, 0), (StateApi.WRITE, 0)]
