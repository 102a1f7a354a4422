"""One cleaning round on one log: builds the offset map of the dirty section, then rewrites the segments without obsolete records.

A round is a generator, so the node can serve requests between its steps. It yields the cost of each step, or the files that must be durable
before it continues.

Invariants
- A group of segments is replaced only after its cleaned segment is durable. The next group starts after the swap is durable, and the log
  counts as clean after the last group. After a crash at any point, every key still has its latest value, and the log is cleaned again.
- A single segment that loses no records is not replaced.
- A record of an aborted transaction never replaces another record, whichever segment holds the abort marker.
- A record replaces another only after the record, and the commit marker of its transaction, are durable.

Sources: Apache Kafka's `Cleaner`; KIP-534. `filter.py` decides which records survive, and `swap.py` replaces segments.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, pairwise
from typing import NamedTuple

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.rules import Rule, Rules
from raftkafka.storage.cleaner.filter import BatchFilter, OffsetMap, StepCost, gather_keys
from raftkafka.storage.cleaner.plan import CleaningPlan, groups
from raftkafka.storage.cleaner.swap import finish_cleaned_segment, new_cleaned_segment, replaced_paths, require_unchanged
from raftkafka.storage.cleaner.transactions import CleanedTransactions
from raftkafka.storage.record_batch import BatchHeader, batches, read_header, validate
from raftkafka.storage.removal import Reason, remove_segment
from raftkafka.storage.segment import Extent, LogSegment

READ_CHUNK_BYTES = 64 << 10
WRITE_CHUNK_BYTES = 128 << 10
WRITE_COST_US = 100
SYNC_EVERY_BYTES = 16 << 20
"""The cleaner fsyncs after writing this much, so that other flushes do not wait for a whole large segment."""


class Sync(NamedTuple):
    """A step that pauses the round until these files and their directory entries are durable."""

    paths: tuple[str, ...]


Step = StepCost | Sync


@attrs.define
class RoundResult:
    """The statistics of a round so far."""

    end_offset: int = 0
    bytes_before: int = 0
    bytes_after: int = 0
    records_before: int = 0
    records_after: int = 0
    segments_before: int = 0
    segments_after: int = 0
    memory_percent: int = 0
    """The percentage of the offset map's memory that was used."""


