"""LeaveGroup (13), versions 0 to 5: removes members from a group without waiting for their sessions to time out.

- From version 3, a request lists several members, and may identify static members by instance id (KIP-345).
- An administrator can also remove members of the consumer protocol (KIP-848), by member id or by instance id.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest


def handle(services: Services, request: LeaveGroupRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.leave_group(request, context, respond)
