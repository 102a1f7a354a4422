"""An admin client that upgrades and downgrades `transaction.version` while transactions are in progress.

Brokers, and producers of both protocol versions, must work at every feature level. The cluster ends at the newest level.
"""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from raftkafka.simulation.client import RequestLost, SimClient
from raftkafka.simulation.workload.recording import Recording, error_name

FEATURE = "transaction.version"
NEWEST = 2
LEVELS = (0, 1, NEWEST)
UPGRADE, SAFE_DOWNGRADE = 1, 2


class Upgrader:
    """Sets random feature levels until `running` is false, and then sets the newest level."""

    def __init__(self, *, client: SimClient, recording: Recording, interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._interval_ms = interval_ms

    async def run(self) -> None:
        rng = self._client.rng
        while self.running:
            await self._client.random_pause(self._interval_ms)
            if self.running:
                await self._set(rng.choice(LEVELS))
        while not await self._set(NEWEST):
            await self._client.retry_pause()
        self.finished = True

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
