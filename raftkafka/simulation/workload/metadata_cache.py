"""A client's metadata cache: brokers, partition leaders with their epochs, and topic ids. Metadata responses and leader hints update it.

Invariant: for a given topic id, a leader with an older epoch never replaces a leader with a newer epoch (KIP-320).
Sources: KIP-320 (leader epochs), KIP-516 (topic ids), KIP-951 (leader hints).
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import ZERO_ID, TopicPartition
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartition, FetchPartitionResult, FetchRequestData
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic
from raftkafka.simulation.client import REQUEST_TIMEOUT_MS, Address, RequestLost, SimClient
from raftkafka.simulation.events import Promise
from raftkafka.simulation.workload.requests import list_offsets_request

SMALL_FETCH_BYTES = 4_096
"""Fetches are small, so that producers and the log cleaner run between them."""

TopicAndPartition = tuple[str, int]
"""A topic name and a partition number."""


def partition_name(topic_partition: TopicAndPartition) -> str:
    """Returns the partition's name as used in the history, such as `orders-0`."""
    return f"{topic_partition[0]}-{topic_partition[1]}"


def partition_named(name: str) -> TopicPartition:
    """Returns the partition with a name such as `orders-0`."""
    topic, _, partition = name.rpartition("-")
    return TopicPartition(topic, int(partition))


@attrs.frozen
class Leader:
    """The last known leader of a partition."""

    node_id: int
    epoch: int
    address: Address


@attrs.define
class _Partition:
    leader_id: int
    epoch: int
    invalidate: bool = False


