"""A slow consumer, which sends many fetches at once and reads the responses late or never.

It ignores the records. Its purpose is to fill the brokers' send buffers.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchRequestData
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.consumers.fetcher import MAX_BYTES, MAX_WAIT_MS
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition

FETCH_VERSION = 12
MAX_FETCHES_IN_FLIGHT = 40
MAX_READ_PAUSE_MS = 2_500
"""The longest pause in reading. It is shorter than the client's request timeout."""


class SlowConsumer:
    """Sends bursts of fetches until `running` is false."""

    def __init__(self, *, client: SimClient, topic_partitions: Sequence[TopicAndPartition]) -> None:
        self.running = True
        self._client = client
        self._topic_partitions = topic_partitions
        self._metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))
        client.versions[ApiKey.FETCH] = FETCH_VERSION

    async def run(self) -> None:
        client, rng = self._client, self._client.rng
        while self.running:
            topic_partition = rng.choice(self._topic_partitions)
            leader = await self._metadata.find_leader(topic_partition)
            if leader is None:
                continue
            wanted = self._metadata.fetch_partition(topic_partition, 0, MAX_BYTES)
            request = FetchRequestData(partitions=[wanted], max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES)
            responses = [client.request(leader.address, ApiKey.FETCH, request) for _ in range(rng.randint(1, MAX_FETCHES_IN_FLIGHT))]
            client.stop_reading()
            await client.heap.sleep(rng.randrange(MAX_READ_PAUSE_MS))
            if rng.random() < 0.5:
                client.crash()
            client.resume_reading()
            while not all(result.done for result in responses):
                await client.retry_pause()
            self._metadata.invalidate(topic_partition)
