"""The replicated state of one partition of `__consumer_offsets`: groups and their committed offsets.

Invariants
- Only `replay` and `load` change the state, and they never reject a record. The live state of a leader therefore equals the state that a
  new leader rebuilds from the log (rule T11).
- `offset` and `offsets` return the latest state, including uncommitted records, and are used for decisions. `committed_offset` and
  `committed_offsets` are used for responses, so a failover never rolls back an offset that a client has seen.
- The state depends only on the last record of each key, so compaction does not change it. A group exists while it has metadata or offsets,
  including staged offsets. A *simple group* has only offsets, and its metadata is None. (In Kafka, a simple group without offsets exists
  until the next expiry check.)
- A group is never both a classic group and a consumer group. A consumer group is in `consumers`, and its metadata in `groups` is None.
- A share group is only in `shares`. It has no offsets, and no other group has its id.
- The offsets of an open transaction are staged (`staged_offsets`), and lookups do not return them.
- Offsets are kept encoded and are decoded on demand, because there may be millions and few are ever read.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import TopicPartition
from raftkafka.base.scheduler import STEP_US, CooperativeTask
from raftkafka.coordinator.records import KeyValue, LogEntry, LogRecord, TransactionEnd
from raftkafka.group.records import (
    CONSUMER_GROUP_TYPES,
    OFFSET_KEY_PREFIX,
    SHARE_GROUP_TYPES,
    CommittedOffset,
    GroupMetadata,
    decode_group,
    decode_offset,
    is_consumer_group_key,
    is_offset_key,
    is_plain_offset,
    is_share_group_key,
    read_group_key,
    read_offset,
)
from raftkafka.group.staged_offsets import StagedOffsets

if TYPE_CHECKING:
    from raftkafka.group.consumer.changes import Change as ConsumerGroupChange
    from raftkafka.group.consumer.consumer_group import ConsumerGroup
    from raftkafka.group.share.changes import Change as ShareGroupChange
    from raftkafka.group.share.share_group import ShareGroup

GroupOffsets = dict[TopicPartition, CommittedOffset]

KNOWN_PARTITIONS = 100_000
"""The maximum size of the partition cache that is used during loading. The cache is cleared when it is full."""

READ_GROUP_US, READ_CHANGE_US, READ_BYTES_PER_US, FORGOTTEN_PER_US = 20, 40, 20, 10
"""The estimated CPU costs of decoding group records and of freeing offsets."""


class GroupState:
    """The groups of a partition by id, in the order of their first records, and their offsets."""

    def __init__(self) -> None:
        self.groups: dict[str, GroupMetadata | None] = {}
        self.consumers: dict[str, ConsumerGroup] = {}
        self.shares: dict[str, ShareGroup] = {}
        self._offsets: dict[str, dict[TopicPartition, bytes]] = {}
        self._uncommitted: deque[tuple[int, str, TopicPartition, bytes | None]] = deque()
        self._committed_before: dict[tuple[str, TopicPartition], bytes | None] = {}
        """The last committed value of each offset that has uncommitted changes."""
        self.staged = StagedOffsets()
        self._unread: dict[str, bytes] = {}
        """The latest undecoded metadata of each loaded group. Earlier records of the group are never decoded."""
        self._unread_changes: dict[bytes, bytes] = {}
        """The latest undecoded records of consumer groups and share groups, by key."""
        self._known_partitions: dict[bytes, TopicPartition] = {}
        """A cache from the encoded topic and partition of a key to its decoded form, used during loading."""
        self.unreadable_count = 0

    # --- replaying and loading

    def replay(self, record: LogEntry) -> None:
        """Applies one record or transaction marker. A record that cannot be decoded is counted and skipped."""
        if isinstance(record, TransactionEnd):
            for group_id, partition, staged in self._take_staged(record):
                self._replay_offset(record.offset, group_id, partition, staged)
            return
        if record.producer_id >= 0:
            self._stage(record)
            return
        if record.change is not None:
            self._replay_known(record)
            return
        try:
            if is_offset_key(record.key):
                group_id, partition, value = read_offset(record.key, record.value)
                self.staged.written(group_id, partition, value)
                self._replay_offset(record.offset, group_id, partition, value)
                return
            changed = read_group_key(record.key)
            if changed is not None:
                self._put_group(changed, None if record.value is None else decode_group(record.value))
            else:
                self._replay_change(record.key, record.value)
        except DecodeError:
            self.unreadable_count += 1

    def _replay_known(self, record: LogRecord) -> None:
        """Applies a record that this node has just written, without decoding it. A large group writes thousands at once."""
        kind = record.key[1]
        group_id, change = record.change
        if kind in CONSUMER_GROUP_TYPES:
            self._change_consumer_group(group_id, change, is_tombstone=record.value is None)
        elif kind in SHARE_GROUP_TYPES:
            self._change_share_group(group_id, change, is_tombstone=record.value is None)
        else:
            self._put_group(group_id, change)

    def _replay_offset(self, offset: int, group_id: str, partition: TopicPartition, value: bytes | None) -> None:
        previous = self._put(group_id, partition, value)
        self._committed_before.setdefault((group_id, partition), previous)
        self._uncommitted.append((offset, group_id, partition, value))

    def _stage(self, record: LogRecord) -> None:
        """Stages a transactional record. Only offsets can be written in a transaction."""
        try:
            if record.value is not None and is_offset_key(record.key):
                group_id, partition, value = read_offset(record.key, record.value)
                assert value is not None, "an offset record with a value was decoded as a tombstone"
                self.staged.stage(record.producer_id, group_id, partition, value)
                self.groups.setdefault(group_id, None)
        except DecodeError:
            self.unreadable_count += 1

    def _take_staged(self, end: TransactionEnd) -> list[tuple[str, TopicPartition, bytes]]:
        """Removes the staged offsets of a finished transaction. Returns them if it committed, and nothing if it aborted."""
        taken = self.staged.take(end.producer_id)
        if end.commits:
            winners = [(*key, offset.value) for key, offset in taken.items() if offset.value is not None]
            for group_id, partition, value in winners:
                self.staged.written(group_id, partition, value, before=taken[group_id, partition].number)
            return winners
        for group_id, _ in taken:
            self._forget_if_empty(group_id)
        return []

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        """Like `load`, for transactional records and transaction markers."""
        for entry in entries:
            if isinstance(entry, TransactionEnd):
                for group_id, partition, value in self._take_staged(entry):
                    self._put(group_id, partition, value)
            else:
                self._stage(entry)

    def load(self, records: Sequence[KeyValue]) -> None:
        """Applies records during loading. They will all be committed before the state is served. Call `finish_loading` after the last one.

        This is a faster `replay` for millions of records. It exploits that nearly all are offsets, and that consecutive ones often belong
        to one group.
        """
        known, group_key = self._known_partitions, b""
        of_group: dict[TopicPartition, bytes] = {}
        if self.staged:
            for key, value in records:
                self._load_slowly(key, value)
            return
        for key, value in records:
            group_end = 4 + (key[2] << 8 | key[3]) if len(key) > 4 else 0
            partition = known.get(key[group_end:])
            if partition is None or value is None or key[:2] != OFFSET_KEY_PREFIX or not is_plain_offset(value):
                self._load_slowly(key, value)
                group_key = b""
                continue
            if key[:group_end] != group_key:
                try:
                    of_group = self._offsets_of(key[4:group_end].decode())
                except UnicodeDecodeError:
                    self.unreadable_count += 1
                    continue
                group_key = key[:group_end]
            of_group[partition] = value

    def _load_slowly(self, key: bytes, value: bytes | None) -> None:
        """Loads a record that the fast path cannot handle, including the first record of each partition."""
        try:
            if is_offset_key(key):
                group_id, partition, value = read_offset(key, value)
                self.staged.written(group_id, partition, value)
                self._put(group_id, partition, value)
                if len(self._known_partitions) >= KNOWN_PARTITIONS:
                    self._known_partitions.clear()
                self._known_partitions[key[4 + (key[2] << 8 | key[3]) :]] = partition
                return
            changed = read_group_key(key)
            if changed is not None:
                # A group that rebalanced often has many metadata records, and only the last one needs decoding.
                self._unread.pop(changed, None)
                self._put_group(changed, None)
                if value is not None:
                    self._unread[changed] = value
            elif is_consumer_group_key(key) or is_share_group_key(key):
                # Assignments also change often. A deleted group has a tombstone for each of its keys.
                self._unread_changes.pop(key, None)
                if value is not None:
                    self._unread_changes[key] = value
        except DecodeError:
            self.unreadable_count += 1

    def finish_loading(self) -> CooperativeTask:
        """Reads the metadata of the groups that were loaded. A cancelled call can be repeated: it continues with the unread records."""
        while self._unread:
            group_id, value = self._unread.popitem()
            try:
                self.groups[group_id] = decode_group(value)
            except DecodeError:
                self.unreadable_count += 1
            yield READ_GROUP_US + len(value) // READ_BYTES_PER_US
        spent_us = 0
        for key in list(self._unread_changes):
            value = self._unread_changes.pop(key)
            try:
                self._replay_change(key, value)
            except DecodeError:
                self.unreadable_count += 1
            spent_us += READ_CHANGE_US + len(value) // READ_BYTES_PER_US
            if spent_us >= STEP_US // 2:
                yield spent_us
                spent_us = 0
        self._known_partitions.clear()

    def free_memory(self) -> CooperativeTask:
        """Frees the state's memory over several steps."""
        self._uncommitted.clear()
        self._committed_before.clear()
        self.staged.clear()
        self._unread.clear()
        self._unread_changes.clear()
        self.groups.clear()
        for groups in (self.consumers, self.shares):
            while groups:
                _, group = groups.popitem()
                yield 1 + len(group.members) // 2
        while self._offsets:
            _, offsets = self._offsets.popitem()
            yield 1 + len(offsets) // FORGOTTEN_PER_US

    def _replay_change(self, key: bytes, value: bytes | None) -> None:
        """Applies a record of a consumer group or a share group, and ignores any other type. Raises `DecodeError`."""
        if is_consumer_group_key(key):
            from raftkafka.group.consumer.changes import decode as decode_consumer_change  # deferred to shorten startup

            self._change_consumer_group(*decode_consumer_change(key, value), is_tombstone=value is None)
        elif is_share_group_key(key):
            from raftkafka.group.share.changes import decode as decode_share_change  # deferred to shorten startup

            self._change_share_group(*decode_share_change(key, value), is_tombstone=value is None)

    def _change_consumer_group(self, group_id: str, change: ConsumerGroupChange, *, is_tombstone: bool) -> None:
        group = self.consumers.get(group_id)
        if group is None:
            if is_tombstone:
                return
            from raftkafka.group.consumer.consumer_group import ConsumerGroup  # deferred to shorten startup

            group = self.consumers[group_id] = ConsumerGroup(group_id)
            self.groups.setdefault(group_id, None)
        if not group.apply(change):
            del self.consumers[group_id]
            self._forget_if_empty(group_id)

    def _change_share_group(self, group_id: str, change: ShareGroupChange, *, is_tombstone: bool) -> None:
        group = self.shares.get(group_id)
        if group is None:
            if is_tombstone:
                return
            from raftkafka.group.share.share_group import ShareGroup  # deferred to shorten startup

            group = self.shares[group_id] = ShareGroup(group_id)
        if not group.apply(change):
            del self.shares[group_id]

    def _put_group(self, group_id: str, metadata: GroupMetadata | None) -> None:
        self.groups[group_id] = metadata
        self._forget_if_empty(group_id)

    def _forget_if_empty(self, group_id: str) -> None:
        """Removes a group that has neither metadata nor offsets."""
        holds_nothing = self.groups.get(group_id) is None and group_id not in self.consumers and group_id not in self._offsets
        if holds_nothing and not self.staged.partitions(group_id):
            self.groups.pop(group_id, None)

    def _put(self, group_id: str, partition: TopicPartition, value: bytes | None) -> bytes | None:
        """Sets or removes an offset, and returns its previous value."""
        if value is not None:
            offsets = self._offsets_of(group_id)
            previous = offsets.get(partition)
            offsets[partition] = value
            return previous
        of_group = self._offsets.get(group_id, {})
        previous = of_group.pop(partition, None)
        if not of_group:
            self._offsets.pop(group_id, None)
            self._forget_if_empty(group_id)
        return previous

    def _offsets_of(self, group_id: str) -> dict[TopicPartition, bytes]:
        """Returns the mutable offsets of a group, and creates the group if necessary."""
        offsets = self._offsets.get(group_id)
        if offsets is None:
            offsets = self._offsets[group_id] = {}
            self.groups.setdefault(group_id, None)
        return offsets

    def committed(self, high_watermark: int) -> None:
        """Marks all records below the high watermark as committed."""
        while self._uncommitted and self._uncommitted[0][0] < high_watermark:
            _, group_id, partition, value = self._uncommitted.popleft()
            if self._offsets.get(group_id, {}).get(partition) is value:
                self._committed_before.pop((group_id, partition), None)
            else:
                self._committed_before[group_id, partition] = value

    # --- queries

    @property
    def offset_count(self) -> int:
        """The total number of offsets in all groups."""
        return sum(map(len, self._offsets.values()))

    def offset(self, group_id: str, partition: TopicPartition) -> CommittedOffset | None:
        """Returns the latest offset, even if its record is not committed yet."""
        return _read(self._offsets.get(group_id, {}).get(partition))

    def offsets(self, group_id: str) -> GroupOffsets:
        """Returns all of a group's latest offsets."""
        return {partition: decode_offset(value) for partition, value in self._offsets.get(group_id, {}).items()}

    def partitions(self, group_id: str) -> list[TopicPartition]:
        """Returns the partitions for which the group has an offset, including staged offsets."""
        return list(dict.fromkeys((*self._offsets.get(group_id, {}), *self.staged.partitions(group_id))))

    def committed_offset(self, group_id: str, partition: TopicPartition) -> CommittedOffset | None:
        """Returns the latest offset whose record is committed."""
        key = (group_id, partition)
        if key in self._committed_before:
            return _read(self._committed_before[key])
        return self.offset(group_id, partition)

    def committed_offsets(self, group_id: str) -> Iterator[tuple[TopicPartition, CommittedOffset]]:
        """Yields all of a group's offsets whose records are committed, sorted by topic and partition."""
        removed = (partition for group, partition in self._committed_before if group == group_id)
        for partition in sorted({*self._offsets.get(group_id, {}), *removed}):
            committed = self.committed_offset(group_id, partition)
            if committed is not None:
                yield partition, committed


def _read(value: bytes | None) -> CommittedOffset | None:
    return None if value is None else decode_offset(value)
