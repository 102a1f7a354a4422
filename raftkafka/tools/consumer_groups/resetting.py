"""--reset-offsets: computes and commits new offsets.

The group must be empty or not exist yet. For a group with members the tool prints an error, and the plan is empty.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from raftkafka.base.ids import TopicPartition
from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic
from raftkafka.tools.command_line.input_files import IO_EXCEPTION, read_input_file
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.failure import print_error, request_failure
from raftkafka.tools.consumer_groups.groups import EMPTY, Committed, committed_offsets, described_group, selected_groups
from raftkafka.tools.consumer_groups.log_offsets import EARLIEST, LATEST, log_offsets
from raftkafka.tools.consumer_groups.offset_plan import Plan, plan_as_csv, plan_from_csv
from raftkafka.tools.consumer_groups.options import SCENARIOS
from raftkafka.tools.consumer_groups.scopes import check_partitions, named_partitions
from raftkafka.tools.consumer_groups.times import duration_ms, timestamp_ms
from raftkafka.tools.errors import UsageError
from raftkafka.tools.java.errors import log
from raftkafka.tools.java.order import in_hash_map_order, partition_hash, string_hash

_LAST_OFFSET_COMMIT_WITH_NAMES = 9
_LOGGER = "org.apache.kafka.tools.OffsetsUtils"
_WIDTH = 15


async def reset_offsets(cluster: ClusterClient, options: Options) -> None:
    """Prints the plan. With --execute it commits the new offsets first."""
    names = await selected_groups(cluster, options)
    plans: dict[str, Plan] = {}
    for group_id in in_hash_map_order(names, string_hash):
        group = await described_group(cluster, group_id)
        if group is not None and group.state != EMPTY:
            print_error(f"Assignments can only be reset if the group '{group_id}' is inactive, but the current state is {group.state}.")
            plans[group_id] = {}
            continue
        plan = await planned_offsets(cluster, options, group_id)
        if options.has("execute"):
            await commit_offsets(cluster, group_id, plan)
        plans[group_id] = plan
    if options.has("export"):
        print(plan_as_csv(plans, with_group=len(options.texts("group")) != 1))
    else:
        _print_plans(plans)


async def planned_offsets(cluster: ClusterClient, options: Options, group_id: str) -> Plan:
    """Returns the new offsets of a group, in the order of Apache Kafka's tool."""
    plan = await _offsets(cluster, options, group_id)
    return {partition: plan[partition] for partition in in_hash_map_order(plan, partition_hash)}


