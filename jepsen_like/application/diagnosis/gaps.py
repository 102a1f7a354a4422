"""Finds the fault after which each gap in the output began.

A gap is a series of consecutive inputs of one partition that the output lacks. Its first input decides, so a consumer that one fault has
stopped is not blamed on every later fault. The result says what came first, and only `shrinking` shows what causes an error.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator, Sequence

import attrs

from jepsen_like.application.checks.losses import overdue_after_s
from jepsen_like.application.diagnosis.timelines import Histories, History
from jepsen_like.application.findings import fault_before
from jepsen_like.application.observations import FaultSpan, Observations, Process, grouped
from jepsen_like.application.pipeline import Traces


@attrs.frozen(kw_only=True)
class Gap:
    """`fault` is None if the gap began before the first fault."""

    inputs: Sequence[History]
    fault: FaultSpan | None
    overdue_s: float
    """When the output of its first input should have been there."""
    was_redelivered: bool
    """Whether its first input came back after a process had ended, and the next process went past it."""


class Gaps:
    """Groups missing inputs into gaps."""

    def __init__(self, seen: Observations, traces: Traces, histories: Histories) -> None:
        self._seen = seen
        self._traces = traces
        self._histories = histories
        self._overdue_s = overdue_after_s(seen)

    def of(self, missing_ids: Collection[str]) -> Iterator[Gap]:
        if not missing_ids:
            return
        missing = set(missing_ids)
        for ids in grouped(self._traces.fed, self._traces.partition_of).values():
            series = [list(alike) for _, alike in itertools.groupby(ids, key=missing.__contains__)]
            for own_ids, next_ids in itertools.zip_longest(series, series[1:]):
                if own_ids[0] in missing:
                    inputs = [self._histories.of(record_id) for record_id in own_ids]
                    yield self._gap(inputs, successor=self._histories.of(next_ids[0]) if next_ids else None)

    def _gap(self, inputs: Sequence[History], *, successor: History | None) -> Gap:
        first = inputs[0]
        interrupted = self._interrupted_process(first, successor)
        fault = self._fault_of(first) if interrupted is None else fault_before(self._seen.faults, interrupted.until_s)
        last_seen_s = max([first.fed_s, *(send.at_s for send in first.unstored_sends)])
        return Gap(inputs=inputs, fault=fault, overdue_s=last_seen_s + self._overdue_s, was_redelivered=interrupted is not None)

    def _interrupted_process(self, history: History, successor: History | None) -> Process | None:
        """Returns the process that ended with an input in hand, if the next one committed that input and continued with its work."""
        commit = history.commit
        if commit is None or history.attempts or history.printed_s is not None:
            return None
        committer = self._committer_of(history)
        assert committer is not None
        has_continued = committer.until_s > commit.at_s + self._overdue_s
        if not has_continued and (successor is None or self._committer_of(successor) is not committer):
            return None
        processes = self._histories.processes_with(history)
        ended = [process for process in processes if process.until_s < commit.at_s and process is not committer]
        return ended[-1] if ended and committer in processes else None

    def _committer_of(self, history: History) -> Process | None:
        return None if history.commit is None else self._seen.process_of(history.commit.client, history.commit.at_s)

    def _fault_of(self, history: History) -> FaultSpan | None:
        """Returns the fault before the moment at which an input went missing."""
        seen = self._seen
        if history.printed_s is not None and history.fed.id not in self._traces.appearances:
            ends_s = [process.until_s for process in seen.processes if history.printed_s < process.until_s < seen.end_s]
            return fault_before(seen.faults, min(ends_s, default=history.printed_s))
        if history.unstored_sends:
            return fault_before(seen.faults, history.unstored_sends[-1].at_s)
        received_s = history.deliveries[-1].at_s if history.deliveries else history.fed_s
        if history.inputs and not history.deliveries:
            return fault_before(seen.faults, received_s)
        due_s = max(received_s, history.commit.at_s if history.commit else received_s) + self._overdue_s
        processes = self._histories.processes_with(history)
        ends_s = [process.until_s for process in processes if received_s <= process.until_s < min(due_s, seen.end_s)]
        if ends_s:
            return fault_before(seen.faults, min(ends_s))
        return fault_before(seen.faults, received_s, received_s + self._overdue_s)
