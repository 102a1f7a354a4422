"""What the partitions hold at the end of a run, derived from the attempts to produce, the leader changes and the transaction markers.

A batch was truncated if a later leader's log has another epoch at its offset (KIP-101). That test needs no final read, so compaction,
retention and deleted topics cannot look like a loss.
"""

from __future__ import annotations

import enum
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate
from operator import itemgetter

from jepsen_like.application.observations import Commit, Leadership, Marker, Observations, Partition, Send, grouped

OFFSETS_TOPIC = "__consumer_offsets"
_START_OFFSET = itemgetter(1)


class Outcome(enum.Enum):
    """What became of an attempt to produce a batch. Only `STORED` records reach a `read_committed` consumer."""

    STORED = enum.auto()
    NOT_APPENDED = enum.auto()
    TRUNCATED = enum.auto()
    ABORTED = enum.auto()
    UNDECIDED = enum.auto()
    """Its transaction has not ended."""


class Outcomes:
    """Tells what became of a single batch or transaction. Creating it reads only the leaderships and the markers."""

    def __init__(self, seen: Observations) -> None:
        by_epoch = sorted(seen.leaderships, key=lambda leadership: leadership.epoch)
        self.leaderships = grouped(by_epoch, lambda leadership: leadership.partition)
        """The leaderships of each partition, in order of epoch."""

        markers = [marker for marker in seen.markers if self.truncated_by(marker) is None]
        by_offset = sorted(markers, key=lambda marker: marker.offset)
        self._markers = grouped(by_offset, lambda marker: (marker.partition, marker.producer_id))
        offset_markers = [marker for marker in markers if marker.partition.topic == OFFSETS_TOPIC]
        self._offset_markers = grouped(offset_markers, lambda marker: marker.producer_id)

    def truncated_by(self, batch: Send | Marker) -> Leadership | None:
        """Returns the first leader without an appended batch, unless the last leader has it."""
        if batch.offset is None:
            return None
        first_without = None
        for leadership in reversed(self.leaderships[batch.partition]):
            if leadership.epoch <= batch.leader_epoch:
                break
            epoch = _epoch_at(leadership, batch.offset)
            if epoch == batch.leader_epoch:
                break
            # Retention removes old epochs, and such a leader says nothing about the batch.
            if epoch is not None:
                first_without = leadership
        return first_without

    def marker_of(self, send: Send) -> Marker | None:
        """Returns the end of the transaction that holds an appended batch."""
        if send.offset is None or not send.header.is_transactional:
            return None
        markers = self._markers[send.partition, send.header.producer_id]
        index = bisect_right(markers, send.offset, key=lambda marker: marker.offset)
        return markers[index] if index < len(markers) else None

    def outcome_of(self, send: Send) -> Outcome:
        if send.offset is None:
            return Outcome.NOT_APPENDED
        if self.truncated_by(send) is not None:
            return Outcome.TRUNCATED
        if not send.header.is_transactional:
            return Outcome.STORED
        marker = self.marker_of(send)
        if marker is None:
            return Outcome.UNDECIDED
        return Outcome.STORED if marker.is_commit else Outcome.ABORTED

    def marker_of_commit(self, commit: Commit) -> Marker | None:
        """Returns the end of the transaction that holds an offset commit."""
        markers = self._offset_markers[commit.producer_id]
        index = bisect_right(markers, commit.at_s, key=lambda marker: marker.at_s)
        return markers[index] if index < len(markers) else None


