"""Fetch (1), versions 4 to 18: returns records to consumers and followers, with long polling and incremental fetch sessions.

- This is the hot path, so it uses a specialized codec. From version 13, topics are identified by id (KIP-516).
- At least one whole batch is returned, even if it exceeds the size limit. The first batch may start before the fetch offset.
- Supported: fetch sessions (KIP-227), fetching from followers (KIP-392), diverging epochs (KIP-595), leader hints with endpoints (KIP-951,
  version 16), and the follower's high watermark (KIP-1166, version 18).
- A client that does not read its responses gets smaller and finally empty ones, so its records stay on disk instead of filling memory.
- A consumer that exceeds `consumer_byte_rate` gets its records together with a throttle time (KIP-219). Followers have no such quota.

Not implemented: fetching the metadata log (the quorum leader pushes entries instead).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.base.errors import DecodeError, ErrorCode
from raftkafka.broker.authorization.records import disconnect_if_acls_stale, readable, reject_unauthorized_follower
from raftkafka.broker.metrics.request_counts import FOLLOWERS_FETCH, ROUNDED, rounded
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.leader_hints import node_endpoints
from raftkafka.broker.requests.legacy_errors import hide_storage_errors
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import FETCH_KEY
from raftkafka.protocol.fetch_codec import decode_fetch_request, encode_fetch_response
from raftkafka.protocol.hot_path import NodeEndpoint
from raftkafka.replication.values import FetchReply

API_KEY = FETCH_KEY
MAX_FETCH_BYTES = 1 << 20
"""The size limit of a consumer's request, about 30,000 partitions. Followers are exempt, because they may list every
partition of a broker.
"""
FIRST_VERSION_WITH_STORAGE_ERROR = 6
FIRST_VERSION_WITH_ENDPOINTS = 16

ScheduleFlush = Callable[[Connection], None]


def handle_frame(services: Services, context: RequestContext, frame: memoryview, offset: int, schedule_flush: ScheduleFlush) -> None:
    """Handles a Fetch request. The response is sent when enough data is available or the wait times out."""
    version = context.api_version
    request = decode_fetch_request(frame, offset, version)
    connection = context.connection
    slot = connection.reserve(api_key=API_KEY, now_ms=context.now_ms, request_bytes=len(frame))
    quotas = services.quotas
    waits_ms = 0
    denied = (
        reject_unauthorized_follower(services, context, request) if services.authorizer is not None and request.replica_id >= 0 else None
    )
    if request.replica_id >= 0 and denied is None:
        connection.is_follower = True
        size_bytes = len(frame)
        services.requests.received_from_followers[API_KEY, version, size_bytes & ROUNDED[size_bytes.bit_length()]] += 1
    elif len(frame) > MAX_FETCH_BYTES:
        raise DecodeError(f"a Fetch request of {len(frame)} bytes is too large; request fewer partitions")
    elif quotas.limits_fetch or quotas.limits_requests:
        request.max_bytes = min(request.max_bytes, quotas.fetch_bytes(connection.principal, context.client_id))
        waits_ms = services.apply_request_quota(connection, context.client_id, context.now_ms)

    kind = FOLLOWERS_FETCH if request.replica_id >= 0 else API_KEY

    def done(reply: FetchReply) -> None:
        throttle_ms = waits_ms
        try:
            if quotas.limits_fetch and request.replica_id < 0:
                throttle_ms = max(throttle_ms, apply_fetch_quota(services, context, sum(result.records_size for result in reply.results)))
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
                else:
                    # As in Apache Kafka, a version without endpoints gets no hint, because the client may not know the leader's address.
                    for result in failed:
                        result.current_leader = None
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
        schedule_flush(connection)

    if request.cluster_id is not None and request.cluster_id != services.cluster_id:
        done(FetchReply(error_code=ErrorCode.INCONSISTENT_CLUSTER_ID))
        return

    if denied is not None:
        done(FetchReply(results=denied))
        return
    may_read: Callable[[str], bool] | None = None
    if services.authorizer is not None and request.replica_id < 0:
        if disconnect_if_acls_stale(services, context):
            return
        may_read = readable(services, context, request)

    def room() -> int:
        return connection.room() - sum(map(len, connection.out))

    services.replicas.fetch(
        request, version=version, now_ms=context.now_ms, done=done, room=room if request.replica_id < 0 else None, may_read=may_read
    )


def apply_fetch_quota(services: Services, context: RequestContext, size_bytes: int) -> int:
    """Records fetched bytes against the consumer's quota, mutes its connection if necessary, and returns the throttle time."""
    now_ms = services.clock()
    throttle_ms = services.quotas.fetched(context.connection.principal, context.client_id, size_bytes, now_ms)
    if throttle_ms:
        services.muted.mute(context.connection, now_ms + throttle_ms)
    return throttle_ms
