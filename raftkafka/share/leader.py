"""Handles ShareFetch and ShareAcknowledge for the partitions that this broker leads.

The leader processes the acknowledgements in a request first. It acquires new records only after these are written or rejected, so the lock
duration starts with the response. It responds when it has records or an error, or when the wait time ends. A fetch with MinBytes 0,
MaxRecords 0 or MaxBytes 0 does not wait for records.

Invariants
- While the broker's session with the controller has lapsed (`session_lost`), the leader delivers no records, because another leader may
  deliver the same ones. It keeps its state, locks and share sessions, and fetches wait. They get NOT_LEADER_OR_FOLLOWER only when the
  session has expired (`session_expired`).
- The leader does not check group membership. Any client with a share session counts as a member.
- When a share session is closed or its connection drops, the member's records are released immediately.
- A share-partition stays in memory while its group has a session on this broker. Afterward it is loaded again from its durable state.
- A new leader epoch discards the in-memory state, unless it is exactly one higher. In that case no other broker can have led in between.

Source: KIP-932; Apache Kafka's SharePartitionManager.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NO_TOPIC_ID, PartitionKey, TopicId
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.share_states import SendStateRequests, ShareKey
from raftkafka.coordinator.timers import Instant, Timers
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.share.counts import ShareCounts
from raftkafka.share.fetches import AuthorizeTopic, ParkedFetches, ResponseCapacity, ShareFetch
from raftkafka.share.led_partition import LedPartition
from raftkafka.share.log import ReadBatches, SharedLog
from raftkafka.share.sessions import FINAL_EPOCH, INITIAL_EPOCH, ShareSession, ShareSessions
from raftkafka.share.share_partition import Acknowledgement, AcknowledgeType, FetchLimits

MAX_MEMBER_ID_LENGTH = 36
EXACT_MODE = 1
"""The ShareAcquireMode value that makes MaxRecords a strict limit."""

READ_BYTES = 256 << 10
"""The bytes to read for a fetch, unless MinBytes is larger. Members want a few hundred records, and rarely set a useful byte limit."""


@attrs.define(eq=False, repr=False, kw_only=True)
class ShareLeader:
    """Serves the share-partitions that this broker leads."""

    _log: SharedLog
    _send_state_requests: SendStateRequests
    _settings: Callable[[str], GroupConfig]
    """Returns the current configs of a group."""
    _session_limit: Callable[[], int]
    _has_topic: Callable[[TopicId], bool] = lambda topic_id: True
    _session_lost: Callable[[int], bool] = lambda now_ms: False
    _session_expired: Callable[[int], bool] = lambda now_ms: False
    _disabled_rules: Rules = NO_RULES
    _failures: Failures = attrs.field(factory=Failures)

    counts: ShareCounts = attrs.field(factory=ShareCounts)
    sessions: ShareSessions = attrs.Factory(lambda self: ShareSessions(self._session_limit), takes_self=True)
    """The share sessions. Other classes only read them."""
    _was_expired: bool = False
    _has_paused_fetches: bool = False
    _timers: Timers = attrs.field(factory=Timers)
    _groups: dict[str, dict[PartitionKey, LedPartition]] = attrs.field(factory=dict)
    _parked: ParkedFetches = attrs.field(factory=ParkedFetches)
    _ready: dict[ShareFetch, None] = attrs.field(factory=dict)

    # --- called by the node

    @property
    def has_work(self) -> bool:
        """Whether `process_pending` has something to do."""
        return bool(self._ready)

    def process_pending(self, instant: Instant) -> None:
        """Retries the parked fetches for which records may now be available."""
        while self._ready:
            fetch = next(iter(self._ready))
            del self._ready[fetch]
            self._try_fetch(fetch, instant)

    def tick(self, instant: Instant) -> None:
        """Expires locks and parked fetches. Must also be called when the broker's session is valid again or has expired."""
        is_expired = self._session_expired(instant.now_ms)
        if (is_expired and not self._was_expired) or (self._has_paused_fetches and not self._is_paused(instant)):
            self._has_paused_fetches = False
            self._ready.update(dict.fromkeys(self._parked))
        self._was_expired = is_expired
        self._timers.run_due(instant)

    def next_deadline_ms(self) -> int:
        """Returns the earliest time at which `tick` has work to do."""
        return self._timers.next_deadline_ms()

    def high_watermark_advanced(self, key: PartitionKey) -> None:
        """Wakes the fetches that are parked on this partition, because it may have new records."""
        for partitions in self._groups.values():
            if key in partitions:
                self._wake(partitions[key])

    def leadership_lost(self, key: PartitionKey, instant: Instant) -> None:
        """Drops the share-partitions of a partition that this broker no longer leads."""
        for partitions in list(self._groups.values()):
            if key in partitions:
                self._give_up(
                    partitions[key],
                    ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "This broker no longer leads the partition. Refresh the metadata."),
                    instant,
                )

    def connection_closed(self, connection: object, instant: Instant) -> None:
        """Ends the share sessions whose last request came on this connection."""
        for session in self.sessions.of_connection(connection):
            self.counts.closed_sessions += 1
            self._end(session, instant)

    def led_partitions(self) -> Iterator[LedPartition]:
        """Yields all share-partitions in memory, for reading only."""
        for partitions in self._groups.values():
            yield from partitions.values()

    # --- the APIs

    def fetch(
        self,
        request: share_fetch.ShareFetchRequest,
        done: Callable[[share_fetch.ShareFetchResponse], None],
        instant: Instant,
        *,
        connection: object,
        room: ResponseCapacity,
        authorize: AuthorizeTopic,
    ) -> None:
        """Handles ShareFetch, versions 1 and 2. Raises `ApiError` to reject the whole request."""
        group_id, member_id = _group_and_member(request)
        epoch = request.share_session_epoch
        acknowledgements = _acknowledgements(request.topics)
        if epoch == INITIAL_EPOCH and acknowledgements:
            raise ApiError(ErrorCode.INVALID_REQUEST, "A request that opens a share session must not contain acknowledgements.")
        if request.is_renew_ack and (request.max_records or request.min_bytes or request.max_bytes or request.max_wait_ms):
            raise ApiError(ErrorCode.INVALID_REQUEST, "A lock renewal must set MaxRecords, MinBytes, MaxBytes and MaxWaitMs to 0.")
        session = self._enter(group_id, member_id, epoch, connection)
        forgotten = [
            PartitionKey(TopicId(bytes(topic.topic_id)), partition)
            for topic in request.forgotten_topics_data
            for partition in topic.partitions
        ]
        if epoch != FINAL_EPOCH:
            session.update((key for key, _ in _partitions(request.topics)), forgotten)
        fetch = ShareFetch(
            session, request, done, room, authorize, instant.now_ms + request.max_wait_ms, pending_acknowledgements=len(acknowledgements)
        )
        fetch.is_done_waiting = not fetch.wants_records or not session.partitions

        def on_acknowledged(key: PartitionKey, error: ApiError | None, later: Instant) -> None:
            result = fetch.result(key)
            if error is not None:
                result.acknowledge_error_code, result.acknowledge_error_message = error.code, error.message or None
            fetch.pending_acknowledgements -= 1
            if not fetch.pending_acknowledgements and not fetch.is_done_waiting:
                self._ready[fetch] = None
            self._respond_if_done(fetch)

        self._apply_acknowledgements(session, acknowledgements, request.is_renew_ack, authorize, on_acknowledged, instant)
        if epoch == FINAL_EPOCH:
            self._end(session, instant)
        if not fetch.is_done_waiting:
            self._try_fetch(fetch, instant)
        elif not acknowledgements:
            self._respond_if_done(fetch)

    def acknowledge(
        self,
        request: share_acknowledge.ShareAcknowledgeRequest,
        done: Callable[[share_acknowledge.ShareAcknowledgeResponse], None],
        instant: Instant,
        *,
        connection: object,
        authorize: AuthorizeTopic,
    ) -> None:
        """Handles ShareAcknowledge, versions 1 and 2. Raises `ApiError` to reject the whole request."""
        group_id, member_id = _group_and_member(request)
        epoch = request.share_session_epoch
        if epoch == INITIAL_EPOCH:
            raise ApiError(ErrorCode.INVALID_SHARE_SESSION_EPOCH, "ShareAcknowledge cannot open a share session. Send a ShareFetch first.")
        session = self._enter(group_id, member_id, epoch, connection)
        acknowledgements = _acknowledgements(request.topics)
        results: dict[PartitionKey, share_acknowledge.PartitionData] = {}

        def on_acknowledged(key: PartitionKey, error: ApiError | None, _: Instant) -> None:
            result = results[key] = share_acknowledge.PartitionData(partition_index=key.partition)
            if error is not None:
                result.error_code, result.error_message = error.code, error.message or None
            if len(results) == len(acknowledgements):
                respond()

        def respond() -> None:
            responses = [
                share_acknowledge.ShareAcknowledgeTopicResponse(topic_id=topic_id, partitions=partitions)
                for topic_id, partitions in _by_topic(results).items()
            ]
            lock_ms = self._settings(group_id).share_record_lock_duration_ms
            done(share_acknowledge.ShareAcknowledgeResponse(acquisition_lock_timeout_ms=lock_ms, responses=responses))

        self._apply_acknowledgements(session, acknowledgements, request.is_renew_ack, authorize, on_acknowledged, instant)
        if epoch == FINAL_EPOCH:
            self._end(session, instant)
        if not acknowledgements:
            respond()

    # --- sessions

    def _enter(self, group_id: str, member_id: str, epoch: int, connection: object) -> ShareSession:
        """Returns the share session of a request, and completes any earlier fetch of the member that is still parked."""
        session = self.sessions.enter(group_id, member_id, epoch, connection)
        for fetch in self._parked.of_member(group_id, member_id):
            self._finish(fetch)
        return session

    def _end(self, session: ShareSession, instant: Instant) -> None:
        self.sessions.end(session)
        for fetch in self._parked.of_member(session.group_id, session.member_id):
            if fetch.session is session:
                self._finish(fetch)
        partitions = self._groups.get(session.group_id, {})
        for led in [led for key, led in partitions.items() if key in session.given]:
            if led.is_ready:
                led.release(session.member_id, instant)
                self._wake(led)
        if not self.sessions.has_group(session.group_id):
            for led in list(partitions.values()):
                self._forget_if_idle(led, instant)

    # --- acknowledging

    def _apply_acknowledgements(
        self,
        session: ShareSession,
        acknowledgements: Mapping[PartitionKey, list[Acknowledgement]],
        is_renewal: bool,
        authorize: AuthorizeTopic,
        on_acknowledged: Callable[[PartitionKey, ApiError | None, Instant], None],
        instant: Instant,
    ) -> None:
        """Applies a member's acknowledgements, and calls the callback once for each partition."""

        def count_and_notify(key: PartitionKey, error: ApiError | None, later: Instant) -> None:
            self.counts.acknowledgements[self._counted_topic(key), 0 if error is None else int(error.code)] += 1
            on_acknowledged(key, error, later)

        for key, batches in acknowledgements.items():
            try:
                authorize(key.topic_id)
                readable = self._log.readable(key, reads_committed=False)
                led = self._groups.get(session.group_id, {}).get(key)
                if led is None:
                    raise ApiError(
                        ErrorCode.INVALID_RECORD_STATE, "The current partition leader has not delivered these records. Fetch again."
                    )
                renews = any(AcknowledgeType.RENEW in batch.types for batch in batches)
                if renews and not is_renewal:
                    raise ApiError(ErrorCode.INVALID_REQUEST, "A request that renews acquisition locks must set IsRenewAck.")
                if renews and not led.settings.share_renew_acknowledge_enable:
                    raise ApiError(ErrorCode.INVALID_RECORD_STATE, "The group's share.renew.acknowledge.enable is false.")
                if renews and readable.leader_epoch > led.leader_epoch + 1:  # A renewal is not written, so no coordinator fences it.
                    raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "The partition leader has changed in the meantime. Fetch again.")
                if led.is_ready:
                    led.follow_log_start(readable.start_offset, instant)
                led.acknowledge(session.member_id, batches, partial(count_and_notify, key), instant)
                for first_offset, end_offset, types in batches:
                    self.counts.records.update(types if len(types) > 1 else {types[0]: end_offset - first_offset})
            except ApiError as error:
                count_and_notify(key, error, instant)

    # --- fetching

    def _try_fetch(self, fetch: ShareFetch, instant: Instant) -> None:
        """Tries to acquire records for a fetch. Parks the fetch if there are too few records and no error."""
        if fetch.pending_acknowledgements:
            self._park(fetch)
            return
        is_paused = self._is_paused(instant)
        self._has_paused_fetches |= is_paused
        found = [] if is_paused else self._read_all(fetch, instant)
        if fetch.is_done_waiting:
            return  # the broker lost one of the fetch's partitions, which completed the fetch
        is_late = instant.now_ms >= fetch.deadline_ms
        if sum(len(read) for _, read in found) >= fetch.request.min_bytes or is_late:
            self._acquire_all(fetch, found, instant)
        has_results = any(result.error_code or result.acquired_records for result in fetch.results.values())
        if is_late or has_results or (fetch.request.min_bytes <= 0 and not is_paused and self._can_acquire(fetch.session)):
            self._finish(fetch)
        else:
            self._park(fetch)

    def _can_acquire(self, session: ShareSession) -> bool:
        """Whether a partition of the session is loaded and has room for more locks. Until then, even a fetch with MinBytes 0 waits."""
        partitions = self._groups.get(session.group_id, {})
        candidates = (partitions[key] for key in session.partitions if key in partitions)
        return any(led.is_ready and led.records.next_offset(led.settings) is not None for led in candidates)

    def _is_paused(self, instant: Instant) -> bool:
        """Whether the broker's session has lapsed but not yet expired."""
        return self._session_lost(instant.now_ms) and not self._session_expired(instant.now_ms)

    def _park(self, fetch: ShareFetch) -> None:
        """Parks a fetch. It is retried when one of its partitions changes, and at its deadline."""
        if fetch not in self._parked:
            self._parked.add(fetch)
            self._timers.schedule(("fetch", id(fetch)), fetch.deadline_ms, lambda later: self._try_fetch(fetch, later))

    def _read_all(self, fetch: ShareFetch, instant: Instant) -> list[tuple[LedPartition, ReadBatches]]:
        """Reads candidate batches from the session's partitions, without acquiring any records yet."""
        found: list[tuple[LedPartition, ReadBatches]] = []
        left = min(fetch.request.max_bytes, fetch.room(), max(READ_BYTES, fetch.request.min_bytes))
        for key in list(fetch.session.partitions):
            if left <= 0:
                break
            try:
                fetch.authorize(key.topic_id)
                led = self._get_or_load(ShareKey(fetch.session.group_id, key), instant)
                read = self._read(led, left, instant) if led.is_ready else None
            except ApiError as error:
                fetch.reject(key, error)
                continue
            except Exception as error:
                fetch.reject(key, self._failures.contain(error, part="share-fetch", partition=str(key)))
                continue
            if read is not None:
                found.append((led, read))
                left -= len(read)
        return found

    def _read(self, led: LedPartition, max_bytes: int, instant: Instant) -> ReadBatches | None:
        settings, records, key = led.settings, led.records, led.key.partition
        readable = self._log.readable(key, reads_committed=settings.reads_committed)
        if readable.start_offset > records.start_offset:
            led.follow_log_start(readable.start_offset, instant)
        offset = records.next_offset(settings)
        if offset is None or offset >= readable.end_offset:
            return None
        data = self._log.read(key, offset, end_offset=readable.end_offset, max_bytes=max_bytes)
        if not len(data):
            return None
        return ReadBatches(data, partial(self._log.aborted, key) if settings.reads_committed else None)

    def _acquire_all(self, fetch: ShareFetch, found: Iterable[tuple[LedPartition, ReadBatches]], instant: Instant) -> None:
        request, session = fetch.request, fetch.session
        left = request.max_records
        for led, read in found:
            if left <= 0:
                break
            limits = FetchLimits(max_records=left, batch_size=request.batch_size, is_exact=request.share_acquire_mode == EXACT_MODE)
            version = led.records.version
            try:
                with led.contained(instant):
                    acquired = led.records.acquire(session.member_id, read.batches, limits, led.settings, instant.now_ms)
                    led.after_change(instant)
            except ApiError as error:
                fetch.reject(led.key.partition, error)
                return  # the fetch may already have been completed
            if not acquired:
                if led.records.version != version:
                    self._ready[fetch] = None  # these batches had no deliverable records, but later ones may
                continue
            key = led.key.partition
            records = read.between(acquired[0].first_offset, acquired[-1].end_offset)
            result = fetch.result(key)
            result.records = records
            result.acquired_records = [
                share_fetch.AcquiredRecords(first_offset=first_offset, last_offset=end_offset - 1, delivery_count=count)
                for first_offset, end_offset, count in acquired
            ]
            left -= sum(end_offset - first_offset for first_offset, end_offset, _ in acquired)
            session.served(key)
            self._log.sent(key, len(records))

    def _finish(self, fetch: ShareFetch) -> None:
        """Stops the fetch from waiting for records, and responds once its acknowledgements are complete."""
        self._parked.remove(fetch)
        self._ready.pop(fetch, None)
        self._timers.cancel(("fetch", id(fetch)))
        fetch.is_done_waiting = True
        self._respond_if_done(fetch)

    def _respond_if_done(self, fetch: ShareFetch) -> None:
        if not fetch.is_done_waiting or fetch.pending_acknowledgements or fetch.has_responded:
            return
        fetch.has_responded = True
        fetch.add_unreported_partitions()
        for key, result in fetch.results.items():
            if result.error_code or result.acquired_records:
                self.counts.fetches[self._counted_topic(key), result.error_code] += 1
        responses = [
            share_fetch.ShareFetchableTopicResponse(topic_id=topic_id, partitions=partitions)
            for topic_id, partitions in _by_topic(fetch.results).items()
        ]
        lock_ms = self._settings(fetch.session.group_id).share_record_lock_duration_ms
        fetch.done(share_fetch.ShareFetchResponse(acquisition_lock_timeout_ms=lock_ms, responses=responses))

    def _counted_topic(self, key: PartitionKey) -> TopicId:
        """Requests can name deleted or invented topics. These get no counters of their own, which nothing would ever remove."""
        return key.topic_id if self._has_topic(key.topic_id) else NO_TOPIC_ID

    # --- the partitions

    def _get_or_load(self, key: ShareKey, instant: Instant) -> LedPartition:
        """Returns the share-partition, and starts loading it if necessary. Raises `ApiError` if this broker is not the leader."""
        if self._session_lost(instant.now_ms):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "This broker's controller session has expired. Refresh the metadata.")
        epoch = self._log.readable(key.partition, reads_committed=False).leader_epoch
        led = self._groups.get(key.group_id, {}).get(key.partition)
        if led is not None and led.leader_epoch != epoch:
            if led.leader_epoch + 1 == epoch:
                led.leader_epoch = epoch
            else:
                self._give_up(
                    led,
                    ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER, "The partition leader has changed in the meantime. Fetch again."),
                    instant,
                )
                led = None
        if led is None:
            led = LedPartition(
                key,
                epoch,
                send_state_requests=self._send_state_requests,
                log=self._log,
                timers=self._timers,
                settings=self._settings,
                changed=self._changed,
                lost=self._give_up,
                session_lost=self._session_lost,
                disabled_rules=self._disabled_rules,
                counts=self.counts,
                failures=self._failures,
            )
            self._groups.setdefault(key.group_id, {})[key.partition] = led
            self._log.watch(key.partition)
            led.load(instant)
        return led

    def _changed(self, led: LedPartition, instant: Instant) -> None:
        self._wake(led)
        self._forget_if_idle(led, instant)

    def _wake(self, led: LedPartition) -> None:
        """Marks the fetches that are parked on this share-partition for a retry."""
        self._ready.update(self._parked.of_partition(led.key))

    def _give_up(self, led: LedPartition, error: ApiError, instant: Instant) -> None:
        """Drops a share-partition that this broker can no longer serve, and fails the fetches that are parked on it."""
        self._forget(led)
        led.close(error, instant)
        for fetch in list(self._parked.of_partition(led.key)):
            fetch.reject(led.key.partition, error)
            self._finish(fetch)

    def _forget_if_idle(self, led: LedPartition, instant: Instant) -> None:
        if led.is_idle and not led.is_closed and not self.sessions.has_group(led.key.group_id):
            self._forget(led)
            led.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER), instant)

    def _forget(self, led: LedPartition) -> None:
        partitions = self._groups.get(led.key.group_id, {})
        if partitions.get(led.key.partition) is led:
            del partitions[led.key.partition]
            if not partitions:
                del self._groups[led.key.group_id]
        if not any(led.key.partition in partitions for partitions in self._groups.values()):
            self._log.unwatch(led.key.partition)


