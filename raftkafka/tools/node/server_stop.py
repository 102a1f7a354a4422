"""kafka-server-stop: sends SIGTERM to the current user's nodes on this machine, either all of them or the selected ones.

The tool signals only processes with the command line of a raftkafka node: `raftkafka broker ...` or `kafka-server-start ...`.

Sources: kafka-server-stop.sh of Apache Kafka 4.3.1: SIGTERM, `--process-role` and `--node-id`, "No kafka server to stop".
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Sequence
from pathlib import Path

import attrs
import psutil

from raftkafka.base.java_properties import read_properties_text
from raftkafka.base.text_files import UnreadableText
from raftkafka.tools.command_line.options import OptionParser, value
from raftkafka.tools.errors import ToolError

PARSER = OptionParser(
    script="kafka-server-stop",
    summary="Gracefully shut down (SIGTERM) your nodes on this machine, either all of them or the selected ones.",
    examples=("kafka-server-stop.sh", "kafka-server-stop.sh --node-id 1"),
    options=(
        value("node-id", "Stop only the node with this id.", argument="id"),
        value("process-role", "Stop only the nodes with exactly these roles.", argument="controller|broker"),
    ),
    help_when_empty=False,
)
_NODE_COMMANDS = ("broker", "server-start", "kafka-server-start")


@attrs.frozen(kw_only=True)
class RunningNode:
    """A node process. `node_id` and `roles` are empty if its properties file lacks them or cannot be read."""

    pid: int
    node_id: str
    roles: str


def main(arguments: Sequence[str]) -> int:
    """Runs the tool, which fails with exit code 1 if no node matches."""
    options = PARSER.parse(arguments)
    node_id, roles = options.text("node-id"), options.text("process-role")
    chosen = [
        node
        for node in running_nodes()
        if (node_id is None or node.node_id == node_id) and (roles is None or _same_roles(node.roles, roles))
    ]
    if not chosen:
        wanted = "" if node_id is None and roles is None else " with the given node id or process role"
        raise ToolError(f"No kafka server to stop{wanted}")
    for node in chosen:
        os.kill(node.pid, signal.SIGTERM)
    return 0


def running_nodes() -> list[RunningNode]:
    """Returns the running nodes of the current user."""
    nodes = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):  # the process has exited, or the system hides it
            if process.pid != os.getpid() and process.uids().real == os.getuid() and (arguments := _node_arguments(process.cmdline())):
                nodes.append(_described(process, arguments))
    return nodes


def _node_arguments(command: Sequence[str]) -> list[str]:
    """Returns the arguments of a command that runs a node, or an empty list for any other command."""
    for index, word in enumerate(command[:-1]):
        if (word == "raftkafka.cli.main" or word.endswith("/raftkafka")) and command[index + 1] in _NODE_COMMANDS:
            return [argument for argument in command[index + 2 :] if argument]
    return []


def _described(process: psutil.Process, arguments: Sequence[str]) -> RunningNode:
    from raftkafka.broker.config.properties import PropertiesError, parse_properties

    settings: dict[str, str] = {}
    pending = list(reversed(arguments))
    while pending:
        argument = pending.pop()
        if argument == "--override" and pending:
            argument = f"--override={pending.pop()}"
        if argument.startswith("--override="):
            key, _, text = argument.removeprefix("--override=").partition("=")
            settings[key] = text
        elif not argument.startswith("-"):
            try:
                path = Path(argument) if os.path.isabs(argument) else Path(process.cwd(), argument)
                found = parse_properties(read_properties_text(path), source=argument)
            except (OSError, psutil.Error, UnreadableText, PropertiesError):
                continue
            settings = {entry.key: entry.value for entry in found} | settings
    node_id = settings.get("node.id", settings.get("broker.id", ""))
    return RunningNode(pid=process.pid, node_id=node_id, roles=settings.get("process.roles", ""))


def _same_roles(has: str, wanted: str) -> bool:
    return {each.strip() for each in has.split(",")} == {each.strip() for each in wanted.split(",")}
