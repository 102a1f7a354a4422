"""What failed for a reason that nobody foresaw, and cost no more than what it belongs to: a request, a partition, a group.

Such a failure is a fault of this program, but one odd request, or one odd record, must not end the node for everybody else. Whoever works
on one such thing catches it there, gives that thing up, and makes of the exception what its client is told (`Failures.refusal`).

Invariants
- Nothing goes on with what a failure left half-changed: a request that only read, or had changed nothing yet, is refused; a log that was
  being written goes offline; a coordinator's partition is loaded again from its log.
- What all else rests on (Raft, the replay of the metadata, moving outputs between the parts) is not contained: there the process stops.
- Each failure is counted, and told with its traceback: the first `ALWAYS_LOGGED_COUNT` of one line of code, then each time that their number has
  doubled, so that a client that repeats its request does not fill the disk. The counts are there for who asks (DescribeFailures).
"""

from __future__ import annotations

import traceback
from collections.abc import Callable
from typing import TypeVar

import attrs

from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.observed import ObservedEvent, observed

UNEXPECTED_FAILURE = "unforeseen-failure"
"""The kind of `ObservedEvent` that tells of one."""

Argument = TypeVar("Argument")

ALWAYS_LOGGED_COUNT = 10
MAX_ERROR_CHARS = 500
"""An error may quote the request that it is about."""


@attrs.define
class FailureSite:
    """A line of code that has failed: how often, and how the last time."""

    place: str
    count: int = 0
    last_error: str = ""


class Failures:
    """The failures of one node. Without `report` nothing is contained: `refusal` raises what it is given, as a test of one part wants it."""

    def __init__(self, report: Callable[[ObservedEvent], None] | None = None) -> None:
        self._report = report
        self._by_place: dict[str, FailureSite] = {}

    @property
    def count(self) -> int:
        """How many there were since the node started."""
        return sum(site.count for site in self._by_place.values())

    def by_frequency(self) -> list[FailureSite]:
        """Where they were, the most frequent first."""
        return sorted(self._by_place.values(), key=lambda site: (-site.count, site.place))

    def contain(self, error: Exception, /, **where: object) -> ApiError:
        """Counts and tells a failure; returns what its client is told."""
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
            return error  # from where nobody could take it
        if isinstance(error, DiskError | CorruptRecord):
            return ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error))
        return ApiError(ErrorCode.UNKNOWN_SERVER_ERROR, "the broker failed at this for a reason of its own, which its log tells")

    def call(self, action: Callable[[Argument], None], argument: Argument, *, part: str) -> None:
        """Lets a request go on that has waited for another part, or another node. If that fails it stays unanswered, and is sent again."""
        try:
            action(argument)
        except Exception as error:
            self.contain(error, part=part)


def _place(error: Exception) -> str:
    """The line of code that raised it, as `module:line`."""
    trace = error.__traceback__
    if trace is None:
        return "?"
    while trace.tb_next is not None:
        trace = trace.tb_next
    return f"{trace.tb_frame.f_globals.get('__name__')}:{trace.tb_lineno}"
