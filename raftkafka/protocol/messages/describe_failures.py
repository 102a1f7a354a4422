"""DescribeFailures (key 10002), version 0. This API exists only in raftkafka, and is not advertised.

It returns the unexpected exceptions that the receiving broker has contained since it started (`base.failures`), and its logs that are
damaged or have no leader.
"""

from __future__ import annotations

from raftkafka.protocol.schema import INT8, INT16, INT32, INT64, STRING, UUID, array, field, message, struct

READERS_WAIT = 0
HOLES_ARE_SERVED = 2
AWAITS_CONSENT = 3
IS_BEING_EXAMINED = 4
"""The values of `NotableLog.availability`: a damaged log waits for an intact replica, has none to wait for, waits for an operator, or may
have more holes than its broker has found so far.
"""


@message("0", flexible="0+")
class DescribeFailuresRequest:
    """Requests all failures. It has no fields."""


@struct
class FailurePlace:
    """A line of code that has failed, with the number of failures and the latest error."""

    place: str = field(STRING, "0+")
    count: int = field(INT64, "0+")
    last_error: str = field(STRING, "0+")


@struct
class UnreadableOffsets:
    start_offset: int = field(INT64, "0+")
    end_offset: int = field(INT64, "0+")


@struct
class EpochStart:
    epoch: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")


@struct
class NotableLog:
    """A log of the broker. The offsets are those of a `LogReport`."""

    topic_id: bytes = field(UUID, "0+")
    partition: int = field(INT32, "0+")
    start_offset: int = field(INT64, "0+")
    end_offset: int = field(INT64, "0+")
    last_epoch: int = field(INT32, "0+")
    expected_end_offset: int = field(INT64, "0+")
    holes: list[UnreadableOffsets] = field(array(UnreadableOffsets), "0+")
    availability: int = field(INT8, "0+")
    open_transaction_offsets: list[int] = field(array(INT64), "0+")
    """The first offset of each transaction that would be open if this log led."""
    expected_last_epoch: int = field(INT64, "0+", tag=0)
    recent_epochs: list[EpochStart] = field(array(EpochStart), "0+", tag=1)
    lacked_by_leader: list[UnreadableOffsets] = field(array(UnreadableOffsets), "0+", tag=2)
    """If the log awaits consent, the offsets that the leader lacks."""


@message("0", flexible="0+")
class DescribeFailuresResponse:
    error_code: int = field(INT16, "0+")
    count: int = field(INT64, "0+")
    places: list[FailurePlace] = field(array(FailurePlace), "0+")
    logs: list[NotableLog] = field(array(NotableLog), "0+", tag=0)
