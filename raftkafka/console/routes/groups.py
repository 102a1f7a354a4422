"""Consumer groups: members, assignments, consumer lag, and offset resets with a preview.

Invariant: the lag of all groups is polled only while a page is open, and a slow round is followed by a longer pause.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import trio
from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.errors import PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.client.fetching import read
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, integers_field, string_field
from raftkafka.console.polling.live_state import LiveState
from raftkafka.console.polling.topic_stats import MAX_PAUSE_S, log_offsets
from raftkafka.console.routes.share_groups import describe_share_group, share_lags, supports_share_groups
from raftkafka.console.target import Target
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.tools.consumer_groups.describing import offset_rows
from raftkafka.tools.consumer_groups.failure import CommandFailed, raise_for
from raftkafka.tools.consumer_groups.groups import EMPTY, committed_offsets, described_group, listed_groups, required_group
from raftkafka.tools.consumer_groups.log_offsets import LATEST
from raftkafka.tools.consumer_groups.options import PARSER
from raftkafka.tools.consumer_groups.resetting import commit_offsets, planned_offsets
from raftkafka.tools.errors import ToolError

INTERVAL_S = 2.0
_PAUSE_FACTOR = 25
_RETRY_S = 1.0
_PEEK_BYTES = 16 << 10
RESETS = ("to-earliest", "to-latest", "to-current", "to-offset", "to-datetime", "by-duration", "shift-by")
_WITHOUT_VALUE = RESETS[:3]
_CLASSIC, _CONSUMER = "classic", "consumer"
"""Kafka's names for the two consumer group protocols."""


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module and registers the task that polls consumer lag."""
    console.background_tasks.append(LagPoller(console.target, console.live_state).run)
    return [
        console.get("/api/group", show),
        console.post("/api/groups/reset", reset),
        console.post("/api/groups/delete", delete),
    ]


async def show(cluster: ClusterClient, request: Request) -> dict[str, Any]:
    """Describes a group: its state, its members, and the committed offset and lag (in records and in time) of each partition."""
    name = request.query_params.get("name", "")
    try:
        group = await required_group(cluster, name)
    except CommandFailed:
        if supports_share_groups(cluster):
            return await describe_share_group(cluster, name)
        raise
    rows = await offset_rows(cluster, group)
    waiting_since = await oldest_unread(
        cluster, {row.partition: row.committed.offset for row in rows if row.lag and row.committed is not None}
    )
    return {
        "state": group.state,
        "protocol": _CLASSIC if group.epoch is None else _CONSUMER,
        "epoch": group.epoch,
        "assignor": group.assignor,
        "members": [
            {
                "id": member.member_id,
                "client": member.client_id,
                "host": member.host.removeprefix("/"),
                "instance": member.instance_id,
                "partitions": [str(each) for each in sorted(member.assignment)],
                "target": [str(each) for each in sorted(member.assignment if group.epoch is None else member.target_assignment)],
            }
            for member in group.members
        ],
        "partitions": [
            {
                "topic": row.partition.topic,
                "partition": row.partition.partition,
                "committed": row.committed.offset if row.committed is not None else None,
                "end": row.end_offset,
                "lag": row.lag,
                "since": waiting_since.get(row.partition),
                "member": row.member.member_id if row.member is not None else None,
            }
            for row in rows
        ],
    }


async def oldest_unread(cluster: ClusterClient, behind: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
    """Returns the timestamp of the first unconsumed record of each partition, given the committed offsets of the partitions
    that have lag.
    """
    times: dict[TopicPartition, int] = {}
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
            while wanted:  # a fetch returns only one batch that exceeds the size limit, so several fetches may be needed
                response = await read(cluster, leader_id, topic.topic_id, wanted, partition_bytes=_PEEK_BYTES)
                found = {partition: fetched.records[0].timestamp for partition, fetched in response.items() if fetched.records}
                times |= found
                wanted = {partition: offset for partition, offset in wanted.items() if partition not in found} if found else {}
    return times


async def reset(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Resets the offsets of an empty group, for all its topics, one `topic`, or some `partitions` of that topic. This is a dry run
    unless `execute` is true.

    `to` names one of the reset options of kafka-consumer-groups, and `value` is the argument of that option if it takes one. With
    `plan`, the result of a dry run, exactly those offsets are committed, even if the logs have grown since.
    """
    group_id, to = string_field(body, "group"), string_field(body, "to")
    if to not in RESETS:
        raise BadRequest(f"`to` must be one of {', '.join(RESETS)}.")
    value = [] if to in _WITHOUT_VALUE else [string_field(body, "value")]
    topic = string_field(body, "topic", "")
    if topic and body.get("partitions"):
        topic += ":" + ",".join(map(str, integers_field(body, "partitions")))
    scope = [f"--topic={topic}"] if topic else ["--all-topics"]
    options = PARSER.read(["--reset-offsets", f"--group={group_id}", *scope, f"--{to}", *value])
    group = await described_group(cluster, group_id)
    if group is not None and group.state != EMPTY:
        raise BadRequest(f"Cannot reset the offsets of group {group_id} while it has active members. Stop its consumers first.")
    before = await committed_offsets(cluster, group_id)
    plan = _previewed_plan(body["plan"]) if "plan" in body else await planned_offsets(cluster, options, group_id)
    if body.get("execute") is True:
        await commit_offsets(cluster, group_id, plan)
    return {
        "plan": [
            {"topic": each.topic, "partition": each.partition, "from": before[each].offset if each in before else None, "to": offset}
            for each, offset in sorted(plan.items())
        ]
    }


