"""Limits the damage of an unexpected exception to one request, partition or group.

Such an exception is a bug, but one unusual request or record must not stop the node for all other clients. The code that handles a request,
partition or group catches the exception, abandons that work, and calls `Failures.contain` to get the error for the client.

Invariants
- The node never continues with state that a failure left half-changed. A request that has changed nothing yet is rejected, a log that was
  being written goes offline, and a coordinator reloads its partition from the log.
- Failures in Raft, in metadata replay and in passing outputs between components are not contained. They stop the process.
- Every failure is counted, and DescribeFailures returns the counts. The first `ALWAYS_LOGGED_COUNT` failures of each line of code are
  logged
  with a traceback. After that a failure is logged only when the count doubles, so that a client that retries cannot fill the disk.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable
from typing import TypeVar

import attrs

from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.observed import ObservedEvent, observed

UNEXPECTED_FAILURE = "unexpected-failure"
"""The kind of the `ObservedEvent` that reports a contained failure."""

Argument = TypeVar("Argument")

ALWAYS_LOGGED_COUNT = 10
MAX_ERROR_CHARS = 500
"""Error texts are truncated to this length, because they may quote a large request."""


@attrs.define
class FailureSite:
    """A line of code that has raised an unexpected exception, with the number of failures and the latest error."""

    place: str
    count: int = 0
    last_error: str = ""


class Failures:
    """The contained failures of one node. Without `report`, `contain` re-raises the exception, which is useful in unit tests."""

    def __init__(self, report: Callable[[ObservedEvent], None] | None = None) -> None:
        self._report = report
        self._by_place: dict[str, FailureSite] = {}

    @property
    def count(self) -> int:
        """The number of failures since the node started."""
        return sum(site.count for site in self._by_place.values())

    def by_frequency(self) -> list[FailureSite]:
        """Returns the failure sites, most frequent first."""
        return sorted(self._by_place.values(), key=lambda site: (-site.count, site.place))

    def contain(self, error: Exception, /, **where: object) -> ApiError:
        """Counts and logs a failure, and returns the error to send to the client."""
        if self._report is None:
            raise error
        place = _place(error)
        site = self._by_place.setdefault(place, FailureSite(place))
        site.count += 1
        site.last_error = f"{type(error).__name__}: {error}"[:MAX_ERROR_CHARS]
        if site.count <= ALWAYS_LOGGED_COUNT or site.count & (site.count - 1) == 0:
            trace = "".join(traceback.format_exception(error)).rstrip()
            self._report(observed(UNEXPECTED_FAILURE, **where, error=site.last_error, count=self.count, traceback=trace))
        if isinstance(error, ApiError):
            return error  # raised at a point where no caller was prepared to handle it
        if isinstance(error, DiskError | CorruptRecord):
            return ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error))
        return ApiError(ErrorCode.UNKNOWN_SERVER_ERROR, "The broker had an unexpected error. See its log for details.")

    def call(self, action: Callable[[Argument], None], argument: Argument, *, part: str) -> None:
        """Runs the callback that resumes a request after it has waited for another component or node.

        If the callback fails, the request gets no response and the client retries it.
        """
        try:
            action(argument)
        except Exception as error:
            self.contain(error, part=part)


def _place(error: Exception) -> str:
    """Returns the line of code that raised the exception, as `module:line`."""
    trace = error.__traceback__
    if trace is None:
        return "?"
    while trace.tb_next is not None:
        trace = trace.tb_next
    return f"{trace.tb_frame.f_globals.get('__name__')}:{trace.tb_lineno}"
