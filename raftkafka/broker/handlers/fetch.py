"""Fetch (1), versions 4 to 18: records for consumers and followers, with long polls and incremental sessions.

- Read and answered by the hand-made codec: this is the hot path. Version 13 names topics by id (KIP-516).
- At least one whole batch is returned even when it is larger than what was asked for; the batch that holds the offset may begin before it.
- Sessions (KIP-227), fetching from followers (KIP-392), diverging epochs (KIP-595), leader hints with addresses (KIP-951, version 16), the
  follower's high watermark (KIP-1166, version 18).

- A client that does not take what it has asked for gets less at a time, and at last nothing: its records stay in their files.
- Who goes beyond `consumer_byte_rate` gets the records and is told for how long it is not listened to (KIP-219); followers have no quota.

Not implemented: the metadata log is not served by Fetch (the quorum is push Raft).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.errors import DecodeError, ErrorCode
from raftkafka.broker.authorization.records import readable, refused_follower, sends_reader_away
from raftkafka.broker.metrics.request_counts import FOLLOWERS_FETCH, ROUNDED, rounded
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.leader_hints import node_endpoints
from raftkafka.broker.requests.legacy_errors import hide_storage_errors
from raftkafka.broker.services import Services
from raftkafka.metadata.client_quotas import CONSUMER_BYTE_RATE
from raftkafka.protocol.fetch_codec import decode_fetch_request, encode_fetch_response
from raftkafka.protocol.hot_path import NodeEndpoint
from raftkafka.replication.values import FetchReply

API_KEY = 1
MAX_FETCH_BYTES = 1 << 20
"""Of a client's request: some 30,000 partitions. A follower may name all that a broker leads."""
FIRST_VERSION_WITH_STORAGE_ERROR = 6
FIRST_VERSION_WITH_ENDPOINTS = 16

Touch = Callable[[Connection], None]


def handle_frame(services: Services, context: RequestContext, frame: memoryview, offset: int, touch: Touch) -> None:
    """Answers at once, or when there is enough to say."""
    version = context.api_version
    request = decode_fetch_request(frame, offset, version)
    connection = context.connection
    slot = connection.reserve(api_key=API_KEY, now_ms=context.now_ms, changes=False, request_bytes=len(frame))
    quotas = services.quotas
    waits_ms = 0
    denied = refused_follower(services, context, request) if services.authorizer is not None and request.replica_id >= 0 else None
    if request.replica_id >= 0 and denied is None:
        connection.is_follower = True
        size_bytes = len(frame)
        services.requests.received_of_followers[API_KEY, version, size_bytes & ROUNDED[size_bytes.bit_length()]] += 1
    elif len(frame) > MAX_FETCH_BYTES:
        raise DecodeError(f"a fetch of {len(frame)} bytes is more than a client may ask for at a time")
    elif quotas.limits_fetch or quotas.limits_requests:
        request.max_bytes = min(request.max_bytes, quotas.fetch_bytes(context.client_id))
        waits_ms = services.apply_request_quota(connection, context.client_id, context.now_ms)

    kind = FOLLOWERS_FETCH if request.replica_id >= 0 else API_KEY

    def done(reply: FetchReply) -> None:
        throttle_ms = waits_ms
        try:
            if quotas.limits_fetch and request.replica_id < 0:
                throttle_ms = max(throttle_ms, consumed(services, context, sum(result.records_size for result in reply.results)))
            if version < FIRST_VERSION_WITH_STORAGE_ERROR:
                hide_storage_errors(reply.results)
            endpoints: Sequence[NodeEndpoint] = ()
            failed = [result for result in reply.results if result.error_code]
            if reply.error_code:
                services.requests.refused(kind, [reply])
            if failed:
                services.count_partition_errors(kind, failed)
                if version >= FIRST_VERSION_WITH_ENDPOINTS:
                    endpoints = node_endpoints(services, failed, context.listener)
            if throttle_ms:
                services.requests.throttled[API_KEY, rounded(throttle_ms)] += 1
            slot.complete(
                encode_fetch_response(
                    version,
                    context.correlation_id,
                    reply.results,
                    error_code=reply.error_code,
                    session_id=reply.session_id,
                    throttle_time_ms=throttle_ms,
                    node_endpoints=endpoints,
                )
            )
        except Exception as error:
            services.failed(connection, error, api=API_KEY, version=version)
        touch(connection)

    if request.cluster_id is not None and request.cluster_id != services.cluster_id:
        done(FetchReply(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID))
        return

    if denied is not None:
        done(FetchReply(results=denied))
        return
    may_read: Callable[[str], bool] | None = None
    if services.authorizer is not None and request.replica_id < 0:
        if sends_reader_away(services, context):
            return
        may_read = readable(services, context, request)

    def room() -> int:
        return connection.room() - sum(map(len, connection.out))

    services.replicas.fetch(
        request, version=version, now_ms=context.now_ms, done=done, room=room if request.replica_id < 0 else None, may_read=may_read
    )


def consumed(services: Services, context: RequestContext, size_bytes: int) -> int:
    """Counts what a consumer gets; how long its connection is muted for it."""
    now_ms = services.clock()
    throttle_ms = services.quotas.fetched(context.client_id, size_bytes, now_ms)
    if throttle_ms:
        services.throttle(context.connection, CONSUMER_BYTE_RATE, context.client_id, until_ms=now_ms + throttle_ms)
    return throttle_ms
