"""Tells what happened to one input, from the moment when the run fed it."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import NamedTuple

import attrs

from jepsen_like.application.findings import Timeline
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Commit, Delivery, Observations, Partition, Process, Send, error_name, grouped
from jepsen_like.application.outputs.topics import SentRecord
from jepsen_like.application.pipeline import Traces

AFTERWARDS_S = 10.0
"""How long after an input's last event a timeline still shows the end of the process that had the input."""
MAX_EVENTS_OF_A_KIND = 4
MAX_FAILED_ATTEMPTS = 2
_BLOCK_OFFSETS = 64


class Event(NamedTuple):
    at_s: float
    text: str


@attrs.frozen(kw_only=True)
class History:
    """The events of one input. `inputs` and `deliveries` are empty if the input is in no topic, or if its encoding hides the id."""

    fed: FedInput
    inputs: Sequence[SentRecord]
    deliveries: Sequence[Delivery]
    replaces_fetched_record: bool
    """Whether the application had fetched another record at the same offset, which a truncation then removed."""
    attempts: Sequence[SentRecord]
    """The records with its id that the application sent to an output topic."""
    unstored_sends: Sequence[Send]
    """The attempts whose record is in no log. A record that is stored does not explain why another one is missing."""
    commit: Commit | None
    """The first commit that covered the input."""
    printed_s: float | None
    """When an output command first printed its id."""

    @property
    def fed_s(self) -> float:
        """When the input was produced or accepted."""
        if self.inputs:
            return self.inputs[0].send.at_s
        return self.fed.accepted_s or self.fed.sent_s


