"""Routes for consumer groups: members, assignments, consumer lag, and offset resets with a preview."""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.ids import TopicPartition
from raftkafka.client.cluster import ClusterClient, Unreachable
from raftkafka.client.connection import RequestFailed
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, integer_field, integers_field, string_field
from raftkafka.console.polling.lag import CLASSIC, CONSUMER, lag_of, oldest_unread
from raftkafka.console.polling.topic_stats import log_offsets
from raftkafka.console.routes.share_groups import describe_share_group, supports_share_groups
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.tools.consumer_groups.failure import CommandFailed, raise_for
from raftkafka.tools.consumer_groups.groups import EMPTY, committed_offsets, described_group, required_group
from raftkafka.tools.consumer_groups.log_offsets import LATEST
from raftkafka.tools.consumer_groups.options import PARSER
from raftkafka.tools.consumer_groups.resetting import commit_offsets, planned_offsets

RESETS = ("to-earliest", "to-latest", "to-current", "to-offset", "to-datetime", "by-duration", "shift-by")
_WITHOUT_VALUE = RESETS[:3]


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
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
    except RequestFailed as error:
        raise Unreachable(f"The coordinator of this group is unavailable. {error}") from None
    committed = {partition: each.offset for partition, each in (await committed_offsets(cluster, name)).items()}
    owners = {partition: member.member_id for member in group.members for partition in member.assignment}
    partitions = sorted({*committed, *owners})
    ends = await log_offsets(cluster, partitions, LATEST)
    waiting_since = await oldest_unread(cluster, {each: offset for each, offset in committed.items() if lag_of(offset, ends.get(each))})
    return {
        "state": group.state,
        "protocol": CLASSIC if group.epoch is None else CONSUMER,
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
                "topic": each.topic,
                "partition": each.partition,
                "committed": committed.get(each),
                "end": ends.get(each),
                "lag": lag_of(committed.get(each), ends.get(each)),
                "since": waiting_since.get(each),
                "onlyMarkers": each in waiting_since and waiting_since[each] is None,
                "member": owners.get(each),
            }
            for each in partitions
        ],
    }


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
