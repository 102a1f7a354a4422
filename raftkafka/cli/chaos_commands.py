"""`raftkafka chaos`, which `make chaos` calls, and `raftkafka check`. Exit codes: 0 passed, 1 failed, 2 bad input, 3 unknown."""

from __future__ import annotations

import importlib.util
import os
import shlex
import sys
from pathlib import Path

import click
from click.core import ParameterSource

from raftkafka.base.advice import own_name
from raftkafka.cli.application_options import application_options, check_application_options
from raftkafka.cli.application_runs import run_application_tests
from raftkafka.cli.chaos_sections import SECTIONS
from raftkafka.cli.fault_options import MAX_CHAOS_NODES, fault_list, fixed_plan, overlap_option, scenario_option, with_plan_lines
from raftkafka.cli.help_sections import SectionedCommand
from raftkafka.cli.setting_options import like_kafka_option, set_option
from raftkafka.cluster.output_files import writable_folder
from raftkafka.cluster.repeated_options import comma_joined

BAD_INPUT = 2
UNKNOWN = 3
STEADY_PRODUCERS = 2
PIPELINED_PRODUCERS = 2
AFTER_THE_LAST_FAULT_S = 5.0


def _positive_seconds(_context: click.Context, _parameter: click.Parameter, seconds: float | None) -> float | None:
    """Unlike `click.FloatRange`, this also rejects "nan", which no outage would exceed."""
    if seconds is not None and not seconds > 0:
        raise click.BadParameter(f"{seconds:g} is not a positive number of seconds.")
    return seconds


