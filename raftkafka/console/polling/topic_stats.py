"""Polls the record count, size and produce rate of all topics while a page is open.

End offsets change quickly and are requested in every round. Start offsets and sizes are requested only every few rounds.

Invariants
- One request to each broker covers all its partitions, and a slow round is followed by a longer pause.
- A number that is not known is None, and a topic says how many partitions and replicas its sums lack. A rate uses only the partitions that
  responded in both rounds.
"""

from __future__ import annotations

import contextlib
import itertools
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence

import trio

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient, PartitionsUnavailable
from raftkafka.client.connection import RequestFailed
from raftkafka.cluster.state.partitions import is_internal
from raftkafka.cluster.view import PartitionView
from raftkafka.console.polling.live_state import LiveState
from raftkafka.console.target import Target
from raftkafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest
from raftkafka.protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST, offsets_request

INTERVAL_S = 1.0
HISTORY = 600
"""The number of rate samples that are kept for the chart."""
MAX_PAUSE_S = 5.0
"""The longest pause between two rounds. A round that waited for a broker that hangs must not freeze the numbers for minutes."""
_PAUSE_FACTOR = 50
_RETRY_S = 0.5
_ALL_EVERY = 5
_MAX_RATE_INTERVAL_S = 3 * MAX_PAUSE_S
_DISK_TIMEOUT_S = 3.0
_OFFSETS_TIMEOUT_S = 2.0

Offsets = Mapping[TopicPartition, int]
Sizes = Mapping[tuple[TopicPartition, int], int]


async def log_offsets(cluster: ClusterClient, partitions: Sequence[TopicPartition], timestamp: int, *, committed: bool = False) -> Offsets:
    """Returns the offset of each partition at a timestamp, or at `EARLIEST` or `LATEST`. Omits partitions that have no leader or no record
    at or after the timestamp. With `committed`, `LATEST` is the last stable offset.
    """

    def build(its: Sequence[TopicPartition]) -> ListOffsetsRequest:
        request = offsets_request(its, timestamp)
        request.isolation_level = int(committed)
        return request

    if not partitions:
        return {}
    try:
        responses = await cluster.send_to_leaders(partitions, build, _OFFSETS_TIMEOUT_S)
    except PartitionsUnavailable as error:
        responses = list(error.responses)
    return {partition: offset for _, response in responses for partition, offset in _offsets_in(response)}


def _offsets_in(response: ListOffsetsResponse) -> Iterator[tuple[TopicPartition, int]]:
    for topic in response.topics:
        for each in topic.partitions:
            if each.error_code == 0 and each.offset >= 0:
                yield TopicPartition(topic.name, each.partition_index), each.offset


async def disk_sizes(cluster: ClusterClient, brokers: Sequence[int]) -> Sizes:
    """Returns the size in bytes of each replica, by partition and broker. Omits brokers that do not respond."""
    sizes: dict[tuple[TopicPartition, int], int] = {}
    for node_id in brokers:
        try:
            response = await cluster.send(DescribeLogDirsRequest(topics=None), node_id, _DISK_TIMEOUT_S, once=True)
        except RequestFailed:
            continue
        for result in response.results:
            for topic in result.topics:
                for each in topic.partitions:
                    if not each.is_future_key:
                        sizes[TopicPartition(topic.name, each.partition_index), node_id] = each.partition_size
    return sizes


