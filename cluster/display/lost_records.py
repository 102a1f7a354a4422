"""The part of `make cluster-status` about records that a replica cannot read, and about what an unclean election would lose."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence

from raftkafka.base.advice import own_name
from raftkafka.base.ids import INTERNAL_TOPICS, NodeId, PartitionKey, TopicId
from raftkafka.cluster.hints import MAX_LISTED, counted, listed
from raftkafka.cluster.layout import ClusterLayout
from raftkafka.cluster.security.securing import admin_access
from raftkafka.cluster.state.snapshot import Snapshot
from raftkafka.cluster.view import ClusterView, PartitionView
from raftkafka.controller.log_comparison import best_logs, diverging_offsets, lost_offsets
from raftkafka.metadata.control_messages import LogReport
from raftkafka.protocol.messages.describe_failures import AWAITS_CONSENT, IS_BEING_EXAMINED, NotableLog, UnreadableOffsets
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

Logs = Mapping[PartitionKey, Mapping[int, NotableLog]]
"""The damaged logs and those without a leader, by partition and node."""

_REUSED_OFFSETS = (
    "An unclean election continues without the missing records. New records then reuse their offsets, and you must restart the\n"
    "idempotent producers that wrote them. It would lose:"
)
_EARLIER_ELECTION = "If the new leader has missed an earlier unclean election, all records since then are lost, even at lower offsets."
_OPEN_TRANSACTIONS = (
    "An open transaction whose marker is lost blocks read_committed consumers, and the next commit or abort of its producer decides it\n"
    "again. To abort it instead, run `kafka-transactions abort --topic TOPIC --partition N --start-offset OFFSET` after the election."
)
_COORDINATOR_LOSS = (
    "A transaction that its coordinator forgets can get the outcome of its producer's previous transaction, even if that was a commit.\n"
    "Otherwise it stays open until that producer's next commit or abort decides it, and blocks read_committed consumers.\n"
    "After the election, find the open transactions with `kafka-transactions find-hanging --broker-id NODE`, and end them with\n"
    "`kafka-transactions abort`."
)


def notable_logs(snapshot: Snapshot) -> Logs:
    """Returns the logs that the nodes have described."""
    found: dict[PartitionKey, dict[int, NotableLog]] = {}
    for node in snapshot.nodes:
        view = node.report.responses.view
        for log in () if view is None else view.logs:
            found.setdefault(PartitionKey(TopicId(log.topic_id), log.partition), {})[node.node_id] = log
    return found


def holes_report(view: ClusterView, logs: Logs, *, everything: bool) -> str:
    """Names the offsets that a replica cannot read, and says what happens to them. Returns an empty string if there are none."""
    lines = []
    for partition in view.partitions:
        damaged = {node_id: log for node_id, log in logs.get(partition.key, {}).items() if log.holes}
        for node_id, log in damaged.items():
            lines.append(f"warning: {partition.id}: node {node_id} cannot read {_ranges(log.holes, everything=everything)}.")
        if damaged and partition.leader_id >= 0:
            lines[-1] += f" {_prospect(view, partition, damaged)}"
        if partition.leader_id in damaged and partition.topic in INTERNAL_TOPICS and len(partition.replicas) > 1:
            lines[-1] += " Its coordinator cannot load the partition until the records are back or you accept their loss."
    return "\n".join(_bounded(lines, everything=everything))


def _ranges(ranges: Sequence[UnreadableOffsets], *, everything: bool = False) -> str:
    texts = list(dict.fromkeys(_offsets(each.start_offset, each.end_offset) for each in ranges))
    offset_count = sum(each.end_offset - each.start_offset for each in ranges)
    return f"{_noun(offset_count)} {', '.join(texts) if everything else listed(texts)}"


def _prospect(view: ClusterView, partition: PartitionView, damaged: Mapping[int, NotableLog]) -> str:
    """Says what happens to the damaged replicas of a partition that has a leader."""
    if any(log.availability == IS_BEING_EXAMINED for log in damaged.values()):
        return "A node is still scanning its log, and may find more. Run the status again."
    if any(log.availability == AWAITS_CONSENT for log in damaged.values()):
        return "The leader lacks other records of that log. If you have the files, stop a node, put them back and start it."
    if partition.leader_id not in damaged:
        return f"The records are fetched again from the leader, node {partition.leader_id}."
    if catching_up := [node_id for node_id in _live_replicas(partition, view) if node_id not in damaged]:
        return f"The leader is damaged. If {_any_of(catching_up)} has those records, it takes over once it is in sync."
    if absent := [node_id for node_id in partition.replicas if node_id not in damaged]:
        return f"No intact replica is running. Start {_any_of(absent)}, which may have those records."
    return "No replica is intact. If you have the files, stop a node, put them back and start it."


def _loss_of_damage(partition: PartitionView, view: ClusterView, logs: Logs) -> str:
    """Says what an unclean election of a partition with a leader gives up. It is empty if the damaged replicas need no consent."""
    by_node = logs.get(partition.key, {})
    if waiting := {f"node {node_id}": log for node_id, log in by_node.items() if log.availability == AWAITS_CONSENT}:
        lacked = [each for log in waiting.values() for each in log.lacked_by_leader]  # An earlier release does not report them.
        loss = f"{_ranges(lacked)}, which" if lacked else "the records that"
        return f"{loss} the leader lacks. They move to a stray log on {listed(list(waiting))}."
    is_any_intact = any(node_id not in by_node or not by_node[node_id].holes for node_id in _live_replicas(partition, view))
    if is_any_intact or partition.leader_id not in by_node:
        return ""
    leader = by_node[partition.leader_id]
    if leader.availability == IS_BEING_EXAMINED:
        return ""
    loss = f"{_ranges(leader.holes)}, which consumers then skip."
    for node_id, log in by_node.items():
        if log.start_offset < leader.start_offset:
            older = _ranges([UnreadableOffsets(start_offset=log.start_offset, end_offset=leader.start_offset)])
            if any(hole.start_offset < leader.start_offset for hole in log.holes):  # Its repair must then begin at the leader's start.
                loss += f" The leader also lacks {older}, whose records move to a stray log on node {node_id}."
            else:
                loss += f" The leader also lacks {older}, whose records stay on node {node_id} unless the topic is compacted."
        if node_id != partition.leader_id and node_id in partition.isr:  # The request names no leader.
            loss += f" If node {node_id} leads by then, consumers skip {_ranges(log.holes)} instead."
    return loss


def awaits_consent(partition: PartitionView, view: ClusterView, logs: Logs) -> bool:
    """Returns whether the controller has compared all logs of a partition, and will elect none of them without the operator."""
    reports = _reports(partition, view, logs)
    registered = [node_id for node_id in partition.last_known_elr if node_id in view.fenced]
    if not partition.awaits_log_comparison or not reports or len(reports) < len(registered):
        return False
    return bool(lost_offsets(reports, best_logs(reports)[0]))


def consent_report(view: ClusterView, logs: Logs, *, everything: bool) -> str:
    """Explains the partitions that only the operator can bring online. Returns an empty string if there are none."""
    waiting = [partition for partition in view.partitions if awaits_consent(partition, view, logs)]
    lines = [f"{partition.id} has no leader, because {_why_none_is_elected(_reports(partition, view, logs))}" for partition in waiting]
    if not lines:
        return ""
    remedy = (
        "If you have the missing files of any replica, stop its node, copy them into the partition's directory and start the node.\n"
        "If you had moved that directory away, the node has created an empty one. Copy the files into it."
    )
    return "\n".join([*_bounded(lines, everything=everything), remedy])


def _why_none_is_elected(reports: Mapping[NodeId, LogReport]) -> str:
    """Says which records the best log lacks, or may lack."""
    best_id = best_logs(reports)[0]
    if others := [f"node {node_id}" for node_id in reports if diverging_offsets(reports, node_id, best_id)]:
        return (
            f"the log on node {best_id} diverges from that on {listed(others)}, and no replica knows which records were committed. "
            f"To keep the other records, stop node {best_id} before the unclean election."
        )
    lost = lost_offsets(reports, best_id)
    end_offset = reports[best_id].end_offset
    doubt = f" Its records from offset {lost.start} on may never have been committed." if lost.start < end_offset else ""
    return (
        f"every replica lacks acknowledged records. Its log end offset was {lost.stop}, "
        f"{'and' if doubt else 'but'} the best replica, on node {best_id}, now ends at {end_offset}.{doubt}"
    )


def unclean_election_report(layout: ClusterLayout, view: ClusterView, logs: Logs, *, everything: bool) -> str:
    """Gives the command that continues the partitions without an intact leader, and what it loses. It is empty if there is none."""
    offline = [partition for partition in view.partitions if partition.leader_id < 0]
    electable = [partition for partition in offline if _live_replicas(partition, view)]
    damaged = {partition: loss for partition in view.partitions if (loss := _loss_of_damage(partition, view, logs))}
    concerned = [*electable, *damaged]
    if not concerned:
        return ""
    reached, credentials = admin_access(layout)
    words = ["leader-election", "--bootstrap-server", ",".join(node.address for node in reached.nodes if node.node_id in view.live)]
    if credentials:
        words += ["--command-config", credentials]
    words += ["--election-type", "unclean"]
    if len(concerned) == 1:
        words += ["--topic", concerned[0].topic, "--partition", str(concerned[0].partition)]
    else:
        words.append("--all-topic-partitions")
    losses = [f"- {partition.id}: {_loss(partition, view, logs)}" for partition in electable]
    losses += [f"- {partition.id}: {loss}" for partition, loss in damaged.items()]
    return "\n".join(
        [
            _REUSED_OFFSETS if electable else "An unclean election gives up the records that the leader cannot read. It would lose:",
            *_bounded(losses, everything=everything),
            *([] if all(awaits_consent(partition, view, logs) for partition in electable) else [_EARLIER_ELECTION]),
            *([_OPEN_TRANSACTIONS] if any(_open_transactions(partition, view, logs) for partition in electable) else []),
            *([_COORDINATOR_LOSS] if any(partition.topic == TRANSACTIONS_TOPIC for partition in concerned) else []),
            "To accept that loss, run:",
            f"  {own_name()} {shlex.join(words)}",
        ]
    )


def _loss(partition: PartitionView, view: ClusterView, logs: Logs) -> str:
    """Says which replica an unclean election would choose, and which offsets and markers it lacks."""
    reports = _reports(partition, view, logs)
    winner = _winner(partition, view, logs)
    if winner not in reports:
        return f"any record that node {winner} lacks."
    end_offset = reports[winner].end_offset
    elected = f"Node {winner} would lead."
    if (best := best_logs(reports)) and winner not in best:  # Like Apache Kafka, the election takes the first live replica.
        elected = (
            f"Node {winner} would lead, although the log on node {best[0]} is better, and ends at offset {reports[best[0]].end_offset}. "
            f"To elect node {best[0]}, reassign the partition to running nodes before the election, and name node {best[0]} first."
        )
    if first_offsets := _open_transactions(partition, view, logs):
        elected += f" Transactions would be open from {_noun(len(first_offsets))} {listed(list(map(str, first_offsets)))}."
    for node_id, report in reports.items():
        if report.start_offset < report.end_offset < reports[winner].start_offset:
            older = _ranges([UnreadableOffsets(start_offset=report.start_offset, end_offset=report.end_offset)])
            elected += (
                f" Node {node_id} would give up {older}, because node {winner} starts later. "
                f"Those records move to a stray log, unless node {winner} has deleted them."
            )
    if awaits_consent(partition, view, logs):
        lost = lost_offsets(reports, winner)
        bound = "at most " if lost.start < end_offset else ""
        return f"{bound}{_noun(lost.stop - lost.start)} {_offsets(lost.start, lost.stop)}. {elected}"
    absent = [node_id for node_id in partition.awaited if node_id not in reports]
    return f"any records from offset {end_offset} on, which {_any_of(absent)} may have.{_doubt(winner, reports[winner])} {elected}"


def _doubt(node_id: NodeId, report: LogReport) -> str:
    """Returns a sentence about the offsets above a replica's high watermark, at which another leader may have committed other records."""
    if report.final_epoch > report.last_epoch >= 0:  # The stored high watermark may be that of other files.
        return f" If the files of node {node_id} are a backup, its last records may be uncommitted, and would then replace other records."
    high_watermark = min((offset + 1 for _, offset in report.recent_epochs), default=report.end_offset)
    count = report.end_offset - high_watermark
    if count <= 0:
        return ""
    offsets = f"{_noun(count)} {_offsets(high_watermark, report.end_offset)}".capitalize()
    return f" {offsets} of node {node_id} may be uncommitted, and would then replace other records."


