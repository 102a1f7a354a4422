"""DescribeFailures (key 10002), version 0. This API exists only in raftkafka, and is not advertised.

It returns the unexpected exceptions that the receiving broker has contained since it started (`base.failures`).
"""

from __future__ import annotations

from raftkafka.protocol.schema import INT16, INT64, STRING, array, field, message, struct


@message("0", flexible="0+")
class DescribeFailuresRequest:
    """Requests all failures. It has no fields."""


@struct
class FailurePlace:
    """A line of code that has failed, with the number of failures and the latest error."""

    place: str = field(STRING, "0+")
    count: int = field(INT64, "0+")
    last_error: str = field(STRING, "0+")


@message("0", flexible="0+")
class DescribeFailuresResponse:
    error_code: int = field(INT16, "0+")
    count: int = field(INT64, "0+")
    places: list[FailurePlace] = field(array(FailurePlace), "0+")
