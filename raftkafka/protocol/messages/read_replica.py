"""ReadReplica (key 10004), version 0. This API exists only in raftkafka, and is not advertised.

A broker whose log has a hole sends it to the other replicas. Unlike a Fetch request, it reads any replica up to its log end offset, also
while the partition has no leader, and does not count as the progress of a follower.
"""

from __future__ import annotations

from raftkafka.base.disk import Buffer
from raftkafka.protocol.schema import INT16, INT32, INT64, RECORDS, UUID, field, message

NO_LATER_OFFSET = -1


@message("0", flexible="0+")
class ReadReplicaRequest:
    topic_id: bytes = field(UUID, "0+")
    partition: int = field(INT32, "0+")
    offset: int = field(INT64, "0+")


@message("0", flexible="0+")
class ReadReplicaResponse:
    """The batches from the requested offset on. Without any, `next_offset` is the next offset that the replica may be able to read."""

    error_code: int = field(INT16, "0+")
    next_offset: int = field(INT64, "0+", default=NO_LATER_OFFSET)
    records: Buffer | None = field(RECORDS, "0+", nullable="0+")
