"""The exceptions of the cluster client: an unsupported API, an unreachable cluster, a missing coordinator or leader.

All except `Unsupported` are subclasses of `RequestFailed` with `definite` set, which means that the request was not executed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.base.errors import ErrorCode, PeerError
from raftkafka.base.ids import TopicPartition
from raftkafka.client.connection import RequestFailed

GROUP_COORDINATOR = 0
TRANSACTION_COORDINATOR = 1


class Unsupported(PeerError):
    """The broker does not support the requested API. `api_name` is its name in the Kafka protocol."""

    def __init__(self, api_name: str) -> None:
        super().__init__(f"The broker does not support {api_name}.")
        self.api_name = api_name


class Unreachable(RequestFailed):
    """The client could not connect to any broker."""

    def __init__(self, message: str) -> None:
        super().__init__(message, definite=True)


class FindCoordinatorFailed(RequestFailed):
    """FindCoordinator failed, for example in authorization. `code` is the error code; the message matches that of the Java client."""

    def __init__(self, key: str, key_type: int, code: int, message: str | None) -> None:
        if code in (ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED):
            kind, type_name = ("groupId", "GROUP") if key_type == GROUP_COORDINATOR else ("transactionalId", "TRANSACTION")
            named = f"CoordinatorKey(idValue='{key}', type={type_name})"
            message = f"FindCoordinator request for {kind} `{named}` failed due to authorization failure"
        super().__init__(message or f"{key} has no coordinator: {ErrorCode(code).name}", definite=True)
        self.code = code


class PartitionsUnavailable(RequestFailed):
    """Some partitions have no leader or do not exist. `partitions` has the error of each, and `responses` the other leaders' responses."""

    def __init__(self, partitions: Mapping[TopicPartition, ErrorCode], responses: Sequence[tuple[Sequence[TopicPartition], Any]]) -> None:
        named = ", ".join(f"{partition} ({code.name})" for partition, code in partitions.items())
        super().__init__(f"No leader responded for {named}.", definite=True)
        self.partitions = partitions
        self.responses = responses
