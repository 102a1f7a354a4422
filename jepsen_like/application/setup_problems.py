"""What can go wrong before the first fault. Such a problem says nothing about how the application handles Kafka's failures."""

from __future__ import annotations

import enum
import re
from collections.abc import Sequence
from pathlib import Path

import attrs

LOG_TAIL_LINES = 15
_SEARCHED_BYTES = 256 << 10
_LINE_LENGTH = 300
_ERROR_LINE = re.compile(
    r"\b\w*(Error|Exception)\b|\b(ERROR|FATAL|FAIL|CRITICAL)\b|(?i:\b(error|fatal|panic)\b[:\"]|\b(failed|cannot|unable to)\b|level=error)"
)
_WARNING_LINE = re.compile(r"(?i)\bwarn(ing)?\b")
_NO_MESSAGE = re.compile(r"\s+(at |File \"|raise |throw )|\s+[\w.]+ = |.*\b(INFO|DEBUG)\b")
"""The frames of a stack trace, the Java client's list of its settings, and lines that call themselves harmless."""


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
    """`text` states the fact. `diagnosis.setup_advice` fills in `advice` if there is a sign of the cause."""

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

    @property
    def complaints(self) -> list[str]:
        """The errors and the warnings in the log. The last line counts too if the command has exited."""
        lines = [line for line in self.log.splitlines() if line.strip()]
        last_lines = lines[-1:] if self.symptom is Symptom.EXITED else []
        messages = [line for line in lines if not _NO_MESSAGE.match(line)]
        return [line for line in messages if _ERROR_LINE.search(line) or _WARNING_LINE.search(line)] + last_lines

    @property
    def last_error(self) -> str:
        """The last error in the application's own log, if it has one. The text already quotes any other command."""
        errors = [line for line in self.complaints if _ERROR_LINE.search(line) and not _NO_MESSAGE.match(line)]
        return errors[-1].strip()[:_LINE_LENGTH] if errors and self.log_name.startswith("application") else ""

    @property
    def summary(self) -> str:
        if self.last_error:
            quotation = "" if self.last_error in self.text else f"The application's last error was: {self.last_error}"
        else:
            quotation = f"Its last output was: {self.log_tail[-1]}" if self.symptom is Symptom.EXITED and self.log_tail else ""
        return " ".join(filter(None, [self.text, self.advice, quotation]))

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
