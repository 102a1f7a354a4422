"""The options of `raftkafka chaos` that test a user's application, and the checks that they fit together."""

from __future__ import annotations

import math
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click
from click.core import ParameterSource

from raftkafka.cli import instance_options
from raftkafka.cli.config_file import load_config, with_tables_of_file
from raftkafka.cli.input_options import INPUT_NEEDS, INPUT_OPTIONS, INPUTS, check_input_options, input_of
from raftkafka.cli.output_options import OUTPUT_NEEDS, OUTPUT_OPTIONS, outputs_of

if TYPE_CHECKING:
    from jepsen_like.application.settings import Application

F = TypeVar("F", bound=Callable[..., Any])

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
_GENERAL = (
    "verify",
    "fail_on",
    "allow",
    "topics",
    "start_timeout",
    "outage",
    "data_loss",
    "racks",
    "catch_up",
    "seeds",
    "advertise",
    "port",
)
_CRASH_BY_DEFAULT = ("instances", "container", "kill_command", *INPUTS)
_NEEDS = {
    **instance_options.NEEDS,
    **dict.fromkeys(_GENERAL, ("application",)),
    **INPUT_NEEDS,
    **OUTPUT_NEEDS,
    "verify_while_running": ("verify",),
}
"""Each of these options needs one of the others."""

_OPTIONS = (
    click.option(
        "--run",
        "application",
        metavar="COMMAND",
        help="The shell command that starts your application. It gets the brokers' addresses in KAFKA_BOOTSTRAP_SERVERS.",
    ),
    click.option(
        "--config",
        type=click.Path(path_type=Path),
        metavar="FILE",
        is_eager=True,
        callback=load_config,
        help="Read options from this TOML file. Its commands run in its directory.",
    ),
    *INPUT_OPTIONS,
    *OUTPUT_OPTIONS,
    *instance_options.OPTIONS,
    click.option(
        "--topics", metavar="TOPIC", multiple=True, help="Create this topic before the application starts. Repeat the option for more."
    ),
    click.option(
        "--verify",
        metavar="COMMAND",
        help="Run this check on the healed cluster. It must exit with 0. RAFTKAFKA_ACCEPTED names a file with the inputs.",
    ),
    click.option("--verify-while-running", is_flag=True, help="Run the --verify command before the application is stopped."),
    click.option(
        "--fail-on",
        type=click.Choice(["error", "warning"]),
        default="error",
        show_default=True,
        help="The least severe kind of finding that fails the run.",
    ),
    click.option(
        "--allow",
        metavar="FINDING[:CLIENT]",
        multiple=True,
        help="Accept this finding, for all clients or for one client id. Repeat the option for more.",
    ),
    click.option(
        "--start-timeout",
        type=click.FloatRange(1, 3_600),
        metavar="SECONDS",
        help="The longest wait for the application's first request. Default: 120.",
    ),
    click.option(
        "--outage",
        type=click.FloatRange(0, 3_600),
        metavar="SECONDS",
        help="How long the default faults reject the writes to a topic before a crash. 0 omits this fault. "
        "Default: 15, 35, 65 or 130, depending on the seed.",
    ),
    click.option(
        "--data-loss",
        is_flag=True,
        help="Add an unclean election to the default faults. It drops acknowledged records. "
        "Only a consumer that compares leader epochs reads all the records that replace them.",
    ),
    click.option(
        "--racks",
        metavar="A,B,...",
        help="The racks that the nodes get in turn. RAFTKAFKA_RACK names one of them for each instance. Default: a,b,c.",
    ),
    click.option(
        "--catch-up",
        type=click.FloatRange(1, 3_600),
        metavar="SECONDS",
        help="The longest wait for the application after the last fault. "
        "Default: until it has made no progress for 60 s, or for longer if it was measured to be slow.",
    ),
    click.option(
        "--seeds",
        type=click.IntRange(1, 1_000),
        default=1,
        metavar="COUNT",
        help="Repeat the run with this many seeds, starting at --seed.",
    ),
    click.option("--advertise", metavar="HOST", help="The address at which an application in a container reaches the brokers."),
    click.option(
        "--port",
        type=click.IntRange(1, 65_499),
        help="The first of the ports on which the brokers listen for the application. Each instance gets one port on each node.",
    ),
)


