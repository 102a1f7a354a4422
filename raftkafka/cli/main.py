"""The entry point of `raftkafka`. The broker and the Kafka tools bypass click, because they must start quickly."""

from __future__ import annotations

import sys
from collections.abc import Sequence

_INTERRUPTED = 130


def main(arguments: Sequence[str] | None = None) -> None:
    """Runs a command and exits with 0 on success, 1 on failure, or 2 on a usage error. The Kafka tools use Apache Kafka's exit codes."""
    try:
        _dispatch(list(sys.argv[1:] if arguments is None else arguments))
    except KeyboardInterrupt:  # It arrived before a command was ready to handle it.
        sys.exit(_INTERRUPTED)


def _dispatch(given: list[str]) -> None:
    from raftkafka.operating_system import exit_on_windows

    exit_on_windows()
    if given[:1] == ["broker"]:
        from raftkafka.cli.broker import run_broker_command

        sys.exit(run_broker_command(given[1:]))
    from raftkafka.tools.registry import CLUSTER_COMMANDS, SCRIPTS, TOOLS

    subcommand = SCRIPTS.get(given[0], given[0]) if given else ""
    if subcommand in TOOLS and (given[0] != "cluster" or CLUSTER_COMMANDS.keys() & given[1:2]):
        from raftkafka.tools.run import run_program

        sys.exit(run_program(subcommand, given[1:]))
    import io
    import signal

    from raftkafka.cli.interrupts import on_interrupt

    with on_interrupt(signal.SIG_DFL):  # Python may report an exception in an import as another error, or print and ignore it.
        from raftkafka.cli.commands import commands

    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        sys.stdout.reconfigure(errors="backslashreplace")  # The output may name a folder that the locale cannot encode.
    commands.main(given, prog_name="raftkafka")


if __name__ == "__main__":
    main()
