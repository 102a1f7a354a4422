"""JoinGroup (11), versions 0 to 9: a member joins a classic group, or rejoins it in a rebalance.

- From version 4, a new member first gets a member id (MEMBER_ID_REQUIRED, KIP-394). Version 5 adds static members (KIP-345), version 8 a
  reason, and version 9 lets the group leader skip the assignment.
- The response waits until all members have joined or the rebalance timeout has passed. Later requests on the connection wait behind it.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse


def handle(services: Services, request: JoinGroupRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.join_group(request, context, respond)


def error_response(request: JoinGroupRequest, error: ApiError, version: int) -> JoinGroupResponse:
    """Builds an error response."""
    return JoinGroupResponse(error_code=error.code, protocol_name="" if version < 7 else None)
