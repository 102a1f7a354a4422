"""Words what a run has tested and what it has not. These sentences do not change the verdict."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

from jepsen_like.application.activity import ClientEvent, data_clients, moved_times, of_instance
from jepsen_like.application.checks.end_to_end import Comparison
from jepsen_like.application.findings import counted
from jepsen_like.application.logs import Logs, Outcome
from jepsen_like.application.observations import End, FaultSpan, Observations, Process
from jepsen_like.application.pipeline import Pipeline, Traces
from raftkafka.base.errors import RETRIABLE, ErrorCode

_FINAL_ERROR = "--faults 'inject-error all api=Produce error=UNKNOWN_SERVER_ERROR times=1' --time 12 --allow application-crashed"
"""Not a default fault, because a correct application may exit or park the record. The short time keeps exits below the restart limit."""

_Tested = Mapping[FaultSpan, Sequence[str]]
"""Each fault, with the clients that it has tested."""


def tested_texts(logs: Logs, tested: _Tested, pipeline: Pipeline | None, comparison: Comparison | None) -> Iterator[str]:
    """Yields a sentence for each thing that the run has tested."""
    counting = [fault for fault, clients in tested.items() if clients]
    if counting:
        kind_names = dict.fromkeys(fault.kind for fault in counting)
        yield f"Working through {counted(len(counting), 'fault')}: {', '.join(kind_names)}."
    if pipeline is not None and comparison is not None:
        order = ", in order per key" if pipeline.outputs.is_ordered else ""
        yield f"Processing {pipeline.outputs.guarantee}{order}. {comparison.summary}."
    if Outcome.ABORTED in logs.outcomes.values():
        yield "An aborted transaction."


def untested_texts(seen: Observations, logs: Logs, tested: _Tested, traces: Traces | None, *, is_verified: bool) -> Iterator[str]:
    """Yields a sentence for each thing that the run has not tested."""
    if not seen.faults:
        yield "Any fault, because none was injected."
    yield from _missed_faults(seen, tested)
    yield from _idle_clients(seen, tested)
    if traces is not None:
        yield from _unchecked_outputs(traces)
        yield from _unnamed_topics(seen, traces)
    elif seen.deliveries and not is_verified:
        yield "Whether the fetched records were processed. That needs --input-topic, and --output-topic or --output-command."
    if seen.faults:
        yield from _missing_faults(seen, logs)


def shortcut_texts(*, has_removed_members: bool, is_like_kafka: bool) -> Iterator[str]:
    """Yields a sentence for each way in which the run has saved time."""
    if has_removed_members:
        yield (
            "When a process had ended, the run removed its members from their groups at once. A real cluster waits for their session "
            "timeout, so the group stalls for that long."
        )
    if not is_like_kafka:
        yield (
            "The cluster replaces a failed leader sooner than Apache Kafka does by default, and an isolated broker sends its clients to "
            "the others. --like-kafka uses Apache Kafka's timing, and lets that broker keep serving."
        )


def _unchecked_outputs(traces: Traces) -> Iterator[str]:
    expectation = traces.pipeline.expectation
    reached: set[str] = set()
    for appearances in traces.appearances.values():
        reached.update(appearance.output for appearance in appearances)
    for name, count in expectation.counts.items():
        if name not in reached:
            yield f"Writing to {name}, because no input went there. Add inputs that do, as further lines of --input-file."
        elif name not in (*expectation.required, *expectation.alternatives):
            yield f"Losses in {name}, because only some of the inputs reach it, and they all reach another output too."
        elif count.varies is not None:
            yield f"The loss of some of an input's records in {name}, because an id appears {count.varies} there. Declare --output-count."


def _unnamed_topics(seen: Observations, traces: Traces) -> Iterator[str]:
    """Yields the topics that the application writes for others to read, but that the user has not named as outputs."""
    written = {send.partition.topic for send in seen.sends}
    read = {position.partition.topic for position in seen.positions}
    for topic in sorted(written - read - set(traces.pipeline.outputs.topics)):
        yield f"The records in topic {topic}, because --output-topic does not name it."


def _missed_faults(seen: Observations, tested: _Tested) -> Iterator[str]:
    for text in dict.fromkeys(seen.skipped_faults):
        yield f"A fault that was skipped: {text}"
    yield from dict.fromkeys(f"The effect of {fault.kind}, because {fault.shortfall}." for fault in seen.faults if fault.shortfall)
    reached = {fault.aim for fault in seen.faults if not fault.missed}
    for moment in dict.fromkeys(fault.missed for fault in seen.faults):
        if moment and moment not in reached:
            yield f"A fault of an instance {moment}, because that moment did not come."
    if seen.commits and not any(_was_stopped_with_uncommitted_records(seen, process) for process in seen.processes):
        yield "A graceful shutdown with uncommitted records, because no instance had fetched between its last commit and SIGTERM."
    idle_faults = [fault for fault, clients in tested.items() if not clients]
    if idle_faults:
        yield f"{counted(len(idle_faults), 'fault')} that affected no working client, or that no affected client worked through."


def _idle_clients(seen: Observations, tested: _Tested) -> Iterator[str]:
    working = moved_times(seen).keys()
    for client in sorted(data_clients(seen) - working):
        yield f"Client {client}, which moved no record."
    if tested:
        covered = set[str]().union(*tested.values())
        for client in sorted(working - covered):
            yield f"Client {client} under faults, because none affected its work."
    asked_topics = {position.partition.topic for position in seen.positions}
    read_topics = {delivery.partition.topic for delivery in seen.deliveries}
    for topic in sorted(asked_topics - read_topics):
        yield f"Reading topic {topic}, from which no record was fetched."


def _missing_faults(seen: Observations, logs: Logs) -> Iterator[str]:
    """Yields the kinds of fault that would have been relevant to this application, but that the run did not have."""
    if not any(fault.instance for fault in seen.faults):
        yield (
            "Crashes of the application. They are the trials instance/*, which need --instances or an input, and which --no-crash, "
            "--only and --skip can omit."
        )
    elif seen.member_events and all(process.instance == 1 for process in seen.processes):
        yield "A zombie whose partitions another instance has taken over. That needs --instances 2."
    if any(send.header.is_transactional for send in seen.sends) and Outcome.ABORTED not in logs.outcomes.values():
        yield "Records in an aborted transaction."
    errors = {send.error for send in seen.sends if not send.header.is_transactional}
    if errors and errors <= {ErrorCode.NONE, *RETRIABLE}:
        yield f"A Produce error that is not retriable. That needs another run with {_FINAL_ERROR}."


def _was_stopped_with_uncommitted_records(seen: Observations, process: Process) -> bool:
    def latest_s(events: Sequence[ClientEvent]) -> float:
        own_times = [event.at_s for event in of_instance(seen, process.instance, events) if process.at_s < event.at_s < process.until_s]
        return max(own_times, default=-math.inf)

    return process.end is End.STOPPED and latest_s(seen.deliveries) > latest_s(seen.commits)
