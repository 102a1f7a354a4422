"""The state transitions of a transaction, as pure functions.

Each function takes the committed state and returns a `Decision`, or raises `ApiError`. `is_pending` says whether another transition is
waiting for its commit. CONCURRENT_TRANSACTIONS means that, or that markers are still being written, so the caller may wait and try again.

The checks run in Apache Kafka's order. The order matters, because PRODUCER_FENCED is fatal: a producer may already use the epoch or the id
that an unfinished transition gives it.

A retried EndTxn gets the same result as the original. With transaction version 2 every transaction has its own producer epoch, and that
epoch distinguishes a retry from the end of the next transaction:

| state | abort, previous epoch | abort, current epoch | commit, previous epoch | commit, current epoch |
| --- | --- | --- | --- | --- |
| Empty | fenced | aborts an empty transaction | fenced | INVALID_TXN_STATE |
| CompleteAbort | retry succeeds | aborts an empty transaction | INVALID_TXN_STATE | INVALID_TXN_STATE |
| CompleteCommit | INVALID_TXN_STATE | aborts an empty transaction | retry succeeds | INVALID_TXN_STATE |

An empty transaction can be aborted because the producer cannot know whether its first batch arrived.

Sources: KIP-98, KIP-360 (epoch bumps after errors), KIP-890 (transaction version 2); Apache Kafka's transaction coordinator.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.transaction.values import (
    LAST_CLIENT_EPOCH,
    MARKER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    TRANSACTION_VERSION_2,
    Producer,
    Transaction,
    TransactionStatus,
)

NO_PRODUCER_ID_AND_EPOCH = Producer(NO_PRODUCER_ID, NO_PRODUCER_EPOCH)


@attrs.frozen(kw_only=True)
class Decision:
    """The result of a transition: the state to write, or None if nothing changes, and the producer id and epoch for the response."""

    transaction: Transaction | None = None
    producer: Producer = NO_PRODUCER_ID_AND_EPOCH
    last_epoch: int | None = None
    """The producer epoch that a retry of this request would carry, or None to keep the remembered one."""
    fences: bool = False
    """Whether this decision only aborts the open transaction. The request is processed again after the abort."""


class NeedsProducerId(Exception):
    """Raised when a transition needs a new producer id. The caller allocates one and calls the transition again."""


# --- InitProducerId


def decide_init(
    current: Transaction | None,
    expected: Producer | None,
    *,
    is_pending: bool = False,
    timeout_ms: int,
    last_epoch: int,
    new_producer_id: int | None,
    cluster_version: int,
    wall_ms: int,
    unsafe_keep_epoch: bool = False,
) -> Decision:
    """Handles InitProducerId: gives the producer a new epoch, which fences earlier producers with the same transactional id.

    `expected` is the producer's current id and epoch, if the request contains them (KIP-360).
    """
    _require_no_transition(current, is_pending)
    if current is None:
        first = Transaction(producer_id=_require_new_id(new_producer_id), producer_epoch=0, timeout_ms=timeout_ms, update_ms=wall_ms)
        return Decision(transaction=first, producer=first.producer)
    if expected is not None and not _is_known_producer(current, expected):
        raise _fenced(current, expected.epoch)
    if unsafe_keep_epoch:
        return _unsafe_init_without_fencing(current, timeout_ms=timeout_ms, last_epoch=last_epoch, wall_ms=wall_ms)
    if current.status is TransactionStatus.ONGOING:
        return decide_fence(current, new_producer_id=new_producer_id, cluster_version=cluster_version, wall_ms=wall_ms)
    producer, last = _next_producer(current, expected, last_epoch, new_producer_id)
    return _initialized(current, producer, timeout_ms=timeout_ms, last_epoch=last, wall_ms=wall_ms)


def _unsafe_init_without_fencing(current: Transaction, *, timeout_ms: int, last_epoch: int, wall_ms: int) -> Decision:
    """Gives the new producer the epoch of the old one, which can therefore keep writing. This breaks a safety rule."""
    if current.status is TransactionStatus.ONGOING:
        return Decision(transaction=_prepared(current, commits=False, wall_ms=wall_ms, client_version=0), fences=True)
    return _initialized(current, current.producer, timeout_ms=timeout_ms, last_epoch=last_epoch, wall_ms=wall_ms)


def _initialized(current: Transaction, producer: Producer, *, timeout_ms: int, last_epoch: int, wall_ms: int) -> Decision:
    begun = Transaction(
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        previous_producer_id=current.producer_id,
        timeout_ms=timeout_ms,
        update_ms=wall_ms,
        client_version=current.client_version,
    )
    return Decision(transaction=begun, producer=producer, last_epoch=last_epoch)


def _is_known_producer(current: Transaction, expected: Producer) -> bool:
    """Returns whether the request has the current producer id, or the previous one whose epochs were exhausted (a retry)."""
    if expected.producer_id == current.producer_id:
        return True
    return expected.producer_id == current.previous_producer_id and expected.epoch >= LAST_CLIENT_EPOCH


def _next_producer(current: Transaction, expected: Producer | None, last_epoch: int, new_producer_id: int | None) -> tuple[Producer, int]:
    """Returns the producer's next id and epoch, and the epoch that a retry of this request would carry."""
    if expected is not None and expected.epoch != current.producer_epoch:
        if expected.epoch != last_epoch or last_epoch == NO_PRODUCER_EPOCH or current.producer_epoch > LAST_CLIENT_EPOCH:
            raise _fenced(current, expected.epoch)
        return current.producer, last_epoch
    last = NO_PRODUCER_EPOCH if expected is None else current.producer_epoch
    if current.producer_epoch >= LAST_CLIENT_EPOCH:
        return Producer(_require_new_id(new_producer_id), 0), last
    return Producer(current.producer_id, current.producer_epoch + 1), last


