"""The topic part of `make cluster-status`: user topics, unhealthy partitions, and the nodes that offline partitions wait for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence

from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterLayout
from raftkafka.cluster.snapshot import PartitionView
from raftkafka.cluster.table import table

MAX_LINES = 40
"""The maximum number of partitions, or topics, that get a row of their own."""
HEADING = ["TOPIC", "PARTITION", "LEADER", "REPLICAS", "ISR", ""]


def partitions_report(partitions: Sequence[PartitionView]) -> str:
    """Returns leaders and ISRs by partition, or by topic if there are many, followed by the unhealthy partitions and the totals."""
    if not partitions:
        return "There are no topics yet."
    topics: dict[str, list[PartitionView]] = {}
    for partition in sorted(partitions, key=lambda each: (each.topic.startswith("__"), each.topic, each.partition)):
        topics.setdefault(partition.topic, []).append(partition)
    unhealthy = [each for of_topic in topics.values() for each in of_topic if not each.healthy]
    one_by_one = sum(len(each) for name, each in topics.items() if not name.startswith("__")) <= MAX_LINES
    rows = [HEADING]
    for number, (name, of_topic) in enumerate(topics.items()):
        if one_by_one and not name.startswith("__"):
            rows += map(_row, of_topic)
        elif number < MAX_LINES:
            rows.append(_summary(of_topic))
    lines = [table(rows)]
    if len(topics) > MAX_LINES and not one_by_one:
        lines.append(f"... and {len(topics) - MAX_LINES} more topics")
    unseen = [each for each in unhealthy if not one_by_one or each.topic.startswith("__")]
    if unseen:
        lines += ["", table([HEADING, *map(_row, unseen[:MAX_LINES])])]
        if len(unseen) > MAX_LINES:
            lines.append(f"... and {len(unseen) - MAX_LINES} more")
    leaders = Counter(each.leader_id for each in partitions if each.leader_id >= 0)
    spread = ", ".join(f"node {node_id} leads {count}" for node_id, count in sorted(leaders.items()))
    lines += ["", f"{_count(len(topics), 'topic')}, {_count(len(partitions), 'partition')}: {spread or 'no leaders'}"]
    lines.append(f"{_count(len(unhealthy), 'partition')} under-replicated or offline" if unhealthy else "every replica is in sync")
    return "\n".join(lines)


def waiting_report(
    layout: ClusterLayout, partitions: Sequence[PartitionView], *, fenced: Mapping[int, bool], running: Collection[int]
) -> str:
    """Explains which nodes the offline partitions wait for, how to start them, and how to run an unclean election instead.

    Returns an empty string if no partition is offline.
    """
    waiting: dict[tuple[int, ...], list[PartitionView]] = {}
    for partition in partitions:
        if partition.leader_id < 0:
            waiting.setdefault(partition.awaited, []).append(partition)
    if not waiting:
        return ""
    paragraphs = []
    for awaited, each in sorted(waiting.items()):
        first = f"{each[0].topic}-{each[0].partition}"
        what = f"{first} has no leader and waits" if len(each) == 1 else f"{len(each)} partitions, such as {first}, have no leader and wait"
        nodes = " or ".join(f"node {node_id}" for node_id in awaited)
        why = "is the only replica known to have" if len(awaited) == 1 else "are known to have"
        ways = [_recovery_hint(layout, node_id, running) for node_id in awaited]
        paragraphs.append("\n".join([f"{what} for {nodes}, which {why} all committed records:", *(f"  {way}" for way in ways)]))
    if any(fenced.get(replica) is False for each in waiting.values() for partition in each for replica in partition.replicas):
        live = ",".join(node.address for node in layout.nodes if fenced.get(node.node_id) is False)
        paragraphs.append(
            "To elect an out-of-sync replica instead, which may lose records:\n"
            f"  raftkafka leader-election --bootstrap-server {live} --election-type unclean --all-topic-partitions"
        )
    return "\n".join(paragraphs)


def _recovery_hint(layout: ClusterLayout, node_id: int, running: Collection[int]) -> str:
    node = next((node for node in layout.nodes if node.node_id == node_id), None)
    if node is None:
        return f"node {node_id} is no longer part of cluster {layout.name}"
    if node_id in running:
        return f"node {node_id} is running but not ready yet; its log is {node.log_path}"
    return advise(layout.name, "start", NODE=node_id)


def _row(partition: PartitionView) -> list[str]:
    leader = str(partition.leader_id) if partition.leader_id >= 0 else "none"
    problem = "" if partition.healthy else _problem(partition)
    return [partition.topic, str(partition.partition), leader, _ids(partition.replicas), _ids(partition.isr), problem]


def _summary(partitions: Sequence[PartitionView]) -> list[str]:
    """Summarizes a topic in one row."""
    unhealthy = [each for each in partitions if not each.healthy]
    leaders = sorted({each.leader_id for each in partitions if each.leader_id >= 0})
    replicas = sorted({replica for each in partitions for replica in each.replicas})
    in_sync = [replica for replica in replicas if all(replica in each.isr for each in partitions if replica in each.replicas)]
    numbers = "0" if len(partitions) == 1 else f"0-{len(partitions) - 1}"
    problem = f"{len(unhealthy)} unhealthy" if unhealthy else ""
    return [partitions[0].topic, numbers, _ids(leaders) or "none", _ids(replicas), _ids(in_sync), problem]


def _problem(partition: PartitionView) -> str:
    if partition.leader_id < 0:
        return "offline"
    lagging = [node_id for node_id in partition.replicas if node_id not in partition.isr]
    return f"({'broker' if len(lagging) == 1 else 'brokers'} {_ids(lagging)} out of sync)"


def _ids(node_ids: Collection[int]) -> str:
    return ",".join(map(str, node_ids))


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"
