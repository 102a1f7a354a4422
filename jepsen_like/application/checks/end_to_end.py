"""Compares the outputs with the inputs. This decides the verdict, so it states only facts. `diagnosis.causes` guesses why they are so."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application.findings import counted
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Partition, grouped
from jepsen_like.application.outputs.appearances import Appearance
from jepsen_like.application.outputs.topics import SentRecord
from jepsen_like.application.pipeline import Traces


@attrs.frozen(kw_only=True)
class Disorder:
    """An id whose place in an output contradicts that of another id of the same key."""

    record_id: str
    place: Appearance
    other_id: str
    other_place: Appearance

    @property
    def is_in_other_partition(self) -> bool:
        """Whether the other id is an earlier input in another partition. Otherwise it is a later input that has overtaken this one."""
        return self.place.partition != self.other_place.partition


@attrs.frozen(kw_only=True)
class Comparison:
    """The result of the comparison. Every list of ids is in the order of the input."""

    required: Sequence[str]
    """The inputs that must be in the output."""
    missing: Sequence[str]
    """The required inputs whose expectation is not met, although the output may have some of their records."""
    repeated: Sequence[str]
    disorders: Sequence[Disorder]
    uncertain_count: int
    """The inputs with an unknown outcome, which may be in the output or not."""
    skipped_count: int
    """The inputs from before the application began to read."""

    @property
    def summary(self) -> str:
        text = counted(len(self.required), "input record")
        text += f": {len(self.missing):,} missing and {len(self.repeated):,} repeated in the output"
        if self.skipped_count:
            text += f". {self.skipped_count:,} more were before the offsets at which the application began to read"
        if self.uncertain_count:
            text += f". {self.uncertain_count:,} more had an unknown outcome, so they may be in the output or not"
        return text


def compare(seen: Observations, traces: Traces) -> Comparison:
    """Finds the inputs that are missing from the output, repeated in it, or out of order."""
    pipeline = traces.pipeline
    start_offsets = start_offsets_of(seen)
    accepted = [record_id for record_id in traces.fed if is_accepted(traces, record_id)]
    required = []
    for record_id in accepted:
        if record_id in traces.appearances or not was_skipped(seen, traces.fed[record_id], traces.input_records(record_id), start_offsets):
            required.append(record_id)

    missing = []
    for record_id in required:
        if not pipeline.expectation.is_met_by(traces.appearances.get(record_id, ())):
            missing.append(record_id)

    repeated = []
    for record_id in traces.fed:
        appearances = traces.appearances.get(record_id, ())
        is_single = len(appearances) == 1 and appearances[0].occurrences == 1
        if not is_single and pipeline.expectation.is_exceeded_by(appearances, input_copies=_input_copies(traces, record_id)):
            repeated.append(record_id)

    return Comparison(
        required=required,
        missing=missing,
        repeated=repeated,
        disorders=list(_disorders(traces, required)) if pipeline.outputs.is_ordered else [],
        uncertain_count=len(traces.fed) - len(accepted),
        skipped_count=len(accepted) - len(required),
    )


def is_accepted(traces: Traces, record_id: str) -> bool:
    """Whether an input has reached the application's side.

    The brokers know that better than the run's producer: they may have stored a record without acknowledging it, or lost it in an unclean
    election. An input command must also report its input, because that may consist of more than the record that the brokers have.
    """
    is_reported = traces.fed[record_id].accepted_s is not None
    if not traces.was_produced(record_id):
        return is_reported
    is_stored = bool(traces.input_records(record_id))
    return is_stored and (is_reported or traces.pipeline.input.command is None)


def start_offsets_of(seen: Observations) -> dict[Partition, int]:
    """Returns the offset at which the application began to read each partition.

    With auto.offset.reset=latest, a consumer gets an offset from ListOffsets, and jumps there. A consumer also calls ListOffsets to learn
    its lag, so an offset counts as a jump only if the consumer then fetched from it, without having fetched the records just before it.
    """
    first_fault_s = seen.faults[0].at_s if seen.faults else math.inf
    listed = {(lookup.partition, lookup.offset) for lookup in seen.lookups if lookup.group is None}
    deliveries = [delivery for delivery in seen.deliveries if delivery.at_s < first_fault_s]
    fetched_to = {(delivery.partition, delivery.end_offset) for delivery in deliveries}
    jumps = listed - fetched_to

    starts: dict[Partition, int] = {}
    for delivery in deliveries:
        if delivery.share_group:  # A share consumer does not choose an offset.
            starts.setdefault(delivery.partition, delivery.start_offset)
    for position in seen.positions:
        if position.at_s < first_fault_s and (position.partition, position.offset) in jumps:
            starts[position.partition] = max(position.offset, starts.get(position.partition, 0))
    return starts


def committed_offsets(logs: Logs, *, before_s: float) -> dict[Partition, int]:
    """Returns the offset that every group of each partition had reached before a time. Any of them may be the one that writes an output."""
    highest: dict[tuple[Partition, str], int] = {}
    for commit in logs.commits:
        offset = commit.offset if commit.at_s < before_s else 0
        highest[commit.partition, commit.group] = max(offset, highest.get((commit.partition, commit.group), 0))
    lowest: dict[Partition, int] = {}
    for (partition, _), offset in highest.items():
        lowest[partition] = min(offset, lowest.get(partition, offset))
    return lowest


def was_skipped(seen: Observations, fed: FedInput, records: Sequence[SentRecord], start_offsets: dict[Partition, int]) -> bool:
    """Whether an input with these records came before the application began to read, so that it may skip the input by design."""
    if records:
        return records[0].offset < start_offsets.get(records[0].send.partition, 0)
    # If the encoding hides the id, the offset of an input is unknown, and only the time tells whether it may have been skipped.
    has_skipped_records = any(start_offsets.values())
    return has_skipped_records and fed.sent_s < seen.measured.steady_s


def _input_copies(traces: Traces, record_id: str) -> int:
    """Returns how often the application may process an input, which the producer of an input command may have stored twice."""
    if traces.pipeline.input.has_duplicates:
        return 1  # With --input-duplicates, the application must remove the copies.
    copies_by_topic = Counter(record.send.partition.topic for record in traces.input_records(record_id))
    return max(copies_by_topic.values(), default=1)


def _disorders(traces: Traces, required: Sequence[str]) -> Iterator[Disorder]:
    """Checks the order of each key in each output. Only the first appearance of an id counts, because repeats may come at any time."""
    for key, ids in grouped(required, lambda record_id: _key_of(traces, record_id)).items():
        if key is None:
            continue
        for output in traces.pipeline.outputs.names:
            places: dict[str, Appearance] = {}
            for record_id in ids:
                if (first := _first_appearance(traces, record_id, output)) is not None:
                    places[record_id] = first
            yield from _in_other_partitions(places) or _overtaken(places)


def has_keys(traces: Traces) -> bool:
    """Whether any input has a known key, without which there is no order to check."""
    return any(_key_of(traces, record_id) is not None for record_id in traces.fed)


def _key_of(traces: Traces, record_id: str) -> str | bytes | None:
    """Returns the key that the source reported for an input, or else the key of its record."""
    if (key := traces.fed[record_id].key) is not None:
        return key
    for stored in traces.input_records(record_id):
        record_key = stored.send.records()[stored.number].key
        return None if record_key is None else bytes(record_key)
    return None


def _first_appearance(traces: Traces, record_id: str, output: str) -> Appearance | None:
    in_output = [appearance for appearance in traces.appearances.get(record_id, ()) if appearance.output == output]
    if not in_output:
        return None
    in_first_partition = [appearance for appearance in in_output if appearance.partition == in_output[0].partition]
    return min(in_first_partition, key=lambda appearance: appearance.position)


def _in_other_partitions(places: dict[str, Appearance]) -> list[Disorder]:
    """Returns the ids that are not in the same partition as the first id of their key."""
    if not places:
        return []
    first_id, first_place = next(iter(places.items()))
    disorders = []
    for record_id, place in places.items():
        if place.partition != first_place.partition:
            disorders.append(Disorder(record_id=record_id, place=place, other_id=first_id, other_place=first_place))
    return disorders


def _overtaken(places: dict[str, Appearance]) -> list[Disorder]:
    """Returns the ids that come after a later input. It goes backwards, so that it needs only the foremost of the later inputs."""
    disorders = []
    foremost_id: str | None = None
    for record_id, place in reversed(places.items()):
        if foremost_id is not None and place.position > places[foremost_id].position:
            disorders.append(Disorder(record_id=record_id, place=place, other_id=foremost_id, other_place=places[foremost_id]))
        else:
            foremost_id = record_id
    return disorders[::-1]
