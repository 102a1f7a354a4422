"""A valid and a violating call for each invariant of success responses."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.coordinator.records import CoordinatorRecord, encode_batches
from raftkafka.coordinator.share_states import DeliveryState, ShareKey, StateBatch
from raftkafka.group.records import CommittedOffset, offset_record
from raftkafka.share.state_records import ShareState, state_record
from raftkafka.simulation.invariants import responses
from raftkafka.simulation.invariants.history import CommittedHistory
from raftkafka.simulation.invariants.transactions import Marker
from raftkafka.storage.record_batch import ControlType, Record, build_batch, build_end_transaction_marker, patch_offset_and_epoch
from raftkafka.transaction.records import transaction_record
from raftkafka.transaction.values import Transaction, TransactionStatus
from tests.simulation.state_builders import KEY, NAME


def history_of(*batches: bytes) -> CommittedHistory:
    """Returns a history in which each of these batches takes one offset."""
    history = CommittedHistory()
    for offset, batch in enumerate(batches):
        history.add(offset, stored(batch, offset))
    return history


def stored(batch: bytes, offset: int) -> bytes:
    numbered = bytearray(batch)
    patch_offset_and_epoch(numbered, 0, base_offset=offset, leader_epoch=0)
    return bytes(numbered)


def batch_of(record: CoordinatorRecord) -> bytes:
    return next(encode_batches([record], wall_ms=0))[0]


def transaction_batch(status: TransactionStatus) -> bytes:
    transaction = Transaction(producer_id=7, producer_epoch=2, timeout_ms=1, update_ms=0, status=status)
    return batch_of(transaction_record("t", transaction, cluster_version=2))


def commits(transaction: Transaction) -> bool:
    return transaction.status.commits


MINE, OTHER = build_batch([Record(0, 0, None, b"mine")]), build_batch([Record(0, 0, None, b"other")])
RECORDS = history_of(MINE, OTHER)
OFFSETS = history_of(batch_of(offset_record("g", "records", 0, CommittedOffset(offset=10, commit_timestamp_ms=0))))
TRANSACTIONS = history_of(transaction_batch(TransactionStatus.COMPLETE_COMMIT), transaction_batch(TransactionStatus.ONGOING))
COMMIT = Marker(7, 2, commits=True)
MARKERS = history_of(
    build_end_transaction_marker(producer_id=7, producer_epoch=2, control_type=ControlType.COMMIT, coordinator_epoch=0, timestamp=0)
)
SHARE_KEY = ShareKey("g", KEY)
SHARE_STATE = ShareState(state_epoch=1, start_offset=4, state_batches=(StateBatch(5, 6, DeliveryState.ACKNOWLEDGED, 1),))
SHARES = history_of(batch_of(state_record(SHARE_KEY, SHARE_STATE)))

RESPONSE_CASES: dict[str, tuple[Callable[[], object], Callable[[], object]]] = {
    "D1a": (
        lambda: responses.acknowledged_is_committed(NAME, 0, MINE, RECORDS),
        lambda: responses.acknowledged_is_committed(NAME, 1, MINE, RECORDS),
    ),
    "D5": (
        lambda: responses.consistent_read(NAME, 0, stored(MINE, 0), RECORDS, is_compacted=False),
        lambda: responses.consistent_read(NAME, 1, stored(MINE, 1), RECORDS, is_compacted=True),
    ),
    "C2a": (
        lambda: responses.acknowledged_commit_is_replicated("g", "records", 0, 10, OFFSETS, since=0),
        lambda: responses.acknowledged_commit_is_replicated("g", "records", 0, 10, OFFSETS, since=1),
    ),
    "T4b": (
        lambda: responses.transaction_response_is_committed("t", "EndTxn", commits, TRANSACTIONS, since=1),
        lambda: responses.transaction_response_is_committed("t", "EndTxn", commits, TRANSACTIONS, since=2),
    ),
    "T4c": (
        lambda: responses.written_marker_is_committed(NAME, COMMIT, MARKERS, since=0),
        lambda: responses.written_marker_is_committed(NAME, COMMIT._replace(commits=False), MARKERS, since=0),
    ),
    "S2a": (
        lambda: responses.share_acknowledgement_is_committed(NAME, SHARE_KEY, [3, 5], SHARES, since=0),
        lambda: responses.share_acknowledgement_is_committed(NAME, SHARE_KEY, [4, 5], SHARES, since=0),
    ),
}
