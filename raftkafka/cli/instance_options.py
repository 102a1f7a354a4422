"""The options of `raftkafka chaos --run` that say how instances are started and controlled, and the checks of their values."""

from __future__ import annotations

import itertools
import subprocess
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import click

from raftkafka.cli.chaos_sections import Section, option
from raftkafka.cluster.options.repeated_options import warn

if TYPE_CHECKING:
    from jepsen_like.application.processes.control import Controls

MAX_INSTANCES = 4
_CONTROL_COMMANDS = ("kill_command", "stop_command", "pause_command", "resume_command")
_PLAIN_COMMANDS = ("setup", "teardown", "verify")
"""These commands keep their braces, and read variables instead."""
_ENGINE_TIMEOUT_S = 60.0

OPTIONS = (
    option(
        "--instances",
        section=Section.APPLICATION,
        needs="--run",
        type=click.IntRange(1, MAX_INSTANCES),
        default=1,
        help="Run this many instances of the application.",
    ),
    option(
        "--crash/--no-crash",
        section=Section.RESULT,
        needs="--run",
        default=None,
        help="Whether the default faults kill, restart and pause the application. "
        "By default, they do if the run has --instances, an input or a container.",
    ),
    option(
        "--env",
        section=Section.APPLICATION,
        needs="--run",
        metavar="NAME=VALUE",
        multiple=True,
        help="Set a variable for all commands. The value may contain {bootstrap}, {broker}, {instance}, {port}, {port:NAME}, "
        "{dir}, {scratch}, {shared_port} and {shared_port:NAME}. Repeat the option for more.",
    ),
    option(
        "--setup",
        section=Section.APPLICATION,
        needs="--run",
        metavar="COMMAND",
        help="Run this before the application, for example to start its database. What it starts runs until the end.",
    ),
    option(
        "--teardown",
        section=Section.APPLICATION,
        needs="--run",
        metavar="COMMAND",
        help="Run this at the end, even after an error or Ctrl-C.",
    ),
    option(
        "--container",
        section=Section.CONTAINER,
        needs="--run",
        metavar="NAME",
        help="The name of the container that --run starts. The run kills, pauses and stops it. It may contain {instance}.",
    ),
    option(
        "--container-engine",
        section=Section.CONTAINER,
        needs="--container",
        type=click.Choice(["docker", "podman"]),
        help="The program that runs the container. Default: the one that the --run command names, or else the one that is installed.",
    ),
    option(
        "--kill-command",
        section=Section.CONTAINER,
        needs="--run",
        metavar="COMMAND",
        help="Kill an instance with this command instead of SIGKILL.",
    ),
    option(
        "--stop-command",
        section=Section.CONTAINER,
        needs="--run",
        metavar="COMMAND",
        help="Shut an instance down with this command instead of SIGTERM.",
    ),
    option(
        "--pause-command",
        section=Section.CONTAINER,
        needs="--run",
        metavar="COMMAND",
        help="Pause an instance with this command instead of SIGSTOP.",
    ),
    option(
        "--resume-command",
        section=Section.CONTAINER,
        needs="--run",
        metavar="COMMAND",
        help="Resume an instance with this command instead of SIGCONT.",
    ),
)


def variables_of(values: Mapping[str, Any]) -> dict[str, str]:
    """Returns the variables of `--env`, whose values still have their placeholders. Raises a usage error."""
    variables: dict[str, str] = {}
    for pair in values["env"]:
        name, equals, value = pair.partition("=")
        if not equals or name.split() != [name] or "\0" in pair:
            # The value is left out, because it may be a password.
            raise click.UsageError(f"--env needs NAME=VALUE, with no spaces in the name, but {name[:80]!r} does not begin such a pair.")
        if variables.get(name, value) != value:
            warn(f"--env sets {name!r} several times. Only the last value is used.")
        _warn_of_near_misses(value, where=f"--env {name!r}", has_jobs=values["jobs"] is not None)
        variables[name] = value
    return variables