def decide_fence(current: Transaction, *, new_producer_id: int | None, cluster_version: int, wall_ms: int) -> Decision:
    """Aborts the open transaction and fences its producer, because the transaction timed out or a new producer has started."""
    if cluster_version >= TRANSACTION_VERSION_2:
        return attrs.evolve(_ended_with_next_epoch(current, commits=False, new_producer_id=new_producer_id, wall_ms=wall_ms), fences=True)
    aborted = _prepared(current, commits=False, wall_ms=wall_ms, client_version=0)
    fenced = attrs.evolve(aborted, producer_epoch=min(current.producer_epoch + 1, MARKER_EPOCH))
    return Decision(transaction=fenced, last_epoch=NO_PRODUCER_EPOCH, fences=True)


# --- Partitions


def decide_add(
    current: Transaction | None,
    producer: Producer,
    partitions: Collection[TopicPartition],
    *,
    is_pending: bool = False,
    client_version: int,
    wall_ms: int,
) -> Decision:
    """Adds partitions to the transaction. The first partitions start the transaction."""
    _require_no_transition(current, is_pending)
    transaction = _validate_producer(current, producer)
    is_ongoing = transaction.status is TransactionStatus.ONGOING
    if is_ongoing and all(partition in transaction.partitions for partition in partitions):
        return Decision()
    known: Mapping[TopicPartition, None] = transaction.partitions if is_ongoing else {}
    added = attrs.evolve(
        transaction,
        status=TransactionStatus.ONGOING,
        previous_producer_id=transaction.producer_id,
        partitions={**known, **dict.fromkeys(partitions)},
        start_ms=transaction.start_ms if is_ongoing else wall_ms,
        update_ms=wall_ms,
        client_version=client_version,
    )
    return Decision(transaction=added)


def verify(current: Transaction | None, producer: Producer, partitions: Collection[TopicPartition]) -> dict[TopicPartition, ErrorCode]:
    """Returns NONE for each partition that is in the open transaction, and TRANSACTION_ABORTABLE for the others.

    A pending transition is no obstacle, because the leader rejects the batch if a marker arrives first.
    """
    transaction = _validate_producer(current, producer)
    _require_no_transition(transaction, is_pending=False)
    return {
        partition: ErrorCode.NONE if partition in transaction.partitions else ErrorCode.TRANSACTION_ABORTABLE for partition in partitions
    }


def _validate_producer(current: Transaction | None, producer: Producer) -> Transaction:
    if current is None or current.producer_id != producer.producer_id:
        raise _unknown_mapping()
    if producer.epoch != current.producer_epoch:
        raise _fenced(current, producer.epoch)
    return current


# --- EndTxn


def decide_end(
    current: Transaction | None,
    producer: Producer,
    *,
    is_pending: bool = False,
    commits: bool,
    client_version: int,
    new_producer_id: int | None,
    wall_ms: int,
    unsafe_accept_old_epoch: bool = False,
) -> Decision:
    """Handles EndTxn. The outcome is final once this decision is committed in the log, before any marker is written."""
    if unsafe_accept_old_epoch:
        producer = _unsafe_with_current_epoch(current, producer)
    if client_version >= TRANSACTION_VERSION_2:
        _require_no_transition(current, is_pending)
        return _end_with_own_epoch(current, producer, commits=commits, new_producer_id=new_producer_id, wall_ms=wall_ms)
    transaction = _validate_producer(current, producer)
    _require_no_transition(transaction, is_pending)
    if transaction.status is TransactionStatus.ONGOING:
        return Decision(transaction=_prepared(transaction, commits=commits, wall_ms=wall_ms, client_version=0))
    if transaction.status is TransactionStatus.EMPTY or transaction.status.commits != commits:
        raise _invalid_state(transaction, commits=commits)
    return Decision()


