"""Reports errors with Apache Kafka's exception names, messages and log format.

Users and scripts recognize errors by these texts, such as `InvalidPartitionsException` or "This server does not host this topic-partition."

Sources: `error_table`; the log lines of Apache Kafka 4.3.1's tools.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from datetime import datetime

from raftkafka.base.errors import ErrorCode
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.error_table import ERRORS

PACKAGE = "org.apache.kafka.common.errors."
ILLEGAL_ARGUMENT = "java.lang.IllegalArgumentException"


class JavaError(ToolError):
    """An error with the class name of a Java exception. `str` returns only the message, and `named` adds the class name."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name
        self.message = message

    @property
    def named(self) -> str:
        """The class name and the message, as in `org.apache.kafka.common.errors.TopicExistsException: Topic 'x' already exists.`"""
        return f"{self.name}: {self.message}"


def response_error(code: int, message: str | None = None) -> JavaError:
    """Returns the exception for an error code, with the response's message or else Kafka's default message."""
    return JavaError(exception_name(code), message or default_message(code))


def raise_for_error(code: int, message: str | None = None) -> None:
    """Raises the exception for an error code unless the code is NONE."""
    if code != ErrorCode.NONE:
        raise response_error(code, message)


def as_java_error(error: Exception) -> JavaError | None:
    """Converts an expected error to the exception that Apache Kafka's tools would report. Returns None for a bug."""
    from raftkafka.base.errors import PeerError
    from raftkafka.client.cluster import FindCoordinatorFailed, Unsupported
    from raftkafka.client.connection import RequestFailed
    from raftkafka.tools.errors import UsageError

    match error:
        case JavaError():
            return error
        case Unsupported():
            return JavaError(exception_name(ErrorCode.UNSUPPORTED_VERSION), str(error))
        case FindCoordinatorFailed():
            return JavaError(exception_name(error.code), str(error))
        case RequestFailed():
            return JavaError(exception_name(ErrorCode.REQUEST_TIMED_OUT), str(error))
        case PeerError():
            return JavaError("org.apache.kafka.common.protocol.types.SchemaException", str(error))
        case UsageError():
            return JavaError("joptsimple.OptionException", str(error))
        case _:
            return None


def java_text(error: Exception) -> str:
    """Returns the class name and the message of the equivalent Java exception, or only the message if there is none."""
    known = as_java_error(error)
    return known.named if known is not None else str(error)


@contextlib.contextmanager
def errors_by_name() -> Iterator[None]:
    """Converts request failures to a `ToolError` whose message starts with the Java class name."""
    from raftkafka.base.errors import PeerError
    from raftkafka.client.connection import RequestFailed

    try:
        yield
    except (JavaError, PeerError, RequestFailed) as error:
        raise ToolError(java_text(error)) from None


def exception_name(code: int) -> str:
    """Returns the fully qualified Java class name for an error code."""
    name = _row(code)[0]
    return name if "." in name else PACKAGE + name


def default_message(code: int) -> str:
    """Returns Kafka's default message for an error code."""
    return _row(code)[1]


def log(level: str, text: str, logger: str, error: str = "") -> None:
    """Logs a line to stderr like Apache Kafka's tools. It starts with a timestamp such as `[2026-11-24 05:37:41,051]`.

    `error` is printed on its own line, like a Java exception but without a stack trace.
    """
    now = datetime.now().astimezone()
    print(f"[{now:%Y-%m-%d %H:%M:%S},{now.microsecond // 1000:03d}] {level} {text} ({logger})", file=sys.stderr)
    if error:
        print(error, file=sys.stderr)


def _row(code: int) -> tuple[str, str]:
    try:
        return ERRORS[ErrorCode(code)]
    except (ValueError, KeyError):
        return ERRORS[ErrorCode.UNKNOWN_SERVER_ERROR]
