"""What happened to one input record, from the moment when it was produced."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from typing import NamedTuple

import attrs

from jepsen_like.application.findings import Timeline
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Commit, Delivery, Observations, Partition, Process, Send, error_name, grouped

AFTERWARDS_S = 10.0
"""How long after a record's last event a timeline still shows the end of the process that had fetched it."""
MAX_EVENTS_OF_A_KIND = 4


class Stored(NamedTuple):
    """A record of a batch that a client sent."""

    send: Send
    number: int
    """Its position in the batch."""

    @property
    def offset(self) -> int:
        return (self.send.offset or 0) + self.number


@attrs.frozen(kw_only=True)
class History:
    """The events of one id. `attempts` are the output records with that id, and `commit` is the first one that covered the input."""

    inputs: Sequence[Stored]
    deliveries: Sequence[Delivery]
    attempts: Sequence[Stored]
    commit: Commit | None


class Histories:
    """Finds the events of an id."""

    def __init__(
        self, seen: Observations, logs: Logs, *, inputs: Mapping[str, Sequence[Stored]], attempts: Mapping[str, Sequence[Stored]]
    ) -> None:
        self._seen, self._logs, self._inputs, self._attempts = seen, logs, inputs, attempts
        self._deliveries = grouped(seen.deliveries, lambda each: each.partition)
        self._commits = grouped(logs.commits, lambda each: each.partition)
        self._highest = {partition: list(accumulate((each.offset for each in own), max)) for partition, own in self._commits.items()}
        self._covering: dict[tuple[Partition, int], list[Delivery]] = {}

    def of(self, record_id: str) -> History:
        inputs = self._inputs[record_id]
        partition, offset = inputs[0].send.partition, inputs[0].offset
        index = bisect_right(self._highest.get(partition, ()), offset)
        return History(
            inputs=inputs,
            deliveries=[each for each in self._overlapping(inputs[0].send) if each.start_offset <= offset < each.end_offset],
            attempts=self._attempts.get(record_id, ()),
            commit=next(iter(self._commits[partition][index : index + 1]), None),
        )

    def timeline(self, history: History) -> Timeline:
        """Returns the events in order of time, with the faults between them."""
        seen = self._seen
        events = list(self._events(history))
        begin_s, last_s = min(events)[0], max(events)[0]
        processes = {seen.process_of(each.client, each.at_s): None for each in history.deliveries}
        for process in processes:
            events += (each for each in _process_events(seen, process) if begin_s <= each[0] <= last_s + AFTERWARDS_S)
        ended_s = max((each.until_s for each in processes if each.until_s <= min(last_s + AFTERWARDS_S, seen.end_s)), default=None)
        partition = history.inputs[0].send.partition
        resumes = (each for each in seen.lookups if each.group and each.partition == partition and ended_s and each.at_s > ended_s)
        if (resume := next(resumes, None)) is not None and resume.offset >= 0:
            events.append((resume.at_s, f"{resume.client} resumed {partition} at offset {resume.offset}."))
        last_s = max(events)[0]
        faults = [each for each in seen.faults if each.at_s <= last_s and begin_s <= each.until_s]
        events += ((each.at_s, f"Fault: {each.text}.") for each in faults[:MAX_EVENTS_OF_A_KIND])
        return sorted(events, key=lambda each: each[0])

    def _overlapping(self, send: Send) -> list[Delivery]:
        start = send.offset or 0
        if (send.partition, start) not in self._covering:
            end = start + send.header.record_count
            self._covering[send.partition, start] = [
                each for each in self._deliveries[send.partition] if each.start_offset < end and start < each.end_offset
            ]
        return self._covering[send.partition, start]

    def _events(self, history: History) -> Iterator[tuple[float, str]]:
        for each in history.inputs:
            yield each.send.at_s, f"The run produced it at offset {each.offset} of {each.send.partition}."
        yield from ((each.at_s, f"{each.client} fetched it.") for each in history.deliveries[:MAX_EVENTS_OF_A_KIND])
        attempts = history.attempts
        failed = [each for each in attempts if each.send.offset is None]
        for each in [each for each in attempts if each.send.offset is not None][:MAX_EVENTS_OF_A_KIND] + failed[:2]:
            yield from self._attempt_events(each)
        if (commit := history.commit) is not None:
            how = " in a transaction" if commit.is_transactional else ""
            yield commit.at_s, f"{commit.client} committed offset {commit.offset} of {commit.partition}{how}."

    def _attempt_events(self, attempt: Stored) -> Iterator[tuple[float, str]]:
        send = attempt.send
        response = f"got {error_name(send.error)}" if send.error else "got no response" if send.has_failed else ""
        if (original := self._logs.discarded.get(send)) is not None:
            response = f"the broker took it for a retry of offset {original.offset}, which had the same sequence number"
        if send.offset is None:
            yield send.at_s, f"{send.client} sent its output to {send.partition}, and {response or 'the broker did not append it'}."
            return
        yield send.at_s, f"{send.client} wrote its output at offset {attempt.offset} of {send.partition}{response and f', but {response}'}."
        if (leader := self._logs.truncated_by(send)) is not None:
            yield leader.at_s, f"Node {leader.broker.node_id} became the leader of {send.partition} without that output."
        elif (marker := self._logs.marker_of(send)) is not None:
            verb = "aborted" if self._logs.is_aborted(send) else "committed"
            yield marker.at_s, f"The transaction with offset {attempt.offset} of {send.partition} was {verb}."


def _process_events(seen: Observations, process: Process) -> Iterator[tuple[float, str]]:
    name = f"Instance {process.instance}"
    for paused_s, resumed_s in process.pauses:
        yield from ((paused_s, f"{name} was paused."), (resumed_s, f"{name} was resumed."))
    if process.end is not None:
        yield process.until_s, f"{name} {process.end.value}."
