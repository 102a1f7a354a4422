"""Records the history of a run: the clients' operations with their virtual times. It also hands out process numbers and unique values.

Invariants
- A process runs one operation at a time. After an unknown outcome, its number is never used again (`next_process`).
- No value is written twice in a run.
- Every completed operation, except for an empty poll, adds a line to the trace.

Source: docs/chaos/checker.md.
"""

from __future__ import annotations

import math
from bisect import bisect
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import attrs

from jepsen_like.history import History, HistoryRecorder, OpType
from raftkafka.base.errors import ErrorCode
from raftkafka.base.texts import joined, named, phrase
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.trace import Trace
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.workload.transactions.intended import IntendedTransactions
from raftkafka.trace.phrases import error_text

NS_PER_US = 1_000
NEMESIS = "nemesis"


@attrs.frozen(kw_only=True)
class SentBatch:
    """A batch as its producer sent it. `stream` identifies the producer's incarnation, within which the batches of a partition keep their
    order.
    """

    topic_partition: TopicAndPartition
    values: Sequence[int]
    stream: int
    keeps_order: bool
    timestamp_ms: int = -1
    """The timestamp of all records in the batch, except for those listed in `Recording.unusual_timestamps`."""


class SentBytes(NamedTuple):
    """The values and the max timestamp that a consumer must see when it fetches a batch."""

    values: Sequence[int]
    max_timestamp: int