class MetadataCache:
    """The metadata cache of one client. At most one Metadata request is in flight, and concurrent refreshes wait for it."""

    def __init__(self, client: SimClient, topics: Iterable[str]) -> None:
        self.topics = list(topics)
        """The topics for which metadata is requested."""
        self._client = client
        self._brokers: dict[int, Address] = {}
        self._topic_ids: dict[str, bytes] = {}
        self._partitions: dict[TopicAndPartition, _Partition] = {}
        self._counts: dict[str, int] = {}
        self._waiting: list[Promise[None]] = []

    def leader(self, topic_partition: TopicAndPartition) -> Leader | None:
        """Returns the cached leader, or None if it is unknown or has been invalidated."""
        known = self._partitions.get(topic_partition)
        if known is None or known.invalidate:
            return None
        address = self._brokers.get(known.leader_id)
        return Leader(known.leader_id, known.epoch, address) if address is not None else None

    def topic_id(self, topic: str) -> bytes:
        return self._topic_ids.get(topic, ZERO_ID)

    async def topic_partitions(self, topics: Sequence[Any]) -> list[TopicAndPartition]:
        """Converts a coordinator's assignment, whose items have a `topic_id` and `partitions`, to partitions by topic name. Refreshes the
        metadata until all topic ids are known.
        """
        while True:
            names = {bytes(self.topic_id(topic)): topic for topic in self.topics}
            if all(bytes(topic.topic_id) in names for topic in topics):
                return [(names[bytes(topic.topic_id)], partition) for topic in topics for partition in topic.partitions]
            await self.refresh()

    def partition_count(self, topic: str) -> int:
        """Returns the topic's cached partition count, or 0 if the topic is unknown."""
        return self._counts.get(topic, 0)

    def fetch_partition(self, topic_partition: TopicAndPartition, offset: int, max_bytes: int, *, leader_epoch: int = -1) -> FetchPartition:
        """Returns the partition's entry for a Fetch request. It has the topic's name and its id, so it suits every version."""
        topic, partition = topic_partition
        return FetchPartition(topic, self.topic_id(topic), partition, offset, max_bytes, current_leader_epoch=leader_epoch)

    def invalidate(self, topic_partition: TopicAndPartition) -> None:
        """Invalidates the cached leader, after the broker returned an error or did not respond."""
        known = self._partitions.get(topic_partition)
        if known is not None:
            known.invalidate = True

    def hint(self, topic_partition: TopicAndPartition, leader: tuple[int, int] | None, endpoints: Iterable[tuple[int, Address]]) -> None:
        """Applies a leader hint from a response: a (leader id, leader epoch) pair, and any broker endpoints."""
        self._brokers.update(endpoints)
        if leader is not None and leader[0] >= 0:
            known = self._partitions.get(topic_partition)
            if known is None or leader[1] > known.epoch:
                self._partitions[topic_partition] = _Partition(leader[0], leader[1])

    async def find_leader(self, topic_partition: TopicAndPartition) -> Leader | None:
        """Returns the leader, after refreshing the metadata if necessary. If the leader is still unknown, backs off and returns None."""
        leader = self.leader(topic_partition)
        if leader is None:
            await self.refresh()
            leader = self.leader(topic_partition)
            if leader is None:
                await self._client.retry_pause()
        return leader

    async def call_leader(
        self, topic_partition: TopicAndPartition, leader: Leader, api_key: int, request: object, *, timeout_ms: int = REQUEST_TIMEOUT_MS
    ) -> Any:
        """Returns the leader's response. If there is none, invalidates the cached leader and returns None."""
        try:
            return await self._client.call(leader.address, api_key, request, timeout_ms=timeout_ms)
        except RequestLost:
            self.invalidate(topic_partition)
            return None

    async def find_offset(self, topic_partition: TopicAndPartition, leader: Leader, timestamp: int) -> int | None:
        """Returns the partition's earliest or latest offset according to the leader, or None after an error."""
        request = list_offsets_request(topic_partition, timestamp, leader_epoch=leader.epoch)
        response = await self.call_leader(topic_partition, leader, ApiKey.LIST_OFFSETS, request)
        if response is None or response.topics[0].partitions[0].error_code != ErrorCode.NONE:
            self.invalidate(topic_partition)
            return None
        return int(response.topics[0].partitions[0].offset)

    async def fetch(
        self, topic_partition: TopicAndPartition, offset: int, *, max_wait_ms: int, isolation_level: int = 0, expected: Container[int] = ()
    ) -> FetchPartitionResult | None:
        """Fetches a few kilobytes from the leader. If that fails with no `expected` error code, backs off and returns None."""
        leader = await self.find_leader(topic_partition)
        if leader is None:
            return None
        part = self.fetch_partition(topic_partition, offset, SMALL_FETCH_BYTES, leader_epoch=leader.epoch)
        request = FetchRequestData(
            partitions=[part], max_wait_ms=max_wait_ms, min_bytes=1, max_bytes=SMALL_FETCH_BYTES, isolation_level=isolation_level
        )
        response = await self.call_leader(topic_partition, leader, ApiKey.FETCH, request)
        if response is not None and not response.error_code and response.partitions:
            result: FetchPartitionResult = response.partitions[0]
            if not result.error_code or result.error_code in expected:
                return result
        self.invalidate(topic_partition)
        await self._client.retry_pause()
        return None

    async def refresh(self) -> None:
        """Refreshes the metadata from any broker. Leaders with a stale epoch are ignored."""
        promise: Promise[None] = Promise()
        self._waiting.append(promise)
        if len(self._waiting) == 1:
            self._client.heap.spawn(self._request())
        await promise

    async def _request(self) -> None:
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic) for topic in self.topics], allow_auto_topic_creation=False)
        try:
            response: MetadataResponse = await self._client.call_any_broker(ApiKey.METADATA, request)
        except RequestLost:
            pass
        else:
            self._apply_response(response)
        waiting, self._waiting = self._waiting, []
        for promise in waiting:
            promise.resolve(None)

    def _apply_response(self, response: MetadataResponse) -> None:
        for broker in response.brokers:
            self._brokers[broker.node_id] = Address(broker.host, broker.port)
        for topic in response.topics:
            if topic.name is not None and topic.error_code == ErrorCode.NONE:
                self._apply_topic(topic.name, topic)

    def _apply_topic(self, name: str, topic: MetadataResponseTopic) -> None:
        is_another = self._topic_ids.get(name, topic.topic_id) != topic.topic_id
        self._topic_ids[name] = topic.topic_id
        self._counts[name] = len(topic.partitions)
        for partition in topic.partitions:
            topic_partition = (name, partition.partition_index)
            known = self._partitions.get(topic_partition)
            if partition.leader_id >= 0 and (known is None or is_another or partition.leader_epoch >= known.epoch):
                self._partitions[topic_partition] = _Partition(partition.leader_id, partition.leader_epoch)
