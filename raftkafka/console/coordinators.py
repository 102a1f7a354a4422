"""Lists the groups or transactions of the coordinators that are available, and says whether any are missing.

The command line tools wait for every broker instead, because they must not print an incomplete list.
"""

from __future__ import annotations

import contextlib
from typing import Any

import attrs
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import BACKOFF_S, ClusterClient
from raftkafka.client.connection import RequestFailed
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.messages.list_groups import ListedGroup, ListGroupsRequest
from raftkafka.tools.java.errors import raise_for_error

_TIMEOUT_S = 3.0
_UNAVAILABLE = (ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.COORDINATOR_NOT_AVAILABLE)
_SHARE = "share"


@attrs.frozen(kw_only=True)
class GroupList:
    """The consumer groups and share groups, each sorted by id."""

    consumer: list[ListedGroup]
    share: list[ListedGroup]
    is_complete: bool


async def list_groups(cluster: ClusterClient) -> GroupList:
    """Returns the groups whose coordinators respond."""
    responses, is_complete = await ask_coordinators(cluster, ListGroupsRequest(), OFFSETS_TOPIC)
    by_id = {group.group_id: group for response in responses.values() for group in response.groups}
    groups = [by_id[group_id] for group_id in sorted(by_id)]
    return GroupList(
        consumer=[each for each in groups if each.protocol_type in ("", "consumer") and each.group_type.lower() != _SHARE],
        share=[each for each in groups if each.group_type.lower() == _SHARE],
        is_complete=is_complete,
    )


async def ask_coordinators(cluster: ClusterClient, request: object, state_topic: str) -> tuple[dict[int, Any], bool]:
    """Sends a request to all brokers at once. Returns the responses by broker id, and whether they cover all of `state_topic`."""
    metadata = await cluster.metadata([state_topic])
    responses: dict[int, Any] = {}

    async def ask(broker_id: int) -> None:
        deadline = trio.current_time() + _TIMEOUT_S
        with contextlib.suppress(RequestFailed):
            response = await cluster.send(request, broker_id, _TIMEOUT_S, once=True)
            while response.error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS and trio.current_time() < deadline:
                await trio.sleep(BACKOFF_S)
                response = await cluster.send(request, broker_id, _TIMEOUT_S, once=True)
            if response.error_code not in _UNAVAILABLE:
                responses[broker_id] = response

    try:
        async with trio.open_nursery() as nursery:
            for broker in metadata.brokers:
                nursery.start_soon(ask, broker.node_id)
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None  # the callers turn known exceptions into messages
    for response in responses.values():
        raise_for_error(response.error_code)
    topic = metadata.topics[0]
    if topic.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        return responses, len(responses) == len(metadata.brokers)
    return responses, all(each.leader_id in responses for each in topic.partitions)
