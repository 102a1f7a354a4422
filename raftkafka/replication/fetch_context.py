"""The state of a fetch on the serving broker: an incremental fetch session (KIP-227), or a single request without a session.

Idle partitions cost a session nothing. When a partition changes, it is marked `dirty` in the sessions that watch it, and a fetch reads only
the dirty partitions.

Invariants
- A partition is dirty from the moment it may have changed until a response has reported the change. A partition that returned records stays
  dirty until the client advances its fetch offset, so that the records of a lost response are sent again.
- A session's epoch starts at 0 (creation), counts 1, 2, ... and wraps to 1. Any unexpected epoch gets INVALID_FETCH_SESSION_EPOCH.
- A context has at most one waiting request. A newer request in the same session completes the older one immediately, so a follower can add
  a partition without waiting for its long poll to end.
"""

from __future__ import annotations

import random
from collections import OrderedDict
from collections.abc import Callable

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey, TopicId
from raftkafka.protocol.fetch_codec import UNKNOWN_HIGH_WATERMARK, FetchPartition, FetchPartitionResult, FetchRequestData
from raftkafka.replication.partition import Partition
from raftkafka.replication.values import FetchDone

NO_SESSION = 0
INITIAL_EPOCH = 0
FINAL_EPOCH = -1
EVICTION_AGE_MS = 120_000
LAST_EPOCH = 2**31 - 1
MAX_SESSION_ID = 2**31 - 1
MAX_PARTITIONS = 200_000
"""The limit on partitions in all consumer sessions together. Each partition takes about half a kilobyte of memory."""
MAX_PARTITIONS_PER_SESSION = 50_000

FetchedId = tuple[str | bytes | None, int]


class FetchedPartition:
    """One partition in a fetch context: the client's fetch parameters and the offsets last sent to it.

    `partition` is the hosted replica that this entry watches for changes.
    """

    __slots__ = (
        "context",
        "identity",
        "key",
        "partition",
        "request",
        "sent_high_watermark",
        "sent_last_stable_offset",
        "sent_log_start_offset",
    )

    def __init__(self, context: FetchContext, identity: FetchedId, request: FetchPartition) -> None:
        self.context = context
        self.identity = identity
        self.key = PartitionKey(TopicId(request.topic_id or NO_TOPIC_ID), request.partition)
        """The partition key. It is valid only if the context identifies topics by id."""
        self.request = request
        self.partition: Partition | None = None
        self.sent_high_watermark = -1
        self.sent_last_stable_offset = -1
        self.sent_log_start_offset = -1

    def watch(self, partition: Partition | None) -> None:
        """Watches the given partition for changes, and stops watching the previous one."""
        if partition is self.partition:
            return
        if self.partition is not None:
            self.partition.fetches.pop(self, None)
        if partition is not None:
            partition.fetches[self] = None
        self.partition = partition

    def must_include(self, result: FetchPartitionResult) -> bool:
        """Returns whether an incremental response must include this result.

        Omitting it would stall a consumer or leave a follower with a stale high watermark.
        """
        return (
            result.records_size > 0
            or result.error_code != 0
            or result.high_watermark != self.sent_high_watermark
            or result.log_start_offset != self.sent_log_start_offset
            or result.last_stable_offset != self.sent_last_stable_offset
            or result.preferred_read_replica != -1
            or result.diverging_epoch is not None
            or result.snapshot_id is not None  # The log starts later. No request shows whether the follower has learned that.
        )

    def mark_sent(self, result: FetchPartitionResult) -> None:
        """Records the offsets that the client now knows. After an error, the next response must include the partition again."""
        failed = result.error_code != 0 or result.diverging_epoch is not None
        self.sent_high_watermark = -1 if failed else result.high_watermark
        self.sent_last_stable_offset = result.last_stable_offset
        self.sent_log_start_offset = -1 if failed else result.log_start_offset  # A follower's next request sets the high watermark again.


