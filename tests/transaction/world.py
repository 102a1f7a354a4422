"""A transaction coordinator on an in-memory log, with fake brokers that write markers when the test tells them to."""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_NODE, NodeId, TopicPartition
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.config.broker import BrokerSettings
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersResponse,
)
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC, TransactionCoordinator
from raftkafka.transaction.markers import MarkerBatch
from raftkafka.transaction.values import Producer, Transaction
from tests.coordinator.fake_log import FakeLog
from tests.coordinator.fake_session import FakeSession

WALL_OFFSET_MS = 1_700_000_000_000
ORDERS, CLICKS = TopicPartition("orders", 0), TopicPartition("clicks", 0)


class World:
    """A coordinator with the single transactional id `t`. Tests may change `leaders`."""

    def __init__(self, log: FakeLog | None = None, **settings: Any) -> None:
        self.log = log or FakeLog()
        self.now_ms = 1_000
        self.leaders: dict[TopicPartition, NodeId] = {ORDERS: NodeId(1), CLICKS: NodeId(2)}
        self.scheduler = CooperativeScheduler()
        self.session = FakeSession()
        self.sent: list[MarkerBatch] = []
        self.epoch = 1
        self._settings = BrokerSettings(**settings)
        self._producer_ids = count(7)
        self._begin()

    def _begin(self, *, writes_markers_while_starting: bool = False) -> None:
        self.coordinator = TransactionCoordinator(
            log=self.log,
            topics=self,
            scheduler=self.scheduler,
            settings=self._settings,
            cluster_version=lambda: 2,
            allocate_producer_id=lambda done, now_ms: done(next(self._producer_ids)),
            **self.session.arguments(),
        )
        self.coordinator.elected(0, self.epoch, *self.time)
        while self.scheduler:
            self.scheduler.run(self.now_ms)
            if writes_markers_while_starting:
                self.write_markers()

    def partition_count(self, name: str) -> int:
        return int(name == TRANSACTIONS_TOPIC)

    def leader_of(self, partition: TopicPartition) -> NodeId | None:
        return self.leaders.get(partition)

    @property
    def time(self) -> tuple[int, int]:
        return self.now_ms, self.now_ms + WALL_OFFSET_MS

    def fail_over(self, *, writes_markers_while_starting: bool = False) -> None:
        """Replaces the coordinator with a new one that loads the log. Optionally, brokers write markers while it is still starting."""
        self.coordinator.resigned(0, *self.time)
        self.log.lose_uncommitted(0)
        self.sent.clear()
        self.epoch += 1
        self._begin(writes_markers_while_starting=writes_markers_while_starting)

    def commit(self) -> None:
        """Commits all appended records."""
        self.coordinator.high_watermark_advanced(0, self.log.commit(0), *self.time)

    def advance(self, duration_ms: int) -> None:
        """Advances the clock, and runs each timer at its deadline."""
        end_ms = self.now_ms + duration_ms
        while self.coordinator.next_deadline_ms() <= end_ms:
            self.now_ms = max(self.now_ms, self.coordinator.next_deadline_ms())
            self.coordinator.tick(*self.time)
            while self.scheduler:
                self.scheduler.run(self.now_ms)
            self.process_pending()
        self.now_ms = end_ms

    def process_pending(self) -> list[MarkerBatch]:
        """Processes pending work, and returns the marker batches in flight."""
        self.sent += self.coordinator.process_pending(*self.time)
        return self.sent

    def write_markers(self, code: ErrorCode = ErrorCode.NONE) -> None:
        """Responds to all marker batches in flight with this error code."""
        for batch in self.process_pending():
            request = batch.request()
            markers = [
                WritableTxnMarkerResult(
                    producer_id=marker.producer_id,
                    topics=[
                        WritableTxnMarkerTopicResult(
                            name=topic.name,
                            partitions=[
                                WritableTxnMarkerPartitionResult(partition_index=index, error_code=code)
                                for index in topic.partition_indexes
                            ],
                        )
                        for topic in marker.topics
                    ],
                )
                for marker in request.markers
            ]
            self.coordinator.on_markers_response(batch, WriteTxnMarkersResponse(markers=markers))
        self.sent = []
        self.process_pending()

    @property
    def transaction(self) -> Transaction:
        shard = self.coordinator.active_shard(0, self.epoch)
        assert shard is not None
        found = shard.find("t")
        assert found is not None
        return found

    # --- client requests

    def init(self, timeout_ms: int = 60_000, done: Callable[[InitProducerIdResponse], None] | None = None) -> Producer:
        """Sends InitProducerId and returns the producer id and epoch, or (0, 0) if there is no response yet."""
        responses: list[InitProducerIdResponse] = []
        request = InitProducerIdRequest(transactional_id="t", transaction_timeout_ms=timeout_ms)
        self.coordinator.init_producer_id(request, done or responses.append, *self.time)
        if not responses:
            return Producer(0, 0)
        if responses[0].error_code:
            raise ApiError(ErrorCode(responses[0].error_code))
        return Producer(responses[0].producer_id, responses[0].producer_epoch)

    def add(self, producer: Producer, *partitions: TopicPartition, client_version: int = 2) -> list[ErrorCode]:
        """Adds partitions, and returns a list that receives the error code."""
        codes: list[ErrorCode] = []
        self.coordinator.add_partitions(
            "t", producer, partitions, client_version=client_version, done=codes.append, now_ms=self.time[0], wall_ms=self.time[1]
        )
        return codes

    def end(self, producer: Producer, *, commits: bool = True, client_version: int = 2) -> list[tuple[ErrorCode, Producer]]:
        """Ends the transaction, and returns a list that receives the response."""
        responses: list[tuple[ErrorCode, Producer]] = []
        self.coordinator.end(
            "t",
            producer,
            commits=commits,
            client_version=client_version,
            done=lambda code, then: responses.append((code, then)),
            now_ms=self.time[0],
            wall_ms=self.time[1],
        )
        return responses


__all__ = ["CLICKS", "NO_NODE", "ORDERS", "World"]
