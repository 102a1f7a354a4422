"""Searches incremental fetch sessions: added, changed and forgotten partitions, errors, long polls, wrong epochs and eviction.

The search runs one real replica manager, and plays its controller, its follower and several consumers. Each consumer keeps its own view of
its partitions, which it updates from incremental responses. After each response, that view must equal the response to a full fetch.

Sources: KIP-227, KIP-516.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId
from raftkafka.base.rules import Rules
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import PartitionChangeRecord, PartitionRecord, Record, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord
from raftkafka.protocol.fetch_codec import FetchPartition, FetchPartitionResult, FetchRequestData
from raftkafka.replication import fetch_context
from raftkafka.replication.fetch_context import FINAL_EPOCH, INITIAL_EPOCH, NO_SESSION, FetchedId
from raftkafka.replication.replica_manager import ReplicaManager
from raftkafka.replication.values import FetchReply, ProduceEntry
from raftkafka.simulation.components.walk import Walk, require, require_equal
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.record_batch import Record as LogRecord
from raftkafka.storage.record_batch import build_batch

STEPS = 200
BROKER, FOLLOWER = NodeId(1), NodeId(2)
TOPICS = ("orders", "payments")
PARTITION_COUNT = 2
FIRST_VERSION_WITH_IDS = 13
MAX_WAIT_MS = 500
UNLIMITED_BYTES = 1 << 20


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed. Raises `Violation` if a consumer's view differs from a full fetch, or if a session ends without a reason."""
    walk = Walk("fetch-sessions", seed)
    with walk.running():
        search = FetchSessionSearch(walk, disabled_rules)
        walk.run(search.operations(), search.check, steps=STEPS)


class _View(NamedTuple):
    """The state of a partition as a response reports it."""

    error_code: int
    high_watermark: int
    last_stable_offset: int
    log_start_offset: int


@attrs.define(eq=False, kw_only=True)
class _Consumer:
    name: str
    version: int
    session_id: int = NO_SESSION
    epoch: int = INITIAL_EPOCH
    wanted: dict[FetchedId, FetchPartition] = attrs.field(factory=dict)
    views: dict[FetchedId, _View] = attrs.field(factory=dict)
    request: FetchRequestData | None = None
    """The request that waits for its response."""
    reply: FetchReply | None = None
    sent_ms: int = 0
    may_lose_session: bool = False
    """Whether the broker had a reason to close the session before the last request."""