def controls_of(values: Mapping[str, Any]) -> Controls:
    """Returns how instances are killed, stopped and paused. Raises a usage error."""
    from jepsen_like.application.processes.control import ControlCommands, Controls

    commands = ControlCommands(
        kill=values["kill_command"], stop=values["stop_command"], pause=values["pause_command"], resume=values["resume_command"]
    )
    if values["container"] is None:
        if (commands.pause is None) != (commands.resume is None):
            raise click.UsageError("--pause-command and --resume-command need each other.")
        controls = Controls(commands=commands)
    else:
        controls = Controls(commands=commands, container=values["container"], engine=_engine(values))
        _check_containers(values["container"], engine=controls.engine, instance_count=values["instances"], job_count=values["jobs"])
    _warn_of_placeholders_in_commands(values, is_run_expanded=not controls.are_signals)
    return controls


def _engine(values: Mapping[str, Any]) -> str:
    from jepsen_like.application.processes.container import engine_for

    engine: str | None = values["container_engine"] or engine_for(values["application"])
    if engine is None:
        raise click.UsageError("--container needs docker or podman, but neither is on the PATH. For another engine, use --kill-command.")
    return engine


def _check_containers(template: str, *, engine: str, instance_count: int, job_count: int | None) -> None:
    """Raises a usage error unless each instance has a valid name of its own, which no running container has."""
    from jepsen_like.application.processes.container import Container, is_valid_name

    if instance_count > 1 and "{instance}" not in template:
        raise click.UsageError("--container must contain {instance}, because each of the --instances needs a container of its own.")
    if job_count is None and "{job}" in template:
        raise click.UsageError("--container contains {job}, which needs --jobs. For a single cluster, pass --jobs 1.")
    job_numbers = range(1, (job_count or 1) + 1)
    if len(job_numbers) > 1 and "{job}" not in template:
        raise click.UsageError("--container must contain {job}, because each of the --jobs needs containers of its own.")
    for job, instance in itertools.product(job_numbers, range(1, instance_count + 1)):
        name = template.replace("{instance}", str(instance)).replace("{job}", str(job))
        if not is_valid_name(name):
            raise click.UsageError(
                f"--container: {template[:200]!r} is no container name. "
                f"It may have letters, digits, '_', '.', '-', {{instance}} and {{job}}."
            )
        probe = Container(name=name, engine=engine).is_running_command()
        try:
            is_running = subprocess.run(probe, shell=True, stdin=subprocess.DEVNULL, timeout=_ENGINE_TIMEOUT_S, check=False).returncode == 0
        except subprocess.TimeoutExpired:
            raise click.UsageError(f"--container: {engine} did not respond within {_ENGINE_TIMEOUT_S:.0f} s.") from None
        if is_running:
            raise click.UsageError(
                f"--container: {name} is already running, and the run would kill it. Choose another name, or run `{engine} stop {name}`."
            )


def _warn_of_placeholders_in_commands(values: Mapping[str, Any], *, is_run_expanded: bool) -> None:
    from jepsen_like.application.processes.placeholders import placeholders_in

    commands = {f"--{name.replace('_', '-')}": values[name] for name in (*_CONTROL_COMMANDS, *_PLAIN_COMMANDS) if values[name]}
    commands["--run"] = values["application"]
    for name, command in commands.items():
        is_expanded = is_run_expanded if name == "--run" else name.endswith("-command")
        if is_expanded:
            _warn_of_near_misses(command, where=name, has_jobs=values["jobs"] is not None)
        elif found := placeholders_in(command):
            warn(f"{name} contains {found[0]}, which is not replaced there. For its value, pass --env NAME={found[0]} and write $NAME.")


def _warn_of_near_misses(text: str, *, where: str, has_jobs: bool) -> None:
    from jepsen_like.application.processes.placeholders import JOB, near_misses, placeholders_in

    if JOB in placeholders_in(text) and not has_jobs:
        warn(f"{where} contains {JOB}, which stays as it is without --jobs. For a single cluster, pass --jobs 1.")
    for written, placeholder in near_misses(text).items():
        warn(f"{where} contains {written}, which is no placeholder and stays as it is. Did you mean {placeholder}?")
