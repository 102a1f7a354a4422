"""Generates the lists of public interfaces in docs/reference/compatibility.md from the code.

Run this module with `python -m` to print them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import attrs
import click

import jepsen_like.checker
import raftkafka.testing
from raftkafka.cli.commands import commands
from raftkafka.cluster.view import ClusterView, PartitionView, QuorumView, is_in_json
from raftkafka.protocol.messages import balance_cluster
from raftkafka.protocol.schema import field_specs
from raftkafka.testing import Cluster, plugin
from raftkafka.tools.registry import SCRIPTS

MAKEFILE = Path(__file__).parents[2] / "Makefile"
INTERNAL_MAKE_VARIABLES = {
    "BY_FILE",
    "CLUSTER",
    "COMPUTING",
    "FAST",
    "HALF",
    "MAKE",
    "MAKEFILE_LIST",
    "NAMED",
    "NEED_NODE",
    "PY",
    "PYTEST",
    "RUN",
    "SIM_CHOICE",
    "SIM_SEED",
    "VENV",
    "WSL_DISTRO_NAME",
    "WSL_INTEROP",
}
ALIASES = {
    "Purpose": "InjectedFault",
    "answer_late": "delay_responses",
    "cut": "isolate",
    "lead": "elect_leader",
    "lose_answer": "drop_response",
    "refuse": "inject_error",
    "wait_until_well": "wait_until_healthy",
    "write_film": "write_trace",
}
"""The names of `raftkafka.testing` in release 0.2.0, and their current names. tests/testing/test_aliases.py tests them."""
FIXTURES = sorted(name for name in vars(plugin) if name.startswith(("kafka", "secure_kafka")))
JSON_OF = {
    "cluster status --json": (("cluster", "well", "view"), ClusterView, QuorumView, PartitionView),
    "cluster list --json": (("bootstrap", "home", "name", "nodes", "running"),),
    "balance --json": (
        ("served",),
        balance_cluster.BalanceClusterResponse,
        balance_cluster.BalanceClusterBroker,
        balance_cluster.BalanceClusterMove,
        balance_cluster.BalanceClusterPartition,
        balance_cluster.BalanceClusterRecentMove,
    ),
}


def interfaces_markdown() -> str:
    """Returns the lists as Markdown."""
    text = re.sub(r"(?m)^#.*$", "", MAKEFILE.read_text())
    targets = re.findall(r"(?m)^([a-z][a-z-]*):.*## ", text)
    variables = set(re.findall(r"\$\(([A-Z_]+)\)", text)) | set(
        re.findall(r"\$\(call (?:option|flag|lenient_flag|setting),([A-Z_]+)", text)
    )
    variables = variables - INTERNAL_MAKE_VARIABLES | set(re.findall(r"\$\(call shell_option,([A-Z_]+)", text))
    lines = [
        "### `make`",
        "",
        f"Targets: {_listed(sorted(set(targets)))}.",
        "",
        f"Variables: {_listed(sorted(variables))}.",
        "",
        "### `raftkafka`",
        "",
        "| command | arguments and options |",
        "| --- | --- |",
        *(f"| `{name}` | {_listed(options)} |" for name, options in _commands(commands, "")),
        "",
        f"Apache Kafka's tools, with its options and exit codes: {_listed(sorted(SCRIPTS))}.",
        "",
        "### Fields of `--json`",
        "",
        "| command | fields |",
        "| --- | --- |",
        *(f"| `{command}` | {_listed(_fields(*classes))} |" for command, classes in JSON_OF.items()),
        "",
        "### Python",
        "",
        "The following commands and Python names keep working in later versions:",
        "",
        "- The command `python -m jepsen_like`, and the function `jepsen_like.history.read_history`.",
        f"- These names in `jepsen_like.checker`: {_listed(jepsen_like.checker.__all__)}.",
        f"- These names in `raftkafka.testing`: {_listed(_current(raftkafka.testing.__all__))}.",
        f"- These methods and properties of `Cluster`: {_listed(_current(_public_methods(Cluster)))}.",
        f"- These fixtures of the pytest plugin: {_listed(FIXTURES)}.",
        "",
        "These names from 0.2.0 still work as aliases, with their original keyword arguments: "
        + ", ".join(
            f"`{name}` (now `{ALIASES[name]}`)" for name in (*raftkafka.testing.__all__, *_public_methods(Cluster)) if name in ALIASES
        )
        + ".",
    ]
    return "\n".join(lines)


def _commands(command: click.Command, path: str) -> Iterator[tuple[str, list[str]]]:
    if isinstance(command, click.Group):
        for name in sorted(command.commands):
            yield from _commands(command.commands[name], f"{path} {name}".strip())
    else:
        shown = [param for param in command.params if not getattr(param, "hidden", False)]
        names = [name for param in shown for name in _names_of(param)]
        yield path, sorted(names)


def _names_of(param: click.Parameter) -> list[str]:
    return [name for name in param.opts if name.startswith("--")] if isinstance(param, click.Option) else [(param.name or "").upper()]


def _current(names: list[str]) -> list[str]:
    return [name for name in names if name not in ALIASES]


def _public_methods(cls: type) -> list[str]:
    return sorted(name for name in vars(cls) if not name.startswith("_"))


def _fields(top: tuple[str, ...], *classes: type) -> list[str]:
    """Returns the sorted field names. A message class becomes an attrs class only on first instantiation, so `field_specs`
    is the fallback.
    """
    names = {name for cls in classes for name in (_json_fields(cls) if attrs.has(cls) else field_specs(cls))}
    return sorted({*top, *names} - {"translations"})  # `balance --json` leaves them out.


def _json_fields(cls: type) -> list[str]:
    return [field.name for field in attrs.fields(cls) if is_in_json(field)]


def _listed(names: list[str]) -> str:
    return ", ".join(f"`{name}`" for name in names) or "none"


if __name__ == "__main__":
    print(interfaces_markdown())
