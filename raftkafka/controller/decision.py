"""The result of handling a request: the records to write and the response to send afterwards.

The `decide_*` functions compute a decision from a metadata image and a request. They do not modify the metadata, which only changes when
the records are replayed. The records of a decision form one entry in the metadata log, so they take effect atomically.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.metadata.records import Record

Charge = Callable[[int], None]
"""Charges a client's mutation quota for a number of partitions, or raises THROTTLING_QUOTA_EXCEEDED.

A decision calls it after the last check of a change, so that a change that fails costs nothing.
"""


def charge_nothing(partition_count: int) -> None:
    """Accepts any change, for a client without a mutation quota."""


@attrs.frozen(kw_only=True)
class Decision:
    """Records to write, and a response that is sent once they are committed.

    If `applied_by_ms` is set, the response also waits until all live brokers have applied the records, but not beyond that time. After a
    timeout the controller sends `late_reply`, or `reply` if there is none.
    """

    reply: Any = None
    records: Sequence[Record] = ()
    observed: Sequence[ObservedEvent] = ()
    applied_by_ms: int | None = None
    late_reply: Any = None