@click.command("chaos", cls=SectionedCommand, sections=SECTIONS)
@application_options
@click.option(
    "--time",
    "time_s",
    type=click.FloatRange(min=1),
    metavar="SECONDS",
    help="The duration in seconds. Default: 120, or the length of --plan. With --run, it limits the leadership faults, which otherwise "
    "take as long as they need, and --faults last for 30.",
)
@click.option(
    "--faults",
    help='Comma-separated faults to inject at random, such as "pause,kill leader", or none; see --list. '
    "Default: crashes, pauses, restarts and network faults.",
)
@scenario_option
@overlap_option
@click.option("--fault-interval", "fault_interval_s", type=click.FloatRange(min=1), help="Start a fault at this interval in seconds.")
@click.option("--busy-loops", type=click.IntRange(0, 200), default=0, help="Run this many processes that compete for CPU time.")
@click.option(
    "--steady-rate",
    type=click.FloatRange(1, 10_000),
    help="Send this many records per second in total, and read them with a classic group, a consumer group and a share group. "
    "Brokers and clients keep their default timeouts.",
)
@click.option("--system", default="raftkafka", show_default=True, help="The brokers to test: raftkafka, or kafka for Apache Kafka.")
@click.option("--break", "broken_rules", multiple=True, callback=comma_joined, help="Comma-separated safety rules to disable in the nodes.")
@like_kafka_option
@set_option
@click.option(
    "--max-outage",
    "max_outage_s",
    type=float,
    callback=_positive_seconds,
    metavar="SECONDS",
    help="Fail the run if an outage lasts longer. By default, outages are only reported.",
)
@click.option("--seed", type=int, default=1, show_default=True, help="The random seed for faults and client operations.")
@click.option("--nodes", "node_count", type=click.IntRange(1, MAX_CHAOS_NODES), default=3, show_default=True, help="The number of nodes.")
@click.option("--name", "cluster", default="", help="Inject the faults into this running cluster, while your own clients use it.")
@click.option("--plan", "plan_file", metavar="FILE", help="Inject the faults in this file, which has the format of `raftkafka sim --plan`.")
@click.option("--workers", type=click.IntRange(0, 100), help="The number of concurrent clients. Default: 5, or 0 with --name.")
@click.option(
    "--transactional-workers",
    type=click.IntRange(0, 100),
    help="The number of additional transactional clients. Default: 2, or 0 with --name.",
)
@click.option(
    "--pipelined-producers",
    type=click.IntRange(0, 100),
    help="The number of additional producers that keep five requests in flight. Default: 2, or 0 without workers.",
)
@click.option(
    "--rate", type=click.FloatRange(min=0.1), default=60.0, show_default=True, help="The maximum operations per second of each client."
)
@click.option(
    "--consumers",
    type=click.Choice(["assign", "classic", "consumer", "share"]),
    default="assign",
    show_default=True,
    help="How consumers get partitions: by manual assignment, or from a group of this type.",
)
@click.option("--subscribe", is_flag=True, help="The same as --consumers classic.")
@click.option(
    "--output",
    type=click.Path(path_type=Path),
    callback=writable_folder,
    default=Path("reports/chaos"),
    show_default=True,
    help="The directory for reports.",
)
@click.option("--list", "list_faults", is_flag=True, help="List the faults, their targets and the scenarios, and exit.")
def chaos(
    application: str | None,
    time_s: float | None,
    faults: str | None,
    scenario: str | None,
    overlap: int,
    fault_interval_s: float | None,
    busy_loops: int,
    steady_rate: float | None,
    system: str,
    broken_rules: str,
    like_kafka: bool,
    settings: dict[str, str],
    max_outage_s: float | None,
    seed: int,
    node_count: int,
    cluster: str,
    plan_file: str | None,
    workers: int | None,
    transactional_workers: int | None,
    pipelined_producers: int | None,
    rate: float,
    consumers: str,
    subscribe: bool,
    output: Path,
    list_faults: bool,
    **_application_options: object,
) -> None:
    """Inject faults under client load and check consistency.

    The brokers are real processes and the clients are real Kafka clients. The command has three modes.

    Test your application. With --run, the command starts three brokers and your service, crashes both, and checks that every input reaches
    the output. All options for your application need --run.

    \b
      raftkafka chaos --run ./service --input-topic orders --output-topic bills
      raftkafka chaos --config chaos.toml --seeds 3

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
    from jepsen_like.chaos.clients.worker import Consumers, WorkloadSettings
    from jepsen_like.chaos.run import ChaosError, InvalidOptions, Options, run_chaos
    from raftkafka.base.rules import UnknownRule, rules_named
    from raftkafka.cluster.faults.plans import DEFAULT_FAULTS, plan_length_s

    if list_faults:
        click.echo(fault_list())
        return
    check_application_options(click.get_current_context())
    script = fixed_plan(click.get_current_context())
    if steady_rate:
        _reject_with_steady_rate(click.get_current_context())
        workers = STEADY_PRODUCERS if workers is None else workers
    workers = (0 if cluster else 5) if workers is None else workers
    transactional_workers = (0 if cluster else 2) if transactional_workers is None else transactional_workers
    if pipelined_producers is None:
        pipelined_producers = PIPELINED_PRODUCERS if workers and not steady_rate else 0
    options = Options(
        time_s=time_s or (plan_length_s(script) + AFTER_THE_LAST_FAULT_S if script else 120.0),
        cluster=cluster,
        script=script,
        min_after_plan_s=AFTER_THE_LAST_FAULT_S if script and time_s is None else None,
        command=_command_line(click.get_current_context()),
        faults=faults if faults is not None else DEFAULT_FAULTS,
        fault_interval_s=fault_interval_s,
        overlap=overlap,
        busy_loops=busy_loops,
        system=system,
        broken_rules=broken_rules,
        like_kafka=like_kafka,
        settings=settings,
        max_outage_s=max_outage_s,
        seed=seed,
        node_count=node_count,
        workload=WorkloadSettings(
            workers=workers,
            transactional_workers=transactional_workers,
            pipelined_producers=pipelined_producers,
            operations_per_s=rate,
            steady_records_per_s=steady_rate or 0.0,
            consumers=Consumers.CLASSIC if subscribe else Consumers(consumers),
        ),
        directory=output,
    )
    options = with_plan_lines(click.get_current_context(), options)
    try:
        rules_named(broken_rules)
        if application is not None:
            sys.exit(run_application_tests(click.get_current_context(), options, _command_line))
        done = run_chaos(options)
    except (UnknownRule, InvalidOptions) as error:
        click.echo(str(error), err=True)
        sys.exit(BAD_INPUT)
    except ChaosError as error:
        click.echo(f"The result is unknown: {error}", err=True)
        sys.exit(UNKNOWN)
    except KeyboardInterrupt:
        click.echo("interrupted before there was anything to report. All processes have been stopped.", err=True)
        sys.exit(UNKNOWN)
    click.echo((done.directory / "report.txt").read_text(), nl=False)
    click.echo(f"\n{done.directory / 'report.html'}")
    sys.exit(done.exit_code)


def _reject_with_steady_rate(context: click.Context) -> None:
    """Raises a usage error for options that a steady load would ignore."""
    for name in ("rate", "consumers", "subscribe", "pipelined_producers"):
        if context.get_parameter_source(name) is not ParameterSource.DEFAULT:
            raise click.UsageError(f"--{name.replace('_', '-')} cannot be combined with --steady-rate, which chooses the clients.")
    if context.params["workers"] == 0:
        raise click.UsageError("--steady-rate needs at least one producer, but --workers is 0.")


def _command_line(context: click.Context) -> str:
    """Returns the command line that reproduces this run: every option that the user gave, and always the seed."""
    home = os.environ.get("RAFTKAFKA_HOME")
    words = [*([f"RAFTKAFKA_HOME={shlex.quote(home)}"] if home and context.params["cluster"] else []), own_name(), "chaos"]
    for parameter in context.command.params:
        name = parameter.name or ""
        value = context.params[name]
        if name == "seeds" or (name != "seed" and context.get_parameter_source(name) is not ParameterSource.COMMANDLINE):
            continue
        if isinstance(value, tuple):
            words += [f"{parameter.opts[0]} {shlex.quote(each)}" for each in value]
        elif isinstance(value, dict):
            words += [f"{parameter.opts[0]} {shlex.quote(f'{key}={each}')}" for key, each in value.items()]
        else:
            words += (
                [(parameter.opts if value else parameter.secondary_opts)[0]]
                if isinstance(value, bool)
                else [parameter.opts[0], shlex.quote(str(value))]
            )
    return " ".join(words)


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
