"""`raftkafka chaos`, which `make chaos` calls, `chaos-merge` and `check`. Exit codes: 0 passed, 1 failed, 2 bad input, 3 unknown."""

from __future__ import annotations

import importlib.util
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Unpack

import click
from click.core import ParameterSource

from raftkafka.cli.application_options import application_options, check_application_options
from raftkafka.cli.application_runs import merge_shard_reports, run_application_tests
from raftkafka.cli.chaos_command_line import command_line
from raftkafka.cli.chaos_sections import Section, option
from raftkafka.cli.chaos_values import ChaosValues, chaos_values
from raftkafka.cli.fault_options import MAX_CHAOS_NODES, fault_list, fixed_plan, overlap_option, scenario_option, with_plan_lines
from raftkafka.cli.help_sections import SectionedCommand
from raftkafka.cli.setting_options import like_kafka_option, set_option
from raftkafka.cluster.options.output_files import writable_folder
from raftkafka.cluster.options.repeated_options import comma_joined

if TYPE_CHECKING:
    from jepsen_like.chaos.clients.worker import WorkloadSettings
    from jepsen_like.chaos.options import Options

BAD_INPUT = 2
UNKNOWN = 3
DEFAULT_TIME_S = 120.0
WORKERS = 5
TRANSACTIONAL_WORKERS = 2
STEADY_PRODUCERS = 2
PIPELINED_PRODUCERS = 2
AFTER_THE_LAST_FAULT_S = 5.0


def _positive_seconds(_context: click.Context, _parameter: click.Parameter, seconds: float | None) -> float | None:
    """Unlike `click.FloatRange`, this also rejects "nan", which no outage would exceed."""
    if seconds is not None and not seconds > 0:
        raise click.BadParameter(f"{seconds:g} is not a positive number of seconds.")
    return seconds


