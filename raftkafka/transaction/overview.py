"""DescribeTransactions and ListTransactions.

Sources: KIP-664 (finding hanging transactions), KIP-994 (the duration filter).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition, partitions_by_topic
from raftkafka.base.patterns import compiled_pattern
from raftkafka.protocol.messages import describe_transactions as described
from raftkafka.protocol.messages.list_transactions import ListTransactionsRequest, TransactionState
from raftkafka.transaction.state import TransactionStates
from raftkafka.transaction.values import STATUS_BY_NAME, Transaction

_TRANSIENT_STATES = ("Dead", "PrepareEpochFence")
"""States that Apache Kafka accepts in a filter, although it never lists a transaction in them."""


def describe(
    transactional_id: str, transaction: Transaction | None, remaining: Mapping[TopicPartition, object] | None
) -> described.TransactionState:
    """Describes a transaction. While its markers are being written, only the partitions that still lack one are listed."""
    if transaction is None:
        raise ApiError(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND)
    partitions = remaining if transaction.status.is_prepared and remaining is not None else transaction.partitions
    return described.TransactionState(
        transactional_id=transactional_id,
        transaction_state=transaction.status.display_name,
        transaction_timeout_ms=transaction.timeout_ms,
        transaction_start_time_ms=transaction.start_ms,
        producer_id=transaction.producer_id,
        producer_epoch=transaction.producer_epoch,
        topics=[described.TopicData(topic=topic, partitions=indexes) for topic, indexes in partitions_by_topic(partitions).items()],
    )


def error_result(transactional_id: str, code: ErrorCode) -> described.TransactionState:
    """Returns the error result for a transactional id."""
    return described.TransactionState(error_code=code, transactional_id=transactional_id)


class ListFilters:
    """The filters of a ListTransactions request, all of which must match. Raises INVALID_REGULAR_EXPRESSION for a bad pattern."""

    def __init__(self, request: ListTransactionsRequest, *, wall_ms: int) -> None:
        self.unknown_states = [name for name in request.state_filters if name not in STATUS_BY_NAME and name not in _TRANSIENT_STATES]
        self._names = frozenset(request.state_filters)
        self._producer_ids = frozenset(request.producer_id_filters)
        self._started_before_ms = wall_ms - request.duration_filter if request.duration_filter >= 0 else None
        self._pattern = (
            compiled_pattern(request.transactional_id_pattern, named="The transactional id pattern")
            if request.transactional_id_pattern
            else None
        )

    def has(self, transactional_id: str, transaction: Transaction) -> bool:
        """Returns whether a transaction passes all filters."""
        return (
            (not self._names or transaction.status.display_name in self._names)
            and (not self._producer_ids or transaction.producer_id in self._producer_ids)
            and (self._started_before_ms is None or transaction.start_ms < self._started_before_ms)
            and (self._pattern is None or self._pattern.fullmatch(transactional_id) is not None)
        )


def list_transactions(state: TransactionStates, wanted: ListFilters) -> Iterator[TransactionState]:
    """Yields the transactions that pass the filters."""
    for transactional_id in state.transactions:
        transaction = state.find_committed(transactional_id)
        if transaction is not None and wanted.has(transactional_id, transaction):
            yield TransactionState(
                transactional_id=transactional_id, producer_id=transaction.producer_id, transaction_state=transaction.status.display_name
            )
