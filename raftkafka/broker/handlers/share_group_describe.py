"""ShareGroupDescribe (77), version 1: describes share groups, their members and the members' assignments (KIP-932)."""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest


def handle(services: Services, request: ShareGroupDescribeRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.share_group_describe(request, context, respond)
