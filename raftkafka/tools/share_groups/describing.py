"""--describe: prints the start offsets and lag of share groups, their members, or their state."""

from __future__ import annotations

import sys

from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponseGroup,
)
from raftkafka.protocol.messages.share_group_describe import DescribedGroup
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.describing import MISSING, column_width, print_table
from raftkafka.tools.consumer_groups.failure import raise_for
from raftkafka.tools.share_groups.groups import EMPTY, WIDTH, described_group, share_groups

_COORDINATOR_WIDTH = 25


async def describe(cluster: ClusterClient, options: Options) -> None:
    """Prints the selected groups, sorted by name."""
    names = [group.group_id for group in await share_groups(cluster)] if options.has("all-groups") else options.texts("group")
    groups = [await described_group(cluster, name) for name in sorted(dict.fromkeys(names))]
    verbose = options.has("verbose")
    for group in groups:
        if options.has("members"):
            _warn_if_empty(group)
            if group.group_state != EMPTY:
                _print_members(group, verbose=verbose)
        elif options.has("state"):
            _warn_if_empty(group)
            coordinator = await cluster.coordinator_id(group.group_id)
            broker = next(each for each in await cluster.brokers() if each.node_id == coordinator)
            _print_state(group, f"{broker.host}:{broker.port}  ({coordinator})", verbose=verbose)
        else:
            _print_offsets(group.group_id, await group_offsets(cluster, group.group_id), verbose=verbose)


async def group_offsets(cluster: ClusterClient, group_id: str) -> DescribeShareGroupOffsetsResponseGroup:
    """Returns the group's start offset in each partition for which it has state."""
    requested = DescribeShareGroupOffsetsRequestGroup(group_id=group_id, topics=None)
    response = await cluster.send_to_coordinator(group_id, DescribeShareGroupOffsetsRequest(groups=[requested]))
    found: DescribeShareGroupOffsetsResponseGroup = response.groups[0]
    raise_for(found.error_code, found.error_message)
    return found


def _warn_if_empty(group: DescribedGroup) -> None:
    if group.group_state == EMPTY:
        sys.stdout.flush()
        print(f"\nShare group '{group.group_id}' has no active members.", file=sys.stderr)


def _print_offsets(group_id: str, found: DescribeShareGroupOffsetsResponseGroup, *, verbose: bool) -> None:
    rows = [
        [
            group_id,
            topic.topic_name,
            partition.partition_index,
            _or_missing(partition.leader_epoch if partition.start_offset >= 0 else -1),
            _or_missing(partition.start_offset),
            _or_missing(partition.lag),
        ]
        for topic in sorted(found.topics, key=lambda each: each.topic_name)
        for partition in sorted(topic.partitions, key=lambda each: each.partition_index)
    ]
    if rows:
        header = ["GROUP", "TOPIC", "PARTITION", "LEADER-EPOCH", "START-OFFSET", "LAG"]
        print_table([header, *rows], [column_width(rows, 0), column_width(rows, 1), 10, 13, 13], without=() if verbose else (3,))


def _print_members(group: DescribedGroup, *, verbose: bool) -> None:
    rows = [
        [
            group.group_id,
            member.member_id,
            member.client_host,
            member.client_id,
            sum(len(topic.partitions) for topic in member.assignment.topic_partitions),
            member.member_epoch,
            ";".join(
                sorted(f"{topic.topic_name}:{','.join(map(str, sorted(topic.partitions)))}" for topic in member.assignment.topic_partitions)
            )
            or MISSING,
        ]
        for member in group.members
    ]
    header = ["GROUP", "CONSUMER-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "MEMBER-EPOCH", "ASSIGNMENT"]
    print_table([header, *rows], [*(column_width(rows, column) for column in range(4)), 12, 13], without=() if verbose else (5,))


def _print_state(group: DescribedGroup, coordinator: str, *, verbose: bool) -> None:
    header = ["GROUP", "COORDINATOR (ID)", "STATE", "GROUP-EPOCH", "ASSIGNMENT-EPOCH", "#MEMBERS"]
    row = [group.group_id, coordinator, group.group_state, group.group_epoch, group.assignment_epoch, len(group.members)]
    widths = [column_width([row], 0), max(_COORDINATOR_WIDTH, len(coordinator)), WIDTH, 12, 17]
    print_table([header, row], widths, without=() if verbose else (3, 4))


def _or_missing(number: int) -> str:
    return MISSING if number < 0 else str(number)
