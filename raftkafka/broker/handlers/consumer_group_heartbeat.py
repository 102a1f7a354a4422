"""ConsumerGroupHeartbeat (68), versions 0 and 1: a member joins a consumer group, acknowledges its assignment, or leaves (KIP-848).

- UNSUPPORTED_VERSION is returned if `group.version` is 0 or `group.coordinator.rebalance.protocols` lacks `consumer`. The client treats
  that as fatal.
- The heartbeat interval is shortened during a rebalance, so that consumers that start together do not wait long for each other.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization.checks import client_of
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.admin.feature_control import GROUP_VERSION
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

PROTOCOL = "consumer"


def handle(services: Services, request: ConsumerGroupHeartbeatRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_consumer_groups(services)
    services.groups.consumer_group_heartbeat(request, context, respond, client=client_of(services, context))


def require_consumer_groups(services: Services) -> None:
    """Raises UNSUPPORTED_VERSION if the consumer rebalance protocol is disabled on this cluster or this broker."""
    if services.image.features.get(GROUP_VERSION, 0) < 1 or PROTOCOL not in services.config.group_coordinator_rebalance_protocols:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "the consumer rebalance protocol is disabled on this cluster")
