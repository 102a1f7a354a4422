"""OffsetCommit (8), versions 2 to 10: commits the offsets of a group.

- The response is sent when the offsets are replicated. Version 10 identifies topics by id.
"""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.offset_commit import OffsetCommitRequest


def handle(services: Services, request: OffsetCommitRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    services.groups.offset_commit(request, context, respond)
