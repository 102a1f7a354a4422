"""UpdateFeatures: the supported feature levels and changes to them.

`transaction.version`, `group.version` and `share.version` can be changed, and the change takes effect immediately. All other features are
fixed at the level that raftkafka implements. A request for that level succeeds, and a request for another is rejected. The changes in a
request are atomic.

Sources: KIP-584, KIP-1022. The error messages match the controller of Apache Kafka 4.3.1.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.observed import observed
from raftkafka.controller.decision import Decision
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import FeatureLevelRecord
from raftkafka.protocol.messages.update_features import (
    FeatureUpdateKey,
    UpdatableFeatureResult,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)

SUPPORTED_FEATURES: Mapping[str, tuple[int, int]] = MappingProxyType(
    {
        "eligible.leader.replicas.version": (0, 1),
        "group.version": (0, 1),
        "kraft.version": (0, 1),
        "metadata.version": (7, 30),
        "share.version": (0, 1),
        "transaction.version": (0, 2),
    }
)
"""The lowest and the highest supported level of each feature."""
GROUP_VERSION = "group.version"
"""Level 1 enables the new consumer group protocol (KIP-848)."""
SHARE_VERSION = "share.version"
"""Level 1 enables share groups (KIP-932)."""
CHANGEABLE = frozenset({"transaction.version", GROUP_VERSION, SHARE_VERSION})
KRAFT_VERSION = "kraft.version"
"""This feature has no record. Its level depends on whether the voter set is static or dynamic."""

_UPGRADE, _SAFE_DOWNGRADE, _UNSAFE_DOWNGRADE = 1, 2, 3


def decide_update_features(image: MetadataImage, request: UpdateFeaturesRequest) -> Decision:
    """Sets all requested levels. Raises INVALID_UPDATE_VERSION if any of them is invalid."""
    names = [update.feature for update in request.feature_updates]
    if not names:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request contains no feature updates.")
    if len(set(names)) < len(names):
        raise ApiError(ErrorCode.INVALID_REQUEST, "The request contains the same feature more than once.")
    for update in request.feature_updates:
        reason = _rejection_reason(image, update)
        if reason is not None:
            raise ApiError(
                ErrorCode.INVALID_UPDATE_VERSION,
                "The update failed for all features since the following feature had an error: Invalid update version"
                f" {update.max_version_level} for feature {update.feature}. {reason}",
            )
    changes = {
        update.feature: update.max_version_level
        for update in request.feature_updates
        if update.feature != KRAFT_VERSION and image.features.get(update.feature, 0) != update.max_version_level
    }
    reply = UpdateFeaturesResponse(results=[UpdatableFeatureResult(feature=name) for name in names])
    return Decision(
        reply=reply,
        records=[FeatureLevelRecord(name=name, level=level) for name, level in sorted(changes.items())],
        observed=[observed("features-changed", **dict(sorted(changes.items())))] if changes else [],
    )


def update_features_error(request: UpdateFeaturesRequest, code: ErrorCode, message: str | None) -> UpdateFeaturesResponse:
    """Returns a response with the error at the top level and on each feature, where clients before version 2 look for it."""
    results = [UpdatableFeatureResult(feature=each.feature, error_code=code, error_message=message) for each in request.feature_updates]
    return UpdateFeaturesResponse(error_code=code, error_message=message, results=results)


def _rejection_reason(image: MetadataImage, update: FeatureUpdateKey) -> str | None:
    """Returns the reason why the feature cannot be set to the requested level, or None if it can."""
    name, level = update.feature, update.max_version_level
    if name not in SUPPORTED_FEATURES:
        return "This cluster does not support this feature."
    low, high = SUPPORTED_FEATURES[name]
    if not low <= level <= high:
        return f"This cluster only supports versions {low}-{high}"
    if update.upgrade_type not in (_UPGRADE, _SAFE_DOWNGRADE, _UNSAFE_DOWNGRADE):
        return "The controller does not support the given upgrade type."
    lowers = update.allow_downgrade or update.upgrade_type != _UPGRADE  # Version 0 of the request has no upgrade type.
    current = image.features.get(name, 0)
    if name == KRAFT_VERSION:
        return None  # The forwarding broker has already checked this level.
    if level < current and not lowers:
        return "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade."
    if level > current and lowers:
        return "Can't downgrade to a newer version."
    if level != current and name not in CHANGEABLE:
        return f"raftkafka only implements level {current} of this feature."
    return None
