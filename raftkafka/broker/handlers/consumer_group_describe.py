"""ConsumerGroupDescribe (69), versions 0 and 1: describes KIP-848 consumer groups, with the members' current and target assignments.

- A classic group gets GROUP_ID_NOT_FOUND, and clients then fall back to DescribeGroups. Version 1 adds each member's protocol.
"""

from __future__ import annotations

from raftkafka.broker.handlers.consumer_group_heartbeat import require_consumer_groups
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest


def handle(services: Services, request: ConsumerGroupDescribeRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_consumer_groups(services)
    services.groups.consumer_group_describe(request, context, respond)