class CleaningRound:
    """Cleans one log according to a plan. Advance `steps` only while `is_valid`, and always call `close` at the end."""

    def __init__(self, plan: CleaningPlan, disk: Disk, *, wall_ms: int, map_limit_bytes: int, disabled_rules: Rules) -> None:
        self.plan = plan
        self.log = plan.log
        self.result = RoundResult()
        self._disk = disk
        self._wall_ms = wall_ms
        self._map_limit_bytes = map_limit_bytes
        self._disabled_rules = disabled_rules
        self._segments_version = self.log.segments.version
        self._config = self.log.config
        self._writing: LogSegment | None = None
        self._replaced: list[str] = []

    @property
    def is_valid(self) -> bool:
        """Whether the log has the same config as at the start of the round, and nothing but the round has changed its segments."""
        log = self.log
        return log.offline_reason is None and log.segments.version == self._segments_version and log.config == self._config

    @property
    def is_writing(self) -> bool:
        """Whether the round has a cleaned segment that is not yet part of the log."""
        return self._writing is not None

    def synced(self) -> None:
        """Handles a completed `Sync` by deleting the files that a swap replaced, even if the round cannot continue. Raises `DiskError`."""
        while self._replaced:
            self._disk.delete(self._replaced.pop())

    def close(self) -> None:
        """Deletes the files of an unfinished cleaned segment."""
        if self._writing is not None:
            remove_segment(self._disk, self._writing, Reason.COPY)
            self._writing = None

    def steps(self) -> Iterator[Step]:
        """Runs the round. Raises `CorruptRecord` for a corrupt log, `DiskError`, or `ApiError` if a swap took the log offline."""
        log = self.log
        # An empty active segment also ends at the plan's end, but it can get uncommitted records while the round runs.
        segments = [segment for segment in log.segments if segment.base_offset < self.plan.end_offset]
        # An aborted transaction is indexed in the segment of its marker, which may be after the cleaned range.
        aborted = log.aborted_transactions(log.segments[0].base_offset, self.plan.end_offset)
        keys = OffsetMap(self.plan.first_dirty_offset, self._map_limit_bytes)
        dirty_aborted = [each for each in aborted if each.last_offset >= keys.end_offset]
        gathered = CleanedTransactions(dirty_aborted)
        yield from self._gather(segments, keys, gathered)
        # Without this file, a recovery would replay a cleaned segment from a snapshot whose open transactions have lost their markers.
        log.segments.active.create_file()
        yield from self._sync_sources(log.log_end_offset if gathered.awaits_marker else keys.end_offset)
        log.note_compacted_keys(keys.end_offset)
        self.result.end_offset = keys.end_offset
        self.result.memory_percent = keys.used_percent
        batch_filter = BatchFilter(log, keys, wall_ms=self._wall_ms, disabled_rules=self._disabled_rules)
        transactions = CleanedTransactions(aborted)
        for group in groups([segment for segment in segments if segment.base_offset < keys.end_offset], log.config):
            yield from self._clean(group, batch_filter, transactions)
        log.clean_end_offset = keys.end_offset

    def _gather(self, segments: Sequence[LogSegment], keys: OffsetMap, transactions: CleanedTransactions) -> Iterator[Step]:
        """Builds the offset map for as much of the dirty section as fits in memory, and for at least one batch."""
        for segment in segments:
            if segment.next_offset <= keys.end_offset:
                continue
            for batch, header in self._batches(segment):
                if header.next_offset <= keys.end_offset:
                    continue
                if keys.is_full:
                    return
                yield from gather_keys(batch, header, keys, transactions)
            keys.end_offset = segment.next_offset

    def _batches(self, segment: LogSegment) -> Iterator[tuple[bytes, BatchHeader]]:
        """Yields the batches of a segment, with empty ones for its accepted holes. Requests an examination if the file is corrupt.

        Unreadable records in an intact batch only end the round, because every replica has them.
        """
        try:
            position = 0
            for hole in segment.holes:
                yield from _validated_batches(segment, position=position, end_position=hole.position)
                data = b"".join(self.log.read_empty(hole, hole.start_offset, end_offset=hole.end_offset).records)
                yield from ((data[start : start + header.size_bytes], header) for start, header in batches(data))
                position = hole.end_position
            yield from _validated_batches(segment, position=position, end_position=segment.size_bytes)
        except CorruptRecord as error:
            self.log.found_damage(f"the cleaner cannot read {segment.log_path}: {error}")
            raise

    def _sync_sources(self, end_offset: int) -> Iterator[Step]:
        """Makes the log durable below `end_offset`, so that a power failure cannot lose both a replaced value and its replacement.

        At least one file is synced, and with it the directory, where an interrupted round may have deleted `.replaced` files.
        """
        unflushed = self.log.segments.from_offset(min(self.log.recovery_point, end_offset - 1))
        yield Sync(tuple(segment.log_path for segment in unflushed if segment.base_offset < end_offset))

    def _clean(self, group: Sequence[LogSegment], batch_filter: BatchFilter, transactions: CleanedTransactions) -> Iterator[Step]:
        transactions.kept = []
        self._writing = new_cleaned_segment(self._disk, self.log.directory, group[0].base_offset)
        output = _Output(self._writing, self.log.config.index_interval_bytes)
        all_batches = chain(chain.from_iterable(map(self._batches, group)), [None])
        for current, following in pairwise(all_batches):
            assert current is not None
            batch, header = current
            output.add(batch, (yield from batch_filter.clean(batch, header, transactions, is_last=following is None)))
            if output.waiting_bytes >= WRITE_CHUNK_BYTES:
                yield output.write()
            if output.unsynced_bytes >= SYNC_EVERY_BYTES:
                output.unsynced_bytes = 0
                yield Sync((self._writing.log_path,))
        yield output.write()
        self._count(group, output)
        if len(group) == 1 and not output.is_changed:
            self.close()
            return
        yield from self._replace(group, transactions)

    def _replace(self, group: Sequence[LogSegment], transactions: CleanedTransactions) -> Iterator[Step]:
        assert self._writing is not None
        for aborted in transactions.kept:
            self._writing.transaction_index.append(aborted)
        paths = finish_cleaned_segment(self._writing)
        unsafe_skip_sync = Rule.SWAP_ATOMICALLY in self._disabled_rules
        if not unsafe_skip_sync:
            yield Sync(paths)
        require_unchanged(self._disk, self.log.directory, self._writing)
        self._writing = None
        cleaned = self.log.swap_in(group)
        self._segments_version = self.log.segments.version
        self._replaced = replaced_paths(self.log.directory, group)
        if unsafe_skip_sync:
            self.synced()
            return
        yield Sync((cleaned.log_path,))  # `synced` then deletes the replaced files
        yield Sync((cleaned.log_path,))

    def _count(self, group: Sequence[LogSegment], output: _Output) -> None:
        result = self.result
        result.segments_before += len(group)
        result.segments_after += 1
        result.bytes_before += sum(segment.size_bytes for segment in group)
        result.bytes_after += output.segment.size_bytes
        result.records_before += output.records_before
        result.records_after += output.records_after


