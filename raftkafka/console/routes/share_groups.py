"""Describes share groups (KIP-932) in the same JSON format as consumer groups: start offsets, lag and members."""

from __future__ import annotations

from typing import Any

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.polling.lag import SHARE, oldest_unread, share_group_lags
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.tools.share_groups.groups import described_group


def supports_share_groups(cluster: ClusterClient) -> bool:
    """Returns whether the brokers support share groups."""
    return cluster.supports(ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS)


async def describe_share_group(cluster: ClusterClient, group_id: str) -> dict[str, Any]:
    """Describes a share group. Several members may share one partition. The start offset is reported in place of the committed offset."""
    group = await described_group(cluster, group_id)
    lags = await share_group_lags(cluster, group_id)
    waiting_since = await oldest_unread(cluster, {lag.partition: lag.position for lag in lags if lag.records})
    assigned = {
        member.member_id: [f"{topic.topic_name}-{number}" for topic in member.assignment.topic_partitions for number in topic.partitions]
        for member in group.members
    }
    return {
        "state": group.group_state,
        "protocol": SHARE,
        "epoch": group.group_epoch,
        "assignor": group.assignor_name,
        "members": [
            {
                "id": member.member_id,
                "client": member.client_id,
                "host": member.client_host.removeprefix("/"),
                "instance": "",
                "partitions": sorted(assigned[member.member_id]),
                "target": sorted(assigned[member.member_id]),
            }
            for member in group.members
        ],
        "partitions": [
            {
                "topic": lag.partition.topic,
                "partition": lag.partition.partition,
                "committed": lag.position if lag.position >= 0 else None,
                "end": None,
                "lag": lag.records,
                "since": None,
                "onlyMarkers": lag.partition in waiting_since and waiting_since[lag.partition] is None,
                "member": ", ".join(name for name, places in assigned.items() if str(lag.partition) in places),
            }
            for lag in lags
        ],
    }
