"""Records what the producers have written, decides what must survive the damage, and checks what the consumers receive.

Invariants
- A batch must stay on some disk until the operator, retention or a power failure has destroyed its last readable copy, or until `release`.
  An accepted loss only ends the duty to serve it. Whatever else a broker does to its files releases nothing.
- A transaction's outcome must hold as long as some replica proves it, by its marker or by an entry of a transaction index. When no replica
  is intact, only the leader's proof counts.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Collection, Iterable, Mapping

import attrs

from raftkafka.simulation.disk_cases.stored_logs import Abort, Batch, BatchId, StoredLog
from raftkafka.simulation.world import Violation
from raftkafka.storage.record_batch import Record

Logs = Mapping[int, StoredLog]
"""The replicas of a partition, by node id."""


class Outcome(enum.Enum):
    OPEN = enum.auto()
    COMMITTED = enum.auto()
    ABORTED = enum.auto()
    """The producer has aborted the transaction, or has given it up without a request to commit it."""
    UNKNOWN = enum.auto()


@attrs.define(eq=False, kw_only=True)
class Transaction:
    transactional_id: str
    producer_id: int
    version: int
    """The version of the transaction protocol."""
    outcome: Outcome = Outcome.OPEN
    first_offset: int | None = None
    last_offset: int | None = None
    """The base offsets of its first and last acknowledged batches."""
    marker: Batch | None = None
    has_lost_outcome: bool = False
    """Whether nothing on the disks proves its outcome any more. No broker can then know it."""


@attrs.frozen(kw_only=True)
class _Written:
    number: int
    transaction: Transaction | None
    first_record: Record


class Ledger:
    """All batches and transactions of a case."""

    def __init__(self, *, is_compacted: bool = False, witnesses: Collection[int] = ()) -> None:
        self.expected: set[BatchId] = set()
        """The acknowledged batches that a consumer must receive, unless the leader's log starts after them."""
        self.kept: set[BatchId] = set()
        """The acknowledged batches that must be readable on some disk."""
        self.transactions: list[Transaction] = []
        self._is_compacted = is_compacted
        self._witnesses = witnesses
        self._witnessed: set[BatchId] = set()
        """The acknowledged batches that a witness had before the damage. Only the operator may give them up, even if no disk has them."""
        self.given_up: set[BatchId] = set()
        """The acknowledged batches whose loss the operator has accepted, including those that no disk had then."""
        self._lost_unnoticed: set[BatchId] = set()
        """The acknowledged batches without which a leader has continued, because neither they nor a trace of them was left."""
        self._latest: dict[bytes | None, int] = {}
        """The checksum of the last batch that was sent with each key."""
        self._written: dict[int, _Written] = {}
        """Every batch that was sent, by its checksum."""
        self._acknowledged: set[BatchId] = set()
        self._acknowledged_before_damage: set[BatchId] = set()
        self._deleted: set[BatchId] = set()
        """The batches that a user has deleted. An operator can put them back without the markers that a broker has removed since."""

    # What the producers do

    def begin(self, transactional_id: str, *, producer_id: int, version: int) -> Transaction:
        self.transactions.append(Transaction(transactional_id=transactional_id, producer_id=producer_id, version=version))
        return self.transactions[-1]

    def sent(self, batch: Batch, transaction: Transaction | None, first_record: Record) -> None:
        self._written[batch.crc] = _Written(number=len(self._written), transaction=transaction, first_record=first_record)
        self._latest[first_record.key] = batch.crc

    def acknowledged(self, batch_id: BatchId) -> None:
        base_offset, crc = batch_id
        self._acknowledged.add(batch_id)
        self.expected.add(batch_id)
        self.kept.add(batch_id)
        if (transaction := self._written[crc].transaction) is not None:
            transaction.last_offset = base_offset
            if transaction.first_offset is None:
                transaction.first_offset = base_offset

    def deleted(self, end_offset: int) -> None:
        """Stops checking the batches below an offset, because a user has requested their deletion."""
        self.release(lambda batch_id: batch_id[0] < end_offset)
        self._deleted.update(each for each in self._acknowledged if each[0] < end_offset)
        self._acknowledged -= self._deleted

    # What happens to the disks

    def damaged(self, *, before: Logs, after: Logs) -> None:
        """Takes note of a change that no broker has made. It can also bring batches back."""
        self.expected -= readable_ids(before) - readable_ids(after)
        self.expected |= readable_ids(after) & self._acknowledged - self.given_up
        self.kept -= _ids_on_disk(before) - _ids_on_disk(after)
        self.kept |= _ids_on_disk(after) & self._acknowledged
        self._witnessed.update(*(before[node_id].ids & self._acknowledged - self.given_up for node_id in self._witnesses))
        self._acknowledged_before_damage = set(self._acknowledged)
        self._find_markers(before)
        for transaction in self.transactions:
            is_given_up = transaction.has_lost_outcome and bool(self.given_up)
            if not is_given_up and (_is_proved(transaction, before.values()) or _is_proved(transaction, after.values())):
                transaction.has_lost_outcome = not _is_proved(transaction, after.values())

    def _find_markers(self, logs: Logs) -> None:
        """Finds the marker of each transaction that has ended. It is the producer's first marker after the transaction's last batch."""
        markers = sorted((each for log in logs.values() for each in log.batches if each.commits is not None), key=lambda each: each.id)
        for transaction in self.transactions:
            if transaction.marker is None and transaction.outcome is not Outcome.OPEN and (offset := transaction.last_offset) is not None:
                own = (each for each in markers if each.producer_id == transaction.producer_id and each.base_offset > offset)
                transaction.marker = next(own, None)

    def accept_loss(self, leader: StoredLog, *, after_damage: StoredLog, end_offset: float = math.inf) -> None:
        """Expects no batch before `end_offset` that the leader neither has nor had after the damage, and no outcome without its proof."""
        self.given_up = self._acknowledged - leader.ids - after_damage.ids
        self._witnessed -= self.given_up
        self.expected -= {each for each in self.given_up if each[0] < end_offset}
        for transaction in self.transactions:
            if transaction.marker is not None and not _is_proved(transaction, (leader, after_damage)):
                transaction.has_lost_outcome = True

    def continue_from(self, leader: StoredLog) -> None:
        """Gives up all that a stale leader lacks. The last values in its log are the latest ones again, so no cleaner may remove them."""
        self.accept_loss(leader, after_damage=leader)
        for batch in leader.batches:
            if batch.crc in self._written:
                self._latest[self._written[batch.crc].first_record.key] = batch.crc

    def give_up_unnoticed_end(self, leader: StoredLog) -> bool:
        """Gives up the batches after a leader's end whose loss no node could notice, and returns whether there are any.

        If their files come back, they diverge from that leader's log.
        """
        end_offset = max((batch.end_offset for batch in leader.batches), default=0)
        self._lost_unnoticed |= self._without_trace()
        lost = {each for each in self._without_trace() if each[0] >= end_offset}
        self.given_up |= lost
        return bool(lost)

    def release(self, is_lost: Callable[[BatchId], bool]) -> None:
        """Stops checking some batches, and the outcomes of the transactions whose markers are among them."""
        self.expected = {each for each in self.expected if not is_lost(each)}
        self.kept = {each for each in self.kept if not is_lost(each)}
        self._witnessed = {each for each in self._witnessed if not is_lost(each)}
        for transaction in self.transactions:
            if transaction.marker is not None and is_lost(transaction.marker.id):
                transaction.has_lost_outcome = True

    def keep_only(self, logs: Logs) -> None:
        """Stops expecting the new batches that a running node has written to a file that was removed or moved under it."""
        self.release((self._acknowledged - self._acknowledged_before_damage - readable_ids(logs)).__contains__)
        self._find_markers(logs)
        for transaction in self.transactions:
            if transaction.marker is None and transaction.outcome is not Outcome.OPEN:
                transaction.has_lost_outcome = True

    def forget_witnesses(self) -> None:
        """Stops requiring the operator's consent to a loss."""
        self._witnesses = ()
        self._witnessed.clear()

    def forget_open_transactions(self) -> None:
        """Stops checking the open transactions of the original protocol, because their coordinator has lost records.

        It may send the marker of an earlier transaction again, which has the same producer epoch. No leader can detect that.
        """
        for transaction in self.transactions:
            if transaction.outcome is Outcome.OPEN and transaction.version == 1:
                transaction.has_lost_outcome = True

    def forgive_false_duplicates(self, logs: Logs) -> None:
        """Stops expecting a new transactional batch that was acknowledged as a retry of an old one, at the offset of the old one.

        A coordinator that has lost records can give a producer the same epoch again, in which its sequence numbers start anew.
        """
        old_offsets = {base_offset for base_offset, _ in readable_ids(logs) & self._acknowledged_before_damage}
        new = self.expected - self._acknowledged_before_damage
        self.release(lambda each: each in new and each[0] in old_offsets and self._written[each[1]].transaction is not None)

    def forget_aborts(self, marker_offsets: Collection[int]) -> None:
        """Stops checking the transactions whose markers are at these offsets."""
        for transaction in self.transactions:
            if transaction.marker is not None and transaction.marker.base_offset in marker_offsets:
                transaction.has_lost_outcome = True

    def aborted_by_operator(self, *, producer_id: int, first_offset: int) -> None:
        """Stops expecting the commits of a producer from an offset on, because the operator's abort covers them."""
        for transaction in self.transactions:
            is_covered = transaction.producer_id == producer_id and (transaction.last_offset or 0) >= first_offset
            if is_covered and transaction.outcome is Outcome.COMMITTED:
                transaction.outcome = Outcome.UNKNOWN

    # What the consumers receive

    def numbers_of(self, batches: Iterable[Batch]) -> set[int]:
        """Returns the position of each lasting batch in the order of the writes, which is the same in every runtime."""
        lasting = filter(self._survives_compaction, self._acknowledged.intersection(batch.id for batch in batches))
        return {self._written[crc].number for _, crc in lasting}

    def transactions_at(self, base_offset: int) -> list[Transaction]:
        """Returns the transactions that have had a batch acknowledged at an offset. An offset is reused if the end of a log is lost."""
        found = (self._written[crc].transaction for offset, crc in sorted(self._acknowledged) if offset == base_offset)
        return [transaction for transaction in found if transaction is not None]

    def missing(self, received: Iterable[Batch], leader: StoredLog) -> set[BatchId]:
        """Returns what a consumer lacks: the batches in the leader's files, and the expected ones from the leader's start on."""
        due = {each for each in self.expected if each[0] >= leader.start_offset} | (leader.ids & self._acknowledged)
        return set(filter(self._survives_compaction, due)) - {batch.id for batch in received}

    def require_kept(self, logs: Logs, when: str) -> None:
        if destroyed := set(filter(self._survives_compaction, self.kept)) - _ids_on_disk(logs):
            text = f"{when}, no disk has the acknowledged batches at {offsets_of(destroyed)}, which the damage had left readable"
            raise Violation(text, invariant="no readable record is destroyed")

    def require_all(self, received: Collection[Batch], leader: StoredLog, when: str, *, end_offset: int | None = None) -> None:
        """Checks what a `read_uncommitted` consumer has received. It may lack the batches from `end_offset` on."""
        if missing := {each for each in self.missing(received, leader) if end_offset is None or each[0] < end_offset}:
            text = f"{when}, a consumer does not receive the acknowledged batches at {offsets_of(missing)}, which were readable on a disk"
            raise Violation(text, invariant="no readable record is hidden")
        deleted_keys = self._deleted_keys()
        if invented := [batch.id for batch in received if batch.crc not in self._written and batch.deleted_key not in deleted_keys]:
            text = f"{when}, a consumer receives the batches at {offsets_of(invented)}, which no producer has sent"
            raise Violation(text, invariant="no invented record appears")

    def require_consent(self, received: Iterable[Batch], leader: StoredLog, when: str) -> None:
        """Checks that no batch has vanished silently, for example because the uncommitted batches of a diverged log have its offsets."""
        due = {each for each in self._witnessed if each[0] >= leader.start_offset and self._survives_compaction(each)}
        if lost := due - {batch.id for batch in received}:
            text = f"{when}, a consumer does not receive the acknowledged batches at {offsets_of(lost)}, which no operator has given up"
            raise Violation(text, invariant="no record is lost without consent")

    def require_none_deleted(self, received: Collection[Batch], when: str) -> None:
        """Checks that a consumer has received no value of a deleted key without its tombstone."""
        keys = self._deleted_keys() - {batch.deleted_key for batch in received}
        if back := [batch.id for batch in received if batch.crc in self._written and self._written[batch.crc].first_record.key in keys]:
            text = f"{when}, a consumer receives the values at {offsets_of(back)}, but not the tombstones of their keys"
            raise Violation(text, invariant="no deleted key returns")

    def require_none_replaced(self, received: Iterable[Batch], uncommitted: Collection[BatchId], when: str) -> None:
        """Checks that a consumer has received no uncommitted batch in place of an acknowledged one, even if a user has deleted that one.

        A loss that no node could notice is exempt. The longest log then leads, whose tail may be uncommitted.
        """
        noticeable = self._acknowledged - self._lost_unnoticed - self._without_trace()
        acknowledged_offsets = {base_offset for base_offset, _ in noticeable | self._deleted}
        if replacing := [batch.id for batch in received if batch.id in uncommitted and batch.base_offset in acknowledged_offsets]:
            text = f"{when}, a consumer receives uncommitted batches at {offsets_of(replacing)}, where others were acknowledged"
            raise Violation(text, invariant="no invented record appears")

    def require_none_aborted(self, received: Iterable[Batch], when: str) -> None:
        """Checks what a `read_committed` consumer has received. It cannot recognize a batch whose producer id is corrupt."""
        undeleted = (batch for batch in received if batch.id not in self._deleted)
        uncommitted = [batch for batch in undeleted if self._has_outcome(batch.crc, Outcome.ABORTED, Outcome.OPEN)]
        if aborted := [batch.id for batch in uncommitted if any(each.producer_id == batch.producer_id for each in self.transactions)]:
            text = f"{when}, a read_committed consumer receives the batches at {offsets_of(aborted)}, which no producer has committed"
            raise Violation(text, invariant="no aborted record appears")

    def require_all_committed(self, received: Iterable[Batch], leader: StoredLog, when: str) -> None:
        """Checks what a `read_committed` consumer has received after all transactions have ended."""
        missing = [
            (base_offset, crc)
            for base_offset, crc in self.missing(received, leader)
            if self._written[crc].transaction is None or self._has_outcome(crc, Outcome.COMMITTED)
        ]
        if missing:
            text = f"{when}, a read_committed consumer does not receive the committed batches at {offsets_of(missing)}"
            raise Violation(text, invariant="a committed record stays committed")

    def _without_trace(self) -> set[BatchId]:
        """Returns the acknowledged batches that the damage has removed from every disk, and that no witness had."""
        return self._acknowledged - self.expected - self._witnessed

    def _has_outcome(self, crc: int, *outcomes: Outcome) -> bool:
        transaction = self._written[crc].transaction if crc in self._written else None
        return transaction is not None and transaction.outcome in outcomes and not transaction.has_lost_outcome

    def _survives_compaction(self, batch_id: BatchId) -> bool:
        _, crc = batch_id
        written = self._written[crc]
        is_latest_value = self._latest[written.first_record.key] == crc and written.first_record.value is not None
        return not self._is_compacted or (is_latest_value and (written.transaction is None or self._has_outcome(crc, Outcome.COMMITTED)))

    def _deleted_keys(self) -> set[bytes | None]:
        records = (self._written[crc].first_record for _, crc in self._acknowledged)
        return {record.key for record in records if record.value is None}


def readable_ids(logs: Logs) -> set[BatchId]:
    return {batch_id for log in logs.values() for batch_id in log.ids}


def _ids_on_disk(logs: Logs) -> set[BatchId]:
    return {batch_id for log in logs.values() for batch_id in log.on_disk}


def offsets_of(batch_ids: Iterable[BatchId]) -> str:
    offsets = sorted(base_offset for base_offset, _ in batch_ids)
    return f"{'offset' if len(offsets) == 1 else 'offsets'} {', '.join(map(str, offsets))}"


def _is_proved(transaction: Transaction, logs: Iterable[StoredLog]) -> bool:
    """An abort marker does not show that its transaction began before a gap, because an earlier one may have ended there."""
    marker, first_offset = transaction.marker, transaction.first_offset
    if marker is None or first_offset is None:
        return False
    return any(
        (marker.id in log.ids and (marker.commits or log.first_gap(first_offset) > marker.base_offset))
        or (not marker.commits and Abort(marker.producer_id, first_offset, marker.base_offset) in log.aborted)
        for log in logs
    )
