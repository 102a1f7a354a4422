"""OffsetDelete (47), version 0: deletes committed offsets (KIP-496).

- The API has no flexible version. Topics that an active member subscribes to are rejected.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.offset_delete import OffsetDeleteRequest


def handle(services: Services, request: OffsetDeleteRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.offset_delete(request, context, respond)
