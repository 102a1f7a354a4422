"""Serving fetches: offset ranges, fencing, long polling, sessions and follower reads (KIP-227, KIP-320, KIP-392, KIP-951, KIP-1166)."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.config.broker import RACK_AWARE_SELECTOR
from raftkafka.protocol.fetch_codec import FetchPartition, FetchPartitionResult, FetchRequestData
from raftkafka.replication import fetch_context
from raftkafka.replication.fetch_context import FetchedPartition
from raftkafka.replication.fetch_service import UNREAD_FOLLOWER_LINGER_MS
from raftkafka.replication.values import FetchReply
from raftkafka.simulation.components.replication.world import KEY, SETTINGS, SETTLE_MS, TOPIC, Response, World, batch


def committed(*letters: str, nodes: int = 3, **options: object) -> World:
    """Returns a cluster with one batch per letter, which every replica knows to be committed."""
    world = World(nodes=nodes, **options)  # type: ignore[arg-type]
    world.create_topic(*range(1, nodes + 1))
    world.run()
    for letter in letters:
        world.produce(1, letter)
        world.run()
    world.advance(SETTLE_MS)
    return world


class Session:
    """A consumer with an incremental session on one node."""

    def __init__(self, world: World, node_id: int, offsets: dict[int, int], *, max_bytes: int = 1 << 20) -> None:
        self.world = world
        self.node_id = node_id
        self.max_bytes = max_bytes
        self.session_id = 0
        self.epoch = 0
        self.first = self.send(offsets)

    def send(self, offsets: dict[int, int], *, forget: tuple[int, ...] = (), max_wait_ms: int = 0) -> FetchReply:
        response = self.send_and_wait(offsets, forget=forget, max_wait_ms=max_wait_ms)
        reply = response.fetched
        if reply.session_id:
            self.session_id = reply.session_id
        return reply

    def send_and_wait(self, offsets: dict[int, int], *, forget: tuple[int, ...] = (), max_wait_ms: int = 500) -> Response:
        wanted = [FetchPartition(None, KEY.topic_id, partition, offset, 1 << 20) for partition, offset in offsets.items()]
        request = FetchRequestData(
            partitions=wanted,
            forgotten=[(None, KEY.topic_id, partition) for partition in forget],
            max_wait_ms=max_wait_ms,
            min_bytes=1,
            max_bytes=self.max_bytes,
            session_id=self.session_id,
            session_epoch=self.epoch,
        )
        self.epoch += 1
        response = Response()
        node = self.world[self.node_id]
        node.manager.fetch(request, version=17, now_ms=self.world.now_ms, done=response)
        self.world.process_pending(node)
        return response


def test_consumer_reads_up_to_the_high_watermark_only() -> None:
    world = committed("a")
    world.partition_network((1, 2), (1, 3))
    world.produce(1, "b", acks=1)
    result = world.consume(1, 0).result
    assert (result.high_watermark, result.records_size) == (1, len(batch("a")))
    assert world.consume(1, 1, max_wait_ms=0).result.records_size == 0


def test_offsets_outside_the_log_are_rejected() -> None:
    world = committed("a", "b", "c")
    world[1].partition().log.advance_log_start(1)
    for offset in (0, 4):
        assert world.consume(1, offset).result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def test_long_poll_completes_on_commit_not_on_append() -> None:
    world = committed("a")
    response = world.consume(1, 1)
    world.produce(1, "b")
    assert response.times == 0
    world.run()
    assert response.result.records_size == len(batch("b"))


def test_long_poll_without_data_completes_at_its_deadline() -> None:
    world = committed("a")
    response = world.consume(1, 1, max_wait_ms=300)
    world.advance(290)
    assert response.times == 0
    world.advance(SETTLE_MS)
    assert response.result.records_size == 0


def test_long_poll_waits_for_min_bytes() -> None:
    world = committed("a")
    response = world.consume(1, 1, max_wait_ms=10_000, min_bytes=2 * len(batch("b")))
    world.produce(1, "b")
    world.advance(SETTLE_MS)
    assert response.times == 0
    world.produce(1, "c")
    world.advance(SETTLE_MS)
    assert response.result.records_size == 2 * len(batch("b"))


def test_waiting_consumer_learns_of_a_leader_change() -> None:
    """The error names the new leader (KIP-951). A consumer that can read from followers (version 11 and later) keeps waiting here."""
    world = committed("a")
    old = world.consume(1, 1, version=10)
    new = world.consume(1, 1, version=17)
    world.elect(2)
    assert (old.result.error_code, old.result.current_leader) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, (2, 1))
    assert new.times == 0


def test_fetch_of_another_leader_epoch_is_fenced() -> None:
    """KIP-320."""
    world = committed("a")
    world.elect(1)
    stale = world.consume(1, 0, epoch=0).result
    assert (stale.error_code, stale.current_leader) == (ErrorCode.FENCED_LEADER_EPOCH, (1, 1))
    assert world.consume(1, 0, epoch=2).result.error_code == ErrorCode.UNKNOWN_LEADER_EPOCH
    assert world.consume(1, 0, epoch=1).result.error_code == 0


def test_waiting_fetch_of_the_old_epoch_is_fenced_when_the_epoch_is_bumped() -> None:
    world = committed("a")
    response = world.consume(1, 1, epoch=0)
    world.elect(1)
    assert response.result.error_code == ErrorCode.FENCED_LEADER_EPOCH


def test_consumer_gets_the_diverging_epoch() -> None:
    """KIP-320 and KIP-595: otherwise the consumer would not notice the truncation."""
    world = World(nodes=1)
    world.seed(1, (1, "ab"), (3, "cd"))
    world.create_topic(1, epoch=4)
    result = world.consume(1, 3, last_epoch=2).result
    assert (result.diverging_epoch, result.records_size) == ((1, 2), 0)


def test_unknown_topic_error_depends_on_id_or_name() -> None:
    world = committed("a")
    unknown = PartitionKey(TopicId(b"another-topic-id"), 0)
    assert world.consume(1, 0, key=unknown).result.error_code == ErrorCode.UNKNOWN_TOPIC_ID
    assert world.consume(1, 0, key=PartitionKey(KEY.topic_id, 5)).result.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    world.delete_topic()
    assert world.consume(1, 0, version=12).result.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_fetch_from_a_non_replica_gets_unknown_leader_epoch() -> None:
    """The leader's metadata may lag behind the follower's, so the follower must retry (KIP-320)."""
    world = World(nodes=3)
    world.create_topic(1, 2)
    response = Response()
    wanted = FetchPartition(None, KEY.topic_id, 0, 0, 1 << 20, current_leader_epoch=0)
    request = FetchRequestData(partitions=[wanted], max_wait_ms=0, min_bytes=1, replica_id=3, replica_epoch=2)
    world[1].manager.fetch(request, version=17, now_ms=world.now_ms, done=response)
    assert response.result.error_code == ErrorCode.UNKNOWN_LEADER_EPOCH


def test_follower_serves_consumers_up_to_its_own_high_watermark() -> None:
    """KIP-392. Above it the leader may have more, so the error is OFFSET_NOT_AVAILABLE rather than OFFSET_OUT_OF_RANGE."""
    world = committed("a", "b")
    world.partition_network((1, 2), (2, 3))
    world.produce(1, "c", acks=1)
    assert world.consume(2, 0).result.records_size == 2 * len(batch("a"))
    assert world[2].partition().high_watermark == 2
    world.heal()
    world.deliver()
    while world[2].partition().log.log_end_offset < 3:
        world.deliver()
    assert world[2].partition().high_watermark == 2
    assert world.consume(2, 3).result.error_code == ErrorCode.OFFSET_NOT_AVAILABLE


def test_follower_serves_no_consumer_until_its_changed_files_have_matched_the_leader() -> None:
    """They may be a backup, whose uncommitted records the stored high watermark covers."""
    world = committed("a", "b")
    world[2].partition().log.damage.is_unconfirmed = True
    assert world.consume(2, 0).result.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    world.produce(1, "c")
    world.run()
    assert world.consume(2, 0).result.records_size > 0


def test_long_poll_on_a_follower_completes_when_its_high_watermark_advances() -> None:
    world = committed("a", settings=attrs.evolve(SETTINGS, replica_selector_class=RACK_AWARE_SELECTOR))
    response = world.consume(2, 1)
    world.produce(1, "b")
    world.run()
    assert response.times == 0
    world.advance(10)  # The leader lingers a few milliseconds before it sends a new high watermark.
    assert response.result.records_size == len(batch("b"))


def test_consumer_is_sent_to_the_replica_in_its_rack() -> None:
    """KIP-392: the replica must be in the ISR, unfenced and have the offset. The leader serves its own rack and racks without a replica."""
    world = committed("a", settings=attrs.evolve(SETTINGS, replica_selector_class=RACK_AWARE_SELECTOR), racks=True)
    redirected = world.consume(1, 0, rack="rack-3").result
    assert (redirected.preferred_read_replica, redirected.records_size) == (3, 0)
    assert world.consume(1, 0, rack="rack-1").result.preferred_read_replica == -1
    assert world.consume(1, 0, rack="elsewhere").result.preferred_read_replica == -1
    assert world.consume(3, 0, rack="rack-3").result.records_size > 0
    world.partition_network((1, 3))
    world.produce(1, "b", acks=1)
    world.run()
    assert world.consume(1, 2, max_wait_ms=0, rack="rack-3").result.preferred_read_replica == -1
    world.fence(3)
    assert world.consume(1, 0, rack="rack-3").result.preferred_read_replica == -1


def test_high_watermark_reaches_followers_without_new_records() -> None:
    """KIP-1166: followers need not wait for the next record or the end of the long poll."""
    world = committed()
    world.produce(1, "a")
    world.run()
    assert world[2].partition().high_watermark == 0
    world.advance(UNREAD_FOLLOWER_LINGER_MS)
    assert [world[n].partition().high_watermark for n in (1, 2, 3)] == [1, 1, 1]


def test_idle_followers_cost_one_request_for_each_long_poll() -> None:
    world = committed("a")
    world.advance(100)
    before = world.fetches
    world.advance(5_000)
    assert world.fetches - before <= 2 * 11


# Sessions.


def test_session_returns_only_changed_partitions() -> None:
    world = committed("a")
    world.create_topic(1, 2, 3, key=PartitionKey(KEY.topic_id, 1))
    session = Session(world, 1, {0: 1, 1: 0})
    assert [result.partition for result in session.first.results] == [0, 1]
    assert session.send({}).results == []
    world.produce(1, "b")
    world.run()
    assert [(r.partition, r.records_size > 0) for r in session.send({}).results] == [(0, True)]
    assert [(r.partition, r.records_size > 0) for r in session.send({0: 2}).results] == []


def test_session_resends_records_until_the_fetch_offset_advances() -> None:
    world = committed("a")
    session = Session(world, 1, {0: 0})
    again = session.send({})
    assert again.results[0].records_size == session.first.results[0].records_size > 0


def test_session_forgets_partitions() -> None:
    world = committed("a")
    session = Session(world, 1, {0: 0})
    watching = len(world[1].partition().fetches)
    assert session.send({}, forget=(0,)).results == []
    assert len(world[1].partition().fetches) == watching - 1


def test_partition_that_did_not_fit_is_in_the_next_response() -> None:
    world = committed("a")
    other = PartitionKey(KEY.topic_id, 1)
    world.create_topic(1, 2, 3, key=other)
    world.run()
    world.produce(1, "x", key=other)
    world.run()
    session = Session(world, 1, {0: 0, 1: 0}, max_bytes=1)
    assert [r.records_size > 0 for r in session.first.results] == [True, False]
    assert [(r.partition, r.records_size > 0) for r in session.send({0: 1}).results if r.records_size] == [(1, True)]


def test_session_reports_a_changed_log_start_offset() -> None:
    """KIP-227: otherwise a consumer would stall silently."""
    world = committed("a", "b")
    world.partition_network((1, 2), (1, 3))
    session = Session(world, 1, {0: 2})
    world.heal()
    world[1].partition().log.advance_log_start(1)
    world.advance(6_000, step_ms=500)
    reply = session.send({})
    assert [result.log_start_offset for result in reply.results] == [1]


@pytest.mark.parametrize(
    ("session_id", "epoch", "error"),
    [(12345, 1, ErrorCode.FETCH_SESSION_ID_NOT_FOUND), (None, 7, ErrorCode.INVALID_FETCH_SESSION_EPOCH)],
)
def test_invalid_session_id_or_epoch_is_rejected(session_id: int | None, epoch: int, error: ErrorCode) -> None:
    world = committed("a")
    session = Session(world, 1, {0: 0})
    session.session_id = session.session_id if session_id is None else session_id
    session.epoch = epoch
    assert session.send({}).error_code == error


def test_newer_request_in_a_session_completes_the_waiting_one() -> None:
    world = committed("a")
    session = Session(world, 1, {0: 1})
    waiting = session.send_and_wait({})
    assert waiting.times == 0
    newer = session.send_and_wait({})
    assert waiting.fetched.results == []
    assert newer.times == 0


def test_full_session_cache_evicts_only_old_sessions() -> None:
    world = committed("a", settings=attrs.evolve(SETTINGS, max_incremental_fetch_session_cache_slots=1))
    for node_id in (2, 3):
        world.stop(node_id)
    world.stop(1)
    world.restart(1)
    assert Session(world, 1, {0: 0}).session_id != 0
    assert Session(world, 1, {0: 0}).session_id == 0
    world.now_ms += 120_000
    assert Session(world, 1, {0: 0}).session_id != 0


def test_partitions_in_consumer_sessions_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fetch_context, "MAX_PARTITIONS", 5)
    monkeypatch.setattr(fetch_context, "MAX_PARTITIONS_PER_SESSION", 4)
    world = committed("a")
    first = Session(world, 1, dict.fromkeys(range(3), 0))
    assert first.session_id != 0
    assert Session(world, 1, dict.fromkeys(range(3), 0)).session_id == 0
    assert Session(world, 1, {0: 0}).session_id != 0
    assert first.send({7: 0, 8: 0}).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
    assert Session(world, 1, dict.fromkeys(range(3), 0)).session_id != 0


def test_idle_session_expires_and_stops_watching() -> None:
    world = committed("a")
    session = Session(world, 1, {0: 1})
    watching = len(world[1].partition().fetches)
    world.advance(130_000, step_ms=1_000)
    assert len(world[1].partition().fetches) == watching - 1
    assert session.send({}).error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND


def test_restarting_follower_keeps_one_session() -> None:
    world = committed("a")
    for _ in range(5):
        world.stop(2)
        world.restart(2)
        world.advance(200)
    assert len(world[1].manager._fetches.sessions.of_follower(2)) == 1


def test_partition_of_a_deleted_topic_is_an_error_in_its_session() -> None:
    world = committed("a")
    session = Session(world, 1, {0: 1})
    waiting = session.send_and_wait({})
    world.delete_topic()
    assert waiting.result.error_code == ErrorCode.UNKNOWN_TOPIC_ID


def test_session_by_name_follows_a_recreated_topic() -> None:
    world = committed("a")
    session_partition = FetchPartition(TOPIC, None, 0, 0, 1 << 20)
    first, second = Response(), Response()
    request = FetchRequestData(partitions=[session_partition], max_wait_ms=0, min_bytes=1, session_epoch=0)
    world[1].manager.fetch(request, version=12, now_ms=world.now_ms, done=first)
    world.delete_topic()
    world.create_topic(1, 2, 3, key=PartitionKey(TopicId(b"another-topic-id"), 0))
    world.run()
    request = FetchRequestData(partitions=[], max_wait_ms=0, min_bytes=1, session_id=first.fetched.session_id, session_epoch=1)
    world[1].manager.fetch(request, version=12, now_ms=world.now_ms, done=second)
    assert (second.result.error_code, second.result.high_watermark) == (0, 0)


def test_session_repeats_that_the_leader_starts_later() -> None:
    """The follower discards a response if its leader epoch has risen meanwhile. It would then delete the old records when it is removed."""
    fetched = FetchedPartition(None, (b"", 0), FetchPartition(None, b"", 0, 5, 1_000))
    offsets = {"high_watermark": 5, "last_stable_offset": 5, "log_start_offset": 0}
    fetched.mark_sent(FetchPartitionResult(None, b"", 0, snapshot_id=(3, -1), **offsets))
    assert fetched.must_include(FetchPartitionResult(None, b"", 0, snapshot_id=(3, -1), **offsets))
    assert not fetched.must_include(FetchPartitionResult(None, b"", 0, **offsets))


def test_session_sends_a_partition_again_after_a_diverging_epoch() -> None:
    """That response does not say where the leader's log starts. The follower's next request reports a current high watermark."""
    fetched = FetchedPartition(None, (b"", 0), FetchPartition(None, b"", 0, 5, 1_000))
    offsets = {"high_watermark": 5, "last_stable_offset": 5, "log_start_offset": 0}
    fetched.mark_sent(FetchPartitionResult(None, b"", 0, diverging_epoch=(0, 5), **offsets))
    fetched.sent_high_watermark = 5
    assert fetched.must_include(FetchPartitionResult(None, b"", 0, **offsets))