class _Output:
    """Buffers the batches for the cleaned segment, so that they are written in large chunks."""

    def __init__(self, segment: LogSegment, index_interval_bytes: int) -> None:
        self.segment = segment
        self.is_changed = False
        self.waiting_bytes = 0
        self.unsynced_bytes = 0
        self.records_before = 0
        self.records_after = 0
        self._index_interval_bytes = index_interval_bytes
        self._waiting: list[bytes] = []
        self._extents: list[Extent] = []

    def add(self, before: bytes, after: bytes) -> None:
        """Adds the cleaned version of a batch."""
        self.records_before += read_header(before).record_count
        self.is_changed = self.is_changed or after is not before
        if after:
            header = read_header(after)
            self.records_after += header.record_count
            self._waiting.append(after)
            self._extents.append(Extent(header.base_offset, header.last_offset, len(after), header.max_timestamp))
            self.waiting_bytes += len(after)

    def write(self) -> StepCost:
        size_bytes, self.waiting_bytes = self.waiting_bytes, 0
        if size_bytes:
            self.segment.append(b"".join(self._waiting), self._extents, self._index_interval_bytes)
            self._waiting, self._extents = [], []
            self.unsynced_bytes += size_bytes
        return StepCost(WRITE_COST_US, size_bytes)


def _validated_batches(segment: LogSegment, *, position: int, end_position: int) -> Iterator[tuple[bytes, BatchHeader]]:
    """Yields every batch in this part of a segment as a separate copy, after validating its checksum and its offsets."""
    wanted_bytes = READ_CHUNK_BYTES
    end_offset = segment.base_offset
    while position < end_position:
        chunk = segment.read_bytes(position, min(wanted_bytes, end_position - position))
        inside = 0
        for start, header in batches(chunk):
            validate(chunk, start)
            if header.base_offset < end_offset or header.next_offset > segment.next_offset:
                raise CorruptRecord(f"offset {header.base_offset} is out of order")
            end_offset = header.next_offset
            inside = start + header.size_bytes
            yield chunk[start:inside], header
        if inside == 0 and len(chunk) < wanted_bytes:
            raise CorruptRecord(f"{segment.log_path}: no complete batch at position {position}")
        wanted_bytes = READ_CHUNK_BYTES if inside else max(read_header(chunk).size_bytes, READ_CHUNK_BYTES + 1)
        position += inside
