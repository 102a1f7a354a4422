"""A client that asks where a partition's records are, by all the questions that ListOffsets knows and in all its versions.

While the run goes on any answer is right that is no error, or one after which a client asks again. In the end, when every partition has
been read, the answers must be those that its records give: the first record of that time or later, and one with the greatest time of all.

Sources: KIP-79 (by time), KIP-734 (the greatest time), KIP-405 (local and tiered logs).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.base.errors import RETRIABLE, ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.known_cluster import KnownCluster, Slot, key_of
from raftkafka.simulation.workload.recording import Recording, error_name

LATEST, EARLIEST, GREATEST_TIME, EARLIEST_LOCAL, LATEST_TIERED = -1, -2, -3, -4, -5
QUESTIONS = (LATEST, EARLIEST, GREATEST_TIME, GREATEST_TIME, EARLIEST_LOCAL, LATEST_TIERED)
VERSIONS = (1, 2, 4, 5, 6, 7, 8, 9, 10)
OLDEST_WITH_ALL = 9
NOWHERE = (-1, -1)
FINAL_TIMES = 3

Log = Sequence[tuple[int, int]]


class Asker:
    """Asks until `running` is false."""

    def __init__(self, *, client: SimClient, recording: Recording, slots: Sequence[Slot], interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._slots = slots
        self._interval_ms = interval_ms
        self._known = KnownCluster(client, dict.fromkeys(topic for topic, _ in slots))

    async def run(self) -> None:
        rng, heap = self._client.rng, self._client.heap
        while self.running:
            await heap.sleep(1 + rng.randrange(2 * self._interval_ms))
            version = rng.choice(VERSIONS)
            now_ms = EPOCH_MS + heap.now_us // US_PER_MS
            by_time = (0, 1 << 62, now_ms, now_ms - rng.randrange(10_000), now_ms - rng.randrange(1 << 30))
            timestamp = rng.choice(by_time if rng.random() < 0.4 else QUESTIONS)
            await self._ask(rng.choice(self._slots), timestamp, version)
        self.finished = True

    async def check(self, logs: Mapping[Slot, Log]) -> None:
        """Of partitions that were read whole, and that nobody writes to."""
        rng = self._client.rng
        for slot, log in logs.items():
            times = [(self._recording.time_of(value), offset) for offset, value in log]
            known = [time for time, _ in times if time >= 0]
            if not known:
                continue
            latest = max(known)
            found = await self._ask_until_answered(slot, GREATEST_TIME)
            if found[0] != latest or found not in times:
                self._problem(f"{key_of(slot)}: the greatest time is {latest}, and the answer {found}")
            for time in [latest, latest + 1, *(rng.choice(known) + rng.randrange(2) for _ in range(FINAL_TIMES))]:
                right = next((each for each in times if each[0] >= time), NOWHERE)
                found = await self._ask_until_answered(slot, time)
                if found != right:
                    self._problem(f"{key_of(slot)}: the first record of {time} or later is {right}, and the answer {found}")

    async def _ask_until_answered(self, slot: Slot, timestamp: int) -> tuple[int, int]:
        while True:
            found = await self._ask(slot, timestamp, OLDEST_WITH_ALL)
            if found is not None:
                return found
            await self._client.retry_pause()

    async def _ask(self, slot: Slot, timestamp: int, version: int) -> tuple[int, int] | None:
        """The time and the offset that a leader answers; none when there was an error."""
        leader = await self._known.find_leader(slot)
        if leader is None:
            return None
        topic, partition = slot
        what = ListOffsetsPartition(partition_index=partition, timestamp=timestamp)
        request = ListOffsetsRequest(
            replica_id=-1, isolation_level=self._client.rng.randrange(2), topics=[ListOffsetsTopic(name=topic, partitions=[what])]
        )
        self._client.versions[ApiKey.LIST_OFFSETS] = version
        try:
            response: Any = await self._client.call(leader.address, ApiKey.LIST_OFFSETS, request)
        except RequestLost:
            self._known.suspect(slot)
            return None
        answer = response.topics[0].partitions[0]
        code = answer.error_code
        if code == ErrorCode.NONE:
            return answer.timestamp, answer.offset
        self._known.suspect(slot)
        if code not in RETRIABLE and code != ErrorCode.UNSUPPORTED_VERSION:
            self._problem(f"{key_of(slot)}: version {version} asked for {timestamp} was answered with {error_name(code)}")
        return None

    def _problem(self, text: str) -> None:
        self._recording.problem(f"{self._client.name}: {text}")
