"""The process of one job of `--jobs`. Threads would not do, because one job's checks would delay the aimed faults of the others.

It reads its `Assignment` from standard input, and writes each `Message` to standard output as a line of JSON.

Invariant: it exits when its standard input closes, so it does not outlive the command, and its reaper then ends its processes.
"""

from __future__ import annotations

import contextlib
import enum
import json
import os
import pickle
import sys
from pathlib import Path
from typing import TextIO

import attrs

from jepsen_like.application.faults.claims import Claims
from jepsen_like.application.running.run import Job, run_application
from jepsen_like.application.running.tries import shrink_errors
from jepsen_like.application.settings import Application
from jepsen_like.chaos.options import ChaosError, InvalidOptions, Options
from jepsen_like.chaos.reporting.progress import ProgressLine
from raftkafka.cluster.threads import BackgroundThread


@attrs.frozen(kw_only=True)
class Assignment:
    """`run.Job` explains the last three fields."""

    application: Application
    options: Options
    directory: Path
    claims: Claims
    began_s: float


class Message(enum.StrEnum):
    """What a job tells the command, together with a text."""

    LINE = "line"
    PROGRESS = "progress"
    INVALID_OPTIONS = "invalid-options"


def main() -> None:
    assignment: Assignment = pickle.load(sys.stdin.buffer)  # noqa: S301 - only the parent process can write to this pipe
    BackgroundThread(_exit_with_the_command, name="command-watcher").start()
    messages = sys.stdout
    # A progress line would draw between the messages if the environment forces colours.
    with Path(os.devnull).open("w", encoding="utf-8") as nowhere, contextlib.redirect_stdout(nowhere):
        _run(assignment, _ForwardedLine(messages))


def _run(assignment: Assignment, line: _ForwardedLine) -> None:
    application = assignment.application
    job = Job(directory=assignment.directory, claims=assignment.claims, began_s=assignment.began_s, line=line)
    try:
        report, directory = run_application(application, assignment.options, job=job)
        if application.fails_fast and report.verdict.errors:
            job.claims.stop()
        if application.shrinks and report.verdict.errors and not report.was_interrupted:
            shrink_errors(application, assignment.options, report, directory, say=line.say)
    except InvalidOptions as error:
        line.send(Message.INVALID_OPTIONS, str(error))
    except ChaosError as error:
        line.say(f"The result is unknown: {error}")
    except KeyboardInterrupt:
        line.say("The job was interrupted before there was anything to report.")


class _ForwardedLine(ProgressLine):
    """Leaves the display to the command."""

    def __init__(self, messages: TextIO) -> None:
        super().__init__(is_quiet=True)
        self._messages = messages

    def show(self, elapsed_s: float, text: str) -> None:
        self.send(Message.PROGRESS, text)

    def say(self, text: str) -> None:
        self.send(Message.LINE, text.rstrip())

    def send(self, message: Message, text: str) -> None:
        self._messages.write(json.dumps([message, text]) + "\n")
        self._messages.flush()


def _exit_with_the_command() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


if __name__ == "__main__":
    main()
