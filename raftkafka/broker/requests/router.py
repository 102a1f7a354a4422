"""Decodes a client request, calls its handler, and reserves the place of its response on the connection.

Invariants
- One frame is one request. It gets one response, in the order of the connection's requests, or the connection is closed.
- A malformed frame, an unknown API or an unsupported version closes that connection only, as in Apache Kafka, and the reason is logged.
  An unsupported version of ApiVersions gets a response, so that the client can retry with an older version.
- A request may wait for earlier requests on its connection (`ordering.py`). A request of a group member may also wait for those of other
  members (`group_request_throttle.py`).
- The size of a request that is processed element by element is limited (`MAX_REQUEST_BYTES`), because it blocks all other clients.
- An `ApiError` that a handler raises becomes an error response here and nowhere else.
- An unexpected exception fails only that request (UNKNOWN_SERVER_ERROR) or its connection. Other clients are not affected.
"""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.base.errors import ApiError, DecodeError, PeerError
from raftkafka.base.scheduler import CooperativeScheduler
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
"""The size limit of most requests. A request of this size can name 50,000 partitions, and takes almost a second to process."""
MAX_CHANGE_BYTES = 8 << 20
"""The size limit of the requests in `CHANGE_KEYS`, which the active controller decides. They may hold assignments or configs for all topics
of a cluster.
"""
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
"""These requests have few fields, and their large payloads are passed on without being parsed. Only `socket.request.max.bytes` limits them,
and the same is true of Produce.
"""

ScheduleFlush = Callable[[Connection], None]
FrameHandler = Callable[[Services, RequestContext, memoryview, int, ScheduleFlush], None]
FRAME_HANDLERS: dict[int, FrameHandler] = {PRODUCE_KEY: handle_produce, FETCH_KEY: handle_fetch}
"""The handlers that decode their own requests, with specialized codecs."""


def _check_size(api_key: int, size_bytes: int) -> None:
    if size_bytes > (MAX_CHANGE_BYTES if api_key in CHANGE_KEYS else MAX_REQUEST_BYTES) and api_key not in OPAQUE_KEYS:
        raise DecodeError(f"a request of {size_bytes} bytes is too large for {APIS[api_key].name}; split it into smaller requests")


class Router:
    """Dispatches requests to their handlers, and calls `schedule_flush` with each connection that has output to flush."""

    def __init__(self, services: Services, schedule_flush: ScheduleFlush, scheduler: CooperativeScheduler) -> None:
        self.order = RequestOrder()
        self._group_throttle = GroupRequestThrottle(scheduler, loading_takes_time=services.request_timer is not None)
        self._services = services
        self._schedule_flush = schedule_flush

    def handle(self, connection: Connection, frame: memoryview, now_ms: int, wall_ms: int) -> bool:
        """Handles one request. Returns whether that involved only the replicas, as a Produce or Fetch request does.

        Raises `DecodeError` or `PeerError` if the connection must be closed.
        """
        try:
            header, offset = read_request_header(frame)
            key, version, correlation_id, client_id = header
            if (key, version) not in SUPPORTED_VERSIONS:
                self._respond_unsupported(connection, header, now_ms)
                return False
            size_bytes = len(frame)
            self._services.requests.received[key, version, size_bytes & ROUNDED[size_bytes.bit_length()]] += 1
            context = RequestContext(  # Positional, because keywords double the cost of a named tuple.
                key, version, correlation_id, client_id, connection.client_host, connection.listener, now_ms, wall_ms, connection
            )
            has_started_others = key == PRODUCE_KEY and self.order.start_before_produce(connection, now_ms, wall_ms)
            handle = FRAME_HANDLERS.get(key) or self._handle_generic
            if self._services.quotas.limits_requests:
                self._handle_timed(handle, context, frame, offset)
            else:
                handle(self._services, context, frame, offset, self._schedule_flush)
            return key in FRAME_HANDLERS and not has_started_others
        except (DecodeError, PeerError):
            raise
        except Exception as error:
            self._services.failed(connection, error, api=int.from_bytes(frame[:2]), version=int.from_bytes(frame[2:4]))
            return False

    def _handle_timed(self, handle: FrameHandler, context: RequestContext, frame: memoryview, offset: int) -> None:
        """Throttles the client if its earlier requests exceeded `request_percentage`, handles this request, and records the time that it
        took.
        """
        services, connection = self._services, context.connection
        if context.api_key != FETCH_KEY and not connection.is_follower:
            throttle_ms = services.apply_request_quota(connection, context.client_id, context.now_ms)
            context = context._replace(throttle_ms=throttle_ms)
        timer = services.request_timer
        if timer is None:
            handle(services, context, frame, offset, self._schedule_flush)
            return
        begun_ns = timer()
        try:
            handle(services, context, frame, offset, self._schedule_flush)
        finally:
            if not connection.is_follower:
                services.quotas.took(connection.principal, context.client_id, (timer() - begun_ns) // 1_000, context.now_ms)

    def _handle_generic(self, services: Services, context: RequestContext, frame: memoryview, offset: int, flush: ScheduleFlush) -> None:
        header = RequestHeader(context.api_key, context.api_version, context.correlation_id, context.client_id)
        if len(frame) > MAX_REQUEST_BYTES:
            _check_size(header.api_key, len(frame))
        if header.client_id is not None and header.client_id.startswith(PEER_CLIENT_PREFIX):
            self._note_peer_link(context.connection, header.client_id)
        waits_for_earlier = must_wait(context.connection)
        is_throttled = self._group_throttle.count_request(header.api_key, context.now_ms)
        if waits_for_earlier or is_throttled:
            frame = memoryview(bytes(frame))  # The runtime reuses the buffer, and the request may refer into it.
        request = read_request_body(header, frame, offset)
        chosen = handler(header.api_key)
        respond = Respond(
            slot=context.connection.reserve(api_key=header.api_key, now_ms=context.now_ms, request_bytes=len(frame)),
            request=request,
            header=header,
            error_response=chosen.error_response,
            throttle_ms=context.throttle_ms,
            counts=services.requests,
            failures=services.failures,
            schedule_flush=flush,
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

        def begin_unless_closed(now_ms: int) -> None:
            if context.connection.closed:
                self.order.drop_requests_of(context.connection)
            else:
                begin(now_ms, context.wall_ms + now_ms - context.now_ms)

        if waits_for_earlier:
            self.order.wait(respond.slot, begin)
        elif is_throttled:
            self._group_throttle.wait(header.api_key, begin_unless_closed)
        else:
            begin(context.now_ms, context.wall_ms)

    def _note_peer_link(self, connection: Connection, client_id: str) -> None:
        """Records that a connection comes from another broker. Any client can send a broker's client id, and a newer link closes the older
        ones, so the id counts only if the principal is authorized.
        """
        if may_act_for_cluster(self._services.authorizer, connection.principal, connection.client_host):
            self._services.peer_links.seen(connection, client_id)

    def _respond_unsupported(self, connection: Connection, header: RequestHeader, now_ms: int) -> None:
        key = header.api_key
        if key not in SUPPORTED_APIS and key not in CUSTOM_APIS:
            raise DecodeError(f"API key {key} is not supported")
        if key != ApiKey.API_VERSIONS:
            raise DecodeError(f"version {header.api_version} of {APIS[key].name} is not supported")
        slot = connection.reserve(api_key=ApiKey.API_VERSIONS, now_ms=now_ms)
        in_version_zero = RequestHeader(header.api_key, 0, header.correlation_id, header.client_id)
        slot.complete([encode_response(in_version_zero, unsupported_version())])
        self._schedule_flush(connection)
