"""Stores what Apache Kafka's tools print, so that a test marked `stored_output` compares with it and needs no JVM.

Mark a test only if the Java tool changes nothing, and prints the same in every run apart from the cluster's address, a temporary
directory and the time. `--apache-tools` selects what `tool_server.run_tool` does in such a test:

    stored    returns the stored output (the default)
    live      runs the tool, as `make test-live-tools` and the scheduled workflow do
    record    runs the tool and stores its output; use it after a change to the test, without `-n`
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import attrs
import pytest

from raftkafka.cluster.apache_kafka import KAFKA_VERSION, ToolResult

MODES = ("stored", "live", "record")
FOLDER = Path(__file__).with_name(f"output-{KAFKA_VERSION}")

_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}")
_LATER_STACK_FRAMES = re.compile(r"(?m)^(\tat .*\n)(?:\tat .*\n)+")
_TABLE_OF_OPTIONS = re.compile(r"(?ms)^Option(?: \(\* = required\))? +Description *\n-+ +-+ *\n.*")


@attrs.define(eq=False)
class Transcript:
    """The calls of one test, in order. One file holds the transcripts of a test module."""

    path: Path
    test_name: str
    temporary_root: Path
    is_recording: bool
    _calls: list[dict[str, Any]] = attrs.field(factory=list, init=False)

    def replay(self, tool: str, arguments: Sequence[str], stdin: str) -> ToolResult:
        """Returns the stored result of the test's next call. Fails the test if a different call was recorded."""
        values = self._varying_values(arguments)
        stored = self._read().get(self.test_name, [])
        position = len(self._calls)
        command = _command(tool, arguments, values)
        if position >= len(stored) or (stored[position]["command"], stored[position]["stdin"]) != (command, stdin):
            pytest.fail(f"{self.path} has no output for {command}. Run this test once with --apache-tools=record.")
        call = stored[position]
        self._calls.append(call)
        return ToolResult(
            exit_code=call["exit_code"], stdout=_with_values(call["stdout"], values), stderr=_with_values(call["stderr"], values)
        )

    def record(self, tool: str, arguments: Sequence[str], stdin: str, result: ToolResult) -> None:
        """Stores the result of the test's next call, without the parts of stderr that no comparison reads."""
        values = self._varying_values(arguments)
        stderr = _TABLE_OF_OPTIONS.sub("", _LATER_STACK_FRAMES.sub(r"\1", result.stderr))
        call = {
            "command": _command(tool, arguments, values),
            "stdin": stdin,
            "exit_code": result.exit_code,
            "stdout": _with_placeholders(result.stdout, values),
            "stderr": _with_placeholders(_TIME.sub("2000-01-01 00:00:00,000", stderr), values),
        }
        self._calls.append(call)
        transcripts = self._read() | {self.test_name: self._calls}
        self.path.parent.mkdir(exist_ok=True)
        self.path.write_text(json.dumps(transcripts, indent=1) + "\n")

    def _read(self) -> dict[str, list[dict[str, Any]]]:
        return json.loads(self.path.read_text()) if self.path.exists() else {}

    def _varying_values(self, arguments: Sequence[str]) -> dict[str, str]:
        """Returns the parts of the arguments that differ between runs, by their placeholders."""
        values = {}
        for previous, argument in zip(["", *arguments], arguments, strict=False):
            if previous == "--bootstrap-server":
                values.setdefault("<BOOTSTRAP>", argument)
            elif directory := re.match(rf"{re.escape(str(self.temporary_root))}/[^/]+", argument):
                values.setdefault("<DIRECTORY>", directory[0])
        return values


def _command(tool: str, arguments: Sequence[str], values: dict[str, str]) -> str:
    return shlex.join(_with_placeholders(word, values) for word in (tool, *arguments))


def _with_placeholders(text: str, values: dict[str, str]) -> str:
    for placeholder, value in values.items():
        text = text.replace(value, placeholder)
    return text


def _with_values(text: str, values: dict[str, str]) -> str:
    for placeholder, value in values.items():
        text = text.replace(placeholder, value)
    return text
