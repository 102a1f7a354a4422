"""Maps error codes that old clients do not know to older ones. Clients treat an unknown code as a server bug and do not retry."""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.fetch_response_codec import FetchPartitionResult
from raftkafka.protocol.produce_codec import ProducePartitionResult


def hide_storage_errors(results: Iterable[ProducePartitionResult | FetchPartitionResult]) -> None:
    """Maps KAFKA_STORAGE_ERROR to NOT_LEADER_OR_FOLLOWER, so that old clients refresh their metadata (KIP-112)."""
    for result in results:
        if result.error_code == ErrorCode.KAFKA_STORAGE_ERROR:
            result.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER


def hide_fencing(code: ErrorCode, *, knows_fenced: bool) -> ErrorCode:
    """Maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for a producer that does not know the newer code (KIP-588)."""
    return ErrorCode.INVALID_PRODUCER_EPOCH if code is ErrorCode.PRODUCER_FENCED and not knows_fenced else code
