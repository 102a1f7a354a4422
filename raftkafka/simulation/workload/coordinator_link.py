"""Finds the group, transaction or share coordinator for a client, and sends requests to it."""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.simulation.client import Address, RequestLost, SimClient

GROUP, TRANSACTION, SHARE = 0, 1, 2
WRONG_COORDINATOR = frozenset({ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE})


class CoordinatorLink:
    """Sends requests to a coordinator. If its address is not known, FindCoordinator is sent first."""

    def __init__(self, client: SimClient, group: str, *, key_type: int = GROUP) -> None:
        """`group` is the coordinator key: a group id, a transactional id or a share partition key, depending on `key_type`."""
        self.group = group
        self._key_type = key_type
        self._client = client
        self._address: Address | None = None

    def forget(self) -> None:
        """Discards the cached address, after the broker failed to respond or turned out not to be the coordinator."""
        self._address = None

    async def try_to_find(self) -> bool:
        """Returns whether a coordinator is available. The first lookup may trigger the creation of its internal topic."""
        try:
            await self._find()
        except RequestLost:
            return False
        return True

    async def call(self, api_key: int, message: object, *, timeout_ms: int = 3_000) -> Any:
        """Returns the coordinator's response. If there is none, raises `RequestLost`, and the next call looks the coordinator up again."""
        address = self._address or await self._find()
        try:
            return await self._client.call(address, api_key, message, timeout_ms=timeout_ms)
        except RequestLost:
            self.forget()
            raise

    async def _find(self) -> Address:
        try:
            response = await self._client.call_any_broker(
                ApiKey.FIND_COORDINATOR, FindCoordinatorRequest(key_type=self._key_type, coordinator_keys=[self.group])
            )
        except RequestLost as lost:
            raise RequestLost(str(lost), sent=False) from None
        found = response.coordinators[0]
        if found.error_code != ErrorCode.NONE:
            raise RequestLost(f"no coordinator: {ErrorCode(found.error_code).name}", sent=False)
        self._address = Address(found.host, found.port)
        return self._address