class FetchContext:
    """The partitions that one client fetches, and its waiting request. `done` is set while a request is waiting."""

    __slots__ = (
        "allow_follower",
        "deadline_ms",
        "dirty",
        "done",
        "epoch",
        "full",
        "is_follower",
        "isolation_level",
        "last_used_ms",
        "max_bytes",
        "may_read",
        "min_bytes",
        "partitions",
        "rack_id",
        "replica_epoch",
        "replica_id",
        "room",
        "session_id",
        "uses_topic_ids",
    )

    def __init__(self, session_id: int, request: FetchRequestData, *, version: int) -> None:
        self.session_id = session_id
        self.epoch = INITIAL_EPOCH + 1
        self.uses_topic_ids = version >= 13
        self.allow_follower = version >= 11 and request.replica_id < 0
        self.partitions: OrderedDict[FetchedId, FetchedPartition] = OrderedDict()
        self.dirty: dict[FetchedPartition, None] = {}
        self.full = True
        self.done: FetchDone | None = None
        self.room: Callable[[], int] | None = None
        """Returns how many bytes of records the response may hold right now. None means that only the request's own limits apply."""
        self.may_read: Callable[[str], bool] | None = None
        """Returns whether the client of the waiting request is authorized to read a topic. None means that it may read all topics."""
        self.deadline_ms = 0
        self.last_used_ms = 0
        self.replica_id = request.replica_id
        self.is_follower = request.replica_id >= 0
        self.replica_epoch = request.replica_epoch
        self.isolation_level = request.isolation_level
        self.rack_id = request.rack_id
        self.min_bytes = request.min_bytes
        self.max_bytes = request.max_bytes

    def update(self, request: FetchRequestData) -> list[FetchedPartition]:
        """Applies the request's limits and its added, changed and forgotten partitions. Returns the partitions that the request lists."""
        self.replica_epoch = request.replica_epoch
        self.isolation_level = request.isolation_level
        self.rack_id = request.rack_id
        self.min_bytes = request.min_bytes
        self.max_bytes = request.max_bytes
        named: list[FetchedPartition] = []
        partitions = self.partitions
        by_id = self.uses_topic_ids
        for requested in request.partitions:
            identity = (requested.topic_id if by_id else requested.topic, requested.partition)
            fetched = partitions.get(identity)
            if fetched is None:
                fetched = partitions[identity] = FetchedPartition(self, identity, requested)
            else:
                fetched.request = requested
            if requested.high_watermark != UNKNOWN_HIGH_WATERMARK:
                # Trust the follower's own value: it may have discarded our last response.
                fetched.sent_high_watermark = requested.high_watermark
            self.dirty[fetched] = None
            named.append(fetched)
        for topic, topic_id, index in request.forgotten:
            forgotten = partitions.pop((topic_id if by_id else topic, index), None)
            if forgotten is not None:
                forgotten.watch(None)
                self.dirty.pop(forgotten, None)
        return named

    def close(self) -> None:
        """Stops watching all partitions."""
        for fetched in self.partitions.values():
            fetched.watch(None)
        self.partitions.clear()
        self.dirty.clear()