async def _offsets(cluster: ClusterClient, options: Options, group_id: str) -> Plan:
    partitions = await _scope(cluster, options, group_id)
    await check_partitions(cluster, partitions)
    if options.has("to-offset"):
        offset = options.long_value("to-offset")
        return await _in_range(cluster, dict.fromkeys(partitions, offset))
    if options.has("to-earliest"):
        return _known(await log_offsets(cluster, partitions, EARLIEST))
    if options.has("to-latest"):
        return _known(await log_offsets(cluster, partitions, LATEST))
    if options.has("shift-by"):
        shift = options.long_value("shift-by")
        committed = await committed_offsets(cluster, group_id)
        return await _in_range(cluster, {each: _committed(committed, each) + shift for each in partitions})
    if options.has("to-datetime"):
        return await _at_time(cluster, partitions, timestamp_ms(options.required("to-datetime")))
    if options.has("by-duration"):
        return await _at_time(cluster, partitions, time.time_ns() // 1_000_000 - duration_ms(options.required("by-duration")))
    if options.has("from-file"):
        return await _from_file(cluster, options, group_id)
    if options.has("to-current"):
        return await _current(cluster, partitions, await committed_offsets(cluster, group_id))
    scenarios = ", ".join(f"[{name}]" for name in SCENARIOS)
    raise UsageError(f"Option '[reset-offsets]' requires one of the following scenarios: [{scenarios}]")


async def _scope(cluster: ClusterClient, options: Options, group_id: str) -> Sequence[TopicPartition]:
    """Returns the partitions whose offsets are reset."""
    if options.has("all-topics"):
        return list(await committed_offsets(cluster, group_id))
    if options.has("topic"):
        return await named_partitions(cluster, options.texts("topic"))
    if not options.has("from-file"):
        raise UsageError("One of the reset scopes should be defined: --all-topics, --topic.")
    return []


def _ordered(partitions: Sequence[TopicPartition]) -> list[TopicPartition]:
    return in_hash_map_order(partitions, partition_hash)


def _known(offsets: Mapping[TopicPartition, int | None]) -> Plan:
    return {partition: offset for partition, offset in offsets.items() if offset is not None}


def _committed(committed: Mapping[TopicPartition, Committed], partition: TopicPartition) -> int:
    if partition not in committed:
        raise UsageError(f"Cannot shift offset for partition {partition} since there is no current committed offset")
    return committed[partition].offset


async def _at_time(cluster: ClusterClient, partitions: Sequence[TopicPartition], at_ms: int) -> Plan:
    """Returns the offset of the first record at or after a timestamp, or the log end offset if there is none."""
    found = await log_offsets(cluster, _ordered(partitions), at_ms)
    without = [partition for partition, offset in found.items() if offset is None]
    for partition in _ordered(without):
        print(f"\nWarn: Partition {partition.partition} from topic {partition.topic} is empty. Falling back to latest known offset.")
    return _known(found) | _known(await log_offsets(cluster, without, LATEST))


async def _current(cluster: ClusterClient, partitions: Sequence[TopicPartition], committed: Mapping[TopicPartition, Committed]) -> Plan:
    """Returns the committed offsets, or the log end offset for a partition that has none."""
    without = [partition for partition in partitions if partition not in committed]
    with_offset = {partition: committed[partition].offset for partition in partitions if partition in committed}
    return with_offset | _known(await log_offsets(cluster, without, LATEST))


async def _from_file(cluster: ClusterClient, options: Options, group_id: str) -> Plan:
    named = options.texts("group")
    text = read_input_file(options.required("from-file"), error_prefix=IO_EXCEPTION)
    plans = plan_from_csv(text, group_id=named[0] if len(named) == 1 else None)
    if group_id not in plans:
        print_error(f"No reset plan for group {group_id} found")
        return {}
    return await _in_range(cluster, plans[group_id])


async def _in_range(cluster: ClusterClient, wanted: Plan) -> Plan:
    """Clamps each offset to the range between the earliest and the latest offset, and warns about each change."""
    partitions = _ordered(list(wanted))
    starts = await log_offsets(cluster, partitions, EARLIEST)
    ends = await log_offsets(cluster, partitions, LATEST)
    plan: Plan = {}
    for partition in partitions:
        offset, start, end = wanted[partition], starts[partition], ends[partition]
        if end is not None and offset > end:
            _warn(f"New offset ({offset}) is higher than latest offset for topic partition {partition}. Value will be set to {end}")
            offset = end
        elif start is not None and offset < start:
            _warn(f"New offset ({offset}) is lower than earliest offset for topic partition {partition}. Value will be set to {start}")
            offset = start
        plan[partition] = offset
    return plan


def _warn(text: str) -> None:
    log("WARN", text, _LOGGER)


async def commit_offsets(cluster: ClusterClient, group_id: str, plan: Plan) -> None:
    """Commits offsets without a member id, which the coordinator allows only while the group is empty."""
    if not plan:
        return
    topics: dict[str, OffsetCommitRequestTopic] = {}
    for (topic, number), offset in plan.items():
        entry = topics.setdefault(topic, OffsetCommitRequestTopic(name=topic, partitions=[]))
        entry.partitions.append(OffsetCommitRequestPartition(partition_index=number, committed_offset=offset, committed_metadata=""))
    request = OffsetCommitRequest(group_id=group_id, topics=list(topics.values()))
    response = await cluster.send_to_coordinator(group_id, request, max_version=_LAST_OFFSET_COMMIT_WITH_NAMES)
    codes = [partition.error_code for topic in response.topics for partition in topic.partitions if partition.error_code]
    if codes:
        raise request_failure(codes[0], wrapped=True)


def _print_plans(plans: Mapping[str, Plan]) -> None:
    rows = [(group_id, each.topic, each.partition, offset) for group_id, plan in plans.items() for each, offset in plan.items()]
    widths = [widest((row[0] for row in rows), _WIDTH), widest((row[1] for row in rows), _WIDTH), 10]
    print("", *padded([("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"), *rows] if plans else [], widths), sep="\n")