def _unsafe_with_current_epoch(current: Transaction | None, producer: Producer) -> Producer:
    """Lets a delayed EndTxn of an earlier transaction end the open one. This breaks a safety rule."""
    if current is not None and current.status is TransactionStatus.ONGOING and producer.epoch < current.producer_epoch:
        return Producer(producer.producer_id, current.producer_epoch)
    return producer


def _end_with_own_epoch(
    current: Transaction | None, producer: Producer, *, commits: bool, new_producer_id: int | None, wall_ms: int
) -> Decision:
    if current is None:
        raise _unknown_mapping()
    if _is_end_repeated(current, producer):
        if not current.status.is_complete or current.producer_epoch > LAST_CLIENT_EPOCH:
            raise _fenced(current, producer.epoch)
        if current.status.commits != commits:
            raise _invalid_state(current, commits=commits)
        return Decision(producer=current.producer)
    transaction = _validate_producer(current, producer)
    if commits and transaction.status is not TransactionStatus.ONGOING:
        raise _invalid_state(transaction, commits=commits)
    return _ended_with_next_epoch(transaction, commits=commits, new_producer_id=new_producer_id, wall_ms=wall_ms)


def _ended_with_next_epoch(transaction: Transaction, *, commits: bool, new_producer_id: int | None, wall_ms: int) -> Decision:
    is_ongoing = transaction.status is TransactionStatus.ONGOING
    next_id = _require_new_id(new_producer_id) if transaction.producer_epoch >= LAST_CLIENT_EPOCH else NO_PRODUCER_ID
    ended = attrs.evolve(
        _prepared(transaction, commits=commits, wall_ms=wall_ms, client_version=TRANSACTION_VERSION_2),
        producer_epoch=min(transaction.producer_epoch + 1, MARKER_EPOCH),
        next_producer_id=next_id,
        partitions=transaction.partitions if is_ongoing else {},
        start_ms=transaction.start_ms if is_ongoing else wall_ms,
    )
    return Decision(transaction=ended, producer=ended.client_producer, last_epoch=transaction.producer_epoch)


def _is_end_repeated(current: Transaction, producer: Producer) -> bool:
    """Returns whether the request carries the previous producer epoch, as a retry of the last EndTxn would."""
    if producer.producer_id == current.producer_id:
        return producer.epoch + 1 == current.producer_epoch
    return producer.producer_id == current.previous_producer_id and producer.epoch == LAST_CLIENT_EPOCH and current.producer_epoch == 0


def _prepared(transaction: Transaction, *, commits: bool, wall_ms: int, client_version: int) -> Transaction:
    return attrs.evolve(
        transaction,
        status=TransactionStatus.PREPARE_COMMIT if commits else TransactionStatus.PREPARE_ABORT,
        previous_producer_id=transaction.producer_id,
        update_ms=wall_ms,
        client_version=client_version,
    )


def completed(transaction: Transaction, *, wall_ms: int) -> Transaction:
    """Returns the final state of a transaction whose markers are all written."""
    producer = transaction.client_producer
    return attrs.evolve(
        transaction,
        status=TransactionStatus.COMPLETE_COMMIT if transaction.status.commits else TransactionStatus.COMPLETE_ABORT,
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        previous_producer_id=transaction.producer_id,
        next_producer_id=NO_PRODUCER_ID,
        partitions={},
        update_ms=wall_ms,
    )


# --- Errors


def _require_new_id(new_producer_id: int | None) -> int:
    if new_producer_id is None:
        raise NeedsProducerId
    return new_producer_id


def _require_no_transition(current: Transaction | None, is_pending: bool) -> None:
    if is_pending or (current is not None and current.status.is_prepared):
        raise ApiError(ErrorCode.CONCURRENT_TRANSACTIONS, "The previous request or transaction is still completing. Retry the request.")


def _unknown_mapping() -> ApiError:
    return ApiError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "The transactional id is unknown or belongs to another producer id.")


def _fenced(current: Transaction, epoch: int) -> ApiError:
    return ApiError(ErrorCode.PRODUCER_FENCED, f"Producer epoch {epoch} is fenced. The current epoch is {current.producer_epoch}.")


def _invalid_state(current: Transaction, *, commits: bool) -> ApiError:
    wanted = "commit" if commits else "abort"
    return ApiError(ErrorCode.INVALID_TXN_STATE, f"Cannot {wanted} a transaction in state {current.status.display_name}.")
