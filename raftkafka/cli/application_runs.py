"""Runs `raftkafka chaos --run` for one seed or several, and prints the reports."""

from __future__ import annotations

from typing import TYPE_CHECKING

import attrs
import click

from raftkafka.base.tables import table
from raftkafka.cli.application_options import FAULT_CHOICES, application_of
from raftkafka.cli.chaos_command_line import command_line
from raftkafka.cli.fault_options import fixed_plan, plan_setting_lines

if TYPE_CHECKING:
    from pathlib import Path

    from jepsen_like.application.reports.report import Report
    from jepsen_like.application.settings import Application
    from jepsen_like.chaos.options import Options

DEFAULT_TIME_S = 30.0
LIKE_KAFKA_TIME_S = 60.0
_REPLACED_BY_A_SHORT_PLAN = (*FAULT_CHOICES, "--time", "--outage", "--data-loss", "--shrink")
_EXIT_CODES = {"failed": 1, "unknown": 3, "passed": 0}
"""From the worst result to the best."""


def run_application_tests(context: click.Context, options: Options) -> int:
    """Returns the exit code of the worst result. Raises `ChaosError`."""
    from raftkafka.base.printable import printable

    application = attrs.evolve(application_of(context), plan_settings=plan_setting_lines(context))
    count = context.params["seeds"]
    if not application.has_time_limit and not options.script:
        options = attrs.evolve(options, time_s=LIKE_KAFKA_TIME_S if options.like_kafka else DEFAULT_TIME_S)
    rows: list[tuple[int, str, str, str]] = []
    for seed in range(options.seed, options.seed + count):
        context.params["seed"] = seed
        report, directory = _run_one_seed(context, application, attrs.evolve(options, seed=seed))
        verdict = report.verdict
        failures = dict.fromkeys(error.kind.title for error in verdict.errors)
        rows.append((seed, verdict.result.value, str(directory), printable(", ".join(failures) or verdict.reason)))
        if report.was_interrupted:
            break
    results = [result for _, result, _, _ in rows]
    worst = next(each for each in _EXIT_CODES if each in results)
    if count > 1:
        counts = ", ".join(f"{results.count(each)} {each}" for each in _EXIT_CODES if each in results)
        click.echo(f"\n{table([('SEED', 'RESULT', 'REPORT', 'REASON'), *rows])}\n\n{worst.upper()}. Of {count} seeds: {counts}.")
    return _EXIT_CODES[worst]


def _run_one_seed(context: click.Context, application: Application, options: Options) -> tuple[Report, Path]:
    """Runs the test, shrinks its errors on request, and prints the result."""
    from jepsen_like.application.reports.summary import summary_text
    from jepsen_like.application.reports.text_report import report_text
    from jepsen_like.application.running.run import run_application
    from jepsen_like.application.running.tries import shrink_errors

    application = attrs.evolve(application, command_without_faults=command_line(context, without=_REPLACED_BY_A_SHORT_PLAN))
    options = attrs.evolve(options, script=fixed_plan(context), command=command_line(context))
    report, directory = run_application(application, options)
    if application.shrinks and report.verdict.errors and not report.was_interrupted:
        report = shrink_errors(application, options, report, directory, say=click.echo)
        click.echo()
    click.echo(f"{report_text(report)}\n{directory / 'report.html'}" if context.params["verbose"] else summary_text(report, directory))
    return report, directory