class FetchSessions:
    """The broker's fetch session cache, with at most `slots` sessions.

    When the cache is full, the least recently used consumer session is evicted if it has been unused for `EVICTION_AGE_MS`.
    Follower sessions are never evicted.
    """

    def __init__(self, *, slots: int, rng: random.Random) -> None:
        self._slots = slots
        self._rng = rng
        self._sessions: OrderedDict[int, FetchContext] = OrderedDict()
        self.evicted_count = 0
        """The number of sessions evicted since this broker started."""

    def __len__(self) -> int:
        return len(self._sessions)

    @property
    def partition_count(self) -> int:
        """The total number of partitions in all sessions."""
        return sum(len(context.partitions) for context in self._sessions.values())

    def find(self, request: FetchRequestData, *, version: int) -> FetchContext:
        """Returns the session of an incremental request and advances its epoch. Raises `ApiError` with a fetch session error."""
        context = self._sessions.get(request.session_id)
        # Only the follower that created a session may use it.
        if context is None or (context.is_follower and context.replica_id != request.replica_id):
            raise ApiError(
                ErrorCode.FETCH_SESSION_ID_NOT_FOUND, f"fetch session {request.session_id} was not found; send a full fetch request"
            )
        if context.epoch != request.session_epoch:
            raise ApiError(
                ErrorCode.INVALID_FETCH_SESSION_EPOCH, f"expected fetch session epoch {context.epoch}, got {request.session_epoch}"
            )
        if context.uses_topic_ids != (version >= 13):
            raise ApiError(ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR, "a session cannot change between topic names and topic ids")
        if (
            not context.is_follower
            and context.done is None
            and len(context.partitions) + len(request.partitions) > MAX_PARTITIONS_PER_SESSION
        ):
            self._end(context)
            raise ApiError(ErrorCode.FETCH_SESSION_ID_NOT_FOUND, "the fetch session was closed because it has too many partitions")
        context.epoch = context.epoch + 1 if context.epoch < LAST_EPOCH else 1
        context.full = False
        self._sessions.move_to_end(context.session_id)
        return context

    def create(self, request: FetchRequestData, *, version: int, now_ms: int) -> FetchContext:
        """Returns a context for a full request. It is a new session if the client asks for one and the cache has room."""
        session_id = NO_SESSION
        wants_session = request.session_epoch == INITIAL_EPOCH and request.partitions and version >= 7
        if wants_session and self._has_memory(request) and self._make_room(now_ms):
            while session_id == NO_SESSION or session_id in self._sessions:
                session_id = self._rng.randrange(1, MAX_SESSION_ID)
        context = FetchContext(session_id, request, version=version)
        if session_id != NO_SESSION:
            self._sessions[session_id] = context
        return context

    def partitions_of(self, session_id: int) -> list[FetchedId]:
        """Returns the partitions of a session, or none if there is no such session."""
        return list(self._sessions[session_id].partitions) if session_id in self._sessions else []

    def of_follower(self, replica_id: int) -> list[FetchContext]:
        """Returns the sessions of a follower. A follower uses one session at a time, so those of its earlier connections are dead."""
        return [context for context in self._sessions.values() if context.replica_id == replica_id] if replica_id >= 0 else []

    def remove(self, session_id: int) -> FetchContext | None:
        """Removes and returns a session. The caller must complete its waiting request."""
        return self._sessions.pop(session_id, None)

    def expire(self, now_ms: int) -> None:
        """Closes consumer sessions that have long been idle, because they slow every append to their partitions. A client can open a new
        one.
        """
        for context in [context for context in self._sessions.values() if self._is_evictable(context, now_ms)]:
            self._end(context)

    def _has_memory(self, request: FetchRequestData) -> bool:
        """Returns whether the partitions of a new session fit within the limits. A client without a session lists them in every request."""
        if request.replica_id >= 0:
            return True
        held = sum(len(context.partitions) for context in self._sessions.values() if not context.is_follower)
        return len(request.partitions) <= MAX_PARTITIONS_PER_SESSION and held + len(request.partitions) <= MAX_PARTITIONS

    def _make_room(self, now_ms: int) -> bool:
        if len(self._sessions) < self._slots:
            return True
        for context in self._sessions.values():
            if self._is_evictable(context, now_ms):
                self._end(context)
                self.evicted_count += 1
                return True
        return False

    @staticmethod
    def _is_evictable(context: FetchContext, now_ms: int) -> bool:
        return now_ms - context.last_used_ms >= EVICTION_AGE_MS and not context.is_follower and context.done is None

    def _end(self, context: FetchContext) -> None:
        del self._sessions[context.session_id]
        context.close()
