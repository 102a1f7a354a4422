"""The console's `GET /metrics`: topic and consumer group metrics with the names of kafka_exporter, plus consumer lag in seconds.

Every scrape queries the cluster. Nothing is collected between scrapes. A value that cannot be measured has no sample.

Sources: the README of kafka_exporter for names and labels; `kafka_consumergroup_group_lag_seconds` is the name that kafka-lag-exporter
uses.
"""

from __future__ import annotations

import itertools
import time

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.coordinators import list_groups
from raftkafka.console.handlers import json_handler
from raftkafka.console.polling.lag import lag_of, oldest_unread
from raftkafka.console.polling.topic_stats import Offsets, log_offsets
from raftkafka.protocol.messages.metadata import MetadataResponse
from raftkafka.tools.consumer_groups.groups import committed_offsets, described_group
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""

    async def handle(_: Request) -> Response:
        page = await console.with_client(scrape)
        return Response(str(page), 200, {"cache-control": "no-store"}, CONTENT_TYPE)

    return [Route("/metrics", json_handler(handle))]


async def scrape(cluster: ClusterClient) -> str:
    """Queries the cluster and returns all metrics in the Prometheus text format."""
    metadata = await cluster.metadata()
    partitions = [TopicPartition(topic.name or "", each.partition_index) for topic in metadata.topics for each in topic.partitions]
    ends = await log_offsets(cluster, partitions, LATEST)
    starts = await log_offsets(cluster, list(ends), EARLIEST)
    page = Page()
    _add_topics(page, metadata, starts, ends)
    for group in (await list_groups(cluster)).consumer:
        await _add_group(page, cluster, group.group_id, starts, ends)
    return page.text()


class Page:
    """Collects samples by metric name, because the text format requires the samples of one metric to be adjacent."""

    def __init__(self) -> None:
        self._samples: dict[str, list[str]] = {}

    def add(self, name: str, value: float, **labels: object) -> None:
        """Adds one sample."""
        shown = ",".join(f'{label}="{_escaped(str(text))}"' for label, text in labels.items())
        self._samples.setdefault(name, []).append(f"kafka_{name}{{{shown}}} {value}\n" if shown else f"kafka_{name} {value}\n")

    def text(self) -> str:
        """Returns the samples in the Prometheus text format."""
        return "".join(f"# TYPE kafka_{name} gauge\n{''.join(samples)}" for name, samples in self._samples.items())


def _add_topics(page: Page, metadata: MetadataResponse, starts: Offsets, ends: Offsets) -> None:
    page.add("brokers", len(metadata.brokers))
    for broker in metadata.brokers:
        page.add("broker_info", 1, id=broker.node_id, address=f"{broker.host}:{broker.port}")
    for topic in metadata.topics:
        page.add("topic_partitions", len(topic.partitions), topic=topic.name)
        for each in topic.partitions:
            place = {"topic": topic.name, "partition": each.partition_index}
            partition = TopicPartition(topic.name or "", each.partition_index)
            if partition in ends:
                page.add("topic_partition_current_offset", ends[partition], **place)
            if partition in starts:
                page.add("topic_partition_oldest_offset", starts[partition], **place)
            page.add("topic_partition_leader", each.leader_id, **place)
            page.add("topic_partition_leader_is_preferred", int(each.replica_nodes[:1] == [each.leader_id]), **place)
            page.add("topic_partition_replicas", len(each.replica_nodes), **place)
            page.add("topic_partition_in_sync_replica", len(each.isr_nodes), **place)
            page.add("topic_partition_under_replicated_partition", int(len(each.isr_nodes) < len(each.replica_nodes)), **place)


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


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
