"""The state transitions of a transaction (KIP-98, KIP-360, KIP-890). The expected results are those of Apache Kafka 4.3.1."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.transaction.transitions import (
    Decision,
    NeedsProducerId,
    completed,
    decide_add,
    decide_end,
    decide_fence,
    decide_init,
    verify,
)
from raftkafka.transaction.values import LAST_CLIENT_EPOCH, MARKER_EPOCH, Producer, Transaction, TransactionStatus

NOW = 1_700_000_000_000
ORDERS = TopicPartition("orders", 0)
EMPTY = Transaction(producer_id=7, producer_epoch=4, previous_producer_id=7, timeout_ms=60_000, update_ms=NOW - 5)
ONGOING = attrs.evolve(EMPTY, status=TransactionStatus.ONGOING, partitions={ORDERS: None}, start_ms=NOW - 5)


def in_state(status: TransactionStatus) -> Transaction:
    return attrs.evolve(EMPTY, status=status)


def end(current: Transaction | None, epoch: int, *, commits: bool, version: int = 2, pid: int = 7, new_id: int | None = None) -> Decision:
    return decide_end(current, Producer(pid, epoch), commits=commits, client_version=version, new_producer_id=new_id, wall_ms=NOW)


def init(
    current: Transaction | None, expected: Producer | None = None, *, last: int = -1, new_id: int | None = None, tv: int = 2
) -> Decision:
    return decide_init(current, expected, timeout_ms=5_000, last_epoch=last, new_producer_id=new_id, cluster_version=tv, wall_ms=NOW)


def code_of(error: pytest.ExceptionInfo[ApiError]) -> ErrorCode:
    return error.value.code


@pytest.mark.parametrize(
    ("status", "commits", "epoch", "expected"),
    [
        (TransactionStatus.EMPTY, False, 3, ErrorCode.PRODUCER_FENCED),
        (TransactionStatus.EMPTY, False, 4, "aborts"),
        (TransactionStatus.EMPTY, True, 3, ErrorCode.PRODUCER_FENCED),
        (TransactionStatus.EMPTY, True, 4, ErrorCode.INVALID_TXN_STATE),
        (TransactionStatus.COMPLETE_ABORT, False, 3, "again"),
        (TransactionStatus.COMPLETE_ABORT, False, 4, "aborts"),
        (TransactionStatus.COMPLETE_ABORT, True, 3, ErrorCode.INVALID_TXN_STATE),
        (TransactionStatus.COMPLETE_ABORT, True, 4, ErrorCode.INVALID_TXN_STATE),
        (TransactionStatus.COMPLETE_COMMIT, False, 3, ErrorCode.INVALID_TXN_STATE),
        (TransactionStatus.COMPLETE_COMMIT, False, 4, "aborts"),
        (TransactionStatus.COMPLETE_COMMIT, True, 3, "again"),
        (TransactionStatus.COMPLETE_COMMIT, True, 4, ErrorCode.INVALID_TXN_STATE),
        (TransactionStatus.ONGOING, True, 3, ErrorCode.PRODUCER_FENCED),
    ],
)
def test_kip_890_epoch_distinguishes_a_retried_end_txn_from_a_new_one(
    status: TransactionStatus, commits: bool, epoch: int, expected: ErrorCode | str
) -> None:
    if isinstance(expected, ErrorCode):
        with pytest.raises(ApiError) as error:
            end(in_state(status), epoch, commits=commits)
        assert code_of(error) is expected
        return
    decision = end(in_state(status), epoch, commits=commits)
    if expected == "again":
        assert decision == Decision(producer=Producer(7, 4))
    else:
        assert decision.transaction is not None
        assert (decision.transaction.status, decision.producer) == (TransactionStatus.PREPARE_ABORT, Producer(7, 5))


def test_version_2_bumps_the_epoch_for_each_transaction() -> None:
    decision = end(ONGOING, 4, commits=True)
    assert decision.transaction is not None
    assert decision.producer == Producer(7, 5)
    done = completed(decision.transaction, wall_ms=NOW)
    assert (done.status, done.producer, done.partitions) == (TransactionStatus.COMPLETE_COMMIT, Producer(7, 5), {})


def test_end_txn_rotates_the_producer_id_when_epochs_are_exhausted() -> None:
    last = attrs.evolve(ONGOING, producer_epoch=LAST_CLIENT_EPOCH)
    with pytest.raises(NeedsProducerId):
        end(last, LAST_CLIENT_EPOCH, commits=True)
    decision = end(last, LAST_CLIENT_EPOCH, commits=True, new_id=99)
    assert decision.transaction is not None
    assert (decision.transaction.producer, decision.producer) == (Producer(7, MARKER_EPOCH), Producer(99, 0))
    done = completed(decision.transaction, wall_ms=NOW)
    assert end(done, LAST_CLIENT_EPOCH, commits=True).producer == Producer(99, 0), "the response was lost, and the producer retries"


def test_old_transaction_version_keeps_its_epoch() -> None:
    decision = end(ONGOING, 4, commits=False, version=0)
    assert decision.transaction is not None
    assert decision.transaction.producer_epoch == 4
    assert end(in_state(TransactionStatus.COMPLETE_COMMIT), 4, commits=True, version=0).transaction is None
    for state, commits in ((TransactionStatus.COMPLETE_COMMIT, False), (TransactionStatus.EMPTY, True)):
        with pytest.raises(ApiError) as error:
            end(in_state(state), 4, commits=commits, version=0)
        assert code_of(error) is ErrorCode.INVALID_TXN_STATE


def test_flink_style_repeated_commit_succeeds_and_abort_fails() -> None:
    done = completed(end(ONGOING, 4, commits=True).transaction, wall_ms=NOW)  # type: ignore[arg-type]
    assert end(done, 4, commits=True) == end(done, 4, commits=True) == Decision(producer=Producer(7, 5))
    with pytest.raises(ApiError) as error:
        end(done, 4, commits=False)
    assert code_of(error) is ErrorCode.INVALID_TXN_STATE


def test_init_producer_id_fences_the_previous_producer() -> None:
    first = init(None, new_id=7)
    assert first.producer == Producer(7, 0)
    assert init(in_state(TransactionStatus.COMPLETE_COMMIT)).producer == Producer(7, 5)
    fence = init(ONGOING)
    assert fence.fences
    assert fence.transaction is not None
    assert (fence.transaction.status, fence.transaction.producer_epoch) == (TransactionStatus.PREPARE_ABORT, 5)
    assert init(completed(fence.transaction, wall_ms=NOW)).producer == Producer(7, 6), "the epoch of the abort marker is skipped"
    with pytest.raises(ApiError) as error:
        init(fence.transaction)
    assert code_of(error) is ErrorCode.CONCURRENT_TRANSACTIONS


def test_kip_360_epoch_bump_validates_the_current_epoch() -> None:
    decision = init(EMPTY, Producer(7, 4))
    assert (decision.producer, decision.last_epoch) == (Producer(7, 5), 4)
    after = attrs.evolve(EMPTY, producer_epoch=5)
    assert init(after, Producer(7, 4), last=4).producer == Producer(7, 5), "a retry after a lost response"
    for stranger, last in ((Producer(7, 3), 4), (Producer(8, 4), 4), (Producer(7, 4), -1)):
        with pytest.raises(ApiError) as error:
            init(after, stranger, last=last)
        assert code_of(error) is ErrorCode.PRODUCER_FENCED


def test_init_producer_id_rotates_the_producer_id_when_epochs_are_exhausted() -> None:
    exhausted = attrs.evolve(EMPTY, producer_epoch=LAST_CLIENT_EPOCH)
    decision = init(exhausted, Producer(7, LAST_CLIENT_EPOCH), new_id=99)
    assert decision.producer == Producer(99, 0)
    assert decision.transaction is not None
    again = init(decision.transaction, Producer(7, LAST_CLIENT_EPOCH), last=decision.last_epoch or 0)
    assert again.producer == Producer(99, 0)


def test_version_2_producer_can_abort_and_continue_after_a_timeout() -> None:
    """Apache Kafka's Java client does this. A producer with an older transaction version is fenced permanently."""
    decision = decide_fence(ONGOING, new_producer_id=None, cluster_version=2, wall_ms=NOW)
    assert decision.transaction is not None
    assert end(completed(decision.transaction, wall_ms=NOW), 4, commits=False).producer == Producer(7, 5)
    with pytest.raises(ApiError) as error:
        end(completed(decision.transaction, wall_ms=NOW), 4, commits=False, version=0)
    assert code_of(error) is ErrorCode.PRODUCER_FENCED


