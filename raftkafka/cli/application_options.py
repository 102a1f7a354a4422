"""The options of `raftkafka chaos` that test a user's application, and the checks that they fit together."""

from __future__ import annotations

import math
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click
from click.core import ParameterSource

from raftkafka.cli import instance_options
from raftkafka.cli.config_file import load_config
from raftkafka.cli.input_options import INPUT_NEEDS, INPUT_OPTIONS, INPUTS, check_input_options, input_of

if TYPE_CHECKING:
    from jepsen_like.application.settings import Application, Output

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
_OUTPUTS = ("output_topic", "output_command")
_GENERAL = ("verify", "fail_on", "allow", "topics", "catch_up", "seeds", "advertise", "port")
_CRASH_BY_DEFAULT = ("instances", "container", "kill_command", *INPUTS)
_NEEDS = {
    **instance_options.NEEDS,
    **dict.fromkeys(_GENERAL, ("application",)),
    **INPUT_NEEDS,
    **dict.fromkeys(_OUTPUTS, INPUTS),
    **dict.fromkeys(("guarantee", "ordered"), _OUTPUTS),
}
"""Each of these options needs one of the others."""

_OPTIONS = (
    click.option(
        "--run",
        "application",
        metavar="COMMAND",
        help="Run this shell command under faults instead of the built-in clients, and check it by what the brokers observe. "
        "It gets the brokers' addresses in KAFKA_BOOTSTRAP_SERVERS.",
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
    click.option("--output-topic", metavar="TOPIC", help="Look for the id of each input in this topic."),
    click.option("--output-command", metavar="COMMAND", help="Look for the ids in what this command prints, one line for each record."),
    click.option(
        "--guarantee",
        type=click.Choice(["at-least-once", "at-most-once", "exactly-once"]),
        default="at-least-once",
        show_default=True,
        help="How often each input must be in the output.",
    ),
    click.option("--ordered", is_flag=True, help="The output must keep the order of each key's inputs."),
    *instance_options.OPTIONS,
    click.option("--topics", metavar="TOPIC", multiple=True, help="With --run: create this topic first. Repeat the option for more."),
    click.option("--verify", metavar="COMMAND", help="With --run: run this check on the healed cluster. It must exit with 0."),
    click.option("--fail-on", type=click.Choice(["error", "warning"]), default="error", help="With --run: the findings that fail the run."),
    click.option(
        "--allow",
        metavar="FINDING[:CLIENT]",
        multiple=True,
        help="With --run: do not fail for this finding, of all clients or of one client id. Repeat the option for more.",
    ),
    click.option(
        "--catch-up",
        type=click.FloatRange(1, 3_600),
        default=60.0,
        metavar="SECONDS",
        show_default=True,
        help="With --run: the longest wait for the application after the last fault.",
    ),
    click.option(
        "--seeds", type=click.IntRange(1, 1_000), default=1, metavar="COUNT", help="With --run: run this many seeds from --seed on."
    ),
    click.option("--advertise", metavar="HOST", help="With --run: the address at which an application in a container reaches the brokers."),
    click.option(
        "--port", type=click.IntRange(1, 65_499), help="With --run: the first of the application's ports, one for each node and instance."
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
    given, names = given_options(context), {each.name: each.opts[0] for each in context.command.params}
    for name, needed in _NEEDS.items():
        if name in given and given.isdisjoint(needed):
            raise click.UsageError(f"{names[name]} needs {' or '.join(names[each] for each in needed)}.")
    if "application" not in given:
        return
    for name in ("application", "verify", "output_command", *instance_options.COMMANDS):
        if name in given and not context.params[name].strip():
            raise click.UsageError(f"{names[name]} needs a command, but it is empty.")
    for name in sorted(given.intersection(_FOR_BUILT_IN_CLIENTS)):
        raise click.UsageError(f"{names[name]} cannot be combined with --run, which starts no built-in clients or load.")
    check_input_options(context.params, given)
    for one, other in (_OUTPUTS,):
        if one in given and other in given:
            raise click.UsageError(f"{names[one]} cannot be combined with {names[other]}. Choose one of them.")
    for name in ("catch_up",):
        if name in given and math.isnan(context.params[name]):
            raise click.UsageError(f"{names[name]} needs a number.")
    if context.params["cluster"] or context.params["system"] != "raftkafka":
        raise click.UsageError(
            "--run needs its own raftkafka brokers to record the clients, so it cannot be combined with --name or --system."
        )


def application_of(context: click.Context) -> Application:
    """Returns the settings of a run, and reads its input file. Raises a usage error."""
    from jepsen_like.application.settings import Application
    from raftkafka.cluster.advertising import checked_host
    from raftkafka.cluster.layout import ClusterError

    values, given = context.params, given_options(context)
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
        fails_on_warnings=values["fail_on"] == "warning",
        allowed=[_allowance(each) for each in values["allow"]],
        has_own_faults=not given.isdisjoint(_FAULT_CHOICES),
        instances=values["instances"],
        may_crash=not given.isdisjoint(_CRASH_BY_DEFAULT) if values["crash"] is None else values["crash"],
        topics=values["topics"],
        input=input_of(values),
        output=_output(values),
        catch_up_s=values["catch_up"],
        advertised_host=host,
        first_port=values["port"],
    )


def _check_topics(values: dict[str, Any]) -> None:
    from raftkafka.base.errors import ApiError
    from raftkafka.base.ids import INTERNAL_TOPICS
    from raftkafka.controller.topics.creation import validate_topic_name

    named = [("--input-topic", values["input_topic"]), ("--output-topic", values["output_topic"])]
    for option, topic in [*named, *(("--topics", each) for each in values["topics"])]:
        try:
            if topic is not None:
                validate_topic_name(topic)
        except ApiError as error:
            raise click.UsageError(f"{option}: {error.message[:400]}.") from None
        if topic in INTERNAL_TOPICS:
            raise click.UsageError(f"{option}: {topic} is an internal topic.")
    if values["output_topic"] is not None and values["output_topic"] == values["input_topic"]:
        raise click.UsageError("the output topic must differ from the input topic.")


def _allowance(text: str) -> tuple[str, str | None]:
    from jepsen_like.application.kinds import NAMES
    from raftkafka.faults.kinds import suggestion

    name, colon, client_id = text.partition(":")
    if name not in NAMES:
        raise click.UsageError(f"--allow: there is no finding {name[:200]!r}. {suggestion(name[:200], NAMES)}They are: {', '.join(NAMES)}.")
    return name, client_id if colon else None


def _output(values: dict[str, Any]) -> Output | None:
    from jepsen_like.application.settings import Guarantee, Output

    if values["output_topic"] is None and values["output_command"] is None:
        return None
    return Output(
        topic=values["output_topic"],
        command=values["output_command"],
        guarantee=Guarantee(values["guarantee"]),
        is_ordered=values["ordered"],
    )
