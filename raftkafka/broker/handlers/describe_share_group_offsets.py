"""DescribeShareGroupOffsets (90), versions 0 and 1: returns the start offsets and the lag of share groups (KIP-932)."""

from __future__ import annotations

from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest


def handle(services: Services, request: DescribeShareGroupOffsetsRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.describe_share_group_offsets(request, context, respond)
