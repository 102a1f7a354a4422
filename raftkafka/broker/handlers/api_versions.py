"""ApiVersions (18), versions 0 to 5: returns the API versions that this broker supports, and the cluster's finalized features.

- The response header is always version 0, because the client does not know the broker's versions yet.
- An unsupported version gets a version 0 response with UNSUPPORTED_VERSION and this API's version range, so that the client can retry.
- Produce is advertised from version 0 although versions 0 to 2 are rejected. Otherwise older librdkafka would not compress (KAFKA-18659).
- From version 3, the client's software name and version are validated (KIP-511). From version 5, the cluster id and node id that the client
  expects are checked too, so that a client with outdated addresses bootstraps again (KIP-1242).
- `kraft.version` is 1 if the voters come from the metadata log, and 0 if they come from the static config (KIP-853).
- `finalized_features_epoch` is this broker's metadata offset, which never decreases and is comparable between nodes.
"""

from __future__ import annotations

import re

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.admin.feature_control import SUPPORTED_FEATURES
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.api_versions import (
    ApiVersion,
    ApiVersionsRequest,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)
from raftkafka.protocol.registry import APIS

API_KEY = ApiKey.API_VERSIONS
PRODUCE_ADVERTISED_MIN_VERSION = 0

_SOFTWARE = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?")


def handle(services: Services, request: ApiVersionsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with the supported version ranges."""
    version = context.api_version
    if version >= 3:
        _check_software(request)
    if version >= 5:
        _check_target(services, request)
    respond(describe(services, version))


def unsupported_version() -> ApiVersionsResponse:
    """Builds the version 0 response to an unsupported version of ApiVersions."""
    api = APIS[API_KEY]
    own_range = ApiVersion(api_key=API_KEY, min_version=api.min_version, max_version=api.max_version)
    return ApiVersionsResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=[own_range])


def describe(services: Services, version: int) -> ApiVersionsResponse:
    """Builds the response that lists the supported APIs and the features."""
    keys = []
    for key in sorted(SUPPORTED_APIS):
        api = APIS[key]
        minimum = PRODUCE_ADVERTISED_MIN_VERSION if key == ApiKey.PRODUCE else api.min_version
        keys.append(ApiVersion(api_key=key, min_version=minimum, max_version=api.max_version))
    response = ApiVersionsResponse(api_keys=keys)
    if version >= 3:
        image = services.image
        response.finalized_features_epoch = max(image.offset, 0)
        levels = {**image.features, "kraft.version": int(services.raft.state.history.is_dynamic)}
        response.finalized_features = [
            FinalizedFeatureKey(name=name, max_version_level=level, min_version_level=level)
            for name, level in sorted(levels.items())
            if level > 0
        ]
        response.supported_features = [
            SupportedFeatureKey(name=name, min_version=low, max_version=high)
            for name, (low, high) in SUPPORTED_FEATURES.items()
            if low > 0 or version >= 4
        ]
    return response


def _check_software(request: ApiVersionsRequest) -> None:
    for value in (request.client_software_name, request.client_software_version):
        if not _SOFTWARE.fullmatch(value):
            raise ApiError(ErrorCode.INVALID_REQUEST, f"{value!r} is not a valid software name or version")


def _check_target(services: Services, request: ApiVersionsRequest) -> None:
    wrong_cluster = request.cluster_id is not None and request.cluster_id != services.cluster_id
    wrong_node = request.node_id not in (-1, services.node_id)
    if wrong_cluster or wrong_node:
        raise ApiError(ErrorCode.REBOOTSTRAP_REQUIRED, "the request was meant for another cluster or node")
