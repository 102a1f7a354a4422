"""A client that sends ListOffsets requests with every kind of timestamp, in many protocol versions.

During the run, any successful response or retriable error is accepted. After every partition has been read at the end of the run, the
responses must match the records: a timestamp lookup returns the first record at or after that time, and a max timestamp lookup returns a
record with the largest timestamp.

Sources: KIP-79 (lookup by timestamp), KIP-734 (max timestamp), KIP-405 (local and tiered logs).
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
    """Sends random ListOffsets requests until `running` is false."""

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
        """Checks timestamp lookups against `logs`. The partitions must have been read completely, and all producers must have stopped."""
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
        """Returns the timestamp and the offset from the leader's response, or None after an error."""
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
