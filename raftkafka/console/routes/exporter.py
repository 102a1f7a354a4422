"""The console's `GET /metrics`: topic and consumer group metrics with the names of kafka_exporter, plus consumer lag in seconds.

Every scrape takes a snapshot of the cluster (`raftkafka.cluster.state`). Nothing is collected between scrapes.

Invariants
- The metrics of brokers, leaders and replicas count only what the snapshot confirms. What is unknown has its unhealthy value there, because
  Prometheus would resolve an alert if the sample were missing.
- An offset or a lag that cannot be measured has no sample.

Sources: the README of kafka_exporter for names and labels; `kafka_consumergroup_group_lag_seconds` is the name that kafka-lag-exporter
uses.
"""

from __future__ import annotations

import itertools
import math
import time
from collections import Counter

import trio
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from raftkafka.broker.metrics.text import escaped
from raftkafka.client.cluster import ClusterClient, Unreachable
from raftkafka.cluster.state.snapshot import Health, Snapshot, derive_snapshot
from raftkafka.cluster.state.survey import discover_nodes, survey, survey_folder_cluster
from raftkafka.console.console import Console
from raftkafka.console.coordinators import list_groups
from raftkafka.console.handlers import json_handler
from raftkafka.console.polling.lag import lag_of, oldest_unread
from raftkafka.console.polling.topic_stats import Offsets, log_offsets
from raftkafka.console.target import CLIENT_ID
from raftkafka.tools.consumer_groups.groups import committed_offsets, described_group
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_CONNECT_TIMEOUT_S = 8.0
"""The time to find a broker that responds. The console's client would retry for longer than the 10 s that Prometheus waits by default."""


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    async def handle(_: Request) -> Response:
        connecting = trio.move_on_after(_CONNECT_TIMEOUT_S)

        async def on_connected(cluster: ClusterClient) -> str:
            connecting.deadline = math.inf
            return await scrape(console, cluster)

        with connecting:
            page = await console.with_client(on_connected)
            return Response(str(page), 200, {"cache-control": "no-store"}, CONTENT_TYPE)
        raise Unreachable(f"No broker responded within {_CONNECT_TIMEOUT_S:g} s.")

    return [Route("/metrics", json_handler(handle))]


async def scrape(console: Console, cluster: ClusterClient) -> str:
    """Queries the cluster and returns all metrics in the Prometheus text format."""
    snapshot = await _take_snapshot(console, cluster)
    serving = {node.node_id for node in snapshot.nodes if node.is_serving}
    partitions = [partition.id for partition in snapshot.replication.metadata if partition.leader_id in serving]
    ends = await log_offsets(cluster, partitions, LATEST)
    starts = await log_offsets(cluster, list(ends), EARLIEST)
    page = Page()
    _add_cluster(page, snapshot)
    _add_topics(page, snapshot, starts, ends)
    if snapshot.is_current:  # A replaced leader reports an old end offset, which would make a lag look smaller.
        for group in (await list_groups(cluster)).consumer:
            await _add_group(page, cluster, group.group_id, starts, ends)
    return page.text()


async def _take_snapshot(console: Console, cluster: ClusterClient) -> Snapshot:
    target = console.target
    layout = target.layout()
    if layout is None:
        reports = await survey(await discover_nodes(cluster), target.security(), client_id=CLIENT_ID)
    else:
        reports = await survey_folder_cluster(layout, client_id=CLIENT_ID)
    return derive_snapshot(reports, await target.folder_findings(), at_ms=time.time_ns() // 1_000_000, previous=console.watcher.snapshot)


class Page:
    """Collects samples by metric name, because the text format requires the samples of one metric to be adjacent."""

    def __init__(self) -> None:
        self._samples: dict[str, list[str]] = {}

    def add(self, name: str, value: float, **labels: object) -> None:
        """Adds one sample."""
        shown = ",".join(f'{label}="{escaped(str(text))}"' for label, text in labels.items())
        self._samples.setdefault(name, []).append(f"kafka_{name}{{{shown}}} {value}\n" if shown else f"kafka_{name} {value}\n")

    def text(self) -> str:
        """Returns the samples in the Prometheus text format."""
        return "".join(f"# TYPE kafka_{name} gauge\n{''.join(samples)}" for name, samples in self._samples.items())


def _add_cluster(page: Page, snapshot: Snapshot) -> None:
    page.add("cluster_healthy", int(snapshot.health is Health.HEALTHY))
    page.add("cluster_metadata_current", int(snapshot.is_current))
    brokers = [node for node in snapshot.nodes if node.is_active]
    page.add("brokers", len(brokers))
    for broker in brokers:
        page.add("broker_info", 1, id=broker.node_id, address=broker.report.address)


def _add_topics(page: Page, snapshot: Snapshot, starts: Offsets, ends: Offsets) -> None:
    for topic, count in Counter(partition.topic for partition in snapshot.replication.metadata).items():
        page.add("topic_partitions", count, topic=topic)
    for partition in snapshot.partitions:
        metadata = partition.metadata
        place = {"topic": metadata.topic, "partition": metadata.partition}
        if metadata.id in ends:
            page.add("topic_partition_current_offset", ends[metadata.id], **place)
        if metadata.id in starts:
            page.add("topic_partition_oldest_offset", starts[metadata.id], **place)
        page.add("topic_partition_leader", partition.leader_id, **place)
        page.add("topic_partition_leader_is_preferred", int(metadata.replicas[:1] == (partition.leader_id,)), **place)
        page.add("topic_partition_replicas", len(metadata.replicas), **place)
        page.add("topic_partition_in_sync_replica", len(partition.in_sync), **place)
        page.add("topic_partition_under_replicated_partition", int(partition.is_under_replicated is not False), **place)


async def _add_group(page: Page, cluster: ClusterClient, group_id: str, starts: Offsets, ends: Offsets) -> None:
    group = await described_group(cluster, group_id)
    if group is None:
        return  # the group was deleted after it was listed
    page.add("consumergroup_members", len(group.members), consumergroup=group_id)
    committed = {partition: each.offset for partition, each in (await committed_offsets(cluster, group_id)).items()}
    lags = {partition: lag_of(offset, ends.get(partition)) for partition, offset in committed.items()}
    waiting = await oldest_unread(cluster, {each: max(committed[each], starts.get(each, 0)) for each, lag in lags.items() if lag})
    now_ms = time.time() * 1000
    for topic, of_topic in itertools.groupby(sorted(committed), key=lambda each: each.topic):
        partitions = list(of_topic)
        for partition in partitions:
            place = {"topic": topic, "partition": partition.partition}
            page.add("consumergroup_current_offset", committed[partition], consumergroup=group_id, **place)
            if (lag := lags[partition]) is not None:
                page.add("consumergroup_lag", lag, consumergroup=group_id, **place)
            if lag == 0 or partition in waiting:
                since_ms = waiting.get(partition)
                late_s = 0.0 if since_ms is None else max(0.0, now_ms - since_ms) / 1000
                page.add("consumergroup_group_lag_seconds", round(late_s, 3), group=group_id, **place)
        page.add("consumergroup_current_offset_sum", sum(committed[each] for each in partitions), consumergroup=group_id, topic=topic)
        if all(each in ends for each in partitions):
            page.add("consumergroup_lag_sum", sum(lags[each] or 0 for each in partitions), consumergroup=group_id, topic=topic)
