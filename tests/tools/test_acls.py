"""Compares kafka-acls with Apache Kafka's tool on one secured broker. The output is the same except for the order of ACLs."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from raftkafka.cluster.apache_kafka import ToolResult
from tests.cluster.secured_system import ADMIN, client_keys, secured_system
from tests.java.tool_server import run_tool
from tests.tools.compare import assert_same, run_ours

pytestmark = pytest.mark.cluster

Tool = Callable[..., ToolResult]


@pytest.fixture(scope="module")
def access(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, ...]]:
    """The arguments that authenticate as the administrator."""
    directory = tmp_path_factory.mktemp("acls")
    path = directory / "admin.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in client_keys(ADMIN).items()))
    with secured_system("ours", Path(directory / "node")) as system:
        yield ("--bootstrap-server", system.bootstrap, "--command-config", str(path))


def _clear(access: tuple[str, ...]) -> None:
    for kind in ("--topic", "--group", "--transactional-id"):
        run_ours("kafka-acls", *access, "--remove", "--force", kind, "t", "--resource-pattern-type", "any")
    run_ours("kafka-acls", *access, "--remove", "--force", "--cluster")


def _sorted(text: str) -> str:
    """Sorts and strips the lines, because Java prints ACLs in hash table order and indents the first one."""
    return "\n".join(sorted(line.strip() for line in text.splitlines()))


ACL_OPTIONS = [
    ("--allow-principal", "User:a", "--deny-principal", "User:b", "--operation", "Read", "--operation", "write", "--topic", "t"),
    ("--allow-principal", "User:a", "--allow-host", "1.2.3.4", "--deny-principal", "User:c", "--topic", "t", "--group", "t", "--cluster"),
    ("--allow-principal", "User:p", "--producer", "--topic", "t", "--transactional-id", "t", "--idempotent"),
    ("--allow-principal", "User:p", "--consumer", "--topic", "t", "--group", "t", "--resource-pattern-type", "prefixed"),
]


@pytest.mark.java
@pytest.mark.parametrize("wish", ACL_OPTIONS)
def test_add_list_and_remove_match_apache_kafka(access: tuple[str, ...], wish: tuple[str, ...]) -> None:
    def both(*arguments: str) -> None:
        results = []
        for run in (run_ours, run_tool):
            _clear(access)
            if arguments[0] != "--add":
                assert run_ours("kafka-acls", *access, "--add", *wish).exit_code == 0
            results.append(run("kafka-acls", *access, *arguments))
        assert results[0].exit_code == 0
        assert_same(*results, normalise=_sorted)

    both("--add", *wish)
    both("--list")
    both("--list", "--topic", "t")
    both("--list", "--topic", "tea", "--resource-pattern-type", "match")
    both("--list", "--principal", "User:a", "--principal", "User:p")
    both("--remove", "--force", *wish)
    run_ours("kafka-acls", *access, "--add", *wish)
    run_ours("kafka-acls", *access, "--remove", "--force", *wish)
    assert run_ours("kafka-acls", *access, "--list").stdout == ""


@pytest.mark.stored_output
@pytest.mark.parametrize(
    "arguments",
    [
        ("--add", "--topic", "t"),
        ("--add", "--allow-principal", "User:a"),
        ("--list", "--add"),
        ("--add", "--allow-principal", "a", "--topic", "t"),
        ("--add", "--allow-principal", "User:a", "--topic", "t", "--operation", "Fly"),
        ("--add", "--allow-principal", "User:a", "--cluster", "--operation", "Read"),
        ("--add", "--allow-principal", "User:a", "--group", "t", "--operation", "Write"),
        ("--add", "--allow-principal", "User:a", "--producer", "--group", "g"),
        ("--add", "--allow-principal", "User:a", "--consumer", "--topic", "g"),
        ("--add", "--allow-principal", "User:a", "--consumer", "--topic", "g", "--group", "g", "--cluster"),
        ("--add", "--allow-principal", "User:a", "--producer", "--topic", "t", "--operation", "Read"),
        ("--add", "--allow-principal", "User:a", "--topic", "t", "--resource-pattern-type", "any"),
        ("--add", "--allow-principal", "User:a", "--idempotent", "--topic", "t"),
        ("--add", "--principal", "User:a", "--topic", "t"),
        ("--remove",),
    ],
)
def test_invalid_options_match_apache_kafka(access: tuple[str, ...], arguments: tuple[str, ...]) -> None:
    ours, apaches = (run("kafka-acls", *access, *arguments) for run in (run_ours, run_tool))
    assert ours.exit_code == apaches.exit_code == 1
    output = (apaches.stderr + apaches.stdout).strip().splitlines()[0]
    assert _words(ours.stderr.strip().splitlines()[0]) == _words(output)


def _words(sentence: str) -> list[str]:
    """Returns the sorted words of a message, because Java lists operations in a different order on each run."""
    return sorted(re.findall(r"[\w-]+", sentence))