class Logs(Outcomes):
    """The final state of all partitions and committed offsets."""

    def __init__(self, seen: Observations) -> None:
        super().__init__(seen)
        self._sends = seen.sends
        self.outcomes = {send: self.outcome_of(send) for send in (*seen.inputs, *seen.sends)}
        stored = [send for send in self.outcomes if self.is_stored(send)]
        stored.sort(key=lambda send: send.offset or 0)
        self.stored = grouped(stored, lambda send: send.partition)
        """The batches of each partition, in order of offset."""
        self._offsets = {partition: Offsets(sends) for partition, sends in self.stored.items()}

        returned_offsets = {(lookup.group, lookup.partition, lookup.offset) for lookup in seen.lookups}
        self.commits = [commit for commit in seen.commits if self._took_effect(commit, returned_offsets)]
        """The commits that are known to have taken effect."""

    # These two decode records, which the observations of a run in progress do not keep.

    @cached_property
    def confirmed(self) -> dict[Send, Send]:
        """The appended batches whose retry the broker recognized and acknowledged, each with that retry."""
        return {original: repeat for repeat, original in self._repeats() if self._is_retry(repeat, original)}

    @cached_property
    def discarded(self) -> dict[Send, Send]:
        """The new batches that the broker acknowledged as retries, each with the earlier batch whose sequence numbers it reused."""
        different = [(repeat, original) for repeat, original in self._repeats() if not self._is_retry(repeat, original)]
        return {repeat: original for repeat, original in different if self._is_committed(repeat)}

    def is_aborted(self, send: Send) -> bool:
        return self.outcomes[send] is Outcome.ABORTED

    def is_stored(self, send: Send) -> bool:
        return self.outcomes[send] is Outcome.STORED

    def offsets(self, partition: Partition) -> Offsets:
        """Returns the offsets of the records that a `read_committed` consumer finds in a partition."""
        return self._offsets.get(partition) or Offsets(())

    def count_stored_after(self, topics: Collection[str], after_s: float) -> int:
        """Returns the number of stored records that were sent to these topics after a time."""
        count = 0
        for partition, sends in self.stored.items():
            if partition.topic in topics:
                count += sum(send.header.record_count for send in sends if send.at_s > after_s)
        return count

    def _repeats(self) -> Iterator[tuple[Send, Send]]:
        """Yields each batch that a broker acknowledged without appending it, and the appended batch with its sequence numbers."""
        repeated_sequences = set()
        for send in self._sends:
            is_idempotent = send.header.producer_id >= 0
            if is_idempotent and send.is_acknowledged and send.offset is None:
                repeated_sequences.add(send.sequence)

        appended: dict[object, Send] = {}
        for send in self._sends:
            if send.sequence not in repeated_sequences:
                continue
            original = appended.get(send.sequence)
            if send.offset is None:
                if original is not None and send.is_acknowledged:
                    yield send, original
            # A former leader may append a retry of a batch that the new leader already has.
            elif original is None or self.outcomes[original] is Outcome.TRUNCATED:
                appended[send.sequence] = send

    def _is_retry(self, send: Send, original: Send) -> bool:
        """Whether a batch holds the same records as the appended one with its sequence numbers.

        After an abort, even equal records belong to a new transaction.
        """
        marker = self.marker_of(original)
        if marker is not None and not marker.is_commit and marker.at_s < send.at_s:
            return False
        return _contents(send) == _contents(original)

    def _is_committed(self, send: Send) -> bool:
        """Whether a batch without an offset was sent outside a transaction, or in one that committed."""
        if not send.header.is_transactional:
            return True
        for marker in self._markers[send.partition, send.header.producer_id]:
            if marker.at_s > send.at_s:
                return marker.is_commit
        return False

    def _took_effect(self, commit: Commit, returned_offsets: set[tuple[str | None, Partition, int]]) -> bool:
        """Whether a commit is known to have taken effect. `returned_offsets` holds the offsets that clients have looked up."""
        if commit.error:
            return False
        if not commit.is_transactional:
            # A commit without a response took effect if the coordinator later returned its offset.
            return commit.has_response or (commit.group, commit.partition, commit.offset) in returned_offsets
        marker = self.marker_of_commit(commit)
        return commit.has_response and marker is not None and marker.is_commit


class Offsets:
    """The offsets that some batches of a partition take."""

    def __init__(self, sends: Iterable[Send]) -> None:
        spans = merged((send.offset, send.offset + send.header.record_count) for send in sends if send.offset is not None)
        self._start_offsets = [start for start, _ in spans]
        self._end_offsets = [end for _, end in spans]
        self._counts_before = [0, *accumulate(end - start for start, end in spans)]
        """For each number of spans, how many records the first so many spans hold."""
        self.end_offset = max(self._end_offsets, default=0)

    def count(self, start_offset: int, end_offset: int | None = None) -> int:
        """Returns the number of records in a range, which by default reaches to the end."""
        if end_offset is None:
            end_offset = self.end_offset
        return max(0, self._count_below(end_offset) - self._count_below(start_offset))

    def _count_below(self, offset: int) -> int:
        begun_spans = bisect_right(self._start_offsets, offset)
        if begun_spans == 0:
            return 0
        # The last of these spans may continue beyond the offset.
        beyond = max(0, self._end_offsets[begun_spans - 1] - offset)
        return self._counts_before[begun_spans] - beyond


def merged(spans: Iterable[tuple[int, int]]) -> Sequence[tuple[int, int]]:
    """Joins the ranges that overlap or touch."""
    joined: list[tuple[int, int]] = []
    for start, end in sorted(spans):
        if joined:
            last_start, last_end = joined[-1]
            if start <= last_end:
                joined[-1] = (last_start, max(end, last_end))
                continue
        joined.append((start, end))
    return joined


def _epoch_at(leadership: Leadership, offset: int) -> int | None:
    """Returns the leader epoch at an offset of a leader's log, or None if its log no longer has an epoch that early."""
    index = bisect_right(leadership.epochs, offset, key=_START_OFFSET)
    return leadership.epochs[index - 1][0] if index else None


def _contents(send: Send) -> list[tuple[object, object]]:
    """Returns the keys and values of a batch. A retry may have new timestamps and headers."""
    return [(record.key, record.value) for record in send.records()]
