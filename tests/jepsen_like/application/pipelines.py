"""Builds the input and the outputs of a run by hand, on top of `build.Run`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Partition
from jepsen_like.application.outputs.appearances import Appearance, Position
from jepsen_like.application.outputs.expectation import expectation_of
from jepsen_like.application.outputs.settings import Guarantee, Outputs
from jepsen_like.application.pipeline import Pipeline, Traces
from jepsen_like.application.verdict import Criteria, Ending, Verdict
from tests.jepsen_like.application.build import INVOICES, Run

A, B, C, D = IDS = [str(900_000_001 + number) for number in range(4)]
ONCE = Guarantee.EXACTLY_ONCE


@attrs.frozen
class Printed:
    """An output command that has printed these ids in each line."""

    lines: Sequence[Sequence[str]]

    def appearances(self, logs):
        found = {}
        for number, ids in enumerate(self.lines, 1):
            for rank, (record_id, occurrences) in enumerate(Counter(ids).items()):
                appearance = Appearance("the output command", None, Position(number, rank), occurrences, hash(tuple(ids)), 0.0)
                found.setdefault(record_id, []).append(appearance)
        return found


def fetched_four() -> Run:
    """Returns a run whose application has fetched four inputs: before, during and after the fault."""
    run = Run()
    run.feed(1, IDS)
    run.join(2)
    for at_s, start, end in ((9.5, 0, 1), (12, 1, 2), (20, 2, 4)):
        run.fetch(at_s, start, end)
    return run


def write(run: Run, at_s: float, *ids: str, partition: Partition = INVOICES, label: str = "invoice", **options) -> None:
    run.send(at_s, [f'{{"{label}": "INV-{record_id}"}}' for record_id in ids], partition=partition, **options)


def pipeline_of(
    run: Run,
    guarantee: Guarantee = Guarantee.AT_LEAST_ONCE,
    *,
    lines: Sequence[Sequence[str]] | None = None,
    topics: Sequence[str] = ("invoices",),
    sample: Sequence[str] = (),
    fed: Mapping[str, float] = {},
    uncertain: Sequence[str] = (),
    command: str | None = None,
    has_duplicates: bool = False,
    **declared,
) -> Pipeline:
    """`sample` has the ids from which the expectation is measured, and `fed` has further ids with the times at which they were sent."""
    if lines is None:
        outputs = Outputs(topics=topics, guarantee=guarantee, **declared)
    else:
        outputs = Outputs(commands=["cat"], guarantee=guarantee, **declared)
    sent_s = {**dict.fromkeys(IDS, 1.0), **fed}
    pipeline = Pipeline(
        input=Input(topic=None if command else "orders", command=command, has_duplicates=has_duplicates),
        outputs=outputs,
        expectation=expectation_of(outputs),
        fed=[
            FedInput(id=record_id, key="k", sent_s=at_s, accepted_s=None if record_id in uncertain else at_s)
            for record_id, at_s in sent_s.items()
        ],
        command_readers=[] if lines is None else [Printed(lines)],
    )
    appearances = Traces(run.seen, Logs(run.seen), pipeline).appearances
    return attrs.evolve(pipeline, expectation=expectation_of(outputs, [appearances[record_id] for record_id in sample]))


def verdict(run: Run, guarantee: Guarantee = Guarantee.AT_LEAST_ONCE, **options) -> Verdict:
    pipeline = pipeline_of(run, guarantee, **options)
    return run.verdict(Ending(pipeline=pipeline), Criteria(outputs=pipeline.outputs))


def causes(found: Verdict) -> dict[str, int]:
    """Returns the count of each kind and cause that fails the run."""
    failing = [finding for finding in found.findings if found.criteria.fails(finding)]
    return {f"{finding.kind.name} {finding.kind.cause}".strip(): finding.count for finding in failing}
