"""Guesses why inputs are missing from the output, repeated in it or out of order, and words the incidents.

The checks have decided which inputs those are. A cause only selects the advice, so a wrong guess cannot change the verdict.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.checks.end_to_end import Disorder
from jepsen_like.application.diagnosis.gaps import Gap, Gaps
from jepsen_like.application.diagnosis.timelines import Histories, History
from jepsen_like.application.findings import Incident, counted, fault_before
from jepsen_like.application.kinds import Kind
from jepsen_like.application.logs import Logs, Outcome
from jepsen_like.application.observations import FaultSpan, Observations, Process, Send, grouped
from jepsen_like.application.outputs.appearances import Appearance
from jepsen_like.application.outputs.topics import TopicReader
from jepsen_like.application.pipeline import Traces


@attrs.frozen
class Cause:
    """The kind of finding that an input belongs to, and the fault after which it went wrong."""

    kind: Kind
    fault: FaultSpan | None
    at_s: float | None = None
    """When a missing input was overdue. An input that is in the output had gone wrong when it was last written."""


@attrs.frozen(kw_only=True)
class _Case:
    """One input with its cause. `symptom` completes a sentence that begins with the id."""

    history: History
    cause: Cause
    symptom: str


class Diagnosis:
    """Turns the ids that the checks have found into incidents."""

    def __init__(self, seen: Observations, logs: Logs, traces: Traces) -> None:
        self._seen = seen
        self._logs = logs
        self._traces = traces
        self._histories = Histories(seen, logs, traces)
        self._gaps = Gaps(seen, traces, self._histories)

    def losses(self, ids: Sequence[str]) -> Iterator[Incident]:
        parked = _parked_inputs(self._seen, self._logs, self._traces, ids)
        cases = []
        for gap in self._gaps.of(ids):
            for history in gap.inputs:
                record_id = history.fed.id
                if (send := parked.get(record_id)) is not None:
                    cases.append(
                        _Case(history=history, cause=Cause(kinds.PARKED, gap.fault, gap.overdue_s), symptom=f"is only in {send.partition}")
                    )
                else:
                    cause = Cause(self._why_lost(history, gap), gap.fault, gap.overdue_s)
                    cases.append(_Case(history=history, cause=cause, symptom=self._loss_text(record_id)))
        return self._incidents(cases)

    def backlog(self, ids: Sequence[str]) -> Iterator[Incident]:
        cases = []
        for gap in self._gaps.of(ids):
            for history in gap.inputs:
                cause = Cause(kinds.UNCOMMITTED_BACKLOG if history.deliveries else kinds.UNFETCHED_BACKLOG, gap.fault, gap.overdue_s)
                cases.append(_Case(history=history, cause=cause, symptom=self._loss_text(history.fed.id)))
        return self._incidents(cases)

    def repeats(self, ids: Sequence[str]) -> Iterator[Incident]:
        cases = []
        for record_id in ids:
            history = self._histories.of(record_id)
            cases.append(_Case(history=history, cause=self._why_repeated(history), symptom=self._repeat_text(record_id)))
        return self._incidents(cases)

    def disorders(self, disorders: Sequence[Disorder]) -> Iterator[Incident]:
        cases = []
        for disorder in disorders:
            history = self._histories.of(disorder.record_id)
            place = disorder.place
            other_place = disorder.other_place
            if disorder.is_in_other_partition:
                has_same_key = bool(_output_keys(history, place) & _output_keys(self._histories.of(disorder.other_id), other_place))
                cause = self._cause(kinds.KEY_MOVED if has_same_key else kinds.SPREAD, _written_s(history, place))
                symptom = f"is in {place.partition}, but the earlier id {disorder.other_id} is in {other_place.partition}"
            else:
                unit = "line" if place.partition is None else "offset"
                cause = self._cause(kinds.REORDERED, history.fed_s, history.fed_s + 1)
                symptom = f"is at {unit} {place.position.record} of the output, "
                symptom += f"but the later id {disorder.other_id} is at {unit} {other_place.position.record}"
            cases.append(_Case(history=history, cause=cause, symptom=symptom))
        return self._incidents(cases)

    def stopped_output(self, record_id: str, missing_ids: Sequence[str]) -> Iterator[Incident]:
        """Returns the incident for an output that has none of the inputs after the last fault, of which this is the first."""
        symptom = "is not in the output, and neither is any other input after the last fault"
        [gap] = [gap for gap in self._gaps.of(missing_ids) if any(history.fed.id == record_id for history in gap.inputs)]
        cause = Cause(kinds.OUTPUT_STOPPED, gap.fault, gap.overdue_s)
        return self._incidents([_Case(history=self._histories.of(record_id), cause=cause, symptom=symptom)])

    # --- missing inputs

    def _why_lost(self, history: History, gap: Gap) -> Kind:
        is_in_output = history.fed.id in self._traces.appearances
        if history.printed_s is not None and not is_in_output:
            return kinds.OUTPUT_DISAPPEARED
        if history.inputs and not history.deliveries:
            return kinds.SKIPPED_AFTER_TRUNCATION if history.replaces_fetched_record else kinds.NEVER_FETCHED
        if history.unstored_sends:
            return self._why_not_stored(history, history.unstored_sends)
        if history.inputs and self._is_uncommitted(history):
            return kinds.PASSED_OVER
        if is_in_output:
            return kinds.PARTIAL_OUTPUT
        if not history.inputs:
            return kinds.ACCEPTED_WITHOUT_OUTPUT
        return kinds.SKIPPED_REDELIVERY if gap.was_redelivered else kinds.COMMITTED_BEFORE_PROCESSING

    def _why_not_stored(self, history: History, sends: Sequence[Send]) -> Kind:
        """Returns the kind for an input whose output the application has sent, but which the brokers do not have."""
        logs = self._logs
        for send in sends:
            if logs.outcomes[send] is Outcome.TRUNCATED and not send.has_failed:
                return kinds.OUTPUT_TRUNCATED
        for send in sends:
            if (original := logs.discarded.get(send)) is not None:
                return kinds.OUTPUT_DISCARDED_AFTER_ABORT if logs.is_aborted(original) else kinds.OUTPUT_DISCARDED
        if history.inputs and self._is_uncommitted(history):
            return kinds.PASSED_OVER
        if sends[-1].header.is_transactional:
            return kinds.OUTPUT_ABORTED
        if history.commit is not None and _created_s(sends[0]) > history.commit.at_s:
            # Waiting for acknowledgements would not help, because the producer did not have the record yet at the commit.
            return kinds.PARTIAL_OUTPUT if history.fed.id in self._traces.appearances else kinds.COMMITTED_BEFORE_PROCESSING
        return kinds.COMMITTED_BEFORE_ACKNOWLEDGEMENT if self._seen.inputs else kinds.ACCEPTED_BEFORE_ACKNOWLEDGEMENT

    def _is_uncommitted(self, history: History) -> bool:
        """Whether no commit covers an input. The acknowledgements of a share group are not recorded, so its inputs count as committed."""
        return history.commit is None and not self._seen.shares

    def _loss_text(self, record_id: str) -> str:
        """Returns what the output lacks of an id, as the rest of a sentence that begins with the id."""
        if record_id not in self._traces.appearances:
            return "is not in the output"
        expectation = self._traces.pipeline.expectation
        reached = {appearance.output for appearance in self._traces.appearances[record_id]}
        if lacking := [name for name in expectation.required if name not in reached]:
            return f"is not in {' or '.join(lacking)}, although it has {self._records_of(record_id)}"
        return f"has only {self._records_of(record_id)}, but without faults {expectation}"

    def _records_of(self, record_id: str) -> str:
        """Returns, for example, `2 records in invoices and 1 record in audit`."""
        counts = Counter(appearance.output for appearance in self._traces.appearances[record_id])
        return " and ".join(f"{counted(count, 'record')} in {output}" for output, count in counts.items())

    # --- repeated inputs

    def _why_repeated(self, history: History) -> Cause:
        was_fed_twice = len({record.send.partition.topic for record in history.inputs}) < len(history.inputs)
        if was_fed_twice:
            return Cause(kinds.INPUT_DUPLICATED, None)
        sends = [attempt.send for attempt in history.attempts if self._logs.is_stored(attempt.send)]
        if (paused_s := self._zombie_paused_s(history, sends)) is not None:
            return self._cause(kinds.WRITTEN_BY_ZOMBIE, paused_s)
        if self._was_rewound_in_transactions(history, sends):
            return self._cause(kinds.KEPT_AFTER_ABORT, history.deliveries[0].at_s, history.deliveries[-1].at_s)
        if len(sends) > 1 and len(self._writers(sends)) == 1:
            was_fetched_between = any(sends[0].at_s < delivery.at_s < sends[-1].at_s for delivery in history.deliveries)
            if not was_fetched_between:
                return self._cause(kinds.WRITTEN_AGAIN, sends[0].at_s, sends[-1].at_s)
        if len(history.deliveries) > 1:
            return self._cause(kinds.REPROCESSED, history.deliveries[-1].at_s)
        if len(self._writers(sends)) > 1:
            return self._cause(kinds.WRITTEN_AFTER_RESTART, sends[0].at_s, sends[-1].at_s)
        if not history.inputs and self._traces.pipeline.input.has_duplicates:
            return Cause(kinds.INPUT_DUPLICATED, None)
        return self._cause(kinds.WRITTEN_AGAIN, history.fed_s)

    def _was_rewound_in_transactions(self, history: History, sends: Sequence[Send]) -> bool:
        """Whether one process fetched an input twice, and wrote all of its output and its offset in transactions.

        The brokers then remove whatever an abort has left in the log, so a repeat must come from the process's memory.
        """
        if history.commit is None or not history.commit.is_transactional or not all(send.header.is_transactional for send in sends):
            return False
        if any(delivery.at_s > history.commit.at_s for delivery in history.deliveries):
            return False  # The consumer has gone back behind a committed transaction.
        writers = self._writers(sends)
        readers = [self._seen.process_of(delivery.client, delivery.at_s) for delivery in history.deliveries]
        return len(writers) == 1 and readers.count(writers.pop()) > 1

    def _writers(self, sends: Sequence[Send]) -> set[Process]:
        return {self._seen.process_of(send.client, send.at_s) for send in sends}

    def _zombie_paused_s(self, history: History, sends: Sequence[Send]) -> float | None:
        """Returns the start of a pause after which a process completed an input that it had fetched before, and that another one wrote."""
        if len(self._writers(sends)) < 2:
            return None
        for send in sends:
            process = self._seen.process_of(send.client, send.at_s)
            own_deliveries = [
                delivery for delivery in history.deliveries if self._seen.process_of(delivery.client, delivery.at_s) is process
            ]
            completed_s = (self._logs.marker_of(send) or send).at_s
            for paused_s, resumed_s in process.pauses:
                if own_deliveries and own_deliveries[-1].at_s < resumed_s <= completed_s:
                    return paused_s
        return None

    def _repeat_text(self, record_id: str) -> str:
        """Returns how an id is repeated, as the rest of a sentence that begins with the id."""
        appearances = self._traces.appearances[record_id]
        counts = self._traces.pipeline.expectation.counts
        for appearance in appearances:
            copies = counts[appearance.output].copies_in([appearance])
            if copies > 1:
                return f"is {copies} times in one record of {appearance.output}"
        if len(counts) == 1:
            return f"is in the output {len(appearances)} times"
        return f"has {self._records_of(record_id)}"

    # --- incidents

    def _cause(self, kind: Kind, begin_s: float, end_s: float | None = None) -> Cause:
        """Returns a cause with the fault after which a moment or a period came."""
        return Cause(kind, fault_before(self._seen.faults, begin_s, end_s))

    def _incidents(self, cases: Sequence[_Case]) -> Iterator[Incident]:
        """Yields an incident for each case. Only the first one of a kind becomes the example, so only that one needs a timeline."""
        in_order = sorted(cases, key=lambda case: case.history.fed_s)
        for kind, of_kind in grouped(in_order, lambda case: case.cause.kind).items():
            for case in of_kind:
                fed = case.history.fed
                key = "" if fed.key is None else f" (key {fed.key!r})"
                yield Incident(
                    kind=kind,
                    client=None,
                    fault=case.cause.fault,
                    at_s=case.cause.at_s or _last_written_s(case.history),
                    example=f"Id {fed.id}{key} {case.symptom}.",
                    timeline=self._histories.timeline(case.history) if case is of_kind[0] else (),
                    sent_s=case.history.fed_s,
                )


def _parked_inputs(seen: Observations, logs: Logs, traces: Traces, ids: Sequence[str]) -> dict[str, Send]:
    """Finds these ids in a topic that is not a named output and that no client reads, such as one for dead letters.

    A topic that has most of the inputs, such as an audit log or a changelog, says nothing about where a particular one went.
    """
    if not ids:
        return {}
    excluded = {delivery.partition.topic for delivery in seen.deliveries} | set(traces.pipeline.outputs.topics)
    parked: dict[str, Send] = {}
    for topic in sorted({send.partition.topic for send in seen.sends} - excluded):
        reader = TopicReader(traces.finder, seen.sends, [topic])
        in_topic = reader.appearances(logs)
        if len(in_topic) < len(traces.fed) / 2:
            parked.update({record_id: reader.stored(record_id, logs)[0].send for record_id in ids if record_id in in_topic})
    return parked


def _output_keys(history: History, place: Appearance) -> set[bytes]:
    """Returns the keys with which the application sent an input's output to a partition."""
    keys = set()
    for attempt in history.attempts:
        if attempt.send.partition == place.partition and (records := attempt.send.records()):
            key = records[attempt.number].key
            if key is not None:
                keys.add(bytes(key))
    return keys


def _written_s(history: History, place: Appearance) -> float:
    """Returns when the application first sent an input's output to a partition."""
    return min((attempt.send.at_s for attempt in history.attempts if attempt.send.partition == place.partition), default=history.fed_s)


def _last_written_s(history: History) -> float | None:
    return max((attempt.send.at_s for attempt in history.attempts), default=history.printed_s)


def _created_s(send: Send) -> float:
    """Returns when the application gave the first record of a batch to its producer, unless it chose that record's timestamp itself."""
    return send.header.base_timestamp / 1000
