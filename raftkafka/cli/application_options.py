"""The part of `raftkafka chaos` that tests a user's application: `--run`, `--verify` and `--fail-on`."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, TypeVar

import attrs
import click
from click.core import ParameterSource

if TYPE_CHECKING:
    from jepsen_like.chaos.run import Options

F = TypeVar("F", bound=Callable[..., Any])

DEFAULT_TIME_S = 20.0
LIKE_KAFKA_TIME_S = 60.0
_FOR_BUILT_IN_CLIENTS = (
    "workers",
    "transactional_workers",
    "pipelined_producers",
    "rate",
    "consumers",
    "subscribe",
    "steady_rate",
    "busy_loops",
)
_FAULT_CHOICES = ("faults", "plan_file", "scenario", "fault_interval_s", "overlap")


def application_options(command: F) -> F:
    """Adds the options to the command. Its function gets them as `application`, `verify` and `fail_on`."""
    options = [
        click.option(
            "--run",
            "application",
            metavar="COMMAND",
            help="Run this shell command under faults instead of the built-in clients, and check it by what the brokers observe. "
            "It gets the brokers' addresses in KAFKA_BOOTSTRAP_SERVERS.",
        ),
        click.option("--verify", metavar="COMMAND", help="With --run: run this check on the healed cluster. It must exit with 0."),
        click.option(
            "--fail-on", type=click.Choice(["error", "warning"]), default="error", help="With --run: the findings that fail the run."
        ),
    ]
    for option in reversed(options):
        command = option(command)
    return command


def check_application_options(context: click.Context) -> None:
    """Raises a usage error for an option that the run would ignore."""
    given, names = _given(context), {each.name: each.opts[0] for each in context.command.params}
    if "application" not in given:
        for name in sorted(given & {"verify", "fail_on"}):
            raise click.UsageError(f"{names[name]} needs --run.")
        return
    for name in ("application", "verify"):
        if name in given and not context.params[name].strip():
            raise click.UsageError(f"{names[name]} needs a command, but it is empty.")
    for name in sorted(given.intersection(_FOR_BUILT_IN_CLIENTS)):
        raise click.UsageError(f"{names[name]} cannot be combined with --run, which starts no built-in clients or load.")
    if context.params["cluster"] or context.params["system"] != "raftkafka":
        raise click.UsageError(
            "--run needs its own raftkafka brokers to record the clients, so it cannot be combined with --name or --system."
        )


def run_application_test(context: click.Context, options: Options) -> int:
    """Executes the run, prints its report and returns the exit code. Raises `ChaosError`."""
    from jepsen_like.application.findings import Severity
    from jepsen_like.application.reports.text_report import report_text
    from jepsen_like.application.running.run import Application, run_application

    given = _given(context)
    if "time_s" not in given and not options.script:
        options = attrs.evolve(options, time_s=LIKE_KAFKA_TIME_S if options.like_kafka else DEFAULT_TIME_S)
    application = Application(
        command=context.params["application"],
        verify=context.params["verify"],
        fail_on=Severity(context.params["fail_on"]),
        has_own_faults=not given.isdisjoint(_FAULT_CHOICES),
    )
    report, directory = run_application(application, options)
    click.echo(f"{report_text(report)}\n{directory / 'report.html'}")
    return report.verdict.exit_code


def _given(context: click.Context) -> set[str]:
    return {name for name in context.params if context.get_parameter_source(name) is not ParameterSource.DEFAULT}