def _previewed_plan(rows: object) -> dict[TopicPartition, int]:
    if not isinstance(rows, list) or not all(isinstance(row, dict) for row in rows):
        raise BadRequest("`plan` must be the list that a dry run returned.")
    return {TopicPartition(string_field(row, "topic"), integer_field(row, "partition")): integer_field(row, "to", bits=64) for row in rows}


async def delete(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Deletes an empty group and its committed offsets."""
    group_id = string_field(body, "group")
    response = await cluster.send_to_coordinator(group_id, DeleteGroupsRequest(groups_names=[group_id]))
    raise_for(response.results[0].error_code)
    return {}


class LagPoller:
    """Publishes the state and the per-topic lag of every group as the subject `groups`."""

    def __init__(self, target: Target, live_state: LiveState) -> None:
        self._target = target
        self._live_state = live_state

    async def run(self) -> None:
        """Polls the groups until it is cancelled."""
        while True:
            try:
                async with self._target.client() as cluster:
                    while True:
                        began = trio.current_time()
                        self._live_state.put("groups", await lags(cluster))
                        self._live_state.put("groupsFailure", "")
                        await trio.sleep(max(INTERVAL_S, min(MAX_PAUSE_S, _PAUSE_FACTOR * (trio.current_time() - began))))
            except (RequestFailed, PeerError, CommandFailed, ToolError) as error:
                self._live_state.put("groupsFailure", str(error).rpartition("Exception: ")[2])
                await trio.sleep(_RETRY_S)


async def lags(cluster: ClusterClient) -> dict[str, Any]:
    """Returns `{group: {state, protocol, lag: {topic: records}}}` for all groups."""
    groups = await listed_groups(cluster)
    committed = {group.group_id: await committed_offsets(cluster, group.group_id) for group in groups}
    partitions = sorted({partition for offsets in committed.values() for partition in offsets})
    ends = await log_offsets(cluster, partitions, LATEST)
    found: dict[str, Any] = {}
    for group in groups:
        by_topic: dict[str, int] = {}
        for partition, offset in committed[group.group_id].items():
            if partition in ends:
                by_topic[partition.topic] = by_topic.get(partition.topic, 0) + max(0, ends[partition] - offset.offset)
        protocol = group.group_type.lower() or _CLASSIC
        found[group.group_id] = {"state": group.group_state, "protocol": protocol, "lag": by_topic}
    return found | (await share_lags(cluster) if supports_share_groups(cluster) else {})
