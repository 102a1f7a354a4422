"""Error reporting of kafka-consumer-groups: it prints a line that starts with `Error:` to stdout, and exits with 0."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import response_error

WRAPPED = "java.util.concurrent.ExecutionException: "
"""The prefix of an error that Apache Kafka's tool gets from a future."""


class CommandFailed(ToolError):
    """The command failed. The message is the reason that Apache Kafka's tool prints."""


def request_failure(code: int, message: str | None = None, *, wrapped: bool = False) -> CommandFailed:
    """Returns the exception for an error code in a response."""
    return CommandFailed((WRAPPED if wrapped else "") + response_error(code, message).named)


def raise_for(code: int, message: str | None = None, *, wrapped: bool = False) -> None:
    """Raises `CommandFailed` unless the error code is NONE."""
    if code != ErrorCode.NONE:
        raise request_failure(code, message, wrapped=wrapped)


def print_error(text: str) -> None:
    """Prints an error to stdout, as Apache Kafka's tool does."""
    print(f"\nError: {text}")