def _group_and_member(request: Any) -> tuple[str, str]:
    """Validates and returns the group id and the member id of a request."""
    if not request.group_id:
        raise ApiError(ErrorCode.INVALID_REQUEST, "The group id must not be empty.")
    if not request.member_id or len(request.member_id) > MAX_MEMBER_ID_LENGTH:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"The member id must have 1 to {MAX_MEMBER_ID_LENGTH} characters.")
    return request.group_id, request.member_id


def _partitions(topics: Iterable[Any]) -> Iterator[tuple[PartitionKey, Any]]:
    """Yields the key and the request data of each partition in a request."""
    for topic in topics:
        topic_id = TopicId(bytes(topic.topic_id))
        for partition in topic.partitions:
            yield PartitionKey(topic_id, partition.partition_index), partition


def _acknowledgements(topics: Iterable[Any]) -> dict[PartitionKey, list[Acknowledgement]]:
    """Returns a request's acknowledgements by partition. A partition that is listed several times still gets only one result."""
    acknowledgements: dict[PartitionKey, list[Acknowledgement]] = {}
    for key, partition_data in _partitions(topics):
        for batch in partition_data.acknowledgement_batches:
            acknowledgements.setdefault(key, []).append(Acknowledgement(batch.first_offset, batch.last_offset + 1, batch.acknowledge_types))
    return acknowledgements


def _by_topic(results: dict[PartitionKey, Any]) -> dict[TopicId, list[Any]]:
    topics: dict[TopicId, list[Any]] = {}
    for key, result in results.items():
        topics.setdefault(key.topic_id, []).append(result)
    return topics
