"""Follows the application's output during a run: a topic, through the brokers' captures, or what the user's command prints."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from jepsen_like.application.checks.end_to_end import Pipeline, ids_in
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.ledger import Ledger
from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Send
from jepsen_like.application.processes.command import Command
from jepsen_like.application.settings import Output

COMMAND_INTERVAL_S = 1.5
COMMAND_TIMEOUT_S = 60.0
MAX_OUTPUT_BYTES = 256 << 20


class OutputReader:
    """`ledger` grows while the input is fed. `start` starts the output command, whose standard output goes to a file."""

    def __init__(self, source: Input, output: Output, ledger: Ledger, start: Callable[[str, Path], Command], file: Path) -> None:
        self._source, self._output, self._ledger, self._start, self._file = source, output, ledger, start, file
        self._lines: list[list[str]] = []
        self._due_s = 0.0
        self._ids: dict[Send, list[str]] = {}

    @property
    def _keys(self) -> Mapping[str, str]:
        return {fed.id: fed.key or "" for fed in self._ledger.all()}

    def refresh(self) -> None:
        """Runs the command if that is due. It may fail at first, for example until the application has created a table."""
        if time.monotonic() >= self._due_s:
            self._run_command()
            self._due_s = time.monotonic() + COMMAND_INTERVAL_S

    def stale_id(self) -> str | None:
        """Returns an id of the input file that the command prints before the run has fed anything."""
        ids = [each.id for each in self._source.records]
        found = next((each[0] for each in self._lines if each), None) if ids and self._run_command(ids) is None else None
        self._lines = []
        return found

    def ids(self, seen: Observations, logs: Logs) -> set[str]:
        """Returns the ids that are in the output."""
        finder = IdFinder(list(self._keys))
        stored = [each for each in seen.sends if each.partition.topic == self._output.topic and logs.is_stored(each)]
        for send in stored:
            if send not in self._ids:
                self._ids[send] = [record_id for record_id, _ in ids_in(send, finder)]
        return set().union(*self._lines, *(self._ids[each] for each in stored))

    def missing_ids(self, seen: Observations, logs: Logs) -> set[str]:
        return set(self._keys) - self.ids(seen, logs)

    def final(self) -> tuple[Pipeline | None, str | None]:
        """Returns what the analysis needs, or else the reason why the output is not known."""
        self._ids.clear()
        if (failure := self._run_command()) is not None:
            return None, f"The output was not checked, because the output command {failure}"
        return Pipeline(input=self._source, output=self._output, keys=self._keys, lines=self._lines), None

    def _run_command(self, ids: Collection[str] | None = None) -> str | None:
        if self._output.command is None:
            return None
        if (failure := self._start(self._output.command, self._file).complete(COMMAND_TIMEOUT_S)) is not None:
            return failure
        if self._file.stat().st_size > MAX_OUTPUT_BYTES:
            return f"printed more than {MAX_OUTPUT_BYTES >> 20} MiB. It needs to print only the ids."
        finder = IdFinder(ids or list(self._keys))
        with self._file.open("rb") as lines:
            self._lines = [finder.find(line) for line in lines]
        return None
