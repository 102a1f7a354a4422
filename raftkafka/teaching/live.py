"""Runs the live part of a lesson: `raftkafka` commands on a real cluster, each with its expected output.

    cluster up --name learn --nodes 3 --port {port}
    topics --bootstrap-server {bootstrap} --describe --topic orders
    > Leader: {leader}
    check leader in (1, 2, 3)

`{port}` is a free port. `{bootstrap}` lists all nodes, because the lesson may kill any of them. A line that starts with `>` is a pattern
for the output of the preceding command, in which a name in braces captures a value. A `check` line is a condition on those values. The
command is retried until its output matches and the condition holds.
"""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable, Sequence
from itertools import takewhile
from typing import Any

from raftkafka.base.program import program
from raftkafka.teaching.expressions import evaluate, fill, match_pattern
from raftkafka.teaching.lessons import LessonError

EXPECTED, CHECK = "> ", "check "
TIMEOUT_S = 30.0
RETRY_INTERVAL_S = 0.5
CLUSTER = "learn"
NODES = 3


def run_commands(lines: Sequence[str], report: Callable[[str], None], *, port: int) -> dict[str, Any]:
    """Runs the commands, reports each one with its output, and returns the captured values.

    Raises `LessonError` if a command fails or its output is not the expected one.
    """
    known: dict[str, Any] = {"port": port, "bootstrap": ",".join(f"localhost:{port + node}" for node in range(NODES))}
    for index, line in enumerate(lines):
        if _is_expectation(line):
            continue
        command = fill(line, known)
        report(f"$ raftkafka {command}")
        output = _run_until_expected(command, list(takewhile(_is_expectation, lines[index + 1 :])), known)
        report("\n".join(f"  {each}" for each in output.strip().splitlines()))
    return known


def clean() -> None:
    """Stops the lesson's cluster and deletes its data."""
    subprocess.run(program("cluster", "clean", "--name", CLUSTER), capture_output=True, check=False)


def _is_expectation(line: str) -> bool:
    return line.startswith((EXPECTED, CHECK))


def _run_until_expected(command: str, expectations: Sequence[str], known: dict[str, Any]) -> str:
    deadline_s = time.monotonic() + TIMEOUT_S
    while True:
        done = subprocess.run(program(*command.split()), capture_output=True, text=True, check=False)
        output = done.stdout + done.stderr
        values = _values_in(output, expectations, known) if done.returncode == 0 else None
        if values is not None:
            known.update(values)
            return output
        if time.monotonic() > deadline_s or not expectations:
            problem = "failed" if done.returncode else f"did not meet the lesson's expectation ({'; '.join(expectations)})"
            raise LessonError(f"`raftkafka {command}` {problem}. Its output was:\n{output.strip()}")
        time.sleep(RETRY_INTERVAL_S)


def _values_in(output: str, expectations: Sequence[str], known: dict[str, Any]) -> dict[str, Any] | None:
    """Returns the known and the newly captured values, or None if the output does not meet an expectation."""
    values = dict(known)
    for line in expectations:
        if line.startswith(CHECK):
            captured: dict[str, Any] | None = {} if evaluate(line.removeprefix(CHECK), values) else None
        else:
            captured = match_pattern(line.removeprefix(EXPECTED), output, values)
        if captured is None:
            return None
        values.update(captured)
    return values
