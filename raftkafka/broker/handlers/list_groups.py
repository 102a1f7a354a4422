"""ListGroups (16), versions 0 to 5: lists the groups that this broker coordinates.

- Version 4 can filter by group state (KIP-518), and version 5 by group type (KIP-848).
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.list_groups import ListGroupsRequest


def handle(services: Services, request: ListGroupsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to this broker's group coordinator."""
    services.groups.list_groups(request, context, respond)
