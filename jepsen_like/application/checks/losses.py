"""Decides which of the inputs that the output lacks are lost. The others may still have been on their way when the run ended."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence

import attrs

from jepsen_like.application.checks.end_to_end import Comparison, committed_offsets
from jepsen_like.application.checks.lifecycle import is_fenced_zombie
from jepsen_like.application.checks.progress import Backlog, GroupLag
from jepsen_like.application.findings import counted
from jepsen_like.application.logs import Logs, Outcome
from jepsen_like.application.observations import End, Observations, Partition
from jepsen_like.application.outputs.topics import SentRecord, TopicReader
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.thresholds import MIN_OUTPUT_PATIENCE_S, OUTPUT_DELAY_FACTOR

_MORE_TIME = "Lower --input-rate, or raise --catch-up."


@attrs.frozen(kw_only=True)
class Losses:
    """The inputs that are lost, or that stay in a backlog for good. `doubt` says why the run cannot tell about any other missing ones."""

    lost: Sequence[str] = ()
    doubt: str | None = None


@attrs.frozen(kw_only=True)
class FinalState:
    """What the application was doing when the run ended."""

    is_cut_short: bool
    """Whether the run did not get to its normal end."""
    stuck: Sequence[Backlog]
    slow: Sequence[Backlog]
    lags: Sequence[GroupLag]

    @property
    def is_catching_up(self) -> bool:
        """Whether the application is known to have work left that it may still do."""
        return any(not backlog.is_guess for backlog in self.slow)


def find_losses(seen: Observations, logs: Logs, traces: Traces, comparison: Comparison, state: FinalState) -> Losses:
    """Returns the missing inputs that the application would not have written with more time either.

    An input is lost if the application has had its chance. The less the run knows about that, the fewer inputs count as lost.
    """
    missing = comparison.missing
    # The run has not waited, so any input may be on its way.
    if state.is_cut_short:
        return _losses(missing, lost=[], reason="the run did not get to its normal end.")
    # The application will do nothing more.
    if has_finished(seen):
        reason = f"the application exited at {seen.when(seen.end_s)}. Let it work until it gets SIGTERM."
        return _losses(missing, lost=_committed(logs, traces, missing, before_s=math.inf), reason=reason)
    if state.stuck or any(process.end is End.EXITED for process in seen.latest_processes()):
        return Losses(lost=missing)
    # The application is still at work, so an input is lost only if the application has finished with it.
    overdue_s = seen.end_s - overdue_after_s(seen)
    if seen.output_grew_s > overdue_s:
        rule = f"A loss counts only after {overdue_after_s(seen):.0f} s without growth."
        return _losses(missing, lost=[], reason=f"the output was still growing when --catch-up was over. {rule} {_MORE_TIME}")
    if waiting := _waiting_in_own_topics(seen, logs, traces, missing):
        lost = [record_id for record_id in _committed(logs, traces, missing, before_s=overdue_s) if record_id not in waiting]
        return _losses(missing, lost=lost, reason=f"they are waiting in one of the application's own topics. {_MORE_TIME}")
    if state.is_catching_up:
        lost = _committed(logs, traces, missing, before_s=overdue_s)
        return _losses(missing, lost=lost, reason=f"the application was still catching up. {_MORE_TIME}")
    # The application is idle, but it may hold a batch that is not full yet.
    pending = _pending_at_rest(logs, traces, comparison)
    reason = "the application had not committed them, so a restart would process them. Let it write its output sooner, or on SIGTERM."
    return _losses(missing, lost=[record_id for record_id in missing if record_id not in pending], reason=reason)


def suspected_losses(seen: Observations, logs: Logs, traces: Traces, comparison: Comparison) -> list[str]:
    """Returns the missing inputs that the application seems to have finished with, in a run whose outputs were read at `seen.end_s`."""
    overdue_s = overdue_after_s(seen)
    suspected = set(_committed(logs, traces, comparison.missing, before_s=seen.end_s - overdue_s))

    # Where no commit tells that, an input is suspected if one that was sent much later has overtaken it.
    committed_partitions = {commit.partition for commit in logs.commits}
    missing = set(comparison.missing)
    latest_done_s = {traces.partition_of(each): traces.fed[each].sent_s for each in comparison.required if each not in missing}
    # If the encoding hides its id, an input may be in a partition that merely lags behind the others.
    uncommitted_s = _oldest_uncommitted_s(seen, logs, before_s=seen.end_s - overdue_s)
    for record_id in comparison.missing:
        fed = traces.fed[record_id]
        partition = traces.partition_of(record_id)
        is_overtaken = fed.sent_s + overdue_s < latest_done_s.get(partition, -math.inf)
        may_be_uncommitted = partition is None and (fed.accepted_s or math.inf) >= uncommitted_s
        if is_overtaken and partition not in committed_partitions and not may_be_uncommitted:
            suspected.add(record_id)
    suspected -= _waiting_in_own_topics(seen, logs, traces, suspected)
    return [record_id for record_id in comparison.missing if record_id in suspected and not _awaits_marker(logs, traces, record_id)]


def backlog_of(logs: Logs, traces: Traces, comparison: Comparison) -> set[str]:
    """Returns the missing inputs that are still in Kafka and not committed, so that a restart would process them.

    An application that commits no offsets to Kafka has finished with an input if it has processed a later one of the same partition.
    """
    committed_partitions = {commit.partition for commit in logs.commits}
    in_committed_partitions = [record_id for record_id in comparison.missing if traces.partition_of(record_id) in committed_partitions]
    uncommitted = set(in_committed_partitions).difference(_committed(logs, traces, in_committed_partitions, before_s=math.inf))
    return uncommitted | _pending_at_rest(logs, traces, comparison)


def dropped_without_faults(seen: Observations, logs: Logs, traces: Traces, comparison: Comparison) -> list[str]:
    """Returns the inputs of a sample that the application has committed without a trace.

    An input that it has written to another topic may only show that the user has not named that output.
    """
    committed = _committed(logs, traces, comparison.missing, before_s=seen.end_s - overdue_after_s(seen))
    elsewhere = in_other_topics(seen, logs, traces, committed)
    return [record_id for record_id in committed if record_id not in elsewhere and record_id not in traces.appearances]


def in_other_topics(seen: Observations, logs: Logs, traces: Traces, ids: Collection[str]) -> dict[str, list[SentRecord]]:
    """Returns the records with these ids that the application has stored in topics other than the named outputs."""
    if not ids:
        return {}
    other_topics = {send.partition.topic for send in seen.sends}.difference(traces.pipeline.outputs.topics)
    reader = TopicReader(traces.finder, seen.sends, other_topics)
    found = {record_id: reader.stored(record_id, logs) for record_id in ids}
    return {record_id: records for record_id, records in found.items() if records}


def overdue_after_s(seen: Observations) -> float:
    """Returns how long the output must not have grown before a missing input counts as lost."""
    return max(MIN_OUTPUT_PATIENCE_S, OUTPUT_DELAY_FACTOR * (seen.measured.output_delay_s or 0.0))


def without_answered_by_output(seen: Observations, backlogs: Sequence[Backlog]) -> list[Backlog]:
    """Returns the backlogs that still matter when the output has every input.

    The output proves that the application works, which outranks a guess. It also shows that a consumer without a group was right to rest,
    as one does that has restored a state store. A group member that has fallen silent is a fact all the same, and so are commits that have
    ended, even those of a consumer that assigns its own partitions: its next start would process everything since then again.
    """
    members = {event.client for event in seen.member_events}
    remaining = []
    for backlog in backlogs:
        may_rest = bool(backlog.topics) and backlog.client not in members and not backlog.is_uncommitted
        if not backlog.is_guess and not may_rest:
            remaining.append(backlog)
    return remaining


def has_finished(seen: Observations) -> bool:
    """Whether the application ended the run by exiting without an error."""
    processes = seen.latest_processes()
    for process in processes:
        if process.end is not End.EXITED or process.exit_code or is_fenced_zombie(seen, process):
            return False
    return bool(processes)


def _awaits_marker(logs: Logs, traces: Traces, record_id: str) -> bool:
    """Returns whether an input's output is in an undecided transaction. An offline partition gets its marker long after the offsets do."""
    return any(logs.outcomes[attempt.send] is Outcome.UNDECIDED for attempt in traces.output_attempts(record_id))


