"""Follows a tutorial as its reader would, in a folder of its own and on free ports."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import attrs

from raftkafka.cluster.waiting import wait_until
from tests import balancing
from tests.ports import free_first_port
from tests.tutorials.page import Command, FileStep, Picture, Step

PATIENCE_S = 180
"""How long a command is repeated, or may take to print its first lines in the second terminal."""
REPEAT_INTERVAL_S = 1.0
SECOND_TERMINAL_LOG = "second-terminal.log"


@attrs.define(eq=False, kw_only=True)
class Reader:
    """A reader's shell. It has `raftkafka` and `python` on its PATH, as after the activation of a virtual environment."""

    directory: Path
    port: int
    second_terminal: subprocess.Popen[bytes] | None = None
    last_output: str = ""

    def follow(self, step: Step) -> None:
        """Takes one step, and raises AssertionError if the result differs from the page."""
        match step:
            case Command(text=text) if text.startswith("cd "):
                self.directory = (self.directory / text.removeprefix("cd ")).resolve(strict=True)
            case Command(is_in_second_terminal=True):
                self._start_in_second_terminal(step)
            case Command():
                self._run(step)
            case FileStep():
                self._apply(step)
            case Picture():
                assert step.path.exists(), f"{step.path} is missing: run `make pictures`"

    def _run(self, command: Command) -> None:
        if "cluster clean" in command.text:
            self.interrupt_second_terminal()
        deadline_s = time.monotonic() + PATIENCE_S
        while True:
            with self._start(command.text, output=subprocess.PIPE) as process:
                try:
                    self.last_output = process.communicate()[0].decode()
                finally:
                    _interrupt(process)
            missing = command.missing_line(self.last_output)
            if missing is None and process.returncode == command.exit_code:
                return
            if not command.is_repeated or time.monotonic() > deadline_s:
                raise AssertionError(
                    f"$ {command.text}\n{self.last_output}\n"
                    f"The exit code is {process.returncode}, and the page expects {command.exit_code}. The missing line is: {missing}"
                )
            time.sleep(REPEAT_INTERVAL_S)

    def _start_in_second_terminal(self, command: Command) -> None:
        log = self.directory / SECOND_TERMINAL_LOG
        with log.open("wb") as stream:
            process = self.second_terminal = self._start(command.text, output=stream.fileno())

        def has_printed() -> bool:
            self.last_output = log.read_text()
            assert process.poll() is None, self.last_output
            return command.missing_line(self.last_output) is None

        wait_until(has_printed, timeout_s=PATIENCE_S, what=f"`{command.text}` prints what the page shows")

    def interrupt_second_terminal(self) -> None:
        if self.second_terminal is not None:
            _interrupt(self.second_terminal)

    def _start(self, text: str, *, output: int) -> subprocess.Popen[bytes]:
        text = text.replace("raftkafka cluster up", f"raftkafka cluster up --port {self.port}").replace(":9092", f":{self.port}")
        environment = {name: value for name, value in os.environ.items() if name not in (balancing.VARIABLE, "MAKELEVEL", "COLUMNS")}
        environment["PATH"] = os.pathsep.join((str(Path(sys.executable).parent), os.environ["PATH"]))
        environment["LC_ALL"] = "C.UTF-8"  # The lessons and labs follow the locale.
        return subprocess.Popen(
            ["sh", "-c", text],
            cwd=self.directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            process_group=0,
        )

    def _apply(self, step: FileStep) -> None:
        path = self.directory / step.name
        match step.action:
            case "file":
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(step.text)
            case "excerpt":
                assert step.text in path.read_text(), f"{step.name} does not contain:\n{step.text}"
            case "edit":
                lines = step.text.splitlines(keepends=True)
                before = "".join(line[1:] for line in lines if not line.startswith("+"))
                after = "".join(line[1:] for line in lines if not line.startswith("-"))
                assert path.read_text().count(before) == 1, f"{step.name} must contain this once:\n{before}"
                path.write_text(path.read_text().replace(before, after))
            case "body":
                head, end_of_signature, _ = path.read_text().rpartition("\n):\n")
                assert head, f"{step.name} has no function"
                path.write_text(head + end_of_signature + step.text)

    def clean_up(self) -> None:
        """Stops whatever a tutorial that failed halfway has left running."""
        self.interrupt_second_terminal()
        if (self.directory / ".raftkafka").exists():
            self._start("raftkafka cluster clean", output=subprocess.DEVNULL).wait()


def _interrupt(process: subprocess.Popen[bytes]) -> None:
    """Presses Ctrl-C, unless the command has ended, and waits for its end."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGINT)
        process.wait()


@contextlib.contextmanager
def reader_in(directory: Path) -> Iterator[Reader]:
    reader = Reader(directory=directory, port=free_first_port(3))
    try:
        yield reader
    finally:
        reader.clean_up()
