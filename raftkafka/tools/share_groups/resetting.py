"""--reset-offsets: computes and sets new start offsets for a share group."""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.ids import TopicPartition
from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.alter_share_group_offsets import (
    AlterShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequestPartition,
    AlterShareGroupOffsetsRequestTopic,
)
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.failure import raise_for
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST, log_offsets
from raftkafka.tools.consumer_groups.scopes import named_partitions
from raftkafka.tools.consumer_groups.times import timestamp_ms
from raftkafka.tools.java.order import in_hash_map_order, partition_hash
from raftkafka.tools.share_groups.describing import group_offsets
from raftkafka.tools.share_groups.groups import EMPTY, WIDTH, share_groups


class GroupHasMembers(Exception):
    """The group has members, so its offsets cannot be changed."""


async def reset_offsets(cluster: ClusterClient, options: Options) -> None:
    """Prints the plan. With --execute it sets the new offsets first."""
    group_id = options.required("group")
    known = {group.group_id: group for group in await share_groups(cluster)}
    if group_id in known and known[group_id].group_state != EMPTY:
        raise GroupHasMembers(f"Share group '{group_id}' is not empty.")
    if options.has("all-topics"):
        found = await group_offsets(cluster, group_id)
        partitions = [TopicPartition(topic.topic_name, each.partition_index) for topic in found.topics for each in topic.partitions]
    else:
        partitions = await named_partitions(cluster, options.texts("topic"))
    partitions = in_hash_map_order(partitions, partition_hash)
    plan = await _planned(cluster, options, partitions)
    if options.has("execute"):
        await _alter(cluster, group_id, plan)
    rows = [(group_id, each.topic, each.partition, offset) for each, offset in plan.items()]
    widths = [widest([group_id], WIDTH), widest((each.topic for each in plan), WIDTH), 10]
    print("", *padded([("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"), *rows], widths), sep="\n")


async def _planned(cluster: ClusterClient, options: Options, partitions: list[TopicPartition]) -> dict[TopicPartition, int]:
    if options.has("to-datetime"):
        wanted = timestamp_ms(options.required("to-datetime"))
    else:
        wanted = EARLIEST if options.has("to-earliest") else LATEST
    offsets = await log_offsets(cluster, partitions, wanted)
    later = [partition for partition, offset in offsets.items() if offset is None]
    ends = await log_offsets(cluster, later, LATEST)
    return {partition: (ends.get(partition) or 0) if offset is None else offset for partition, offset in offsets.items()}


async def _alter(cluster: ClusterClient, group_id: str, plan: Mapping[TopicPartition, int]) -> None:
    topics: dict[str, AlterShareGroupOffsetsRequestTopic] = {}
    for (topic, number), offset in plan.items():
        entry = topics.setdefault(topic, AlterShareGroupOffsetsRequestTopic(topic_name=topic, partitions=[]))
        entry.partitions.append(AlterShareGroupOffsetsRequestPartition(partition_index=number, start_offset=offset))
    response = await cluster.send_to_coordinator(group_id, AlterShareGroupOffsetsRequest(group_id=group_id, topics=list(topics.values())))
    raise_for(response.error_code, response.error_message)
    for result in response.responses:
        for partition in result.partitions:
            raise_for(partition.error_code, partition.error_message)
