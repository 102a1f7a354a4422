"""Measures consumer lag, in records and in time.

Invariants
- The lag of all groups is polled only while a page is open, and a slow round is followed by a longer pause.
- A lag that cannot be measured is None, and a sum that lacks a partition is marked as incomplete.
- As in Kafka's tools, a lag counts transaction markers. A lag that has nothing else is marked, because no consumer will ever remove it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.client.fetching import read
from raftkafka.console.coordinators import list_groups
from raftkafka.console.polling.live_state import LiveState
from raftkafka.console.polling.topic_stats import MAX_PAUSE_S, log_offsets
from raftkafka.console.target import Target
from raftkafka.tools.consumer_groups.groups import committed_offsets
from raftkafka.tools.consumer_groups.log_offsets import LATEST
from raftkafka.tools.errors import ToolError
from raftkafka.tools.share_groups.describing import group_offsets

CLASSIC, CONSUMER, SHARE = "classic", "consumer", "share"
"""Kafka's names for the group protocols."""
INTERVAL_S = 2.0
_PAUSE_FACTOR = 25
_RETRY_S = 1.0
_PEEK_BYTES = 16 << 10
_MAX_MARKERS = 100
"""The list of all groups does not inspect a larger lag. The page of one group inspects every lag."""


@attrs.frozen(kw_only=True)
class PartitionLag:
    """The lag of one group in one partition."""

    partition: TopicPartition
    position: int
    """The committed offset, or the start offset of a share group."""
    records: int | None


@attrs.frozen(kw_only=True)
class TotalLag:
    """The lag of all groups together, and the part of it in partitions where only transaction markers are left."""

    records: int
    markers: int


class MarkerCache:
    """Remembers which lags consist only of transaction markers, so that neither an idle nor a busy group costs a fetch in every round."""

    def __init__(self) -> None:
        self._previous: dict[PartitionLag, bool | None] | None = None
        self._current: dict[PartitionLag, bool | None] = {}

    async def markers_only(self, cluster: ClusterClient, lags: Sequence[PartitionLag]) -> list[PartitionLag]:
        """Returns those of one group's lags that have no record. After the first round, it inspects only lags that have stopped moving."""
        small = [lag for lag in lags if lag.records and lag.records <= _MAX_MARKERS]
        previous = dict.fromkeys(small) if self._previous is None else self._previous
        found = {lag: previous.get(lag) for lag in small}
        inspected = [lag for lag in small if lag in previous and previous[lag] is None]
        times = await oldest_unread(cluster, {lag.partition: lag.position for lag in inspected})
        found |= {lag: times[lag.partition] is None for lag in inspected if lag.partition in times}
        self._current |= found
        return [lag for lag, is_markers_only in found.items() if is_markers_only]

    def end_round(self) -> None:
        """Forgets the lags that no group has any more."""
        self._previous, self._current = self._current, {}


class LagPoller:
    """Publishes the state and the per-topic lag of every group as the subject `groups`."""

    def __init__(self, target: Target, live_state: LiveState) -> None:
        self.total: TotalLag | None = None
        """The lag of all groups together, if all of it is known."""
        self._target = target
        self._live_state = live_state
        self._markers = MarkerCache()

    async def run(self) -> None:
        """Polls the groups until it is cancelled."""
        self._markers = MarkerCache()
        while True:
            self.total = None
            try:
                async with self._target.client() as cluster:
                    await self._poll(cluster)
            except (RequestFailed, PeerError, ToolError) as error:
                self.total = None
                self._live_state.put("groupsFailure", str(error).rpartition("Exception: ")[2])
                await trio.sleep(_RETRY_S)

    async def _poll(self, cluster: ClusterClient) -> None:
        """Polls until something is missing. A new client then chooses its brokers again."""
        while True:
            began = trio.current_time()
            groups, has_all_groups = await lags(cluster, self._markers)
            is_complete = has_all_groups and not any(group["incomplete"] for group in groups.values())
            records = sum(sum(group["lag"].values()) for group in groups.values())
            markers = sum(sum(group["markers"].values()) for group in groups.values())
            self.total = TotalLag(records=records, markers=markers) if is_complete else None
            self._live_state.put("groupsIncomplete", not has_all_groups)
            self._live_state.put("groups", groups)
            self._live_state.put("groupsFailure", "")
            await trio.sleep(max(INTERVAL_S, min(MAX_PAUSE_S, _PAUSE_FACTOR * (trio.current_time() - began))))
            if not is_complete:
                return


