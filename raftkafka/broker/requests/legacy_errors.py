"""What old clients are told in place of an error that they do not know: they would take it for a bug of the server, and not try again."""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.fetch_response_codec import FetchPartitionResult
from raftkafka.protocol.produce_codec import ProducePartitionResult


def hide_storage_errors(results: Iterable[ProducePartitionResult | FetchPartitionResult]) -> None:
    """Whose partition is on a failed disk looks for its leader again (KIP-112)."""
    for result in results:
        if result.error_code == ErrorCode.KAFKA_STORAGE_ERROR:
            result.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER


def hide_fencing(code: ErrorCode, *, knows_fenced: bool) -> ErrorCode:
    """A producer that does not know PRODUCER_FENCED learns the same from INVALID_PRODUCER_EPOCH (KIP-588)."""
    return ErrorCode.INVALID_PRODUCER_EPOCH if code is ErrorCode.PRODUCER_FENCED and not knows_fenced else code
