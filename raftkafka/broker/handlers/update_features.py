"""UpdateFeatures (57), versions 0 to 2: the active controller changes the level of features.

- `kraft.version` follows from how the voters are named (KIP-853): only the level that it has can be asked for.
- The answer leaves when all live brokers know the new levels.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import forward
from raftkafka.broker.services import Services
from raftkafka.controller.feature_control import KRAFT_VERSION, update_features_error
from raftkafka.protocol.messages.update_features import UpdateFeaturesRequest, UpdateFeaturesResponse

API_KEY = 57


def handle(services: Services, request: UpdateFeaturesRequest, context: RequestContext, respond: Respond) -> None:
    """The active controller decides."""
    level = int(services.raft.state.history.is_dynamic)
    for update in request.feature_updates:
        if update.feature == KRAFT_VERSION and update.max_version_level != level:
            raise ApiError(
                ErrorCode.INVALID_UPDATE_VERSION, f"{KRAFT_VERSION} is {level} here: it follows from how the cluster was formatted"
            )
    forward(services, request, UpdateFeaturesResponse, refuse, context, respond)


def refuse(request: UpdateFeaturesRequest, error: ApiError, version: int) -> UpdateFeaturesResponse:
    """The error instead of an answer."""
    return update_features_error(request, error.code, error.message or None)
