"""ShareGroupHeartbeat (76), version 1: a member of a share group joins, lives, and leaves (KIP-932).

- UNSUPPORTED_VERSION where `share.version` is 0: the client says so and ends.
- The interval that is asked for is short while the group settles, as in consumer groups.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.feature_control import SHARE_VERSION
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

API_KEY = 76


def handle(services: Services, request: ShareGroupHeartbeatRequest, context: RequestContext, respond: Respond) -> None:
    """The group's coordinator decides; NOT_COORDINATOR when that is another broker."""
    require_share_groups(services)
    services.groups.share_group_heartbeat(request, context, respond, now_ms=context.now_ms, wall_ms=context.wall_ms)


def refuse(request: ShareGroupHeartbeatRequest, error: ApiError, version: int) -> ShareGroupHeartbeatResponse:
    """The error instead of an answer."""
    return ShareGroupHeartbeatResponse(error_code=error.code, error_message=error.message or None)


def require_share_groups(services: Services) -> None:
    """UNSUPPORTED_VERSION where this cluster does not serve share groups."""
    if services.image.features.get(SHARE_VERSION, 0) < 1:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "share groups are off on this cluster")
