"""Requests that confluent-kafka has no call for, retried while leaders are being elected and coordinators are loading."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.client.connection import connect
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest, TransactionState
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest

GROUP, TRANSACTION = 0, 1
"""The key types of FindCoordinator."""

_RETRIABLE = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
}

Select = Callable[[Any], Any]


def request(address: str, message: object, *, version: int | None = None) -> Any:
    """Sends one request to the broker at `host:port` and returns the response."""

    async def exchange() -> Any:
        host, _, port = address.rpartition(":")
        async with connect(host, int(port)) as connection:
            return await connection.request(message, version=version)

    return trio.run(exchange)


def retried(attempt: Callable[[], Any], *, what: str) -> Any:
    """Returns the first result whose `error_code` is not retriable."""
    return wait_until(lambda: (result := attempt()).error_code not in _RETRIABLE and result, what=what)


def coordinator_request(
    bootstrap: str, key_type: int, key: str, message: object, *, select: Select = lambda response: response, version: int | None = None
) -> Any:
    """Sends a request to the coordinator of a key. `select` picks the part of the response that has the error code, which is returned."""

    def attempt() -> Any:
        found = request(bootstrap.partition(",")[0], FindCoordinatorRequest(key=key, key_type=key_type), version=3)
        return found if found.error_code else select(request(f"{found.host}:{found.port}", message, version=version))

    return retried(attempt, what=f"{type(message).__name__} for {key}")


def describe_transaction(bootstrap: str, transactional_id: str) -> TransactionState:
    """Returns the coordinator's state of a transactional id."""
    message = DescribeTransactionsRequest(transactional_ids=[transactional_id])
    return coordinator_request(bootstrap, TRANSACTION, transactional_id, message, select=lambda response: response.transaction_states[0])
