"""ShareGroupHeartbeat (76), version 1: a member joins a share group, stays alive in it, or leaves it (KIP-932).

- UNSUPPORTED_VERSION is returned if `share.version` is 0. The client treats that as fatal.
- As in consumer groups, the heartbeat interval is shortened during a rebalance.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.admin.feature_control import SHARE_VERSION
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest


def handle(services: Services, request: ShareGroupHeartbeatRequest, context: RequestContext, respond: Respond) -> None:
    """Passes the request to the group coordinator. The error is NOT_COORDINATOR if another broker has that role."""
    require_share_groups(services)
    services.groups.share_group_heartbeat(request, context, respond)


def require_share_groups(services: Services) -> None:
    """Raises UNSUPPORTED_VERSION if share groups are disabled on this cluster."""
    if services.image.features.get(SHARE_VERSION, 0) < 1:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "share groups are disabled on this cluster")