def lag_of(committed: int | None, end: int | None) -> int | None:
    """Returns the lag of one partition in records. A commit may be newer than the end offset that was requested before it."""
    return None if committed is None or end is None else max(0, end - committed)


async def lags(cluster: ClusterClient, markers: MarkerCache) -> tuple[dict[str, Any], bool]:
    """Returns `{group: {state, protocol, lag: {topic: records}, markers: {topic: records}, incomplete: [topic]}}`, and whether that has all
    groups.
    """
    listed = await list_groups(cluster)
    committed = {group.group_id: await committed_offsets(cluster, group.group_id) for group in listed.consumer}
    ends = await log_offsets(cluster, sorted({partition for offsets in committed.values() for partition in offsets}), LATEST)
    found: dict[str, Any] = {}
    for group in listed.consumer:
        rows = [
            PartitionLag(partition=partition, position=each.offset, records=lag_of(each.offset, ends.get(partition)))
            for partition, each in committed[group.group_id].items()
        ]
        protocol = group.group_type.lower() or CLASSIC
        found[group.group_id] = _summary(group.group_state, protocol, rows, await markers.markers_only(cluster, rows))
    for group in listed.share:
        rows = await share_group_lags(cluster, group.group_id)
        found[group.group_id] = _summary(group.group_state, SHARE, rows, await markers.markers_only(cluster, rows))
    markers.end_round()
    return found, listed.is_complete


async def share_group_lags(cluster: ClusterClient, group_id: str) -> list[PartitionLag]:
    """Returns the lags of a share group, sorted by partition. A position is -1 if the group has no start offset there yet."""
    rows = []
    for topic in (await group_offsets(cluster, group_id)).topics:
        for each in topic.partitions:
            partition = TopicPartition(topic.topic_name, each.partition_index)
            rows.append(PartitionLag(partition=partition, position=each.start_offset, records=each.lag if each.lag >= 0 else None))
    return sorted(rows, key=lambda row: row.partition)


def _summary(state: str, protocol: str, rows: Sequence[PartitionLag], markers_only: Sequence[PartitionLag]) -> dict[str, Any]:
    incomplete = sorted({row.partition.topic for row in rows if row.records is None})
    return {"state": state, "protocol": protocol, "lag": _by_topic(rows), "markers": _by_topic(markers_only), "incomplete": incomplete}


def _by_topic(rows: Sequence[PartitionLag]) -> dict[str, int]:
    sums: dict[str, int] = {}
    for row in rows:
        if row.records is not None:
            sums[row.partition.topic] = sums.get(row.partition.topic, 0) + row.records
    return sums


async def oldest_unread(cluster: ClusterClient, behind: Mapping[TopicPartition, int]) -> dict[TopicPartition, int | None]:
    """Returns the timestamp of the first unconsumed record of each partition, given the committed offsets of the partitions that have lag.

    It is None if only transaction markers are left. A partition that cannot be fetched is omitted.
    """
    times: dict[TopicPartition, int | None] = {}
    if not behind:
        return times
    metadata = await cluster.metadata(sorted({each.topic for each in behind}))
    for topic in metadata.topics:
        by_leader: dict[int, dict[TopicPartition, int]] = {}
        for each in topic.partitions:
            partition = TopicPartition(topic.name or "", each.partition_index)
            if partition in behind and each.leader_id >= 0:
                by_leader.setdefault(each.leader_id, {})[partition] = behind[partition]
        for leader_id, wanted in by_leader.items():
            with contextlib.suppress(RequestFailed):
                while wanted:  # a fetch returns only one batch that exceeds the size limit, so several fetches may be needed
                    response = await read(cluster, leader_id, topic.topic_id, wanted, partition_bytes=_PEEK_BYTES)
                    times |= {partition: fetched.records[0].timestamp for partition, fetched in response.items() if fetched.records}
                    left = {partition: fetched.next_offset for partition, fetched in response.items() if not fetched.records}
                    if left == wanted:
                        times |= dict.fromkeys(left)
                        break
                    wanted = left
    return times
