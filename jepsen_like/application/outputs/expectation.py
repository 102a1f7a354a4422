"""Where and how often the id of an input must appear. The user can declare that, and the run measures the rest without faults."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.observations import grouped
from jepsen_like.application.outputs.appearances import Appearance
from jepsen_like.application.outputs.settings import Match, Outputs, Range

_ONCE = Range(1, 1)


@attrs.frozen(kw_only=True)
class Count:
    """How an id appears in one output."""

    records: Range = _ONCE
    """The number of records or lines that contain the id."""
    different_records: int = 1
    """How many of those records must differ from each other. A repeat of the first record then cannot hide the loss of the second."""
    are_all_different: bool = False
    """Whether an input never leads to two equal records, so that these are a repeat even if the number of records is in the range."""
    occurrences: int | None = None
    """How often each of those records contains the id, if that is always the same. A record with twice as many holds the input twice."""
    varies: Range | None = None
    """The numbers of different records in the sample, if they varied and the user has declared none. They cannot be checked then."""

    def is_reached_by(self, appearances: Sequence[Appearance]) -> bool:
        return len(appearances) >= self.records.least and _different_count(appearances) >= self.different_records

    def is_exceeded_by(self, appearances: Sequence[Appearance], *, input_copies: int) -> bool:
        if self.are_all_different and len(appearances) > _different_count(appearances) * input_copies:
            return True
        return self.copies_in(appearances) > self.records.most * input_copies

    def copies_in(self, appearances: Sequence[Appearance]) -> int:
        """Returns the number of records, in which a record that holds the input several times counts that often."""
        if self.occurrences is None:
            return len(appearances)
        return sum(max(1, appearance.occurrences // self.occurrences) for appearance in appearances)


@attrs.frozen(kw_only=True)
class Expectation:
    """An id must reach all of the `required` outputs, or else any one of the `alternatives`, such as a dead-letter topic."""

    required: Sequence[str] = ()
    alternatives: Sequence[str] = ()
    counts: Mapping[str, Count]
    """The count for every output. An output that is neither required nor an alternative is a side output, which may lack any id."""
    most_outputs: int = 1
    """The largest number of outputs that one id may reach."""

    def is_met_by(self, appearances: Sequence[Appearance]) -> bool:
        """Whether these appearances of one id are all that its input must lead to."""
        by_output = grouped(appearances, lambda appearance: appearance.output)
        reached = {name for name, count in self.counts.items() if count.is_reached_by(by_output[name])}
        if self.required and reached.issuperset(self.required):
            return True
        return not reached.isdisjoint(self.alternatives)

    def is_exceeded_by(self, appearances: Sequence[Appearance], *, input_copies: int) -> bool:
        """Whether an id appears more often than this many copies of its input explain."""
        by_output = grouped(appearances, lambda appearance: appearance.output)
        if len(by_output) > self.most_outputs * input_copies:
            return True
        return any(self.counts[name].is_exceeded_by(in_output, input_copies=input_copies) for name, in_output in by_output.items())

    def __str__(self) -> str:
        choices = [self._place(name) for name in self.alternatives]
        if self.required:
            choices.insert(0, " and ".join(self._place(name) for name in self.required))
        return f"each id appears {', or '.join(choices)}"

    def _place(self, name: str) -> str:
        count = self.counts[name]
        return f"{'at least once' if count.varies else count.records} in {name}"


def expectation_of(outputs: Outputs, sample: Sequence[Sequence[Appearance]] = (), *, was_fetched_twice: bool = False) -> Expectation:
    """Returns the expectation for these outputs. `sample` has the appearances of each of some ids that were processed without faults.

    `was_fetched_twice` says that several instances fetched the same inputs, so that a second record may well be a repeat.
    """
    arrived = [appearances for appearances in sample if appearances]
    outputs_reached = [{appearance.output for appearance in appearances} for appearances in arrived]
    counts = {name: _count(outputs, name, arrived, was_fetched_twice) for name in outputs.names}
    if outputs.match is Match.ALL:
        return Expectation(required=outputs.names, counts=counts, most_outputs=len(counts))

    most_outputs = max(map(len, outputs_reached), default=1)
    always = [name for name in outputs.names if arrived and all(name in reached for reached in outputs_reached)]
    if outputs.match is Match.ANY or not always:
        return Expectation(alternatives=outputs.names, counts=counts, most_outputs=most_outputs)
    # An output that stays empty without faults is where the application puts an input that it cannot process.
    unused = [name for name in outputs.names if not any(name in reached for reached in outputs_reached)]
    return Expectation(required=always, alternatives=unused, counts=counts, most_outputs=most_outputs)


def _count(outputs: Outputs, name: str, sample: Sequence[Sequence[Appearance]], was_fetched_twice: bool) -> Count:
    """Returns the count for one output. A measured value is used only if every id of the sample that reached the output agrees with it."""
    record_counts: set[int] = set()
    different_counts: set[int] = set()
    occurrence_counts: set[int] = set()
    has_equal_records = False
    for appearances in sample:
        in_output = [appearance for appearance in appearances if appearance.output == name]
        if in_output:
            record_counts.add(len(in_output))
            different_counts.add(_different_count(in_output))
            occurrence_counts.update(appearance.occurrences for appearance in in_output)
            has_equal_records = has_equal_records or _different_count(in_output) < len(in_output)

    # If repeats are errors, the measurement must not make them normal. The user can still declare the count.
    may_be_repeats = outputs.guarantee.forbids_repeats and (has_equal_records or was_fetched_twice)
    measured = None if may_be_repeats else _only(record_counts)
    records = outputs.counts.get(name) or Range(measured or 1, measured or 1)
    is_varying = len(different_counts) > 1 and name not in outputs.counts and not may_be_repeats
    return Count(
        records=records,
        different_records=min([records.least, *different_counts]) if different_counts else 1,
        are_all_different=max(different_counts, default=1) > 1 and not has_equal_records,
        occurrences=_only(occurrence_counts),
        varies=Range(min(different_counts), max(different_counts)) if is_varying else None,
    )


def _different_count(appearances: Sequence[Appearance]) -> int:
    return len({appearance.content for appearance in appearances})


def _only(values: set[int]) -> int | None:
    """Returns the value if there is exactly one."""
    return next(iter(values)) if len(values) == 1 else None
