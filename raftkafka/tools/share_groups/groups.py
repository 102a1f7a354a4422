"""Queries a cluster for its share groups, and implements --list."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.list_groups import ListedGroup
from raftkafka.protocol.messages.share_group_describe import DescribedGroup, ShareGroupDescribeRequest
from raftkafka.tools.consumer_groups.failure import raise_for
from raftkafka.tools.consumer_groups.groups import all_groups

EMPTY = "Empty"
STATES = ("Stable", "Empty", "Dead")
WIDTH = 15


async def share_groups(cluster: ClusterClient, *, states: Sequence[str] = ()) -> list[ListedGroup]:
    """Returns the share groups of all coordinators, in the order of Apache Kafka's tools."""
    return await all_groups(cluster, states=states, types=("Share",))


async def described_group(cluster: ClusterClient, group_id: str) -> DescribedGroup:
    """Returns a group with its members. Raises `CommandFailed` if the coordinator returns an error."""
    response = await cluster.send_to_coordinator(group_id, ShareGroupDescribeRequest(group_ids=[group_id]))
    group: DescribedGroup = response.groups[0]
    raise_for(group.error_code, group.error_message)
    return group


async def list_groups(cluster: ClusterClient, states: Sequence[str], *, with_state: bool) -> None:
    """Prints the names of the groups, or a table with their states."""
    groups = await share_groups(cluster, states=states)
    if not with_state:
        for group in groups:
            print(group.group_id)
        return
    rows = [(group.group_id, group.group_state) for group in groups]
    print(*padded([("GROUP", "STATE"), *rows], [widest((name for name, _ in rows), WIDTH)]), sep="\n")