def test_fencing_at_the_last_epoch_requires_a_new_producer_id() -> None:
    last = attrs.evolve(ONGOING, producer_epoch=LAST_CLIENT_EPOCH)
    aborted = decide_fence(last, new_producer_id=None, cluster_version=1, wall_ms=NOW).transaction
    assert aborted is not None
    with pytest.raises(ApiError) as error:
        end(completed(aborted, wall_ms=NOW), LAST_CLIENT_EPOCH, commits=False)
    assert code_of(error) is ErrorCode.PRODUCER_FENCED
    assert init(completed(aborted, wall_ms=NOW), new_id=99).producer == Producer(99, 0)


def test_partitions_are_added_once_and_verified() -> None:
    begun = decide_add(EMPTY, Producer(7, 4), [ORDERS], client_version=2, wall_ms=NOW).transaction
    assert begun is not None
    assert (begun.status, begun.start_ms, begun.client_version) == (TransactionStatus.ONGOING, NOW, 2)
    assert decide_add(begun, Producer(7, 4), [ORDERS], client_version=2, wall_ms=NOW) == Decision()
    other = TopicPartition("orders", 1)
    assert verify(begun, Producer(7, 4), [ORDERS, other]) == {ORDERS: ErrorCode.NONE, other: ErrorCode.TRANSACTION_ABORTABLE}
    for stranger, code in ((Producer(7, 3), ErrorCode.PRODUCER_FENCED), (Producer(8, 4), ErrorCode.INVALID_PRODUCER_ID_MAPPING)):
        with pytest.raises(ApiError) as error:
            verify(begun, stranger, [ORDERS])
        assert code_of(error) is code
