"""The exceptions with which a tool fails. Each has a message for the user, and makes the tool exit with code 1."""

from __future__ import annotations


def with_reason(sentence: str, error: Exception) -> str:
    """Appends the cause, on a new line, to an Apache Kafka error message that does not give one."""
    return f"{sentence}\n{error}"


class UsageError(Exception):
    """The command line is invalid. `run_tool` prints the message and, if `hint` is set, a pointer to --help."""

    def __init__(self, text: str, *, hint: bool = True) -> None:
        super().__init__(text)
        self.hint = hint


class ToolError(Exception):
    """The tool failed. The message is printed to stderr as it is, and an empty message prints nothing."""
