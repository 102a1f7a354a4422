"""SyncGroup (14), versions 0 to 5: a member requests its assignment. The group leader's request contains the assignments of all members.

- The response waits for the group leader's request.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.sync_group import SyncGroupRequest


def handle(services: Services, request: SyncGroupRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.sync_group(request, context, respond)
