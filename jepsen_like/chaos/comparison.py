"""Runs one fault plan on Apache Kafka and on raftkafka with `--like-kafka`, and compares what the same clients see.

    python -m jepsen_like.chaos.comparison

It prints a Markdown table with the longest outage of a partition and the errors for each fault. The exit code is 1 if a run did not
complete the plan. The outages have no tolerance, because a fault may hit the active controller in only one of the runs.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs
import click

from jepsen_like.chaos.clients.worker import WorkloadSettings
from jepsen_like.chaos.options import ChaosError, Options
from jepsen_like.chaos.run import run_chaos
from jepsen_like.checker.availability import fault_spans
from jepsen_like.checker.operations import index_history
from jepsen_like.checker.outages import outages
from jepsen_like.history import History, read_history
from raftkafka.cluster.faults.plans import parse_plan
from raftkafka.cluster.options.repeated_options import StandaloneCommand

FAULTS = (
    ("stop leader", 3),
    ("kill leader", 14),
    ("kill leader", 1),
    ("pause leader", 14),
    ("isolate leader", 14),
    ("kill controller", 14),
)
"""Each fault with its duration in seconds."""
QUIET_S = 6
"""The time from the recovery of one fault to the start of the next."""
WORKLOAD = WorkloadSettings(workers=0, transactional_workers=0, pipelined_producers=1, producers_without_retries=1)


@attrs.frozen(kw_only=True)
class Impact:
    """What the clients saw from the start of one fault to the start of the next."""

    outage_s: float
    errors: frozenset[str]


def impacts(history: History) -> list[Impact]:
    """Returns the impact of each fault in a history. An outage belongs to the last fault that began before it ended."""
    found = outages(history, index_history(history), min_ns=0)
    starts_s = [span.begin_ns / 1e9 for span in fault_spans(history)]
    return [
        Impact(
            outage_s=max((each.seconds for each in found if begin_s < each.end_s <= end_s), default=0.0),
            errors=frozenset(
                name
                for op in history.operations
                if op.f in ("send", "probe") and op.error and begin_s < op.time_ns / 1e9 <= end_s
                for name in op.error.split(", ")
            ),
        )
        for begin_s, end_s in zip(starts_s, [*starts_s[1:], float("inf")], strict=False)
    ]


def comparison_table(columns: Mapping[str, Sequence[Impact]]) -> str:
    """Returns a row for each fault and a column for each system."""
    rows = [["fault", *columns], ["---"] * (len(columns) + 1)]
    for (fault, duration_s), *cells in zip(FAULTS, *columns.values(), strict=False):
        texts = [f"{cell.outage_s:.1f} s; {', '.join(sorted(cell.errors)) or 'no error'}" for cell in cells]
        rows.append([f"`{fault}` for {duration_s} s", *texts])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def _run(system: str, output: Path) -> list[Impact]:
    lines, at_s = [], QUIET_S
    for fault, duration_s in FAULTS:
        lines.append(f"{at_s * 1000} ms +{duration_s * 1000} {fault}")
        at_s += duration_s + QUIET_S
    options = Options(
        system=system,
        like_kafka=True,
        script=parse_plan("\n".join(lines), lane=0),
        time_s=at_s,
        min_after_plan_s=QUIET_S,
        workload=WORKLOAD,
        directory=output,
    )
    return impacts(read_history(run_chaos(options).directory / "history.jsonl"))


@click.command(cls=StandaloneCommand)
@click.option("--output", type=click.Path(path_type=Path), default=Path("reports/chaos"), help="The directory for the two reports.")
def compare(output: Path) -> None:
    """Compare the failures of raftkafka --like-kafka with those of Apache Kafka. This needs Java and takes about eight minutes."""
    try:
        kafka, ours = _run("kafka", output), _run("raftkafka", output)
    except ChaosError as error:
        raise click.ClickException(str(error)) from None
    click.echo(comparison_table({"Apache Kafka": kafka, "raftkafka --like-kafka": ours}))
    sys.exit(0 if len(kafka) == len(ours) == len(FAULTS) else 1)


if __name__ == "__main__":
    compare()