@click.command("chaos", cls=SectionedCommand, sections=Section)
@application_options
@option(
    "--time",
    "time_s",
    section=Section.FAULTS,
    type=click.FloatRange(min=1),
    metavar="SECONDS",
    help="The duration in seconds. Default: 120, or the length of --plan. With --run, it limits the generated trials, which otherwise "
    "take as long as they need. With --run and --faults, the default is 30.",
)
@option(
    "--faults",
    section=Section.FAULTS,
    help='Comma-separated faults to inject at random, such as "pause,kill leader", or none; see --list. '
    "Default: crashes, pauses, restarts and network faults.",
)
@scenario_option
@overlap_option
@option(
    "--fault-interval",
    "fault_interval_s",
    section=Section.FAULTS,
    type=click.FloatRange(min=1),
    help="Start a fault at this interval in seconds.",
)
@option(
    "--busy-loops",
    section=Section.BUILT_IN_CLIENTS,
    type=click.IntRange(0, 200),
    default=0,
    help="Run this many processes that compete for CPU time.",
)
@option(
    "--steady-rate",
    section=Section.BUILT_IN_CLIENTS,
    type=click.FloatRange(1, 10_000),
    help="Send this many records per second in total, and read them with a classic group, a consumer group and a share group. "
    "Brokers and clients keep their default timeouts.",
)
@option(
    "--system",
    section=Section.BUILT_IN_CLIENTS,
    default="raftkafka",
    show_default=True,
    help="The brokers to test: raftkafka, or kafka for Apache Kafka.",
)
@option(
    "--break",
    "broken_rules",
    section=Section.OWN_CLUSTER,
    multiple=True,
    callback=comma_joined,
    help="Comma-separated safety rules to disable in the nodes.",
)
@like_kafka_option
@set_option
@option(
    "--max-outage",
    "max_outage_s",
    section=Section.FILES,
    type=float,
    callback=_positive_seconds,
    metavar="SECONDS",
    help="Fail the run if an outage lasts longer. With --run, also stop waiting then. By default, outages are only reported.",
)
@option("--seed", section=Section.FAULTS, type=int, default=1, show_default=True, help="The random seed for faults and client operations.")
@option(
    "--nodes",
    "node_count",
    section=Section.OWN_CLUSTER,
    type=click.IntRange(1, MAX_CHAOS_NODES),
    default=3,
    show_default=True,
    help="The number of nodes.",
)
@option(
    "--name",
    "cluster",
    section=Section.RUNNING_CLUSTER,
    default="",
    help="Inject the faults into this running cluster, while your own clients use it.",
)
@option(
    "--plan",
    "plan_file",
    section=Section.FAULTS,
    metavar="FILE",
    help="Inject the faults in this file, which has the format of `raftkafka sim --plan`.",
)
@option(
    "--workers",
    section=Section.BUILT_IN_CLIENTS,
    type=click.IntRange(0, 100),
    help="The number of concurrent clients. Default: 5, or 0 with --name.",
)
@option(
    "--transactional-workers",
    section=Section.BUILT_IN_CLIENTS,
    type=click.IntRange(0, 100),
    help="The number of additional transactional clients. Default: 2, or 0 with --name.",
)
@option(
    "--pipelined-producers",
    section=Section.BUILT_IN_CLIENTS,
    type=click.IntRange(0, 100),
    help="The number of additional producers that keep five requests in flight. Default: 2, or 0 without workers.",
)
@option(
    "--rate",
    section=Section.BUILT_IN_CLIENTS,
    type=click.FloatRange(min=0.1),
    default=60.0,
    show_default=True,
    help="The maximum operations per second of each client.",
)
@option(
    "--consumers",
    section=Section.BUILT_IN_CLIENTS,
    type=click.Choice(["assign", "classic", "consumer", "share"]),
    default="assign",
    show_default=True,
    help="How consumers get partitions: by manual assignment, or from a group of this type.",
)
@option("--subscribe", section=Section.BUILT_IN_CLIENTS, is_flag=True, help="The same as --consumers classic.")
@option(
    "--output",
    section=Section.FILES,
    type=click.Path(path_type=Path),
    callback=writable_folder,
    default=Path("reports/chaos"),
    show_default=True,
    help="The directory for reports.",
)
@option("--list", "list_faults", section=Section.FAULTS, is_flag=True, help="List the faults, their targets and the scenarios, and exit.")
@click.pass_context
def chaos(context: click.Context, /, **values: Unpack[ChaosValues]) -> None:
    """Inject faults under client load and check consistency.

    The brokers are real processes and the clients are real Kafka clients. The command has three modes.

    Test your application. With --run, the command starts three brokers and your service, crashes both, and checks that every input reaches
    the output. All options for your application need --run.

    \b
      raftkafka chaos --run ./service --input-topic orders --output-topic bills
      raftkafka chaos --config chaos.toml --seeds 3
      raftkafka chaos --config chaos.toml --jobs 4 --budget 3m

    Test the brokers. By default, the command starts three brokers and its built-in clients, and checks the history that these record.

    \b
      raftkafka chaos --time 60 --faults kill,pause
      raftkafka chaos --scenario leader-crash --consumers classic

    Inject faults into a running cluster. With --name, the command uses a cluster from `raftkafka cluster up`, and reports how long its
    partitions were unavailable.

    \b
      raftkafka chaos --name dev --time 60

    Exit codes: 0 passed, 1 failed, 2 bad input, 3 unknown.
    """
    if importlib.util.find_spec("confluent_kafka") is None:
        click.echo(
            f"chaos needs confluent-kafka, which is not installed. Run: {sys.executable} -m pip install confluent-kafka",
            err=True,
        )
        sys.exit(BAD_INPUT)
    from jepsen_like.chaos.options import ChaosError, InvalidOptions
    from raftkafka.base.rules import UnknownRule, rules_named

    if values["list_faults"]:
        click.echo(fault_list())
        return
    check_application_options(context)
    options = _shared_options(context)
    try:
        rules_named(values["broken_rules"])
        if values["application"] is not None:
            exit_code = run_application_tests(context, options)
        else:
            exit_code = _run_with_clients(options, _workload(context))
    except (UnknownRule, InvalidOptions) as error:
        click.echo(str(error), err=True)
        sys.exit(BAD_INPUT)
    except ChaosError as error:
        click.echo(f"The result is unknown: {error}", err=True)
        sys.exit(UNKNOWN)
    except KeyboardInterrupt:
        click.echo("interrupted before there was anything to report. All processes have been stopped.", err=True)
        sys.exit(UNKNOWN)
    sys.exit(exit_code)


