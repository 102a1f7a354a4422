"""Finds the signs that the expectation, which the run measured on a small sample, does not describe the application.

A wrong expectation could pass a loss or fail a correct record. So the run ends as unknown, and asks the user to declare it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from jepsen_like.application.observations import Observations
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.thresholds import UNEXPECTED_SHARE


def late_outputs(traces: Traces) -> list[str]:
    """Returns the outputs that the sample did not reach, but that many ids reached in addition to the required ones.

    The expectation takes an output that the sample did not reach for an alternative, such as a dead-letter topic. An id should reach an
    alternative only instead of the required outputs, so many ids that reach both show that the output is no alternative.
    """
    expectation = traces.pipeline.expectation
    counts: Counter[str] = Counter()
    for appearances in traces.appearances.values():
        reached = {appearance.output for appearance in appearances}
        has_reached_a_required_output = not reached.isdisjoint(expectation.required)
        if has_reached_a_required_output:
            counts.update(reached.intersection(expectation.alternatives))
    tolerated_count = max(1, UNEXPECTED_SHARE * len(traces.appearances))
    return [name for name, count in counts.items() if count > tolerated_count]


def sample_doubts(seen: Observations, traces: Traces) -> Iterator[str]:
    """Yields a doubt for each output whose expectation is wrong or cannot be checked."""
    for name in late_outputs(traces):
        yield (
            f"The run took {name} for an output that is empty without faults, but many ids have reached it later. "
            "Declare what you expect with --output-match."
        )
    if traces.pipeline.outputs.guarantee.forbids_repeats:
        yield from _unclear_lists(traces)
    else:  # Under the other guarantees, the additional records are findings.
        yield from _late_records(seen, traces)


def _late_records(seen: Observations, traces: Traces) -> Iterator[str]:
    """Yields a doubt if the inputs after the last fault, which no fault has disturbed, have more records than the sample had."""
    undisturbed = [appearances for record_id, appearances in traces.appearances.items() if traces.fed[record_id].sent_s > seen.healed_s]
    for name, count in traces.pipeline.expectation.counts.items():
        if count.varies or name in traces.pipeline.outputs.counts:
            continue
        larger_count = 0
        for appearances in undisturbed:
            contents = {appearance.content for appearance in appearances if appearance.output == name}
            if len(contents) > count.records.most:
                larger_count += 1
        if larger_count > max(1, len(undisturbed) / 2):
            yield (
                f"The run expected each id {count.records} in {name}, but most inputs after the last fault have more records there. "
                "It could not notice the loss of those. Declare their number with --output-count."
            )


def _unclear_lists(traces: Traces) -> Iterator[str]:
    """Yields a doubt for each output whose records list several ids, if the run does not know how often a record mentions one input."""
    counts = traces.pipeline.expectation.counts
    unclear = set()
    for appearances in traces.appearances.values():
        for appearance in appearances:
            is_in_list = appearance.position.rank > 0
            if is_in_list and appearance.occurrences > 1 and counts[appearance.output].occurrences is None:
                unclear.add(appearance.output)
    for output in sorted(unclear):
        yield (
            f"The records of {output} list several ids, some of them more than once, so the run cannot tell whether those are repeats. "
            "Use an output command that prints one line for each processed input."
        )