class FetchSessionSearch:
    """A replica manager and everything around it."""

    def __init__(self, walk: Walk, disabled_rules: Rules) -> None:
        self._walk = walk
        self._rng = rng = walk.rng
        self._now_ms = 1_000_000
        self._slots = rng.choice((1, 2, 10))
        self._scheduler = CooperativeScheduler()
        logs = LogManager(disk=SimDisk(), log_dirs=("data",), settings=None, rng=rng)
        logs.load(self._now_ms)
        self._manager = ReplicaManager(
            node_id=BROKER,
            logs=logs,
            settings=BrokerSettings(disabled_rules=disabled_rules, max_incremental_fetch_session_cache_slots=self._slots),
            topic_config=lambda image, topic: LogConfig(),
            rng=rng,
            scheduler=self._scheduler,
        )
        self._image = MetadataImage(cluster_id="search")
        self._metadata_offsets = itertools.count()
        self._topic_numbers = itertools.count(1)
        self._topic_ids: dict[str, TopicId] = {}
        """The latest id of each topic, which may have been deleted."""
        self._consumers = [_Consumer(name=name, version=rng.choice((7, 12, 13, 17))) for name in "abc"[: rng.randint(1, 3)]]
        for node_id in (BROKER, FOLLOWER):
            endpoints = (("PLAINTEXT", f"n{node_id}", 9092, "PLAINTEXT"),)
            directories = (DirectoryId(bytes(16)),)
            self._commit(
                RegisterBrokerRecord(
                    node_id=node_id, incarnation_id=bytes(16), endpoints=endpoints, rack=None, fenced=False, directories=directories
                )
            )
        for topic in TOPICS:
            self._create_topic(topic)
        self.check()

    def operations(self) -> dict[Callable[[], None], float]:
        return {
            self._fetch: 14,
            self._produce: 5,
            self._replicate: 5,
            self._pass_time: 5,
            self._delete_records: 2,
            self._change_leader: 1,
            self._delete_or_create_topic: 0.5,
            self._send_invalid_request: 1,
            self._restart_consumer: 0.5,
        }

    def check(self) -> None:
        """Completes the broker's pending work, and checks the responses that have arrived."""
        while len(self._scheduler):
            self._scheduler.run(self._now_ms)
        self._manager.process_pending(self._now_ms)
        require(len(self._manager.fetch_sessions) <= self._slots, "cache-size", f"the cache has more than {self._slots} sessions")
        for consumer in self._consumers:
            request, reply = consumer.request, consumer.reply
            if request is not None and reply is not None:
                consumer.request = consumer.reply = None
                self._check_reply(consumer, request, reply)
            elif request is not None:
                require(self._now_ms <= consumer.sent_ms + MAX_WAIT_MS, "long-poll", f"{consumer.name} waits past its deadline")
                has_news = any(each.records_size or each.error_code for each in self._full_fetch(consumer).values())
                require(not has_news, "long-poll", f"{consumer.name} still waits, although a partition has records or an error")

    # Consumers

    def _fetch(self) -> None:
        consumer = self._rng.choice(self._consumers)
        if consumer.request is not None:
            return
        request = FetchRequestData(
            partitions=[],
            session_id=consumer.session_id,
            session_epoch=consumer.epoch,
            min_bytes=1,
            max_wait_ms=self._rng.choice((0, 0, MAX_WAIT_MS)),
            max_bytes=self._rng.choice((1, UNLIMITED_BYTES, UNLIMITED_BYTES)),
        )
        before = dict(consumer.wanted)
        for _ in range(self._rng.choice((0, 1, 1, 3))):
            self._change_partition(consumer)
        is_full = consumer.epoch == INITIAL_EPOCH
        request.partitions = [each for identity, each in consumer.wanted.items() if is_full or before.get(identity) is not each]
        forgotten = [each for identity, each in before.items() if identity not in consumer.wanted and not is_full]
        request.forgotten = [(each.topic, each.topic_id, each.partition) for each in forgotten]
        consumer.views = {identity: view for identity, view in consumer.views.items() if identity in consumer.wanted and not is_full}
        is_too_large = len(before) + len(request.partitions) > fetch_context.MAX_PARTITIONS_PER_SESSION
        consumer.may_lose_session = not is_full and (is_too_large or self._is_evictable(consumer))
        consumer.request, consumer.sent_ms = request, self._now_ms
        listed = [(_identity(each), each.fetch_offset) for each in request.partitions]
        self._walk.note(f"{consumer.name} fetches {listed} in epoch {consumer.epoch}, and forgets {request.forgotten}")
        self._manager.fetch(request, version=consumer.version, now_ms=self._now_ms, done=partial(self._on_reply, consumer, request))

    def _change_partition(self, consumer: _Consumer) -> None:
        """Adds, changes or forgets a partition. The fetch offset is usually the high watermark, so that the partition becomes idle."""
        if consumer.wanted and self._walk.chance(0.25):
            del consumer.wanted[self._rng.choice(list(consumer.wanted))]
            return
        topic, key = self._random_partition()
        partition = self._manager.partition(key)
        offset = max(0, self._manager.hosted_high_watermark(key) + self._rng.choice((0, 0, 0, 0, 0, -1, -3, 1)))
        leader_epoch = partition.leader_epoch if partition is not None and self._walk.chance(0.3) else -1
        name, topic_id = (None, key.topic_id) if consumer.version >= FIRST_VERSION_WITH_IDS else (topic, None)
        wanted = FetchPartition(name, topic_id, key.partition, offset, UNLIMITED_BYTES, current_leader_epoch=leader_epoch)
        consumer.wanted[_identity(wanted)] = wanted

    @staticmethod
    def _on_reply(consumer: _Consumer, request: FetchRequestData, reply: FetchReply) -> None:
        if consumer.request is request:
            require(consumer.reply is None, "responses", f"{consumer.name} has got two responses to one request")
            consumer.reply = reply

    def _check_reply(self, consumer: _Consumer, request: FetchRequestData, reply: FetchReply) -> None:
        results = {_identity(each): each for each in reply.results}
        self._walk.note(f"{consumer.name} gets error {reply.error_code} and {[(key, *_view(each)) for key, each in results.items()]}")
        if reply.error_code:
            is_expected = consumer.may_lose_session and reply.error_code == ErrorCode.FETCH_SESSION_ID_NOT_FOUND
            require(is_expected, "session-errors", f"a valid request of {consumer.name} failed with {ErrorCode(reply.error_code).name}")
            consumer.session_id, consumer.epoch = NO_SESSION, INITIAL_EPOCH
            return
        require(len(results) == len(reply.results), "responses", "a response lists a partition twice")
        for identity, result in results.items():
            is_news = result.records_size or result.error_code or consumer.views.get(identity) != _view(result)
            require(is_news, "incremental", f"the response repeats the unchanged partition {identity}")
            consumer.views[identity] = _view(result)
        full = self._full_fetch(consumer)
        require_equal(consumer.views, {key: _view(each) for key, each in full.items()}, "views", f"the view of {consumer.name}")
        sizes, full_sizes = ({key: each.records_size for key, each in source.items() if each.records_size} for source in (results, full))
        if request.max_bytes == UNLIMITED_BYTES:
            require_equal(sizes, full_sizes, "records", f"the size of the records for {consumer.name}")
        else:
            require_equal(len(sizes), min(1, len(full_sizes)), "records", "the number of partitions with records in a response of 1 byte")
        if request.session_epoch != INITIAL_EPOCH:
            require_equal(reply.session_id, consumer.session_id, "responses", "the session id")
        consumer.session_id = reply.session_id
        consumer.epoch = INITIAL_EPOCH if reply.session_id == NO_SESSION else consumer.epoch % fetch_context.LAST_EPOCH + 1

    def _full_fetch(self, consumer: _Consumer) -> dict[FetchedId, FetchPartitionResult]:
        return {_identity(each): each for each in self._fetch_now(list(consumer.wanted.values()), consumer.version).results}

    def _fetch_now(
        self,
        partitions: list[FetchPartition],
        version: int,
        *,
        replica_id: int = -1,
        session_id: int = NO_SESSION,
        epoch: int = FINAL_EPOCH,
    ) -> FetchReply:
        replies: list[FetchReply] = []
        request = FetchRequestData(
            partitions=partitions,
            replica_id=replica_id,
            session_id=session_id,
            session_epoch=epoch,
            max_wait_ms=0,
            min_bytes=1,
            max_bytes=UNLIMITED_BYTES,
        )
        self._manager.fetch(request, version=version, now_ms=self._now_ms, done=replies.append)
        require_equal(len(replies), 1, "responses", "the number of immediate responses to a fetch that must not wait")
        return replies[0]

    def _is_evictable(self, consumer: _Consumer) -> bool:
        return consumer.request is None and self._now_ms - consumer.sent_ms >= fetch_context.EVICTION_AGE_MS

    def _send_invalid_request(self) -> None:
        """Sends a wrong epoch, or switches between topic names and ids. The broker must reject the request and keep the session."""
        consumer = self._rng.choice(self._consumers)
        if consumer.epoch == INITIAL_EPOCH or consumer.request is not None:
            return
        epoch = consumer.epoch
        version = consumer.version
        expected = ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if self._walk.chance(0.7):
            epoch = self._rng.choice([each for each in (epoch - 1, epoch + 1) if each > INITIAL_EPOCH])
        else:
            version = 12 if version >= FIRST_VERSION_WITH_IDS else 13
            expected = ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
        self._walk.note(f"{consumer.name} sends epoch {epoch} in version {version}")
        code = self._fetch_now([], version, session_id=consumer.session_id, epoch=epoch).error_code
        if code != ErrorCode.FETCH_SESSION_ID_NOT_FOUND or not self._is_evictable(consumer):
            require_equal(ErrorCode(code).name, expected.name, "session-errors", "the error of an invalid request")

    def _restart_consumer(self) -> None:
        """Makes the next request a full one. It either closes the old session, or leaves it for eviction."""
        consumer = self._rng.choice(self._consumers)
        consumer.session_id = self._rng.choice((NO_SESSION, consumer.session_id))
        consumer.epoch = INITIAL_EPOCH
        consumer.request = None
        self._walk.note(f"{consumer.name} gives up its session")

    # The partitions

    def _random_partition(self) -> tuple[str, PartitionKey]:
        topic = self._rng.choice(TOPICS)
        return topic, PartitionKey(self._topic_ids[topic], self._rng.randrange(PARTITION_COUNT))

    def _produce(self) -> None:
        topic, key = self._random_partition()
        self._walk.note(f"a producer appends to {topic}-{key.partition}")
        entry = ProduceEntry(key, topic, bytearray(build_batch([LogRecord(0, self._now_ms, None, b"value", ())])))
        self._manager.produce([entry], acks=1, timeout_ms=1_000, wall_ms=self._now_ms, now_ms=self._now_ms, done=lambda results: None)

    def _replicate(self) -> None:
        """Lets the follower report the log end offset, which advances the high watermark."""
        topic, key = self._random_partition()
        if (partition := self._manager.partition(key)) is not None:
            offset = partition.log.log_end_offset
            self._walk.note(f"the follower fetches {topic}-{key.partition} at {offset}")
            wanted = FetchPartition(None, key.topic_id, key.partition, offset, 1, current_leader_epoch=partition.leader_epoch)
            wanted.log_start_offset = partition.log.log_start_offset
            self._fetch_now([wanted], 17, replica_id=FOLLOWER)

    def _delete_records(self) -> None:
        topic, key = self._random_partition()
        offset = max(0, self._manager.hosted_high_watermark(key) - self._rng.randint(0, 2))
        self._walk.note(f"DeleteRecords moves the start of {topic}-{key.partition} to {offset}")
        self._manager.delete_records([(key, offset)], timeout_ms=1_000, now_ms=self._now_ms, done=lambda results: None)

    def _change_leader(self) -> None:
        topic, key = self._random_partition()
        if self._image.partition(key) is not None:
            leader = self._rng.choice((BROKER, BROKER, FOLLOWER))
            self._walk.note(f"{topic}-{key.partition} gets leader {leader}")
            self._commit(PartitionChangeRecord(topic_id=key.topic_id, partition=key.partition, leader=leader))

    def _delete_or_create_topic(self) -> None:
        topic = self._rng.choice(TOPICS)
        if self._topic_ids[topic] in self._image.topics.by_id:
            self._walk.note(f"{topic} is deleted")
            self._commit(RemoveTopicRecord(topic_id=self._topic_ids[topic]))
            self.check()
        if self._walk.chance(0.7):
            self._create_topic(topic)

    def _create_topic(self, topic: str) -> None:
        topic_id = self._topic_ids[topic] = TopicId(f"{topic}#{next(self._topic_numbers)}".encode().ljust(16, b"."))
        self._walk.note(f"{topic} is created with id {topic_id!r}")
        replicas = (BROKER, FOLLOWER)
        partitions = [
            PartitionRecord(topic_id=topic_id, partition=index, replicas=replicas, isr=replicas, leader=BROKER, leader_epoch=0)
            for index in range(PARTITION_COUNT)
        ]
        self._commit(TopicRecord(name=topic, topic_id=topic_id), *partitions)

    def _commit(self, *records: Record) -> None:
        for record in records:
            self._image, delta = self._image.apply([record], next(self._metadata_offsets), 1)
            self._manager.apply_metadata(self._image, delta, self._now_ms)

    def _pass_time(self) -> None:
        duration_ms = self._rng.choice((10, 10, 600, 600, 600, 70_000))
        self._walk.note(f"{duration_ms} ms pass")
        self._now_ms += duration_ms
        for _ in range(STEPS):  # One tick completes a limited number of fetches.
            if self._manager.next_deadline_ms() > self._now_ms:
                break
            self._manager.tick(self._now_ms, self._now_ms)


def _identity(partition: FetchPartition | FetchPartitionResult) -> FetchedId:
    return partition.topic or partition.topic_id, partition.partition


def _view(result: FetchPartitionResult) -> _View:
    return _View(result.error_code, result.high_watermark, result.last_stable_offset, result.log_start_offset)
