"""The entry point of `raftkafka`. The broker and the Kafka tools bypass click, because they must start quickly."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from raftkafka.operating_system import exit_on_windows

_KAFKA_CLUSTER_COMMANDS = frozenset({"cluster-id", "list-endpoints", "unregister"})
"""The subcommands of `raftkafka cluster` that belong to Apache Kafka's kafka-cluster. The others manage a local cluster."""


def main(arguments: Sequence[str] | None = None) -> None:
    """Runs a command and exits with 0 on success, 1 on failure, or 2 on a usage error. The Kafka tools use Apache Kafka's exit codes."""
    exit_on_windows()
    given = list(sys.argv[1:] if arguments is None else arguments)
    if given[:1] == ["broker"]:
        from raftkafka.cli.broker import run_broker_command

        sys.exit(run_broker_command(given[1:]))
    from raftkafka.tools.registry import SCRIPTS, TOOLS

    subcommand = SCRIPTS.get(given[0], given[0]) if given else ""
    if subcommand in TOOLS and (given[0] != "cluster" or _KAFKA_CLUSTER_COMMANDS.intersection(given[1:2])):
        from raftkafka.tools.run import run_program

        sys.exit(run_program(subcommand, given[1:]))
    from raftkafka.cli.commands import commands

    commands.main(given, prog_name="raftkafka")


if __name__ == "__main__":
    main()