class Recording:
    """The history of a run, and the callbacks of the invariant checkers. All clients share one instance."""

    def __init__(self, heap: EventHeap, trace: Trace, options: Mapping[str, Any]) -> None:
        self.heap = heap
        self.options = dict(options)
        self.problems: list[str] = []
        """Incorrect broker behaviour that a client observed, and that the history cannot express."""
        self.sent: list[SentBatch] = []
        self.has_failed = False
        """Whether a fault other than a graceful shutdown has begun."""
        self.acknowledged_count = 0
        self.last_acknowledged_us: dict[TopicAndPartition, int] = {}
        """The creation time of the newest acknowledged batch of each partition."""
        self.committed: dict[TopicAndPartition, int] = {}
        """The offsets that the group committed last."""
        self.deleted: dict[TopicAndPartition, int] = {}
        """For each partition, the offset below which records may have been deleted by DeleteRecords or by retention."""
        self.on_deletion: Callable[[TopicAndPartition, int], None] = lambda *_: None
        """Called before a client sends a DeleteRecords request."""
        self.is_batch_deleted: Callable[[TopicAndPartition, bytes], bool] = lambda topic_partition, batch: False
        """Returns whether an idempotent batch was committed, and may have been deleted since."""
        self.committed_epoch: Callable[[TopicAndPartition, int], int] = lambda topic_partition, base_offset: -1
        """Returns the leader epoch of the batch that is committed at an offset, or -1."""
        self.newest_generation = -1
        """The newest generation of the group in which a member has received its assignment."""
        self.sent_bytes: dict[bytes, SentBytes] = {}
        """Every sent batch, keyed by `batch.identity_of`, so that consumers do not need to decode fetched batches."""
        self.unusual_timestamps: dict[int, int] = {}
        """The timestamps of the records in unusual batches, by value."""
        self.on_operation: Callable[[str, Any], None] | None = None
        """Called with the name (`f`) and the value of every successful operation. It may raise `Violation`."""
        self.on_acknowledgement: Callable[[TopicAndPartition, int, int], None] = lambda *_: None
        """Called when a batch is acknowledged, with its partition, the broker, and the time at which the request was sent."""
        self.on_latest_offset: Callable[[TopicAndPartition, int, int, Mapping[int, int]], None] = lambda *_: None
        self.ends_known: Callable[[TopicAndPartition], Mapping[int, int]] = lambda topic_partition: {}
        """`on_latest_offset` is called when a leader returns a partition's latest offset, with the partition, the leader epoch, the offset,
        and the result that `ends_known` returned when the request was sent."""
        self.on_offset_commit: Callable[[int, int, str], None] = lambda *_: None
        """Called after a successful offset commit, with its generation, the newest generation when it was sent, and a description."""
        self.on_commit_request: Callable[[str, str, Iterable[TopicAndPartition]], Callable[[str], None]] | None = None
        """Called before an offset commit, with the group, the member id and the partitions. It returns a callback, which is called with a
        description if the commit succeeds.
        """
        self.commits_known: Callable[[], int] = lambda: 0
        self.on_offset_fetch: Callable[[Mapping[str, int], int], None] = lambda *_: None
        """Called after an OffsetFetch, with the offsets by partition name and the result that `commits_known` returned when the request was
        sent.
        """
        self.transactions = IntendedTransactions()
        self._times: list[tuple[int, int]] = []
        """The first value and the timestamp of each sent batch, sorted by value, for `timestamp_of`."""
        self._trace = trace
        self._recorder = HistoryRecorder(self.options)
        self._begun: dict[int, str] = {}
        self._next_process = 0
        self._next_value = 0
        self._next_stream = 0

    def next_process(self) -> int:
        """Returns an unused process number."""
        self._next_process += 1
        return self._next_process

    def next_stream(self) -> int:
        """Returns an unused number that identifies one incarnation of a producer."""
        self._next_stream += 1
        return self._next_stream

    def next_values(self, count: int) -> range:
        """Returns `count` values that have not been written before."""
        start = self._next_value
        self._next_value += count
        return range(start, self._next_value)

    def acknowledged(self, topic_partition: TopicAndPartition, *, begun_us: int) -> None:
        """Records that a batch was acknowledged."""
        self.acknowledged_count += 1
        self.last_acknowledged_us[topic_partition] = max(begun_us, self.last_acknowledged_us.get(topic_partition, 0))

    def timestamp_of(self, value: int) -> int:
        """Returns the timestamp of the record with this value, or -1 if it has none."""
        if len(self._times) < len(self.sent):
            self._times = [(batch.values[0], batch.timestamp_ms) for batch in sorted(self.sent, key=lambda batch: batch.values[0])]
        unusual = self.unusual_timestamps.get(value)
        return unusual if unusual is not None else self._times[bisect(self._times, (value, math.inf)) - 1][1]

    # Operations

    def invoke(self, process: int, f: str, value: Any) -> int:
        """Records the start of an operation, and returns its index."""
        index = self._recorder.invoke(time_ns=self.heap.now_us * NS_PER_US, process=process, f=f, value=value)
        self._begun[index] = f
        return index

    def complete(self, index: int, outcome: OpType, value: Any, *, who: str, text: str = "", error: str | None = None) -> None:
        """Records the end of an operation. `text` describes it in the trace; if it is empty, no line is added."""
        self._recorder.complete(index, time_ns=self.heap.now_us * NS_PER_US, type=outcome, value=value, error=error)
        f = self._begun.pop(index)
        if text:
            line = joined(" ", [named(f"events.named.{f}", f), text, phrase(f"events.outcome.{outcome.value}")])
            self._trace.line(who, phrase("events.with-error", operation=line, error=error_text(error)) if error else line)
        if self.on_operation is not None and outcome is OpType.OK:
            self.on_operation(f, value)

    def deletion_begins(self, topic_partition: TopicAndPartition, offset: int) -> None:
        """Records that the records below `offset` may be deleted from now on."""
        self.deleted[topic_partition] = max(offset, self.deleted.get(topic_partition, 0))
        self.on_deletion(topic_partition, offset)

    def expired(self, topic_partition: TopicAndPartition, offset: int) -> None:
        """Records in the history that retention has deleted the records below `offset`."""
        if offset > self.deleted.get(topic_partition, 0):
            self.deleted[topic_partition] = offset
            value = {partition_name(topic_partition): offset}
            index = self.invoke(self.next_process(), "delete", value)
            self.complete(index, OpType.INFO, value, who="world", text=f"{partition_name(topic_partition)} before {offset} by retention")

    def instant(self, process: int, f: str, value: Any, *, who: str, text: str) -> None:
        """Records an operation that succeeds instantly."""
        self.complete(self.invoke(process, f, value), OpType.OK, value, who=who, text=text)

    def nemesis(self, fault: str, value: Mapping[str, Any]) -> None:
        """Records the start or the end of a fault."""
        self._recorder.info(time_ns=self.heap.now_us * NS_PER_US, process=NEMESIS, f=fault, value=dict(value))

    def note(self, who: str, text: str) -> None:
        """Adds a line to the trace, but not to the history."""
        self._trace.line(who, text)

    def problem(self, text: str) -> None:
        """Reports incorrect behaviour that the history cannot express."""
        self.problems.append(text)

    def history(self) -> History:
        return self._recorder.history()


def error_name(code: int) -> str:
    """Returns the name of an error code, as written in histories."""
    try:
        return ErrorCode(code).name
    except ValueError:
        return f"ERROR_{code}"


def partitions_text(topic_partitions: Sequence[TopicAndPartition]) -> str:
    """Formats partitions for a line of the trace."""
    return " ".join(map(partition_name, topic_partitions)) or phrase("events.nothing")
