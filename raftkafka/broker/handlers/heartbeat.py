"""Heartbeat (12), versions 0 to 4: keeps a member of a classic group alive. The response says whether a rebalance is in progress."""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest


def handle(services: Services, request: HeartbeatRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.heartbeat(request, context, respond)
