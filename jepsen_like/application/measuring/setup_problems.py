"""What can go wrong before the first fault. Such a problem says nothing about how the application handles Kafka's failures."""

from __future__ import annotations

import enum
from collections.abc import Sequence
from pathlib import Path

import attrs

LOG_TAIL_LINES = 15
_SEARCHED_BYTES = 256 << 10
_LINE_LENGTH = 300


class Symptom(enum.Enum):
    """The step that did not succeed."""

    SETUP_FAILED = "setup-failed"
    STALE_OUTPUT = "stale-output"
    NOT_STARTED = "not-started"
    EXITED = "exited"
    NO_REQUEST = "no-request"
    NO_INPUT = "no-input"
    NO_RECORDS = "no-records"
    OUTPUT_COMMAND_FAILED = "output-command-failed"
    NO_OUTPUT = "no-output"
    MISSING_OUTPUT = "missing-output"
    MISNAMED_OUTPUT = "misnamed-output"
    ONLY_DEAD_LETTERS = "only-dead-letters"
    VARYING_OUTPUT = "varying-output"
    REPEATED_OUTPUT = "repeated-output"
    REORDERED_OUTPUT = "reordered-output"


@attrs.frozen(kw_only=True)
class SetupProblem:
    """`text` states the fact. `advice` guesses at the remedy, and `diagnosis.setup_advice` fills it in."""

    symptom: Symptom
    text: str
    log_name: str
    """The log that is most likely to explain the problem."""
    log: str = ""
    """The last part of that log."""
    advice: str = ""

    @property
    def log_tail(self) -> Sequence[str]:
        """The last lines of the log, which the reports show."""
        lines = [line.rstrip()[:_LINE_LENGTH].expandtabs(4) for line in self.log.splitlines() if line.strip()]
        return lines[-LOG_TAIL_LINES:]

    def with_log_from(self, directory: Path) -> SetupProblem:
        """Returns the problem together with its log. A stack trace can be long, so it keeps more than the reports show."""
        path = directory / self.log_name
        if not path.exists():
            return self
        with path.open("rb") as log:
            log.seek(max(0, path.stat().st_size - _SEARCHED_BYTES))
            return attrs.evolve(self, log=log.read(_SEARCHED_BYTES).decode(errors="replace"))


class SetupFailed(Exception):
    """Ends a run before its first fault."""

    def __init__(self, symptom: Symptom, text: str, *, log_name: str = "application.log") -> None:
        super().__init__(text)
        self.problem = SetupProblem(symptom=symptom, text=text, log_name=log_name)