def _losses(missing: Sequence[str], *, lost: Sequence[str], reason: str) -> Losses:
    """Returns the lost inputs, together with the reason why the run cannot tell about the other missing ones."""
    undecided_count = len(missing) - len(lost)
    return Losses(
        lost=lost, doubt=f"The output lacks {counted(undecided_count, 'input record')}, but {reason}" if undecided_count else None
    )


def _waiting_in_own_topics(seen: Observations, logs: Logs, traces: Traces, ids: Collection[str]) -> set[str]:
    """Returns the inputs that are uncommitted in a topic which the application writes and a group of it reads, such as one for retries."""
    read_by_groups = {lookup.partition for lookup in seen.lookups if lookup.group}
    offsets = committed_offsets(logs, before_s=math.inf)
    waiting = set()
    for record_id, records in in_other_topics(seen, logs, traces, ids).items():
        for record in records:
            partition = record.send.partition
            if partition in read_by_groups and record.offset >= offsets.get(partition, 0):
                waiting.add(record_id)
    return waiting


def _committed(logs: Logs, traces: Traces, ids: Sequence[str], *, before_s: float) -> list[str]:
    """Returns the inputs that a group had committed before a time, and will therefore not read again."""
    offsets = committed_offsets(logs, before_s=before_s)
    committed = []
    for record_id in ids:
        records = traces.input_records(record_id)
        if records and records[0].offset < offsets.get(records[0].send.partition, 0):
            committed.append(record_id)
    return committed


def _oldest_uncommitted_s(seen: Observations, logs: Logs, *, before_s: float) -> float:
    """Returns when the oldest input batch was stored that its group had not committed before a time, or infinity."""
    offsets = committed_offsets(logs, before_s=before_s)
    for send in seen.inputs:
        committed_offset = offsets.get(send.partition, math.inf)
        if send.offset is not None and logs.is_stored(send) and send.offset + send.header.record_count > committed_offset:
            return send.at_s
    return math.inf


def _pending_at_rest(logs: Logs, traces: Traces, comparison: Comparison) -> set[str]:
    """Returns the missing inputs that an idle application has neither committed nor passed over, such as a batch that is not full yet."""
    missing = set(comparison.missing)
    if not missing:
        return set()
    reached: dict[Partition, int] = committed_offsets(logs, before_s=math.inf)
    for record_id in comparison.required:
        records = traces.input_records(record_id)
        if records and record_id not in missing:
            partition = records[0].send.partition
            reached[partition] = max(records[0].offset, reached.get(partition, 0))

    pending = set()
    for record_id in missing:
        records = traces.input_records(record_id)
        if records and records[0].offset >= reached.get(records[0].send.partition, 0):
            pending.add(record_id)
    return pending
