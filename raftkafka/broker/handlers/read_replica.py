"""ReadReplica (10004, specific to raftkafka), version 0: returns batches of a local replica to another broker that cannot read its own.

The API is not advertised, because Kafka clients do not know it. `broker/replicas/repairs.py` sends it.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, DiskError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.read_replica import ReadReplicaRequest, ReadReplicaResponse
from raftkafka.storage.damage.holes import Hole
from raftkafka.storage.damage.overlap import read_overlap
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import read_header

API_KEY = ApiKey.READ_REPLICA
MAX_BYTES = 1 << 20


def handle(services: Services, request: ReadReplicaRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with the batches at the requested offset, or with the offset at which this replica can next read any.

    Late or repeated copy: The request changes nothing. The sender uses a batch only if it has the leader epoch that the sender's own log
    had at that offset, and two batches with the same offset and leader epoch are the same batch.
    """
    partition = services.replicas.partition(PartitionKey(TopicId(request.topic_id), request.partition))
    if partition is None:
        raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "this broker has no replica of the partition")
    partition.require_online()
    log, offset = partition.log, request.offset
    if offset >= log.log_end_offset:
        respond(ReadReplicaResponse())
    elif offset < log.log_start_offset:
        respond(ReadReplicaResponse(next_offset=log.log_start_offset))
    elif log.damage is not None and (hole := log.damage.hole_at(offset)) is not None:
        if log.damage.needs_examination:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"the log of {partition} is being examined")
        respond(_response_in_hole(log, hole, offset))
    else:
        log.verify_batch(offset)
        respond(ReadReplicaResponse(records=b"".join(log.read(offset, max_bytes=MAX_BYTES).records)))


def _response_in_hole(log: PartitionLog, hole: Hole, offset: int) -> ReadReplicaResponse:
    """Returns what an overlapping segment has of a hole. The sender takes a gap before the batches for the work of compaction."""
    try:
        records = read_overlap(log, offset, max_bytes=MAX_BYTES)
    except DiskError as error:
        log.failed(error)
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error
    if not records:
        return ReadReplicaResponse(next_offset=hole.end_offset)
    first_offset = read_header(records).base_offset
    if first_offset > offset and not log.has_gaps:
        return ReadReplicaResponse(next_offset=min(first_offset, hole.end_offset))
    return ReadReplicaResponse(records=records)


def error_response(request: ReadReplicaRequest, error: ApiError, version: int) -> ReadReplicaResponse:
    """Builds an error response."""
    return ReadReplicaResponse(error_code=error.code)
