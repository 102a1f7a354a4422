"""From a frame on a client connection to its handler, and from the handler's answer to the connection's slot.

Invariants
- One frame is one request: it is answered once, in its place in the connection's order, or the connection is closed.
- A frame that cannot be read, an unknown API or a version that is not served closes that connection only (as Kafka does), with the reason;
  an unknown version of ApiVersions is answered, so that the client can ask again.
- A request may wait for those before it on its connection (`request_order`), and one of a group's member for others (`crowds`).
- A request that is worked through piece by piece is no larger than `MAX_REQUEST_BYTES`: nobody else is served meanwhile.
- A refusal (`ApiError`) becomes an error code here and nowhere else.
- A request that fails for a reason that nobody foresaw costs its answer (UNKNOWN_SERVER_ERROR) or its connection, and nobody else anything.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, DecodeError, PeerError
from raftkafka.base.slices import Slices
from raftkafka.broker.authorization.api_table import authorize_and_handle
from raftkafka.broker.handlers import CUSTOM_APIS, SUPPORTED_APIS, handler
from raftkafka.broker.handlers.api_versions import unsupported_version
from raftkafka.broker.handlers.fetch import handle_frame as handle_fetch
from raftkafka.broker.handlers.produce import handle_frame as handle_produce
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.metrics.request_counts import ROUNDED, rounded
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import CLIENT_PREFIX as PEER_CLIENT_PREFIX
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.group_request_throttle import GroupRequestThrottle
from raftkafka.broker.requests.ordering import RequestOrder, must_wait
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import FETCH_KEY, PRODUCE_KEY, ApiKey
from raftkafka.protocol.framing import RequestHeader, encode_response, read_request_body, read_request_header
from raftkafka.protocol.registry import APIS
from raftkafka.security.authorizer import may_act_for_cluster

SUPPORTED_VERSIONS = frozenset(
    (key, version) for key in (*SUPPORTED_APIS, *CUSTOM_APIS) for version in range(APIS[key].min_version, APIS[key].max_version + 1)
)

MAX_REQUEST_BYTES = 1 << 20
"""Of a question. 50,000 partitions fit into it, and take most of a second."""
MAX_CHANGE_BYTES = 8 << 20
"""Of what the active controller decides: plans and settings for all topics of a cluster."""
CHANGE_KEYS = frozenset(
    {
        ApiKey.CREATE_TOPICS,
        ApiKey.DELETE_TOPICS,
        ApiKey.ALTER_CONFIGS,
        ApiKey.CREATE_PARTITIONS,
        ApiKey.ELECT_LEADERS,
        ApiKey.INCREMENTAL_ALTER_CONFIGS,
        ApiKey.ALTER_PARTITION_REASSIGNMENTS,
    }
)
OPAQUE_KEYS = frozenset({ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP})
"""JoinGroup, SyncGroup: few fields, and bytes that are only passed on. `socket.request.max.bytes` holds for them, and for Produce."""

Touch = Callable[[Connection], None]


def _check_size(api_key: int, size_bytes: int) -> None:
    if size_bytes > (MAX_CHANGE_BYTES if api_key in CHANGE_KEYS else MAX_REQUEST_BYTES) and api_key not in OPAQUE_KEYS:
        raise DecodeError(f"a request of {size_bytes} bytes is too large for {APIS[api_key].name}; split it into smaller requests")


def is_produce_or_fetch(frame: memoryview) -> bool:
    """Whether a request is for the replicas (Produce, Fetch), and for no other part of the node."""
    return len(frame) > 1 and not frame[0] and frame[1] <= FETCH_KEY


class Router:
    """Dispatches requests. `touch` is told each connection that has output."""

    def __init__(self, services: Services, touch: Touch, slices: Slices) -> None:
        self.order = RequestOrder()
        self._group_throttle = GroupRequestThrottle(slices, loading_takes_time=services.request_timer is not None)
        self._services = services
        self._touch = touch

    def handle(self, connection: Connection, frame: memoryview, now_ms: int, wall_ms: int) -> None:
        """One request; raises `DecodeError` or `PeerError` when the connection must be closed."""
        try:
            header, offset = read_request_header(frame)
            key, version, correlation_id, client_id = header
            if (key, version) not in SUPPORTED_VERSIONS:
                self._respond_unsupported(connection, header, now_ms)
                return
            size_bytes = len(frame)
            self._services.requests.received[key, version, size_bytes & ROUNDED[size_bytes.bit_length()]] += 1
            context = RequestContext(  # by position: keywords double what a named tuple costs
                key, version, correlation_id, client_id, connection.client_host, connection.listener, now_ms, wall_ms, connection
            )
            if self._services.quotas.limits_requests:
                self._dispatch_timed(header, frame, offset, context)
            else:
                self._dispatch(header, frame, offset, context)
        except (DecodeError, PeerError):
            raise
        except Exception as error:
            self._services.failed(connection, error, api=int.from_bytes(frame[:2]), version=int.from_bytes(frame[2:4]))

    def _dispatch(self, header: RequestHeader, frame: memoryview, offset: int, context: RequestContext) -> None:
        key = header.api_key
        if key == PRODUCE_KEY:
            handle_produce(self._services, context, frame, offset, self._touch)
        elif key == FETCH_KEY:
            handle_fetch(self._services, context, frame, offset, self._touch)
        else:
            self._handle_generic(header, frame, offset, context)

    def _dispatch_timed(self, header: RequestHeader, frame: memoryview, offset: int, context: RequestContext) -> None:
        """Holds the client back for what its requests took so far of `request_percentage`, and counts what this one takes."""
        services, connection = self._services, context.connection
        if header.api_key != FETCH_KEY and not connection.is_follower:
            throttle_ms = services.apply_request_quota(connection, header.client_id, context.now_ms)
            context = context._replace(throttle_ms=throttle_ms)
        timer = services.request_timer
        if timer is None:
            self._dispatch(header, frame, offset, context)
            return
        begun_ns = timer()
        try:
            self._dispatch(header, frame, offset, context)
        finally:
            if not connection.is_follower:
                services.quotas.took(header.client_id, (timer() - begun_ns) // 1_000, context.now_ms)

    def _handle_generic(self, header: RequestHeader, frame: memoryview, offset: int, context: RequestContext) -> None:
        if len(frame) > MAX_REQUEST_BYTES:
            _check_size(header.api_key, len(frame))
        if header.client_id is not None and header.client_id.startswith(PEER_CLIENT_PREFIX):
            self._note_peer_link(context.connection, header.client_id)
        waits_for_earlier = must_wait(context.connection)
        is_throttled = self._group_throttle.has_to_wait(header.api_key, context.now_ms)
        if waits_for_earlier or is_throttled:
            frame = memoryview(bytes(frame))  # the request may hold parts of it
        request = read_request_body(header, frame, offset)
        chosen = handler(header.api_key)
        services = self._services
        respond = Respond(
            request,
            header=header,
            connection=context.connection,
            error_response=chosen.error_response,
            throttle_ms=context.throttle_ms,
            request_bytes=len(frame),
            now_ms=context.now_ms,
            counts=services.requests,
            failures=services.failures,
            touch=self._touch,
            close=services.close_connection,
        )

        def begin(now_ms: int, wall_ms: int) -> None:
            if waits_for_earlier or is_throttled:
                services.requests.queued[header.api_key, rounded(now_ms - context.now_ms)] += 1
            try:
                now = context._replace(now_ms=now_ms, wall_ms=wall_ms)
                if services.authorizer is None:
                    chosen.handle(services, request, now, respond)
                else:
                    authorize_and_handle(chosen, services, request, now, respond)
            except ApiError as error:
                respond.send_error(error)
            except Exception as error:
                respond.failed(error)

        if waits_for_earlier:
            self.order.wait(respond.slot, begin)
        elif is_throttled:
            wall_offset_ms = context.wall_ms - context.now_ms
            self._group_throttle.wait(header.api_key, context.connection, lambda now_ms: begin(now_ms, now_ms + wall_offset_ms))
        else:
            begin(context.now_ms, context.wall_ms)

    def _note_peer_link(self, connection: Connection, client_id: str) -> None:
        """Any client can send a broker's client id, and a newer link ends the older ones, so the id counts only after authorization."""
        if may_act_for_cluster(self._services.authorizer, connection.principal, connection.client_host):
            self._services.peer_links.seen(connection, client_id)

    def _respond_unsupported(self, connection: Connection, header: RequestHeader, now_ms: int) -> None:
        key = header.api_key
        if key not in SUPPORTED_APIS and key not in CUSTOM_APIS:
            raise DecodeError(f"API key {key} is not supported")
        if key != ApiKey.API_VERSIONS:
            raise DecodeError(f"version {header.api_version} of {APIS[key].name} is not supported")
        slot = connection.reserve(api_key=ApiKey.API_VERSIONS, now_ms=now_ms, changes=False)
        in_version_zero = RequestHeader(header.api_key, 0, header.correlation_id, header.client_id)
        slot.complete([encode_response(in_version_zero, unsupported_version())])
        self._touch(connection)
