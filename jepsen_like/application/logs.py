"""What the partitions hold at the end of a run, derived from the attempts to produce, the leader changes and the transaction markers.

A batch was truncated if a later leader's log has another epoch at its offset (KIP-101). That test needs no final read, so compaction,
retention and deleted topics cannot look like a loss.
"""

from __future__ import annotations

import enum
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate

from jepsen_like.application.observations import Commit, Leadership, Marker, Observations, Partition, Send, grouped

OFFSETS_TOPIC = "__consumer_offsets"


class Outcome(enum.Enum):
    """What became of an attempt to produce a batch. Only `STORED` records reach a `read_committed` consumer."""

    STORED = enum.auto()
    NOT_APPENDED = enum.auto()
    TRUNCATED = enum.auto()
    ABORTED = enum.auto()
    UNDECIDED = enum.auto()
    """Its transaction has not ended."""


class Logs:
    """The final state of all partitions and committed offsets."""

    def __init__(self, seen: Observations) -> None:
        self.leaderships = grouped(sorted(seen.leaderships, key=lambda each: each.epoch), lambda each: each.partition)
        markers = [each for each in seen.markers if self.truncated_by(each) is None]
        self._markers = grouped(sorted(markers, key=lambda each: each.offset), lambda each: (each.partition, each.producer_id))
        self._offset_markers = grouped((each for each in markers if each.partition.topic == OFFSETS_TOPIC), lambda each: each.producer_id)
        self.outcomes = {each: self._outcome(each) for each in (*seen.inputs, *seen.sends)}
        stored = sorted((each for each, outcome in self.outcomes.items() if outcome is Outcome.STORED), key=lambda each: each.offset or 0)
        self.stored = grouped(stored, lambda each: each.partition)
        """The batches of each partition, in order of offset."""
        self._offsets = {partition: Offsets(sends) for partition, sends in self.stored.items()}
        self._sends = seen.sends
        resumed = {(each.group, each.partition, each.offset) for each in seen.lookups}
        self.commits = [each for each in seen.commits if self._took_effect(each, resumed)]
        """The commits that are known to have taken effect."""

    # These two decode records, which the observations of a run in progress do not keep.

    @cached_property
    def confirmed(self) -> dict[Send, Send]:
        """The appended batches whose retry the broker recognized and acknowledged, each with that retry."""
        return {original: each for each, original in self._originals() if self._is_retry(each, original)}

    @cached_property
    def discarded(self) -> dict[Send, Send]:
        """The new batches that the broker acknowledged as retries, each with the earlier batch whose sequence numbers it reused."""
        return {each: original for each, original in self._originals() if not self._is_retry(each, original) and self._is_committed(each)}

    def is_aborted(self, send: Send) -> bool:
        return self.outcomes[send] is Outcome.ABORTED

    def is_stored(self, send: Send) -> bool:
        return self.outcomes[send] is Outcome.STORED

    def offsets(self, partition: Partition) -> Offsets:
        return self._offsets.get(partition) or Offsets(())

    def truncated_by(self, batch: Send | Marker) -> Leadership | None:
        """Returns the first leader without an appended batch, unless the last leader has it."""
        if batch.offset is None:
            return None
        first_without = None
        for each in reversed(self.leaderships[batch.partition]):
            if each.epoch <= batch.leader_epoch:
                break
            # Retention removes old epochs, and such a leader says nothing about the batch.
            epoch = next((epoch for epoch, start_offset in reversed(each.epochs) if start_offset <= batch.offset), None)
            if epoch == batch.leader_epoch:
                break
            first_without = first_without if epoch is None else each
        return first_without

    def marker_of(self, send: Send) -> Marker | None:
        """Returns the end of the transaction that holds an appended batch."""
        if send.offset is None or not send.header.is_transactional:
            return None
        markers = self._markers[send.partition, send.header.producer_id]
        index = bisect_right(markers, send.offset, key=lambda each: each.offset)
        return markers[index] if index < len(markers) else None

    def _outcome(self, send: Send) -> Outcome:
        if send.offset is None:
            return Outcome.NOT_APPENDED
        if self.truncated_by(send) is not None:
            return Outcome.TRUNCATED
        if not send.header.is_transactional:
            return Outcome.STORED
        marker = self.marker_of(send)
        return Outcome.UNDECIDED if marker is None else Outcome.STORED if marker.is_commit else Outcome.ABORTED

    def _originals(self) -> Iterator[tuple[Send, Send]]:
        """Yields each batch that a broker acknowledged without appending it, and the appended batch with its sequence numbers."""
        repeated = {each.sequence for each in self._sends if each.is_acknowledged and each.offset is None and each.header.producer_id >= 0}
        appended: dict[object, Send] = {}
        for send in (each for each in self._sends if each.sequence in repeated):
            earlier = appended.get(send.sequence)
            if send.offset is None:
                if earlier is not None and send.is_acknowledged:
                    yield send, earlier
            # A former leader may append a retry of a batch that the new leader already has.
            elif earlier is None or self.outcomes[earlier] is Outcome.TRUNCATED:
                appended[send.sequence] = send

    def _is_retry(self, send: Send, original: Send) -> bool:
        """A retry may have new timestamps and headers. After an abort, even equal records belong to a new transaction."""
        marker = self.marker_of(original)
        if marker is not None and not marker.is_commit and marker.at_s < send.at_s:
            return False
        return [(each.key, each.value) for each in send.records()] == [(each.key, each.value) for each in original.records()]

    def _is_committed(self, send: Send) -> bool:
        """Whether a batch without an offset was sent outside a transaction, or in one that committed."""
        markers = self._markers[send.partition, send.header.producer_id]
        return not send.header.is_transactional or next((each.is_commit for each in markers if each.at_s > send.at_s), False)

    def _took_effect(self, commit: Commit, resumed: set[tuple[str | None, Partition, int]]) -> bool:
        """A commit without a response took effect if the coordinator later returned its offset."""
        if commit.error:
            return False
        if not commit.is_transactional:
            return commit.has_response or (commit.group, commit.partition, commit.offset) in resumed
        markers = self._offset_markers[commit.producer_id]
        index = bisect_right(markers, commit.at_s, key=lambda each: each.at_s)
        return commit.has_response and index < len(markers) and markers[index].is_commit


class Offsets:
    """The offsets that some batches of a partition take."""

    def __init__(self, sends: Iterable[Send]) -> None:
        self._spans = merged((each.offset, each.offset + each.header.record_count) for each in sends if each.offset is not None)
        self._starts = [start for start, _ in self._spans]
        self._before = [0, *accumulate(end - start for start, end in self._spans)]
        self.end_offset = self._spans[-1][1] if self._spans else 0

    def count(self, start_offset: int, end_offset: int | None = None) -> int:
        """Returns the number of records in a range, which by default reaches to the end."""
        return max(0, self._count_below(self.end_offset if end_offset is None else end_offset) - self._count_below(start_offset))

    def _count_below(self, offset: int) -> int:
        index = bisect_right(self._starts, offset)
        return self._before[index] - max(0, self._spans[index - 1][1] - offset) if index else 0


def merged(spans: Iterable[tuple[int, int]]) -> Sequence[tuple[int, int]]:
    """Joins the ranges that overlap or touch."""
    joined: list[tuple[int, int]] = []
    for start, end in sorted(spans):
        if joined and start <= joined[-1][1]:
            joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
        else:
            joined.append((start, end))
    return joined
