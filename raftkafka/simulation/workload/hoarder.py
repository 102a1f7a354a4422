"""A slow consumer, which sends many fetches at once and reads the responses late or never.

It ignores the records. Its purpose is to fill the brokers' send buffers.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.fetcher import MAX_BYTES, MAX_WAIT_MS
from raftkafka.simulation.workload.known_cluster import KnownCluster, Slot

FETCH_VERSION = 12
MOST_AT_ONCE = 40
LONGEST_SILENCE_MS = 2_500
"""The longest pause in reading. It is shorter than the client's request timeout."""


class Hoarder:
    """Sends bursts of fetches until `running` is false."""

    def __init__(self, *, client: SimClient, slots: Sequence[Slot]) -> None:
        self.running = True
        self._client = client
        self._slots = slots
        self._known = KnownCluster(client, dict.fromkeys(topic for topic, _ in slots))
        client.versions[ApiKey.FETCH] = FETCH_VERSION

    async def run(self) -> None:
        client, rng = self._client, self._client.rng
        while self.running:
            slot = rng.choice(self._slots)
            leader = await self._known.find_leader(slot)
            if leader is None:
                continue
            wanted = FetchPartition(slot[0], self._known.topic_id(slot[0]), slot[1], 0, MAX_BYTES)
            request = FetchRequestData(partitions=[wanted], max_wait_ms=MAX_WAIT_MS, min_bytes=1, max_bytes=MAX_BYTES)
            answers = [client.request(leader.address, ApiKey.FETCH, request) for _ in range(rng.randint(1, MOST_AT_ONCE))]
            client.stop_reading()
            await client.heap.sleep(rng.randrange(LONGEST_SILENCE_MS))
            if rng.random() < 0.5:
                client.crash()
            client.resume_reading()
            while not all(answer.done for answer in answers):
                await client.retry_pause()
            self._known.suspect(slot)
