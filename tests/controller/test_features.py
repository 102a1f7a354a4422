"""UpdateFeatures. The expected error messages come from a running Apache Kafka 4.3.1."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpdateFeaturesResponse
from tests.controller.world import World

UPGRADE, SAFE_DOWNGRADE = 1, 2
TRANSACTIONS = "transaction.version"


@pytest.fixture
def world() -> World:
    return World().join(1)


def update(world: World, *levels: tuple[str, int], kind: int = UPGRADE, validate_only: bool = False) -> UpdateFeaturesResponse:
    changes = [FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind) for name, level in levels]
    response: UpdateFeaturesResponse = world.call(UpdateFeaturesRequest(feature_updates=changes, validate_only=validate_only))
    return response


def test_feature_is_downgraded_and_upgraded(world: World) -> None:
    for kind, level in ((SAFE_DOWNGRADE, 1), (SAFE_DOWNGRADE, 0), (UPGRADE, 2)):
        assert update(world, (TRANSACTIONS, level), kind=kind).error_code == ErrorCode.NONE
        assert world.image.features.get(TRANSACTIONS, 0) == level


def test_dry_run_and_unchanged_level_write_nothing(world: World) -> None:
    before = len(world.log.entries)
    assert update(world, (TRANSACTIONS, 1), kind=SAFE_DOWNGRADE, validate_only=True).error_code == ErrorCode.NONE
    assert update(world, (TRANSACTIONS, 2), ("metadata.version", 30)).error_code == ErrorCode.NONE
    assert len(world.log.entries) == before


@pytest.mark.parametrize(
    ("feature", "level", "kind", "reason"),
    [
        (TRANSACTIONS, 3, UPGRADE, "only supports versions 0-2"),
        (TRANSACTIONS, 1, UPGRADE, "without setting the upgrade type to either safe or unsafe downgrade"),
        (TRANSACTIONS, 1, 7, "does not support the given upgrade type"),
        ("group.version", 2, UPGRADE, "only supports versions 0-1"),
        ("metadata.version", 25, SAFE_DOWNGRADE, "only implements level 30"),
        ("no.such", 1, UPGRADE, "does not support this feature"),
    ],
)
def test_one_invalid_level_fails_the_whole_request(world: World, feature: str, level: int, kind: int, reason: str) -> None:
    good = (TRANSACTIONS, 1) if feature != TRANSACTIONS else ("metadata.version", 30)
    rejected = update(world, (feature, level), *([good] if kind == SAFE_DOWNGRADE else []), kind=kind)
    assert rejected.error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert reason in (rejected.error_message or "")
    assert [result.error_code for result in rejected.results] == [ErrorCode.INVALID_UPDATE_VERSION] * len(rejected.results)
    assert world.image.features[TRANSACTIONS] == 2


def test_a_level_cannot_be_raised_by_a_downgrade(world: World) -> None:
    update(world, (TRANSACTIONS, 1), kind=SAFE_DOWNGRADE)
    assert "Can't downgrade to a newer version." in (update(world, (TRANSACTIONS, 2), kind=SAFE_DOWNGRADE).error_message or "")


def test_version_0_downgrades_with_allow_downgrade(world: World) -> None:
    lowered = FeatureUpdateKey(feature=TRANSACTIONS, max_version_level=1, allow_downgrade=True)
    assert world.call(UpdateFeaturesRequest(feature_updates=[lowered])).error_code == ErrorCode.NONE
    assert world.image.features[TRANSACTIONS] == 1
