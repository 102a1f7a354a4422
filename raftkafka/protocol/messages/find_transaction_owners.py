"""FindTransactionOwners (key 10003), version 0. This API exists only in raftkafka, and is not advertised.

A partition leader sends it to the transaction coordinators before it aborts a hanging transaction.
"""

from __future__ import annotations

from raftkafka.protocol.schema import INT16, INT32, INT64, STRING, array, field, message, struct


@message("0", flexible="0+")
class FindTransactionOwnersRequest:
    """Requests the unfinished transactions of these producers that are recorded in these partitions of `__transaction_state`."""

    state_partitions: list[int] = field(array(INT32), "0+")
    producer_ids: list[int] = field(array(INT64), "0+")


@struct
class OwnedPartition:
    """A partition in an unfinished transaction of a producer: the coordinator will write the marker there."""

    producer_id: int = field(INT64, "0+")
    topic: str = field(STRING, "0+")
    partition: int = field(INT32, "0+")


@message("0", flexible="0+")
class FindTransactionOwnersResponse:
    """Without an error, `owned` is complete for all requested partitions of `__transaction_state`. With an error it means nothing."""

    error_code: int = field(INT16, "0+")
    owned: list[OwnedPartition] = field(array(OwnedPartition), "0+")
