"""The committed history of one partition, against which the random walks check every success response.

The history never reads a high watermark. It keeps a *full log* for each replica: the records in the replica's log, and those that
DeleteRecords, retention or compaction have removed from it. A record is committed if it is in the full log of every replica that the
controller could elect (the ISR and the eligible leader replicas). Once a broker has reported a record as committed, this must stay true.

An unclean election and the deletion of the topic may lose committed records, and brokers with old metadata still report them. For a record
from before such a loss, it is enough that every replica that was electable until then has had it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from raftkafka.base.disk import Buffer
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import batches, decode_records


class Entry(NamedTuple):
    """A record, with the offset and the leader epoch that its leader assigned."""

    offset: int
    leader_epoch: int
    key: bytes | None
    value: bytes | None


FullLog = list[Entry | None]
"""The records by offset. An offset is None if a log was opened without it, after a power failure or from a directory that had failed."""


def entries_in(*buffers: Buffer) -> list[Entry]:
    return [
        Entry(record.offset, header.partition_leader_epoch, record.key, record.value)
        for buffer in buffers
        for position, header in batches(buffer)
        for record in decode_records(buffer, position)
    ]


def stored_entries(log: PartitionLog) -> list[Entry]:
    """Reads all records of a log from its disk."""
    found: list[Entry] = []
    offset = log.log_start_offset
    while (read := log.read(offset, max_bytes=1 << 20)).records:
        found += entries_in(*read.records)
        offset = read.next_offset
    return [entry for entry in found if entry.offset >= log.log_start_offset]


class History:
    """The full logs of a partition's replicas, and the records that brokers have reported as committed."""

    def __init__(self) -> None:
        self.logs: dict[int, FullLog] = defaultdict(list)
        """The full log of each broker. Only a leader extends its list in place, so `_leader_logs` can share it."""
        self.highest_log_start: dict[int, int] = defaultdict(int)
        self.deleted_end_offset = 0
        """The highest offset up to which retention or DeleteRecords has deleted records. An operator's removal of files does not count."""
        self.restored: set[int] = set()
        """The replicas on which an operator has put segments back since the last such deletion."""
        self.electable: frozenset[int] = frozenset()
        self._leader_logs: dict[int, FullLog] = {}
        self._holders: dict[Entry | None, set[int]] = defaultdict(set)
        self._reported: dict[Entry, None] = {}
        self._electable_before_loss: list[frozenset[int]] = []
        self._first_epoch_after_loss = 0
        self._log_start_at_loss = 0

    # Changes of the logs.

    def opened(self, node_id: int, log: PartitionLog) -> None:
        """Adopts the content of a log that was just created or recovered."""
        full = (self.logs[node_id] + [None] * log.log_end_offset)[: log.log_end_offset]
        stored = stored_entries(log)
        if stored:  # An earlier log may return with its directory. What it has compacted or deleted came from its last record's leader.
            leaders = self._leader_logs[stored[-1].leader_epoch][: stored[-1].offset]
            full[: len(leaders)] = [own or entry for own, entry in zip(full, leaders, strict=False)]
        for entry in stored:
            full[entry.offset] = entry
        self._replace(node_id, full)

    def leads(self, node_id: int, leader_epoch: int) -> None:
        self._leader_logs[leader_epoch] = self.logs[node_id]

    def appended(self, node_id: int, entries: Iterable[Entry]) -> None:
        for entry in entries:
            assert entry.offset == len(self.logs[node_id])
            self.logs[node_id].append(entry)
            self._holders[entry].add(node_id)

    def replicated(self, node_id: int, leader_epoch: int, end_offset: int) -> None:
        """Extends a follower's full log with its leader's records, including those that the leader has compacted."""
        full = self.logs[node_id]
        self._replace(node_id, full + self._leader_logs[leader_epoch][len(full) : end_offset])

    def truncated(self, node_id: int, end_offset: int) -> None:
        self._replace(node_id, self.logs[node_id][:end_offset])

    def skipped(self, node_id: int, leader_epoch: int, start_offset: int) -> None:
        """Handles a follower that adopts its leader's log start offset. The leader's deleted records replace its own."""
        self._replace(node_id, self._leader_logs[leader_epoch][:start_offset] + self.logs[node_id][start_offset:])

    def deleted(self, end_offset: int) -> None:
        """Handles a deletion by retention or DeleteRecords."""
        self.deleted_end_offset = max(self.deleted_end_offset, end_offset)
        self.restored.clear()

    def _replace(self, node_id: int, full: FullLog) -> None:
        self.logs[node_id] = full
        for entry in full:
            self._holders[entry].add(node_id)

    # Decisions of the controller.

    def lose_electable(self, next_epoch: int) -> None:
        """Records that the next leader, if there is one, may lack committed records."""
        if self.electable:
            self._electable_before_loss.append(self.electable)
        self.electable = frozenset()
        self._first_epoch_after_loss = next_epoch
        self._reported.clear()
        self._log_start_at_loss = max(self.highest_log_start.values(), default=0)

    @property
    def may_have_lost_records(self) -> bool:
        return bool(self._electable_before_loss)

    # Checks.

    def entry(self, node_id: int, offset: int) -> Entry | None:
        full = self.logs[node_id]
        return full[offset] if 0 <= offset < len(full) else None

    def _has(self, node_id: int, entry: Entry) -> bool:
        # A log that is empty at an unclean election has no epoch to compare. As in Apache Kafka, it may start above the new leader's end.
        is_skipped = entry.offset < self._log_start_at_loss
        own = self.entry(node_id, entry.offset)
        # A follower also keeps its diverging records if it or the leader has deleted those offsets before its first fetch compares them.
        is_from_before_loss = own is not None and own.leader_epoch < self._first_epoch_after_loss
        is_deleted = entry.offset < self.deleted_end_offset
        if own is None and entry.offset < len(self.logs[node_id]):  # The log was opened without it, so it must be deleted elsewhere too.
            return is_skipped or any(entry.offset < start for other, start in self.highest_log_start.items() if other != node_id)
        return own == entry or is_skipped or (is_from_before_loss and is_deleted)

    def is_committed(self, entry: Entry) -> bool:
        if self.electable and all(self._has(node_id, entry) for node_id in self.electable):
            return True
        is_from_before_loss = entry.leader_epoch < self._first_epoch_after_loss
        return is_from_before_loss and any(electable <= self._holders[entry] for electable in self._electable_before_loss)

    def require_committed(self, entry: Entry | None, claim: str) -> None:
        """Checks a broker's claim that this record is committed."""
        if entry is not None and entry not in self._reported:
            assert self.is_committed(entry), f"{claim}, but {entry} is not committed"
            if entry.leader_epoch >= self._first_epoch_after_loss:
                self._reported[entry] = None

    def all_appended(self) -> list[Entry]:
        """Returns every record that a leader has ever appended, the newest first."""
        return [entry for entry in reversed(self._holders) if entry is not None]

    def check_electable(self) -> None:
        for node_id in self.electable:
            for entry in self._reported:
                assert self._has(node_id, entry), f"D1, D2: the electable replica {node_id} lacks the committed {entry}"

    def check_removal(self, node_id: int, offsets: range, *, leader_id: int, leader_epoch: int) -> None:
        """Checks that a follower keeps the records that an operator has removed from its leader, or has put back on the follower."""
        start_offset = 0 if node_id in self.restored else self.deleted_end_offset
        leaders = self._leader_logs[leader_epoch][start_offset : self.highest_log_start[leader_id]]
        for entry in filter(None, leaders):
            is_deleted = entry.offset in offsets and entry == self.entry(node_id, entry.offset)
            assert not is_deleted, f"broker {node_id} deletes {entry}, only because its leader starts later"

    def check_log(self, node_id: int, log: PartitionLog, *, is_compacted: bool) -> None:
        """Checks that a log has the records of its full log, and that these are the records of the leader that wrote the last one."""
        stored, expected = stored_entries(log), self.logs[node_id][log.log_start_offset :]
        assert len(self.logs[node_id]) == log.log_end_offset
        is_intact = set(stored) <= set(expected) if is_compacted else stored == expected
        assert is_intact, f"the log of broker {node_id} has changed without a call that changes it"
        epochs = [entry.leader_epoch for entry in stored]
        assert epochs == sorted(epochs), "D12: a leader epoch decreases"
        if stored:
            leaders = self._leader_logs[epochs[-1]]
            assert all(entry == leaders[entry.offset] for entry in stored), f"D4: the log of broker {node_id} differs from its leader's"
