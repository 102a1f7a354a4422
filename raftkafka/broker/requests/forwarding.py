"""Forwards a client's request to the active controller, and relays the response to the client (KIP-590)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.quorum.control_frames import ControlReply, Forward, ForwardReply
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.requests import ControllerRequest, error_reply
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.protocol.registry import APIS

NOT_REPEATABLE = frozenset(
    {ApiKey.CREATE_TOPICS, ApiKey.DELETE_TOPICS, ApiKey.CREATE_PARTITIONS, ApiKey.ADD_RAFT_VOTER, ApiKey.REMOVE_RAFT_VOTER}
)
"""The APIs that must not be retried, because a retry would fail if the first attempt had succeeded."""


def forward(
    services: Services,
    request: Any,
    context: RequestContext,
    respond: Respond,
    *,
    completed: Callable[[Any], Any] = lambda response: response,
) -> None:
    """Forwards a request to the active controller, and mutes the connection if the controller throttles the client.

    The client gets REQUEST_TIMED_OUT if the controller does not respond within `request.timeout.ms`. `completed` adds the results that the
    broker produced itself to the response.
    """
    version = context.api_version
    message = Forward(
        api_key=context.api_key,
        api_version=version,
        client_id=context.client_id,
        client_host=context.client_host,
        body=write_message(request, version),
        principal=context.connection.principal,
    )

    def on_response(reply: ControlReply | None) -> None:
        if isinstance(reply, ForwardReply) and reply.error == ErrorCode.NONE:
            response: Any = read_message(APIS[context.api_key].response, version, reply.body)[0]
            throttle_ms = getattr(response, "throttle_time_ms", 0)  # a response without this field is never throttled
            if throttle_ms:
                services.muted.mute(context.connection, services.clock() + throttle_ms)
            respond(completed(response))
            return
        code = reply.error if isinstance(reply, ForwardReply) else ErrorCode.REQUEST_TIMED_OUT
        outcome = "did not authorize" if code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED else "did not complete"
        respond(completed(respond.error_response(request, ApiError(code, f"the active controller {outcome} this request"), version)))

    deadline_ms = context.now_ms + services.config.request_timeout_ms
    services.channel.request(message, respond.later(on_response), deadline_ms=deadline_ms, repeatable=context.api_key not in NOT_REPEATABLE)


def controller_error_response(request: ControllerRequest, error: ApiError, version: int) -> Any:
    """Builds the same error response as the controller does when it rejects a whole request."""
    return error_reply(request, error)
