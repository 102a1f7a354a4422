"""Finds the partitions in which this coordinator still owes a marker to some producers (FindTransactionOwners).

A partition leader aborts a transaction that is missing from the response, so an omission destroys data.

Invariants
- A transaction owns its partitions while it is Ongoing, PrepareCommit or PrepareAbort, whatever its epoch: EndTxn and fencing raise the
  epoch before the markers are written. When the epochs run out, the transaction keeps its old producer id until it is complete.
- The response describes state that is committed and was current when the request arrived. The coordinator takes a snapshot, appends a
  barrier record behind it, and responds when the barrier is committed. A deposed coordinator cannot commit the barrier, even if it does not
  know yet that it is deposed, so this does not depend on a clock or a session.
- A partition that is loading, failed, not led here, or has a record that cannot be decoded fails the whole request.

Source: Raft paper, section 8 (a leader confirms its leadership before it serves a read).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.coordinator.errors import client_error
from raftkafka.coordinator.runtime import CoordinatorRuntime
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse, OwnedPartition
from raftkafka.transaction.shard import TransactionShard
from raftkafka.transaction.values import Transaction, TransactionStatus

SCANNED_AT_ONCE, SCAN_US = 1_000, 100
"""The number of transactions that one step scans, and its estimated CPU time in microseconds."""


class OwnerSearch:
    """A FindTransactionOwners request in progress. `done` is called exactly once."""

    def __init__(
        self,
        runtime: CoordinatorRuntime[TransactionShard],
        request: FindTransactionOwnersRequest,
        done: Callable[[FindTransactionOwnersResponse], None],
    ) -> None:
        self._runtime = runtime
        self._producer_ids = frozenset(request.producer_ids)
        self._unconfirmed = dict.fromkeys(request.state_partitions)
        self._owned: list[OwnedPartition] = []
        self._done = done
        self._has_responded = False

    def start(self, instant: Instant) -> None:
        """Appends a barrier to each requested partition; stops at the first error."""
        try:
            if not self._unconfirmed:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the request names no partition of __transaction_state")
            for partition in list(self._unconfirmed):
                self._runtime.operate(partition, partial(self._take_snapshot, partition, instant), instant)
        except ApiError as error:
            self._fail(error)

    def _take_snapshot(self, partition: int, instant: Instant, shard: TransactionShard) -> None:
        if shard.state.unreadable_count:
            raise ApiError(ErrorCode.CORRUPT_MESSAGE, f"__transaction_state-{partition} has records that cannot be decoded")
        snapshot = list(shard.state.transactions.values())

        def committed(error: ApiError | None, _: Instant) -> None:
            if error is None:
                self._runtime.send_responses(self._scan(partition, snapshot))
            else:
                self._fail(error)

        shard.write_barrier(committed, instant)

    def _scan(self, partition: int, snapshot: Sequence[Transaction]) -> CooperativeTask:
        for count, transaction in enumerate(snapshot, start=1):
            if transaction.producer_id in self._producer_ids and _owes_markers(transaction):
                self._owned += [
                    OwnedPartition(producer_id=transaction.producer_id, topic=each.topic, partition=each.partition)
                    for each in transaction.partitions
                ]
            if count % SCANNED_AT_ONCE == 0:
                yield SCAN_US
        del self._unconfirmed[partition]
        if not self._unconfirmed:
            self._respond(FindTransactionOwnersResponse(owned=self._owned))

    def _fail(self, error: ApiError) -> None:
        self._respond(FindTransactionOwnersResponse(error_code=client_error(error)))

    def _respond(self, response: FindTransactionOwnersResponse) -> None:
        if not self._has_responded:
            self._has_responded = True
            self._done(response)


def _owes_markers(transaction: Transaction) -> bool:
    return transaction.status is TransactionStatus.ONGOING or transaction.status.is_prepared
