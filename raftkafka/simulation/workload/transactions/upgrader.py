"""An admin client that upgrades and downgrades `transaction.version` while transactions are in progress.

Brokers, and producers of both protocol versions, must work at every feature level. The cluster ends at the newest level.
"""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.recording import error_name

FEATURE = "transaction.version"
NEWEST = 2
LEVELS = (0, 1, NEWEST)
UPGRADE, SAFE_DOWNGRADE = 1, 2


class Upgrader(PeriodicClient):
    """Sets random feature levels until `running` is false, and then sets the newest level."""

    async def _run_operation(self) -> None:
        await self._set(self._client.rng.choice(LEVELS))

    async def _clean_up(self) -> None:
        while not await self._set(NEWEST):
            await self._client.retry_pause()

    async def _set(self, level: int) -> bool:
        """Sets the feature level, and returns whether that definitely succeeded. The current level is unknown, so it tries an upgrade and
        then a downgrade.
        """
        for upgrade_type in (UPGRADE, SAFE_DOWNGRADE):
            update = FeatureUpdateKey(feature=FEATURE, max_version_level=level, upgrade_type=upgrade_type)
            try:
                response = await self._client.call_any_broker(ApiKey.UPDATE_FEATURES, UpdateFeaturesRequest(feature_updates=[update]))
            except RequestLost:
                return False
            self._recording.note(self._client.name, f"{FEATURE}={level}: {error_name(response.error_code)}")
            if response.error_code != ErrorCode.INVALID_UPDATE_VERSION:
                return bool(response.error_code == ErrorCode.NONE)
        return False
