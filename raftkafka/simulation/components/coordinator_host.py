"""Plays the broker for a coordinator: its one log partition, its clock, its session, its background tasks and its failovers."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.coordinator.base import Coordinator
from raftkafka.coordinator.records import BatchProducer, LogEntry, decode_batches
from raftkafka.simulation.clock import EPOCH_MS
from raftkafka.simulation.components.walk import Walk, require
from raftkafka.storage.record_batch import patch_offset_and_epoch, read_header

PARTITION = 0

AnyCoordinator = TypeVar("AnyCoordinator", bound=Coordinator[Any])
Response = TypeVar("Response")


class CoordinatorHost(Generic[AnyCoordinator]):
    """Runs one coordinator at a time. It implements `CoordinatorLog`, and `entries[offset]` is the entry at that offset."""

    def __init__(self, walk: Walk, make_coordinator: Callable[[], AnyCoordinator]) -> None:
        self.now_ms = 1_000
        self.leader_epoch = 0
        self.entries: list[LogEntry] = []
        self.committed_end = 0
        self.scheduler = CooperativeScheduler()
        self.is_session_lost = self.rejects_appends = False
        self.on_append: Callable[[LogEntry], None] = lambda entry: None
        self.on_truncation: Callable[[], None] = lambda: None
        self.after_work: Callable[[], None] = lambda: None
        self.unanswered: dict[int, str] = {}
        """The requests without a response, by number."""
        self._walk = walk
        self._make_coordinator = make_coordinator
        self._batches: list[bytes] = []
        self._batch_ends: list[int] = []
        self._request_count = 0

    def start(self) -> None:
        self.coordinator = self._make_coordinator()
        self.coordinator.elected(PARTITION, self.leader_epoch, *self.time)
        self.settle()

    @property
    def time(self) -> tuple[int, int]:
        """The monotonic time and the wall-clock time."""
        return self.now_ms, EPOCH_MS + self.now_ms

    def operations(self) -> dict[Callable[[], None], float]:
        return {self._commit_some: 6, self._run_one_step: 5, self.settle: 5, self.fail_over: 1.5, self._disturb: 1}

    def expect(self, text: str, on_response: Callable[[Response], None]) -> Callable[[Response], None]:
        """Returns the callback for a new request, which the coordinator must call exactly once."""
        self._walk.note(text)
        self._request_count += 1
        number = self._request_count
        self.unanswered[number] = text

        def done(response: Response) -> None:
            require(self.unanswered.pop(number, None), "responses", f"the coordinator responded twice to: {text}")
            on_response(response)

        return done

    def settle(self) -> None:
        """Ends any disturbance, finishes all background tasks, and commits everything."""
        if self.is_session_lost or self.rejects_appends:
            self._walk.note("the broker is healthy again")
            self.is_session_lost = self.rejects_appends = False
            self.coordinator.tick(*self.time)
        self.after_work()
        while self.scheduler or self.committed_end < len(self.entries):
            self.scheduler.run(self.now_ms)
            self._commit(len(self.entries))
            self.after_work()
        self.coordinator.drain()

    def advance(self, duration_ms: int, *, settles: bool = True) -> None:
        """Advances the clock, and runs each timer at its deadline."""
        end_ms = self.now_ms + duration_ms
        while (deadline_ms := self.coordinator.next_deadline_ms()) <= end_ms and self.now_ms < end_ms:
            self.now_ms = max(self.now_ms + 1, deadline_ms)
            self.coordinator.tick(*self.time)
            if settles:
                self.settle()
            else:
                self.scheduler.run(self.now_ms)
                self.after_work()
        self.now_ms = end_ms

    def fail_over(self) -> None:
        """Elects a leader: the same one in a new epoch, or one that has only some of the uncommitted batches and must load the log."""
        self.leader_epoch += 1
        if self._walk.chance(0.2):
            self._walk.note("the coordinator gets a new leader epoch")
        else:
            self.coordinator.resigned(PARTITION, *self.time)
            kept = self._walk.rng.randint(bisect_right(self._batch_ends, self.committed_end), len(self._batches))
            self._walk.note(f"the coordinator changes, and {len(self._batches) - kept} batches are lost")
            del self._batches[kept:], self._batch_ends[kept:]
            del self.entries[self._batch_ends[-1] if kept else 0 :]
            self.on_truncation()
            if self._walk.chance(0.5):
                while self.scheduler:
                    self.scheduler.run(self.now_ms)
                self.coordinator = self._make_coordinator()
        self.coordinator.elected(PARTITION, self.leader_epoch, *self.time)

    def _disturb(self) -> None:
        if self._walk.chance(0.5):
            self._walk.note("the broker's session lapses")
            self.is_session_lost = True
            self.coordinator.tick(*self.time)
        else:
            self._walk.note("the log rejects appends")
            self.rejects_appends = True

    def _run_one_step(self) -> None:
        self.scheduler.run(self.now_ms)

    def _commit_some(self) -> None:
        if ends := [end for end in self._batch_ends if end > self.committed_end]:
            self._commit(self._walk.rng.choice(ends))

    def _commit(self, end_offset: int) -> None:
        if end_offset > self.committed_end:
            self.committed_end = end_offset
            self.coordinator.high_watermark_advanced(PARTITION, end_offset, *self.time)

    # The `CoordinatorLog` protocol

    def append(self, partition: int, batch: bytes, now_ms: int, *, has_own_epoch: bool = False) -> int:
        if self.rejects_appends:
            raise ApiError(ErrorCode.NOT_ENOUGH_REPLICAS)
        patched = bytearray(batch)
        patch_offset_and_epoch(patched, 0, base_offset=len(self.entries), leader_epoch=self.leader_epoch)
        self._batches.append(bytes(patched))
        for entry in decode_batches(self._batches[-1])[0]:
            self.entries.append(entry)
            self.on_append(entry)
        self._batch_ends.append(len(self.entries))
        return len(self.entries)

    def has_open_transaction(self, partition: int, producer: BatchProducer) -> bool:
        last = next((header for header in map(read_header, reversed(self._batches)) if header.producer_id == producer.producer_id), None)
        return last is not None and not last.is_control and last.producer_epoch == producer.producer_epoch

    def start_offset(self, partition: int) -> int:
        return 0

    def end_offset(self, partition: int) -> int:
        return len(self.entries)

    def high_watermark(self, partition: int) -> int:
        return self.committed_end

    def read(self, partition: int, start_offset: int, max_bytes: int) -> bytes:
        found = bytearray()
        for batch in self._batches[bisect_right(self._batch_ends, start_offset) :]:
            if found and len(found) + len(batch) > max_bytes:
                break
            found += batch
        return bytes(found)