def _shared_options(context: click.Context) -> Options:
    """Returns the options that all modes have. Raises a usage error."""
    from jepsen_like.chaos.options import Options
    from raftkafka.cluster.faults.plans import DEFAULT_FAULTS, plan_length_s

    values = chaos_values(context)
    script = fixed_plan(context, seed=values["seed"])
    options = Options(
        time_s=values["time_s"] or (plan_length_s(script) + AFTER_THE_LAST_FAULT_S if script else DEFAULT_TIME_S),
        cluster=values["cluster"],
        script=script,
        min_after_plan_s=AFTER_THE_LAST_FAULT_S if script and values["time_s"] is None else None,
        command=command_line(context, seed=values["seed"]),
        faults=DEFAULT_FAULTS if values["faults"] is None else values["faults"],
        fault_interval_s=values["fault_interval_s"],
        overlap=values["overlap"],
        busy_loops=values["busy_loops"],
        system=values["system"],
        broken_rules=values["broken_rules"],
        like_kafka=values["like_kafka"],
        settings=values["settings"],
        max_outage_s=values["max_outage_s"],
        seed=values["seed"],
        node_count=values["node_count"],
        directory=values["output"],
    )
    return with_plan_lines(context, options)


def _run_with_clients(options: Options, workload: WorkloadSettings) -> int:
    import attrs

    from jepsen_like.chaos.run import run_chaos

    done = run_chaos(attrs.evolve(options, workload=workload))
    click.echo((done.directory / "report.txt").read_text(), nl=False)
    click.echo(f"\n{done.directory / 'report.html'}")
    return done.exit_code


def _workload(context: click.Context) -> WorkloadSettings:
    """Returns the built-in clients, which the user's own cluster gets only on request. Raises a usage error."""
    from jepsen_like.chaos.clients.worker import Consumers, WorkloadSettings

    values = chaos_values(context)

    def chosen(count: int | None, default: int) -> int:
        return default if count is None else count

    steady_rate = values["steady_rate"]
    if steady_rate:
        _reject_with_steady_rate(context)
    default_workers = 0 if values["cluster"] else WORKERS
    workers = chosen(values["workers"], STEADY_PRODUCERS if steady_rate else default_workers)
    return WorkloadSettings(
        workers=workers,
        transactional_workers=chosen(values["transactional_workers"], 0 if values["cluster"] else TRANSACTIONAL_WORKERS),
        pipelined_producers=chosen(values["pipelined_producers"], PIPELINED_PRODUCERS if workers and not steady_rate else 0),
        operations_per_s=values["rate"],
        steady_records_per_s=steady_rate or 0.0,
        consumers=Consumers.CLASSIC if values["subscribe"] else Consumers(values["consumers"]),
    )


def _reject_with_steady_rate(context: click.Context) -> None:
    """Raises a usage error for options that a steady load would ignore."""
    for name in ("rate", "consumers", "subscribe", "pipelined_producers"):
        if context.get_parameter_source(name) is not ParameterSource.DEFAULT:
            raise click.UsageError(f"--{name.replace('_', '-')} cannot be combined with --steady-rate, which chooses the clients.")
    if chaos_values(context)["workers"] == 0:
        raise click.UsageError("--steady-rate needs at least one producer, but --workers is 0.")


@click.command("chaos-merge")
@click.argument("directories", nargs=-1, required=True, type=click.Path(exists=True, path_type=Path))
@click.option(
    "--output",
    type=click.Path(path_type=Path),
    callback=writable_folder,
    default=Path("reports/chaos"),
    show_default=True,
    help="The directory for the merged reports.",
)
def chaos_merge(directories: tuple[Path, ...], output: Path) -> None:
    """Merge the reports of `chaos --shard`.

    The command searches DIRECTORIES for the reports of shards, and writes one report for each seed. The result is unknown if a shard is
    missing.

    Exit codes: 0 passed, 1 failed, 2 bad input, 3 unknown.
    """
    from jepsen_like.chaos.options import ChaosError
    from raftkafka.base.printable import printable

    try:
        sys.exit(merge_shard_reports(directories, output))
    except ChaosError as error:
        click.echo(printable(str(error)), err=True)
        sys.exit(BAD_INPUT)


@click.command("check")
@click.argument("history", type=click.Path(path_type=Path))
@click.option(
    "--out", type=click.Path(path_type=Path), callback=writable_folder, metavar="DIRECTORY", help="Also write SVG plots to this directory."
)
def check(history: Path, out: Path | None) -> None:
    """Check a recorded client history for consistency.

    HISTORY is a file of JSON lines with the operations of the clients and their results.

    Exit codes: 0 valid, 1 invalid, 2 bad input, 3 unknown (no record was produced, or none was consumed).
    """
    from jepsen_like.command import BAD_INPUT, check_command

    code, text = check_command(history, out)
    click.echo(text, nl=False, err=code == BAD_INPUT)
    sys.exit(code)
