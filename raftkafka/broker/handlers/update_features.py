"""UpdateFeatures (57), versions 0 to 2: changes feature levels on the active controller.

- `kraft.version` depends on whether the quorum is static or dynamic (KIP-853), so only its current level is accepted.
- The response is sent when all live brokers know the new levels.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import controller_error_response, forward
from raftkafka.broker.services import Services
from raftkafka.controller.admin.feature_control import KRAFT_VERSION
from raftkafka.protocol.messages.update_features import UpdateFeaturesRequest


def handle(services: Services, request: UpdateFeaturesRequest, context: RequestContext, respond: Respond) -> None:
    """Forwards the request to the active controller."""
    level = int(services.raft.state.history.is_dynamic)
    for update in request.feature_updates:
        if update.feature == KRAFT_VERSION and update.max_version_level != level:
            raise ApiError(ErrorCode.INVALID_UPDATE_VERSION, f"{KRAFT_VERSION} is {level} and is fixed when the cluster is formatted")
    forward(services, request, context, respond)


error_response = controller_error_response
