"""ConsumerGroupHeartbeat (68), versions 0 and 1: a member of a consumer group joins, lives, confirms, and leaves (KIP-848).

- UNSUPPORTED_VERSION where `group.version` is 0, or `group.coordinator.rebalance.protocols` has no `consumer`: the client says so and ends.
- The interval that is asked for is short while the group settles, so that consumers which start together need not wait for each other.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.authorization.checks import client_of
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.feature_control import GROUP_VERSION
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse

API_KEY = 68
PROTOCOL = "consumer"


def handle(services: Services, request: ConsumerGroupHeartbeatRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    require_consumer_groups(services)
    services.groups.consumer_group_heartbeat(
        request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms, client=client_of(services, context)
    )


def refuse(request: ConsumerGroupHeartbeatRequest, error: ApiError, version: int) -> ConsumerGroupHeartbeatResponse:
    """The error instead of an answer."""
    return ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=error.message or None)


def require_consumer_groups(services: Services) -> None:
    """UNSUPPORTED_VERSION where this cluster, or this broker, does not serve consumer groups of the new protocol."""
    if services.image.features.get(GROUP_VERSION, 0) < 1 or PROTOCOL not in services.config.group_coordinator_rebalance_protocols:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "the consumer rebalance protocol is off on this cluster")