class Histories:
    """Finds the events of an input."""

    def __init__(self, seen: Observations, logs: Logs, traces: Traces) -> None:
        self._seen = seen
        self._logs = logs
        self._traces = traces
        self._deliveries = grouped(seen.deliveries, lambda delivery: delivery.partition)
        self._blocks: dict[Partition, dict[int, list[Delivery]]] = {}
        self._commits = grouped(logs.commits, lambda commit: commit.partition)
        # A group may commit a lower offset later. The running maximum is sorted, so it can be searched.
        self._highest_offsets = {
            partition: list(accumulate((commit.offset for commit in commits), max)) for partition, commits in self._commits.items()
        }

    def of(self, record_id: str) -> History:
        inputs = self._traces.input_records(record_id)
        of_offset = self._deliveries_of(inputs[0]) if inputs else []
        deliveries = [delivery for delivery in of_offset if delivery.at_s >= inputs[0].send.at_s]
        attempts = self._traces.output_attempts(record_id)
        stored_contents = {attempt.content for attempt in attempts if self._logs.is_stored(attempt.send)}
        return History(
            fed=self._traces.fed[record_id],
            inputs=inputs,
            deliveries=deliveries,
            replaces_fetched_record=len(deliveries) < len(of_offset),
            attempts=attempts,
            unstored_sends=[attempt.send for attempt in attempts if attempt.content not in stored_contents],
            commit=self._first_commit_after(inputs[0]) if inputs else None,
            printed_s=self._traces.pipeline.printed_s.get(record_id),
        )

    def timeline(self, history: History) -> Timeline:
        """Returns the events in order of time, with the faults between them."""
        events = list(self._own_events(history))
        begin_s = min(events).at_s
        horizon_s = self._horizon_s(max(events).at_s)

        processes = self.processes_with(history)
        for process in processes:
            events += (event for event in _process_events(process) if begin_s <= event.at_s < horizon_s)
        end_times = [process.until_s for process in processes if process.until_s < horizon_s]
        if end_times and history.inputs:
            events += self._resumption(history.inputs[0], after_s=max(end_times))

        last_s = max(events).at_s
        faults = [fault for fault in self._seen.faults if fault.at_s <= last_s and begin_s <= fault.until_s]
        events += (Event(fault.at_s, f"Fault: {fault.text}.") for fault in faults[:MAX_EVENTS_OF_A_KIND])
        return sorted(events, key=lambda event: event.at_s)

    def _horizon_s(self, last_event_s: float) -> float:
        """Returns until when a timeline shows what happened to the processes. An outage may end in a kill long after the last event."""
        fault_ends_s = [fault.until_s for fault in self._seen.faults if fault.instance is not None and fault.at_s <= last_event_s]
        return min(max([last_event_s + AFTERWARDS_S, *fault_ends_s]), self._seen.end_s)

    def _deliveries_of(self, record: SentRecord) -> list[Delivery]:
        partition = record.send.partition
        if partition not in self._blocks:
            self._blocks[partition] = _by_block(self._deliveries[partition])
        nearby = self._blocks[partition].get(record.offset // _BLOCK_OFFSETS, ())
        return [delivery for delivery in nearby if delivery.start_offset <= record.offset < delivery.end_offset]

    def _first_commit_after(self, record: SentRecord) -> Commit | None:
        partition = record.send.partition
        index = bisect_right(self._highest_offsets.get(partition, ()), record.offset)
        commits = self._commits[partition]
        return commits[index] if index < len(commits) else None

    def processes_with(self, history: History) -> list[Process]:
        """Returns the processes that fetched an input or sent its output. Without a trace of it, any process may have had it."""
        seen = self._seen
        processes = [seen.process_of(delivery.client, delivery.at_s) for delivery in history.deliveries]
        processes += (seen.process_of(attempt.send.client, attempt.send.at_s) for attempt in history.attempts)
        if not processes and not history.inputs:
            processes = [process for process in seen.processes if process.at_s <= history.fed.sent_s <= process.until_s]
        return list(dict.fromkeys(processes))

    def _resumption(self, record: SentRecord, *, after_s: float) -> Iterator[Event]:
        """Yields the offset at which the group continued in the input's partition after a process had ended."""
        partition = record.send.partition
        for lookup in self._seen.lookups:
            if lookup.group and lookup.partition == partition and lookup.at_s > after_s:
                if lookup.offset >= 0:
                    yield Event(lookup.at_s, f"{lookup.client} resumed {partition} at offset {lookup.offset}.")
                return

    def _own_events(self, history: History) -> Iterator[Event]:
        producer = "The run" if self._traces.pipeline.input.command is None else "The input command"
        for record in history.inputs:
            yield Event(record.send.at_s, f"{producer} produced it at offset {record.offset} of {record.send.partition}.")
        if not history.inputs:
            outcome = "got it" if history.fed.accepted_s is None else "reported that it was accepted"
            yield Event(history.fed_s, f"{producer} {outcome}.")
        for delivery in history.deliveries[:MAX_EVENTS_OF_A_KIND]:
            yield Event(delivery.at_s, f"{delivery.client} fetched it.")

        appended = [attempt for attempt in history.attempts if attempt.send.offset is not None]
        failed = [attempt for attempt in history.attempts if attempt.send.offset is None]
        for attempt in appended[:MAX_EVENTS_OF_A_KIND]:
            yield from self._appended_events(attempt)
        for attempt in failed[:MAX_FAILED_ATTEMPTS]:
            send = attempt.send
            outcome = self._failure_of(send) or "the broker did not append it"
            yield Event(send.at_s, f"{send.client} sent its output to {send.partition}, and {outcome}.")
        if history.printed_s is not None:
            yield Event(history.printed_s, "An output command printed it for the first time.")

        if (commit := history.commit) is not None:
            how = " in a transaction" if commit.is_transactional else ""
            if any(other.group != commit.group for other in self._commits[commit.partition]):
                how += f" for group {commit.group}"
            yield Event(commit.at_s, f"{commit.client} committed offset {commit.offset} of {commit.partition}{how}.")

    def _appended_events(self, attempt: SentRecord) -> Iterator[Event]:
        send = attempt.send
        place = f"offset {attempt.offset} of {send.partition}"
        failure = self._failure_of(send)
        yield Event(send.at_s, f"{send.client} wrote its output at {place}{f', but {failure}' if failure else ''}.")
        if (leader := self._logs.truncated_by(send)) is not None:
            yield Event(leader.at_s, f"Node {leader.broker.node_id} became the leader of {send.partition} without that output.")
        elif (marker := self._logs.marker_of(send)) is not None:
            yield Event(marker.at_s, f"The transaction with {place} was {'aborted' if self._logs.is_aborted(send) else 'committed'}.")

    def _failure_of(self, send: Send) -> str | None:
        if (original := self._logs.discarded.get(send)) is not None:
            return f"the broker took it for a retry of offset {original.offset}, which had the same sequence number"
        if send.error:
            return f"got {error_name(send.error)}"
        return "got no response" if send.has_failed else None


def _by_block(deliveries: Sequence[Delivery]) -> dict[int, list[Delivery]]:
    """Returns the deliveries that overlap each block of offsets, so that the search for one offset reads only a few."""
    blocks: dict[int, list[Delivery]] = {}
    for delivery in deliveries:
        for block in range(delivery.start_offset // _BLOCK_OFFSETS, delivery.end_offset // _BLOCK_OFFSETS + 1):
            blocks.setdefault(block, []).append(delivery)
    return blocks


def _process_events(process: Process) -> Iterator[Event]:
    name = f"Instance {process.instance}"
    for paused_s, resumed_s in process.pauses:
        yield Event(paused_s, f"{name} was paused.")
        yield Event(resumed_s, f"{name} was resumed.")
    if process.end is not None:
        yield Event(process.until_s, f"{name} {process.end.value}.")
