"""Runs the live part of a lesson: `raftkafka` commands on a real cluster, each with its expected output.

    cluster up --name learn --nodes 3 --port {port}
    topics --bootstrap-server {bootstrap} --describe --topic orders
    > Leader: {leader}

`{port}` is a free port. `{bootstrap}` lists all nodes, because the lesson may kill any of them. A line that starts with `>` is a pattern
for the output of the preceding command, which is retried until its output matches. A name in braces captures a value for later lines.
"""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Callable, Sequence

from raftkafka.base.program import program
from raftkafka.teaching.lessons import NAME, LessonError, substitute

EXPECTED = "> "
TIMEOUT_S = 30.0
RETRY_INTERVAL_S = 0.5
CLUSTER = "learn"
NODES = 3


def run_commands(lines: Sequence[str], report: Callable[[str], None], *, port: int) -> None:
    """Runs the commands and reports each one with its output. Raises `LessonError` if a command fails or its output does not match."""
    known = {"port": str(port), "bootstrap": ",".join(f"localhost:{port + node}" for node in range(NODES))}
    for index, line in enumerate(lines):
        if line.startswith(EXPECTED):
            continue
        command = substitute(line, known)
        expected = next((each.removeprefix(EXPECTED) for each in lines[index + 1 : index + 2] if each.startswith(EXPECTED)), "")
        report(f"$ raftkafka {command}")
        output = _run_until_output_matches(command, expected, known)
        report("\n".join(f"  {each}" for each in output.strip().splitlines()))


def clean() -> None:
    """Stops the lesson's cluster and deletes its data."""
    subprocess.run(program("cluster", "clean", "--name", CLUSTER), capture_output=True, check=False)


def _run_until_output_matches(command: str, expected: str, known: dict[str, str]) -> str:
    names = [name for name in NAME.findall(expected) if name not in known]
    pieces = re.split(r"(\{\w+\}|\*)", substitute(expected, known))
    pattern = re.compile("".join(r"(\S+)" if NAME.fullmatch(piece) else ".*?" if piece == "*" else re.escape(piece) for piece in pieces))
    deadline_s = time.monotonic() + TIMEOUT_S
    while True:
        done = subprocess.run(program(*command.split()), capture_output=True, text=True, check=False)
        output = done.stdout + done.stderr
        found = pattern.search(output)
        if found is not None and done.returncode == 0:
            known.update(zip(names, found.groups(), strict=True))
            return output
        if time.monotonic() > deadline_s or (done.returncode and not expected):
            raise LessonError(f"`raftkafka {command}` failed or did not print {expected!r}. Its output was:\n{output.strip()}")
        time.sleep(RETRY_INTERVAL_S)
