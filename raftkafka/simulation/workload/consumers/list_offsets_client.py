"""A client that sends ListOffsets requests with every kind of timestamp, in many protocol versions.

During the run, any successful response or retriable error is accepted. After every partition has been read at the end of the run, the
responses must match the records: a timestamp lookup returns the first record at or after that time, and a max timestamp lookup returns a
record with the largest timestamp.

Sources: KIP-79 (lookup by timestamp), KIP-734 (max timestamp), KIP-405 (local and tiered logs).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from raftkafka.base.errors import RETRIABLE, ErrorCode
from raftkafka.base.texts import joined, phrase
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.simulation.client import SimClient
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.workload.metadata_cache import MetadataCache, TopicAndPartition, partition_name
from raftkafka.simulation.workload.recording import Recording, error_name
from raftkafka.simulation.workload.requests import list_offsets_request

LATEST = -1
EARLIEST = -2
MAX_TIMESTAMP = -3
EARLIEST_LOCAL = -4
LATEST_TIERED = -5
SPECIAL_TIMESTAMPS = (LATEST, EARLIEST, MAX_TIMESTAMP, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED)
VERSIONS = (1, 2, 4, 5, 6, 7, 8, 9, 10)
FIRST_VERSION_WITH_ALL_LOOKUPS = 9
NOT_FOUND = (-1, -1)
FINAL_LOOKUP_COUNT = 3

Log = Sequence[tuple[int, int]]
Times = Sequence[tuple[int, int]]
"""The (timestamp, offset) pairs of a partition's records, in offset order."""


class ListOffsetsClient:
    """Sends random ListOffsets requests until `running` is false."""

    def __init__(self, *, client: SimClient, recording: Recording, topic_partitions: Sequence[TopicAndPartition], interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._topic_partitions = topic_partitions
        self._interval_ms = interval_ms
        self._metadata = MetadataCache(client, dict.fromkeys(topic for topic, _ in topic_partitions))

    async def run(self) -> None:
        rng, heap = self._client.rng, self._client.heap
        while self.running:
            await self._client.random_pause(self._interval_ms)
            version = rng.choice(VERSIONS)
            now_ms = EPOCH_MS + heap.now_us // US_PER_MS
            by_time = (0, 1 << 62, now_ms, now_ms - rng.randrange(10_000), now_ms - rng.randrange(1 << 30))
            timestamp = rng.choice(by_time if rng.random() < 0.4 else SPECIAL_TIMESTAMPS)
            await self._request(rng.choice(self._topic_partitions), timestamp, version)
        self.finished = True

    async def check(self, logs: Mapping[TopicAndPartition, Log]) -> None:
        """Checks timestamp lookups against `logs`. The partitions must have been read completely, and all producers must have stopped."""
        rng = self._client.rng
        for topic_partition, log in logs.items():
            times = [(self._recording.timestamp_of(value), offset) for offset, value in log]
            known = [time for time, _ in times if time >= 0]
            if not known:
                continue
            latest = max(known)
            found = await self._request_until_success(topic_partition, MAX_TIMESTAMP)
            if not any(_is_max_timestamp(found, remaining) for remaining in self._possible_remainders(topic_partition, times)):
                self._problem(f"{partition_name(topic_partition)}: the max timestamp is {latest}, but ListOffsets returned {found}")
            for time in [latest, latest + 1, *(rng.choice(known) + rng.randrange(2) for _ in range(FINAL_LOOKUP_COUNT))]:
                found = await self._request_until_success(topic_partition, time)
                if all(found != _first_at(time, remaining) for remaining in self._possible_remainders(topic_partition, times)):
                    self._problem(
                        phrase(
                            "violations.wrong-offset-for-time",
                            topic_partition=partition_name(topic_partition),
                            time=time,
                            right=_first_at(time, times),
                            found=found,
                        )
                    )

    def _possible_remainders(self, topic_partition: TopicAndPartition, times: Times) -> Iterator[Times]:
        """Yields each suffix of the records that the leader may have now, because retention continues after the final read."""
        deleted_before = self._recording.deleted.get(topic_partition, 0)
        deletable_count = sum(offset < deleted_before for _, offset in times)
        for deleted_count in range(deletable_count + 1):
            yield times[deleted_count:]

    async def _request_until_success(self, topic_partition: TopicAndPartition, timestamp: int) -> tuple[int, int]:
        while True:
            found = await self._request(topic_partition, timestamp, FIRST_VERSION_WITH_ALL_LOOKUPS)
            if found is not None:
                return found
            await self._client.retry_pause()

    async def _request(self, topic_partition: TopicAndPartition, timestamp: int, version: int) -> tuple[int, int] | None:
        """Returns the timestamp and the offset from the leader's response, or None after an error."""
        leader = await self._metadata.find_leader(topic_partition)
        if leader is None:
            return None
        request = list_offsets_request(topic_partition, timestamp, isolation_level=self._client.rng.randrange(2))
        self._client.versions[ApiKey.LIST_OFFSETS] = version
        response = await self._metadata.call_leader(topic_partition, leader, ApiKey.LIST_OFFSETS, request)
        if response is None:
            return None
        result = response.topics[0].partitions[0]
        code = result.error_code
        if code == ErrorCode.NONE:
            return result.timestamp, result.offset
        self._metadata.invalidate(topic_partition)
        if code not in RETRIABLE and code != ErrorCode.UNSUPPORTED_VERSION:
            self._problem(
                f"{partition_name(topic_partition)}: ListOffsets v{version} for timestamp {timestamp} failed with {error_name(code)}"
            )
        return None

    def _problem(self, text: str) -> None:
        self._recording.problem(joined(": ", [self._client.name, text]))


def _first_at(time: int, times: Times) -> tuple[int, int]:
    """Returns the first record whose timestamp is at least `time`."""
    return next((each for each in times if each[0] >= time), NOT_FOUND)


def _is_max_timestamp(found: tuple[int, int], times: Times) -> bool:
    """Returns whether `found` is a correct response to a max timestamp lookup in these records."""
    if not times:
        return found == NOT_FOUND
    found_timestamp, found_offset = found
    _, first_offset = times[0]
    latest = max(time for time, _ in times)
    # Apache Kafka too looks at whole segments here, including their records below the log start offset.
    is_deleted_record = 0 <= found_offset < first_offset and found_timestamp >= latest
    return is_deleted_record or (found_timestamp == latest and found in times)