def _winner(partition: PartitionView, view: ClusterView, logs: Logs) -> NodeId:
    """Returns the replica that an unclean election would choose."""
    reports = _reports(partition, view, logs)
    compares_logs = partition.awaits_log_comparison and bool(reports)
    return best_logs(reports)[0] if compares_logs else NodeId(_live_replicas(partition, view)[0])


def _open_transactions(partition: PartitionView, view: ClusterView, logs: Logs) -> list[int]:
    """Returns the first offsets of the transactions that would be open after an unclean election."""
    log = logs.get(partition.key, {}).get(_winner(partition, view, logs))
    return [] if log is None else log.open_transaction_offsets


def _reports(partition: PartitionView, view: ClusterView, logs: Logs) -> dict[NodeId, LogReport]:
    """Returns what the live replicas report to the controller, in the order in which it considers them."""
    by_node = logs.get(partition.key, {})
    node_ids = dict.fromkeys((*partition.last_known_elr, *partition.replicas))
    live = _live_replicas(partition, view)
    reporting = [node_id for node_id in node_ids if node_id in by_node and node_id in live]
    return {NodeId(node_id): _report(by_node[node_id], partition.leader_epoch) for node_id in reporting}


def _report(log: NotableLog, leader_epoch: int) -> LogReport:
    return LogReport(
        topic_id=TopicId(log.topic_id),
        partition=log.partition,
        leader_epoch=leader_epoch,
        start_offset=log.start_offset,
        end_offset=log.end_offset,
        last_epoch=log.last_epoch,
        expected_end_offset=log.expected_end_offset,
        expected_last_epoch=log.expected_last_epoch,
        unreadable_count=sum(hole.end_offset - hole.start_offset for hole in log.holes),
        recent_epochs=tuple((each.epoch, each.start_offset) for each in log.recent_epochs),
    )


def _live_replicas(partition: PartitionView, view: ClusterView) -> list[int]:
    return [node_id for node_id in partition.replicas if node_id in view.live and node_id not in partition.offline]


def _offsets(start_offset: int, end_offset: int) -> str:
    return str(start_offset) if end_offset == start_offset + 1 else f"{start_offset} to {end_offset - 1}"


def _noun(offset_count: int) -> str:
    return "the offset" if offset_count == 1 else "the offsets"


def _any_of(node_ids: Sequence[int]) -> str:
    return " or ".join(f"node {node_id}" for node_id in node_ids) or "another replica"


def _bounded(lines: Sequence[str], *, everything: bool) -> list[str]:
    if everything or len(lines) <= MAX_LISTED:
        return list(lines)
    hidden = counted(len(lines) - MAX_LISTED, "more line")
    return [*lines[:MAX_LISTED], f"... and {hidden}. Add ALL=1 (make) or --all to see them."]
