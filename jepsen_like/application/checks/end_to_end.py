"""Checks that the output has each input record as often as the guarantee says, and optionally in the order of its key.

An id counts once for each output record or line in which it occurs. The order is that of each id's first occurrence.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.checks.timelines import AFTERWARDS_S, Histories, History, Stored
from jepsen_like.application.findings import Incident, counted, fault_during
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.kinds import Kind
from jepsen_like.application.logs import Logs, Outcome
from jepsen_like.application.observations import FaultSpan, Observations, Partition, Send, grouped
from jepsen_like.application.settings import Guarantee, Output

_Place = tuple[Partition | None, int]
"""Where the output has an id: a partition and an offset, or no partition and a line number."""


@attrs.frozen(kw_only=True)
class Pipeline:
    """The input and the output of a run. `keys` has the key of every id that was fed, and `lines` the ids in each line of a command."""

    input: Input
    output: Output
    keys: Mapping[str, str]
    lines: Sequence[Sequence[str]] | None = None


@attrs.frozen(kw_only=True)
class EndToEnd:
    """The result of the check. It `is_complete` if the output has every input."""

    incidents: Sequence[Incident] = ()
    doubts: Sequence[str] = ()
    summary: str = ""
    is_complete: bool = False


@attrs.frozen(kw_only=True)
class Unfinished:
    """Why the application may not have processed all of its input, through no fault of its own."""

    reason: str
    is_working: bool = True
    """Whether it was still at work, so that the order of its output says nothing about a missing record."""
    has_later_stages: bool = False
    """Whether it lags in a topic that it writes itself, so that even committed input may be on its way."""


def ids_in(send: Send, finder: IdFinder) -> Iterator[tuple[str, Stored]]:
    """Yields the ids in the keys, values and headers of a batch."""
    for number, record in enumerate(send.records()):
        for record_id in finder.find(record.value, record.key, *(value for _, value in record.headers)):
            yield record_id, Stored(send, number)


def check_end_to_end(seen: Observations, logs: Logs, pipeline: Pipeline, *, unfinished: Unfinished | None) -> EndToEnd:
    """Without `unfinished`, every missing record is lost."""
    output, finder = pipeline.output, IdFinder(pipeline.keys)
    inputs = _by_id(sorted(filter(logs.is_stored, seen.inputs), key=lambda each: each.offset or 0), finder)
    attempts = _by_id([each for each in seen.sends if each.partition.topic == output.topic], finder)
    places = _places(logs, attempts, pipeline.lines or ())
    if not places:
        return EndToEnd(doubts=[_no_id_text(seen, pipeline)] if seen.deliveries else [])
    histories = Histories(seen, logs, inputs=inputs, attempts=attempts)
    starts = _start_offsets(seen)
    checked = {each: own for each, own in inputs.items() if each in places or own[0].offset >= starts.get(own[0].send.partition, 0)}
    missing = [each for each in checked if each not in places]
    repeated = [each for each, own in checked.items() if len(places.get(each, ())) > (1 if pipeline.input.has_duplicates else len(own))]
    lost = [] if seen.gaps else _certainly_lost(missing, checked, histories, unfinished)
    found: list[tuple[str, Kind, FaultSpan | None, str]] = []
    doubts = []
    if output.guarantee is not Guarantee.AT_MOST_ONCE:
        parked = _parked(seen, logs, lost, pipeline)
        found += (
            (each, kinds.PARKED, fault_during(seen.faults, send.at_s, send.at_s), f"is only in {send.partition}")
            for each, send in parked.items()
        )
        found += ((each, *_why_lost(seen, logs, histories.of(each)), "is not in the output") for each in lost if each not in parked)
    elif (late := [each for each, own in checked.items() if own[0].send.at_s > seen.healed_s]) and set(late) <= set(lost):
        found.append((late[0], kinds.OUTPUT_STOPPED, None, "is not in the output, and neither is any other input after the last fault"))
    if len(lost) < len(missing) and unfinished is not None:
        doubts.append(f"The output lacks {counted(len(missing) - len(lost), 'input record')}, but {unfinished.reason}")
    if output.guarantee is not Guarantee.AT_LEAST_ONCE:
        found += (
            (each, *_why_repeated(seen, logs, histories.of(each)), f"is in the output {len(places[each])} times") for each in repeated
        )
        if len(places) > 1 and sum(map(bool, pipeline.lines or ())) == 1:
            doubts.append("The output command printed all ids in one line, which hides repeats. It must print one line for each record.")
    if output.is_ordered:
        found += _reordered(seen, histories, {each: places[each] for each in checked if each in places}, pipeline.keys)
    summary = f"{counted(len(checked), 'input record')}: {len(missing):,} missing and {len(repeated):,} repeated in the output"
    if len(checked) < len(inputs):
        summary += f". {len(inputs) - len(checked):,} more were before the offsets at which the application began to read"
    return EndToEnd(incidents=list(_incidents(histories, found, pipeline.keys)), doubts=doubts, summary=summary, is_complete=not missing)


def _certainly_lost(
    missing: Sequence[str], inputs: Mapping[str, Sequence[Stored]], histories: Histories, unfinished: Unfinished | None
) -> Sequence[str]:
    """Returns the missing ids that the application has committed or, if it has come to rest, passed over."""
    if unfinished is None:
        return missing
    if unfinished.has_later_stages:
        return []
    absent = set(missing)
    reached = {own[0].send.partition: own[0].offset for each, own in inputs.items() if each not in absent and not unfinished.is_working}
    return [
        each for each in missing if histories.of(each).commit or inputs[each][0].offset < reached.get(inputs[each][0].send.partition, 0)
    ]


def _parked(seen: Observations, logs: Logs, lost: Sequence[str], pipeline: Pipeline) -> dict[str, Send]:
    """Finds the lost ids in a topic that no client reads, and that has few of the others."""
    read = {each.partition.topic for each in seen.deliveries} | {pipeline.output.topic}
    sends = (each for each in seen.sends if lost and each.partition.topic not in read and logs.is_stored(each))
    finder = IdFinder(pipeline.keys)
    parked: dict[str, Send] = {}
    for own in grouped(sends, lambda each: each.partition.topic).values():
        ids = _by_id(own, finder)
        parked |= {each: ids[each][0].send for each in lost if each in ids and len(ids) < len(pipeline.keys) / 2}
    return parked


def _by_id(sends: Sequence[Send], finder: IdFinder) -> dict[str, list[Stored]]:
    found: dict[str, list[Stored]] = {}
    for send in sends:
        for record_id, stored in ids_in(send, finder):
            found.setdefault(record_id, []).append(stored)
    return found


def _places(logs: Logs, attempts: Mapping[str, Sequence[Stored]], lines: Sequence[Sequence[str]]) -> dict[str, list[_Place]]:
    places: dict[str, list[_Place]] = {}
    for record_id, own in attempts.items():
        if stored := [each for each in own if logs.is_stored(each.send)]:
            places[record_id] = [(each.send.partition, each.offset) for each in stored]
    for number, ids in enumerate(lines, 1):
        for record_id in ids:
            places.setdefault(record_id, []).append((None, number))
    return places


def _no_id_text(seen: Observations, pipeline: Pipeline) -> str:
    output = pipeline.output
    written = sorted({each.partition.topic for each in seen.sends})
    if not any(each.partition.topic == pipeline.input.topic for each in seen.deliveries):
        return f"The application never read topic {pipeline.input.topic}. Check --input-topic."
    if output.topic is not None and output.topic not in written:
        others = f"It wrote to: {', '.join(written)}." if written else "Check that it accepts the input's format; see application.log."
        return f"The application wrote nothing to topic {output.topic}. {others}"
    where = f"No committed record of topic {output.topic}" if output.topic else "No line of the output command"
    return f"{where} contains the id of an input record. The application must copy the id into its output as text."


def _start_offsets(seen: Observations) -> dict[Partition, int]:
    """Returns where the application began to read. With auto.offset.reset=latest, it skips the input before that by design."""
    first_s = seen.faults[0].at_s if seen.faults else math.inf
    listed = {(each.partition, each.offset) for each in seen.lookups if each.group is None}
    starts = {each.partition: each.start_offset for each in reversed(seen.deliveries) if each.share_group and each.at_s < first_s}
    for partition, positions in grouped((each for each in seen.positions if each.at_s < first_s), lambda each: each.partition).items():
        ends = {each.end_offset for each in seen.deliveries if each.partition == partition and each.at_s < first_s}
        starts[partition] = max(
            (each.offset for each in positions if (partition, each.offset) in listed and each.offset not in ends), default=0
        )
    return starts


def _why_lost(seen: Observations, logs: Logs, history: History) -> tuple[Kind, FaultSpan | None]:
    if not history.deliveries:
        return kinds.NEVER_FETCHED, fault_during(seen.faults, history.inputs[0].send.at_s, history.inputs[0].send.at_s)
    if history.attempts:
        sends = [each.send for each in history.attempts]
        fault = fault_during(seen.faults, sends[-1].at_s, sends[-1].at_s)
        if any(logs.outcomes[each] is Outcome.TRUNCATED and not each.has_failed for each in sends):
            return kinds.OUTPUT_TRUNCATED, fault
        if original := next((logs.discarded[each] for each in sends if each in logs.discarded), None):
            return kinds.OUTPUT_DISCARDED_AFTER_ABORT if logs.is_aborted(original) else kinds.OUTPUT_DISCARDED, fault
        if history.commit is None and not seen.shares:
            return kinds.NEVER_COMMITTED, fault
        return kinds.OUTPUT_ABORTED if sends[-1].header.is_transactional else kinds.COMMITTED_BEFORE_ACKNOWLEDGEMENT, fault
    at_s = history.deliveries[-1].at_s
    if history.commit is None and not seen.shares:
        return kinds.NEVER_COMMITTED, fault_during(seen.faults, at_s, at_s)
    if history.commit is not None:
        process = seen.process_of(history.commit.client, history.commit.at_s)
        at_s = process.until_s if process.until_s < min(history.commit.at_s + AFTERWARDS_S, seen.end_s) else at_s
    return kinds.COMMITTED_BEFORE_PROCESSING, fault_during(seen.faults, at_s, at_s)


def _why_repeated(seen: Observations, logs: Logs, history: History) -> tuple[Kind, FaultSpan | None]:
    if len(history.inputs) > 1:
        return kinds.INPUT_DUPLICATED, None
    sends = [each.send for each in history.attempts if logs.is_stored(each.send)]
    writers = [seen.process_of(each.client, each.at_s) for each in sends]
    for send, process in zip(sends, writers, strict=True):
        marker = logs.marker_of(send)
        fetched_s = [each.at_s for each in history.deliveries if seen.process_of(each.client, each.at_s) is process]
        for paused_s, resumed_s in process.pauses:
            if len(set(writers)) > 1 and fetched_s and max(fetched_s) < resumed_s <= (marker or send).at_s:
                return kinds.WRITTEN_BY_ZOMBIE, fault_during(seen.faults, paused_s, paused_s)
    if sends and len(set(writers)) == 1 and not any(sends[0].at_s < each.at_s < sends[-1].at_s for each in history.deliveries):
        return kinds.WRITTEN_AGAIN, fault_during(seen.faults, sends[0].at_s, sends[-1].at_s)
    if len(history.deliveries) > 1:
        return kinds.REPROCESSED, fault_during(seen.faults, history.deliveries[-1].at_s, history.deliveries[-1].at_s)
    at_s = history.inputs[0].send.at_s
    return kinds.WRITTEN_AGAIN, fault_during(seen.faults, at_s, at_s)


def _reordered(
    seen: Observations, histories: Histories, places: Mapping[str, Sequence[_Place]], keys: Mapping[str, str]
) -> Iterator[tuple[str, Kind, FaultSpan | None, str]]:
    """`places` is in the order of the input. From the last record of a key backwards, each must come before all that follow it."""
    for ids in grouped(places, keys.__getitem__).values():
        home = places[ids[0]][0][0]
        if strays := [each for each in ids if places[each][0][0] != home]:
            yield from (
                (each, kinds.SPREAD, None, f"is in {places[each][0][0]}, but the earlier id {ids[0]} is in {home}") for each in strays
            )
            continue
        first = {each: min(position for _, position in places[each]) for each in ids}
        earliest, overtaken = ids[-1], []
        for record_id in reversed(ids):
            if first[record_id] > first[earliest]:
                overtaken.append((record_id, earliest))
            else:
                earliest = record_id
        unit = "line" if home is None else "offset"
        for record_id, later in reversed(overtaken):
            at_s = histories.of(record_id).inputs[0].send.at_s
            text = f"is at {unit} {first[record_id]} of the output, but the later id {later} is at {unit} {first[later]}"
            yield record_id, kinds.REORDERED, fault_during(seen.faults, at_s, at_s + 1), text


def _incidents(
    histories: Histories, found: Sequence[tuple[str, Kind, FaultSpan | None, str]], keys: Mapping[str, str]
) -> Iterator[Incident]:
    """Only the first incident of a kind becomes the example, so only that one needs a timeline."""
    for kind, own in grouped(found, lambda each: each[1]).items():
        own.sort(key=lambda each: histories.of(each[0]).inputs[0].send.at_s)
        for number, (record_id, _, fault, text) in enumerate(own):
            timeline = () if number else histories.timeline(histories.of(record_id))
            yield Incident(
                kind=kind, client=None, fault=fault, example=f"Id {record_id} (key {keys[record_id]!r}) {text}.", timeline=timeline
            )
