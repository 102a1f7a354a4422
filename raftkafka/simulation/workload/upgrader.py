"""An administrator that raises and lowers `transaction.version` in the middle of transactions.

Producers of both generations, and the brokers between them, have to get along with any level. In the end the cluster has the newest one.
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
    """Sets one level after the other until `running` is false; then the newest."""

    def __init__(self, *, client: SimClient, recording: Recording, interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._interval_ms = interval_ms

    async def run(self) -> None:
        rng = self._client.rng
        while self.running:
            await self._client.heap.sleep(1 + rng.randrange(2 * self._interval_ms))
            if self.running:
                await self._set(rng.choice(LEVELS))
        while not await self._set(NEWEST):
            await self._client.retry_pause()
        self.finished = True

    async def _set(self, level: int) -> bool:
        """Whether the cluster certainly has this level. It may be above the present one or below it: one of the two ways is right."""
        for way in (UPGRADE, SAFE_DOWNGRADE):
            update = FeatureUpdateKey(feature=FEATURE, max_version_level=level, upgrade_type=way)
            try:
                response = await self._client.call_any_broker(ApiKey.UPDATE_FEATURES, UpdateFeaturesRequest(feature_updates=[update]))
            except RequestLost:
                return False
            self._recording.note(self._client.name, f"{FEATURE}={level}: {error_name(response.error_code)}")
            if response.error_code != ErrorCode.INVALID_UPDATE_VERSION:
                return bool(response.error_code == ErrorCode.NONE)
        return False
