"""Describes share groups (KIP-932) in the same JSON format as consumer groups: start offsets, lag and members."""

from __future__ import annotations

from typing import Any

from raftkafka.client.cluster import ClusterClient
from raftkafka.console.polling.lag import SHARE
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.tools.share_groups.describing import group_offsets
from raftkafka.tools.share_groups.groups import described_group


def supports_share_groups(cluster: ClusterClient) -> bool:
    """Returns whether the brokers support share groups."""
    return cluster.supports(ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS)


async def describe_share_group(cluster: ClusterClient, group_id: str) -> dict[str, Any]:
    """Describes a share group. Several members may share one partition. The start offset is reported in place of the committed offset."""
    group = await described_group(cluster, group_id)
    offsets = await group_offsets(cluster, group_id)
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
                "topic": topic.topic_name,
                "partition": each.partition_index,
                "committed": each.start_offset if each.start_offset >= 0 else None,
                "end": None,
                "lag": each.lag if each.lag >= 0 else None,
                "since": None,
                "member": ", ".join(name for name, places in assigned.items() if f"{topic.topic_name}-{each.partition_index}" in places),
            }
            for topic in sorted(offsets.topics, key=lambda topic: topic.topic_name)
            for each in sorted(topic.partitions, key=lambda each: each.partition_index)
        ],
    }