def application_options(command: F) -> F:
    """Adds the options to the command."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


def given_options(context: click.Context) -> set[str]:
    """Returns the names of the options that the command line or the file has."""
    return {name for name in context.params if context.get_parameter_source(name) is not ParameterSource.DEFAULT}


def check_application_options(context: click.Context) -> None:
    """Raises a usage error for an option that the run would ignore."""
    given = given_options(context)
    names = {option.name: option.opts[0] for option in context.command.params}
    for name, needed in _NEEDS.items():
        if name in given and given.isdisjoint(needed):
            raise click.UsageError(f"{names[name]} needs {' or '.join(names[other] for other in needed)}.")
    if "application" not in given:
        return
    for name in ("application", "verify", *instance_options.COMMANDS):
        if name in given and not context.params[name].strip():
            raise click.UsageError(f"{names[name]} needs a command, but it is empty.")
    for name in sorted(given.intersection(_FOR_BUILT_IN_CLIENTS)):
        raise click.UsageError(f"{names[name]} cannot be combined with --run, which starts no built-in clients or load.")
    check_input_options(context.params, given)
    on_command_line = {name for name in given if context.get_parameter_source(name) is ParameterSource.COMMANDLINE}
    for name in sorted(given.intersection(_FAULT_CHOICES)):
        if "outage" in given:
            raise click.UsageError(f"--outage is one of the default faults, so it cannot be combined with {names[name]}.")
        # The faults of the command line replace those of the file, so that a run can be repeated with its plan.
        is_replaced = name in on_command_line and "data_loss" not in on_command_line
        if context.params["data_loss"] and not is_replaced:
            raise click.UsageError(f"--data-loss is one of the default faults, so it cannot be combined with {names[name]}.")
    for name in ("start_timeout", "outage", "catch_up"):
        if name in given and math.isnan(context.params[name]):
            raise click.UsageError(f"{names[name]} needs a number.")
    if context.params["cluster"] or context.params["system"] != "raftkafka":
        raise click.UsageError(
            "--run needs its own raftkafka brokers to record the clients, so it cannot be combined with --name or --system."
        )


def application_of(context: click.Context) -> Application:
    """Returns the settings of a run, and reads its input file. Raises a usage error."""
    from jepsen_like.application.settings import Application
    from jepsen_like.application.thresholds import START_TIMEOUT_S
    from raftkafka.cluster.advertising import checked_host
    from raftkafka.cluster.layout import ClusterError

    values = with_tables_of_file(context)
    given = given_options(context)
    may_crash = not given.isdisjoint(_CRASH_BY_DEFAULT) if values["crash"] is None else values["crash"]
    if values["outage"] and not may_crash:
        raise click.UsageError("--outage ends in a crash, so it needs an input or --instances, and cannot be combined with --no-crash.")
    _check_topics(values)
    try:
        host = None if values["advertise"] is None else checked_host(values["advertise"])
    except ClusterError as error:
        raise click.UsageError(f"--advertise: {error}") from None
    return Application(
        command=values["application"],
        directory=values["config"] and values["config"].absolute().parent,
        variables=instance_options.variables_of(values),
        controls=instance_options.controls_of(values),
        setup=values["setup"],
        teardown=values["teardown"],
        verify=values["verify"],
        verifies_while_running=values["verify_while_running"],
        fails_on_warnings=values["fail_on"] == "warning",
        allowed=[_allowance(text) for text in values["allow"]],
        has_own_faults=not given.isdisjoint(_FAULT_CHOICES),
        instances=values["instances"],
        may_crash=may_crash,
        may_lose_data=values["data_loss"],
        racks=_racks(values),
        topics=values["topics"],
        input=input_of(values),
        outputs=outputs_of(values),
        start_timeout_s=values["start_timeout"] or START_TIMEOUT_S,
        outage_s=values["outage"],
        catch_up_s=values["catch_up"],
        advertised_host=host,
        first_port=values["port"],
    )


def _racks(values: dict[str, Any]) -> tuple[str, ...]:
    from raftkafka.cluster.layout import ClusterError
    from raftkafka.cluster.racks import RACK_KEY, checked_racks
    from raftkafka.faults.parser import ZONES

    if values["racks"] is None:
        return (values["settings"][RACK_KEY],) if RACK_KEY in values["settings"] else ZONES
    try:
        return checked_racks(values["racks"], values["settings"])
    except ClusterError as error:
        raise click.UsageError(f"--racks: {error}") from None


def _check_topics(values: dict[str, Any]) -> None:
    from raftkafka.base.errors import ApiError
    from raftkafka.base.ids import INTERNAL_TOPICS
    from raftkafka.controller.topics.creation import validate_topic_name

    named = [("--input-topic", values["input_topic"])]
    named += (("--output-topic", topic) for topic in values["output_topic"])
    named += (("--topics", topic) for topic in values["topics"])
    for option, topic in named:
        try:
            if topic is not None:
                validate_topic_name(topic)
        except ApiError as error:
            raise click.UsageError(f"{option}: {error.message[:400]}.") from None
        if topic in INTERNAL_TOPICS:
            raise click.UsageError(f"{option}: {topic} is an internal topic.")


def _allowance(text: str) -> tuple[str, str | None]:
    from jepsen_like.application.kinds import NAMES
    from raftkafka.faults.kinds import suggestion

    name, colon, client_id = text.partition(":")
    if name not in NAMES:
        raise click.UsageError(f"--allow: there is no finding {name[:200]!r}. {suggestion(name[:200], NAMES)}They are: {', '.join(NAMES)}.")
    return name, client_id if colon else None
