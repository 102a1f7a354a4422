"""Runs `raftkafka chaos --run` for one seed or several, and prints the reports."""

from __future__ import annotations

from typing import TYPE_CHECKING

import attrs
import click

from raftkafka.base.tables import table
from raftkafka.cli.application_options import application_of
from raftkafka.cli.chaos_command_line import command_line
from raftkafka.cli.fault_options import fixed_plan

if TYPE_CHECKING:
    from jepsen_like.chaos.options import Options

DEFAULT_TIME_S = 30.0
LIKE_KAFKA_TIME_S = 60.0
_EXIT_CODES = {"failed": 1, "unknown": 3, "passed": 0}
"""From the worst result to the best."""


def run_application_tests(context: click.Context, options: Options) -> int:
    """Returns the exit code of the worst result. Raises `ChaosError`."""
    from jepsen_like.application.reports.text_report import report_text
    from jepsen_like.application.running.run import run_application
    from raftkafka.base.printable import printable

    application = application_of(context)
    count = context.params["seeds"]
    if not application.has_time_limit and not options.script:
        options = attrs.evolve(options, time_s=LIKE_KAFKA_TIME_S if options.like_kafka else DEFAULT_TIME_S)
    rows: list[tuple[int, str, str, str]] = []
    for seed in range(options.seed, options.seed + count):
        context.params["seed"] = seed
        report, directory = run_application(
            application, attrs.evolve(options, seed=seed, script=fixed_plan(context), command=command_line(context))
        )
        click.echo(f"{report_text(report)}\n{directory / 'report.html'}")
        verdict = report.verdict
        failures = dict.fromkeys(each.kind.name for each in verdict.findings if verdict.criteria.fails(each))
        rows.append((seed, verdict.result.value, str(directory), printable(", ".join(failures) or verdict.reason)))
        if report.was_interrupted:
            break
    results = [result for _, result, _, _ in rows]
    worst = next(each for each in _EXIT_CODES if each in results)
    if count > 1:
        counts = ", ".join(f"{results.count(each)} {each}" for each in _EXIT_CODES if each in results)
        click.echo(f"\n{table([('SEED', 'RESULT', 'REPORT', 'REASON'), *rows])}\n\n{worst.upper()}. Of {count} seeds: {counts}.")
    return _EXIT_CODES[worst]