class TopicStats:
    """Publishes the record count, size and rate of each topic as `volumes`, and the history of the total rate as `rates`."""

    def __init__(self, target: Target, live_state: LiveState, known: Callable[[], Sequence[PartitionView]]) -> None:
        """`known` returns the partitions and their leaders, which saves a Metadata request."""
        self._target = target
        self._live_state = live_state
        self._known = known
        self._history: deque[tuple[float, float]] = deque(maxlen=HISTORY)
        self._rates: dict[str, float] = {}
        self._before: tuple[float, Offsets] = (0.0, {})
        self._starts: Offsets = {}
        self._sizes: Sizes = {}

    async def run(self) -> None:
        """Polls until it is cancelled."""
        while True:
            try:
                async with self._target.client() as cluster:
                    await self._poll(cluster)
            except (RequestFailed, PeerError):
                await trio.sleep(_RETRY_S)

    async def _poll(self, cluster: ClusterClient) -> None:
        """Polls until a broker does not respond. A new client then chooses its brokers again."""
        for turn in itertools.count():
            began = trio.current_time()
            partitions = self._known()
            ends = await self._measure(cluster, partitions, with_all=turn % _ALL_EVERY == 0)
            least_s = INTERVAL_S if partitions else _RETRY_S
            await trio.sleep(max(least_s, min(MAX_PAUSE_S, _PAUSE_FACTOR * (trio.current_time() - began))))
            if any(each.leader_id >= 0 and each.id not in ends for each in partitions):
                return
            if (turn + 1) % _ALL_EVERY == 0 and len(self._sizes) < sum(len(each.replicas) for each in partitions):
                return

    async def _measure(self, cluster: ClusterClient, partitions: Sequence[PartitionView], *, with_all: bool) -> Offsets:
        ends = await _offsets_from_leaders(cluster, partitions, LATEST)
        now = time.time()
        if with_all or not ends.keys() <= self._starts.keys():
            self._starts = await _offsets_from_leaders(cluster, partitions, EARLIEST)
            self._sizes = await disk_sizes(cluster, [broker.node_id for broker in (await cluster.metadata([])).brokers])
        self._note_rates(now, ends)
        by_topic: dict[str, list[PartitionView]] = {}
        for each in partitions:
            by_topic.setdefault(each.topic, []).append(each)
        self._live_state.put("volumes", {name: self._volume(name, its, ends) for name, its in by_topic.items()})
        self._live_state.put("rates", list(self._history))
        return ends

    def _volume(self, topic: str, partitions: Sequence[PartitionView], ends: Offsets) -> dict[str, float | None]:
        counts = [max(0, ends[each.id] - self._starts[each.id]) for each in partitions if each.id in ends and each.id in self._starts]
        replicas = [(each.id, node_id) for each in partitions for node_id in each.replicas]
        sizes = [self._sizes[each] for each in replicas if each in self._sizes]
        missing = {"unavailable": len(partitions) - len(counts), "unmeasuredReplicas": len(replicas) - len(sizes)}
        return {
            "records": sum(counts) if counts else None,
            "bytes": sum(sizes) if sizes else None,
            "rate": self._rates.get(topic),
            **{name: count for name, count in missing.items() if count},
        }

    def _note_rates(self, now: float, ends: Offsets) -> None:
        at, before = self._before
        self._before = now, ends
        self._rates = {}
        if not ends.keys() & before.keys() or not 0 < now - at <= _MAX_RATE_INTERVAL_S:
            return
        for partition in ends.keys() & before.keys():
            rate = max(0, ends[partition] - before[partition]) / (now - at)
            self._rates[partition.topic] = self._rates.get(partition.topic, 0.0) + rate
        self._history.append((round(now, 1), round(sum(rate for topic, rate in self._rates.items() if not is_internal(topic)), 1)))


async def _offsets_from_leaders(cluster: ClusterClient, partitions: Sequence[PartitionView], timestamp: int) -> Offsets:
    """Requests offsets from the last known leaders, without retries. Omits partitions whose leader has changed or does not respond."""
    by_leader: dict[int, list[TopicPartition]] = {}
    for each in partitions:
        if each.leader_id >= 0:
            by_leader.setdefault(each.leader_id, []).append(TopicPartition(each.topic, each.partition))
    offsets: dict[TopicPartition, int] = {}
    for leader_id, its_partitions in by_leader.items():
        request = offsets_request(its_partitions, timestamp)
        with contextlib.suppress(RequestFailed):
            offsets.update(_offsets_in(await cluster.send(request, leader_id, _OFFSETS_TIMEOUT_S, once=True)))
    return offsets
