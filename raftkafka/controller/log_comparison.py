"""Compares the logs of a partition that has no eligible replica: which one is the best, and which committed records it may lack.

The log with the newest leader epoch is usually the best. But a leader can commit the records of an older epoch without writing any of its
own, and a replica that was down can keep uncommitted records of an epoch in between (figure 8 of the Raft paper). Where two logs diverge,
the comparison therefore needs evidence of which records were committed.

Each function takes the reports in the order of the last known ELR, which ends with the last leader.
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.ids import NodeId
from raftkafka.metadata.control_messages import LogReport
from raftkafka.metadata.topics import SKIPPED_EPOCHS

Reports = Mapping[NodeId, LogReport]


def best_logs(reports: Reports) -> list[NodeId]:
    """Returns the replicas whose logs have the newest leader epoch and, within it, the highest end offset.

    Those that can read the most offsets come first. A log that diverges below the high watermark of another one is never the best. Nor is
    one that ends before the start of a log without an epoch, which retention has emptied.
    """
    candidates = {node_id: report for node_id, report in reports.items() if not _lacks_committed_records(reports, node_id)}
    start_offset = max((report.start_offset for report in candidates.values() if report.last_epoch < 0), default=0)
    ends = {node_id: (report.last_epoch, report.end_offset) for node_id, report in candidates.items() if report.end_offset >= start_offset}
    best = [node_id for node_id, end in ends.items() if end == max(ends.values())]
    return sorted(best, key=lambda node_id: reports[node_id].start_offset + reports[node_id].unreadable_count)


def lost_offsets(reports: Reports, winner: NodeId) -> range:
    """Returns the offsets at which the winner may lack committed records, because a log has lost its end or diverges from it."""
    losses = [_lost_end(report, reports[winner]) for report in reports.values()]
    losses += [diverging_offsets(reports, node_id, winner) for node_id in reports]
    start_offset = min((loss.start for loss in losses if loss), default=0)
    return range(start_offset, max((loss.stop for loss in losses if loss), default=0))


def diverging_offsets(reports: Reports, node_id: NodeId, winner: NodeId) -> range:
    """Returns the offsets of one log that may be committed, although the winner has records of a newer leader epoch instead.

    They were never committed if the winner has a committed record of a newer epoch, or if the last leader had a record of one. If the
    winner is empty and starts after the end of the last leader's log, it may be left from before an unclean election.
    """
    report, best = reports[node_id], reports[winner]
    *_, last_leader = reports.values()
    if report is last_leader and best.last_epoch < 0 and max(report.end_offset, report.expected_end_offset) < best.start_offset:
        return range(report.start_offset, report.end_offset)
    start_offsets = dict(best.recent_epochs)
    committed_epoch = min(start_offsets, default=best.last_epoch)  # A broker of an earlier release reports no epochs.
    # The history includes the winner's own committed epoch, unless the winner is such a broker.
    proven_epoch = max(committed_epoch, _committed_epoch_of_history(reports, best.last_epoch), _proven_epoch(last_leader))
    if not proven_epoch <= report.final_epoch < best.last_epoch:
        return range(0)
    if report.final_epoch in start_offsets:
        shared_end_offset = min(offset for epoch, offset in start_offsets.items() if epoch > report.final_epoch)
    else:
        shared_end_offset = start_offsets[committed_epoch] + 1
    return range(max(shared_end_offset, report.start_offset), max(report.end_offset, report.expected_end_offset))


def _committed_epoch_of_history(reports: Reports, last_epoch: int) -> int:
    """Returns the newest leader epoch below the high watermark of any log that ends in this epoch. Such logs have the same history."""
    last_committed = [report.recent_epochs[0] for report in reports.values() if report.recent_epochs and report.last_epoch == last_epoch]
    return max((epoch for epoch, _ in last_committed), default=-1)


def _proven_epoch(last_leader: LogReport) -> int:
    """Returns the leader epoch in which the last leader's log had ended, or -1 if the partition has skipped epochs since.

    The metadata was then outdated, so a later leader may have committed the records of an older epoch instead.
    """
    has_skipped = last_leader.leader_epoch - last_leader.final_epoch > SKIPPED_EPOCHS // 2  # The lost metadata has used some of them.
    return -1 if has_skipped else last_leader.final_epoch


def _lacks_committed_records(reports: Reports, candidate: NodeId) -> bool:
    """Returns whether a log has a record of a newer epoch in the place of the last record that another replica knows to be committed."""
    diverging = [report for node_id, report in reports.items() if diverging_offsets(reports, node_id, candidate)]
    last_committed = [report.recent_epochs[0] for report in diverging if report.recent_epochs]
    return any(
        0 <= committed_epoch < epoch and start_offset <= committed_offset
        for committed_epoch, committed_offset in last_committed
        for epoch, start_offset in reports[candidate].recent_epochs
    )


def _lost_end(report: LogReport, best: LogReport) -> range:
    """Returns the offsets that a log has lost at its end, and that the best log may lack too.

    Its records do not count if they are from an older leader epoch than the lost ones, because they may never have been committed. If they
    are from a newer one, `diverging_offsets` decides whether the lost ones count.
    """
    if 0 < report.expected_last_epoch < best.last_epoch:
        return range(0)
    may_have_diverged = best.last_epoch < report.expected_last_epoch
    proven_end_offset = min(best.end_offset, _intact_end_offset(report)) if may_have_diverged else best.end_offset
    return range(max(proven_end_offset, best.start_offset), report.expected_end_offset)


def _intact_end_offset(report: LogReport) -> int:
    """Returns where a log's lost records begin. That is unknown if older files, which reach as far, have replaced them."""
    return report.end_offset if report.end_offset < report.expected_end_offset else report.start_offset
