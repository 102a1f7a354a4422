"""An admin client that sets and removes quotas and dynamic broker configs while the other clients run. It uses byte rate and controller
mutation quotas, per client id and per user.

Throttling must not lose any data. Like Kafka's clients, a client closes a connection that is muted for longer than its request timeout.
After the quotas are removed, all clients must make progress (`liveness`), and no quota may remain (`check`).
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.metadata.client_quotas import CLIENT_ID, CONSUMER_BYTE_RATE, CONTROLLER_MUTATION_RATE, PRODUCER_BYTE_RATE, USER
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from raftkafka.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.admin.periodic import PeriodicClient
from raftkafka.simulation.workload.recording import error_name
from raftkafka.simulation.workload.requests import alter_configs_request

ENTITIES = (CLIENT_ID, USER)
"""A client id quota applies to each client separately. A user quota is shared by all clients, because they do not authenticate."""
RATES = {
    PRODUCER_BYTE_RATE: (1_000, 5_000, 50_000),
    CONSUMER_BYTE_RATE: (1_000, 5_000, 50_000),
    CONTROLLER_MUTATION_RATE: (1, 5),
}
BROKER_CONFIGS = {"log.segment.bytes": "2000000", "log.index.interval.bytes": "100", "log.flush.interval.messages": "3"}
"""Dynamic broker configs that change a broker's behaviour in ways that clients cannot observe."""

Quota = tuple[str, str]
"""An (entity type, quota key) pair."""


class QuotaAdmin(PeriodicClient):
    """Makes random changes, one at a time, until `running` is false, and then removes all quotas."""

    async def _run_operation(self) -> None:
        await self._client.rng.choice((self.set_quota, self.set_quota, self.remove_quota, self.change_broker_config))()

    async def _clean_up(self) -> None:
        await self.remove_all_quotas()

    # Operations

    async def set_quota(self) -> None:
        rng = self._client.rng
        key = rng.choice(list(RATES))
        await self._alter([(rng.choice(ENTITIES), key)], float(rng.choice(RATES[key])))

    async def remove_quota(self) -> None:
        rng = self._client.rng
        await self._alter([(rng.choice(ENTITIES), rng.choice(list(RATES)))], None)

    async def change_broker_config(self) -> None:
        """Sets or deletes a cluster-wide default for a broker config."""
        rng = self._client.rng
        name = rng.choice(list(BROKER_CONFIGS))
        value = rng.choice((BROKER_CONFIGS[name], None))
        request = alter_configs_request((ResourceType.BROKER, CLUSTER_DEFAULT, {name: value}))
        try:
            response = await self._client.call_any_broker(ApiKey.INCREMENTAL_ALTER_CONFIGS, request)
        except RequestLost:
            return
        self._note(f"{name}={value} for all brokers", response.responses[0].error_code)

    async def remove_all_quotas(self) -> None:
        """Removes all quotas, and retries until that definitely succeeds."""
        while not await self._alter([(entity, key) for entity in ENTITIES for key in RATES], None):
            await self._client.retry_pause()

    async def check(self) -> None:
        """Reports any quota that remains. It first removes all quotas once more, because a request without a response may have taken effect
        late.
        """
        while True:
            await self.remove_all_quotas()
            try:
                response = await self._client.call_any_broker(ApiKey.DESCRIBE_CLIENT_QUOTAS, DescribeClientQuotasRequest())
            except RequestLost:
                await self._client.retry_pause()
                continue
            left = [str(entry) for entry in response.entries or ()]
            if left:
                self._recording.problem(f"quotas remain after they were removed: {left}")
            return

    async def _alter(self, quotas: Sequence[Quota], value: float | None) -> bool:
        """Sets the default quotas for these entity types, or removes them if `value` is None. Returns whether that definitely succeeded."""
        by_entity: dict[str, list[OpData]] = {}
        for entity, key in quotas:
            by_entity.setdefault(entity, []).append(OpData(key=key, value=value or 0.0, remove=value is None))
        entries = [EntryData(entity=[EntityData(entity_type=entity, entity_name=None)], ops=ops) for entity, ops in by_entity.items()]
        try:
            response = await self._client.call_any_broker(ApiKey.ALTER_CLIENT_QUOTAS, AlterClientQuotasRequest(entries=entries))
        except RequestLost:
            return False
        codes = [entry.error_code for entry in response.entries]
        text = ", ".join(f"{key} of each {entity}" for entity, key in quotas)
        self._note(f"{text}: {'removed' if value is None else value}", *codes)
        return not any(codes)

    def _note(self, text: str, *codes: int) -> None:
        self._recording.note(self._client.name, f"limit {text}: {' '.join(map(error_name, codes))}")
        for code in codes:
            if code not in (ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.NOT_CONTROLLER):
                self._recording.problem(f"{self._client.name}: {text} was rejected with {error_name(code)}")
