"""`raftkafka broker CONFIG.properties [--override key=value]...`: runs one node until it receives a signal to stop.

Invariant: this module imports only what a broker needs, and as late as possible, so that a node starts quickly.
"""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Sequence

USAGE = """\
Usage: raftkafka broker CONFIG.properties [--override KEY=VALUE]...

  Runs a node with the configs in a server.properties file (examples: {examples}).
  Variables such as KAFKA_NUM_PARTITIONS=3 override the file, and --override overrides both.
  Format the data directory first: raftkafka storage format --config CONFIG.properties
  The node logs to stderr. SIGTERM shuts it down gracefully.
"""


CONTROL_SOCKET_OPTION = "--leash="
LISTEN_OPTION = "--listen-fd="
"""`raftkafka cluster` passes each listening socket that it has reserved for the node this way."""
LOG_FILE_OPTION = "--log-file="
"""A command that redirects the node's output to a file names that file this way, so that the node rotates it."""
LAB_OPTION = "--lab-solutions="
"""`raftkafka lab cluster` passes a file with students' code this way. It is not a config, so that no config can make a node run code."""


class UsageError(Exception):
    """The command line is invalid. The message says why."""


def run_broker_command(arguments: Sequence[str]) -> int:
    """Runs the command and returns its exit code: 0 after a graceful shutdown, 1 on failure, 2 on a usage error."""
    if any(argument in ("-h", "--help") for argument in arguments):
        print(_usage(), end="")
        return 0
    control_fd: int | None = None
    if arguments and arguments[-1].startswith(CONTROL_SOCKET_OPTION):  # `raftkafka.testing` passes its control socket this way
        control_fd, arguments = int(arguments[-1].removeprefix(CONTROL_SOCKET_OPTION)), arguments[:-1]
    lab_files = [argument.removeprefix(LAB_OPTION) for argument in arguments if argument.startswith(LAB_OPTION)]
    listen_fds = [int(argument.removeprefix(LISTEN_OPTION)) for argument in arguments if argument.startswith(LISTEN_OPTION)]
    log_files = [argument.removeprefix(LOG_FILE_OPTION) for argument in arguments if argument.startswith(LOG_FILE_OPTION)]
    internal_options = (LAB_OPTION, LISTEN_OPTION, LOG_FILE_OPTION)
    try:
        path, overrides = parse_arguments([argument for argument in arguments if not argument.startswith(internal_options)])
    except UsageError as error:
        print(f"{_usage()}\nError: {error}", file=sys.stderr)
        return 2
    gc.disable()  # Imports create few cycles. The server tunes the collector after startup.
    from raftkafka.broker.config.loader import ConfigError, load_config

    try:
        config = load_config(path, overrides=overrides, environ=os.environ)
    except ConfigError as error:
        print(error, file=sys.stderr)
        return 1
    if lab_files:
        from raftkafka.teaching.labs.real_nodes import with_solutions

        try:
            config = with_solutions(config, lab_files[-1])
        except ValueError as error:
            print(error, file=sys.stderr)
            return 1
    from raftkafka.server.main import run_broker

    gc.freeze()  # Otherwise the first collections would scan every imported object.
    gc.enable()
    return run_broker(config, control_socket=control_fd, listen_fds=listen_fds, log_file=log_files[-1] if log_files else None)


def _usage() -> str:
    from raftkafka.base.advice import examples

    return USAGE.format(examples=examples())


def parse_arguments(arguments: Sequence[str]) -> tuple[str, list[str]]:
    """Returns the path of the properties file and the config overrides."""
    paths: list[str] = []
    overrides: list[str] = []
    rest = iter(arguments)
    for argument in rest:
        option, equals, value = argument.partition("=")
        if option == "--override":
            chosen = value if equals else next(rest, "")
            if not chosen:
                raise UsageError("--override needs KEY=VALUE after it.")
            overrides.append(chosen)
        elif argument.startswith("-"):
            raise UsageError(f"unknown option {option}.")
        else:
            paths.append(argument)
    if len(paths) != 1:
        raise UsageError("a properties file is required." if not paths else f"expected one properties file, got {len(paths)}.")
    return paths[0], overrides
