"""The follower's replica fetchers: one connection (link) and one incremental fetch session for each leader broker.

Invariants
- A partition is in at most one fetcher (D13): the fetcher for its leader in the newest metadata.
- A link usually has one request in flight. If a partition is added while that request waits at the leader, the fetcher sends a second
  request, and the leader then completes the first immediately. So a failover does not wait for a long poll to end. (The request that opens
  a session does not wait at all.)
- The fetcher applies a partition's result only if it belongs to the last request that listed the partition, or to a later request, and the
  log still ends at the requested offset. So it never applies a response from an older leader epoch (KIP-320).
- The fetcher sends the next request in the same step as it handles a response, so the leader learns immediately what was appended. If the
  topic sets `flush.messages`, the fetcher waits for the flush first, because a fetch acknowledges all records below its offset.
"""

from __future__ import annotations

from collections import deque

import attrs

from raftkafka.base.errors import ApiError, CorruptRecord
from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.protocol.fetch_codec import FetchPartition, FetchPartitionResult, FetchRequestData, FetchResponseData
from raftkafka.replication.follower import UNKNOWN_EPOCH, FetchAction, apply_fetched, awaits_mark
from raftkafka.replication.follower_throttle import FollowerThrottle
from raftkafka.replication.partition import NO_REPLICA, UNKNOWN_OFFSET, Partition
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import CloseLeaderLink, OpenLeaderLink, SendFetch

NO_SESSION = 0
NEVER_REQUESTED = 2**62
INITIAL_EPOCH = 0
FIRST_BACKOFF_MS = 5
"""The first backoff after a failure, which doubles up to `fetch_backoff_ms`. It is short because a new leader may not yet know of its
election.
"""
FLUSH_POLL_MS = 5
"""The longest wait of a request without a session, while another partition must soon report its flush."""
LAST_SESSION_EPOCH = 2**31 - 1


@attrs.define(eq=False, repr=False)
class FetchTarget:
    """A followed partition and the state of the last fetch request for it."""

    partition: Partition
    in_session: bool = False
    request_number: int = NEVER_REQUESTED
    requested_offset: int = -1
    backoff_ms: int = FIRST_BACKOFF_MS
    delayed_until_ms: int = 0  # NEVER_MS means until the metadata changes or the log is flushed.
    awaits_flush: bool = False


@attrs.define(eq=False, repr=False)
class LeaderFetcher:
    """The link to one leader broker and the fetch session on it."""

    leader_id: NodeId
    _replicas: Replicas
    _settings: BrokerSettings
    _throttle: FollowerThrottle

    targets: dict[PartitionKey, FetchTarget] = attrs.field(factory=dict)
    _changed: dict[PartitionKey, None] = attrs.field(factory=dict)
    _forgotten: dict[PartitionKey, None] = attrs.field(factory=dict)
    _delayed: dict[PartitionKey, None] = attrs.field(factory=dict)
    _next_delay_end_ms: int = NEVER_MS
    _in_flight: deque[tuple[int, int]] = attrs.field(factory=deque)  # (session generation, request number)
    _next_request: int = 0
    _generation: int = 0
    _link_open: bool = False
    _link_wanted: bool = False
    _link_retry_ms: int = 0
    _backoff_ms: int = FIRST_BACKOFF_MS
    _response_deadline_ms: int = NEVER_MS
    _session_id: int = NO_SESSION
    _session_epoch: int = INITIAL_EPOCH
    _leader_declined_session: bool = False
    _urgent: bool = False
    _needs_full_fetch: bool = False
    """Whether a repair needs a response before it can begin. A session would omit its partition if that has no news."""

    def add(self, partition: Partition) -> None:
        """Starts fetching the partition from its log end offset. Also called when its leader epoch changes."""
        old = self.targets.get(partition.key)
        target = FetchTarget(partition)
        if old is not None:
            target.in_session = old.in_session
        self.targets[partition.key] = target
        self._resume(partition.key)

    def remove(self, key: PartitionKey) -> None:
        """Stops fetching the partition."""
        target = self.targets.pop(key, None)
        if target is not None:
            self._changed.pop(key, None)
            self._delayed.pop(key, None)
            if target.in_session:
                self._forgotten[key] = None

    def link_opened(self, now_ms: int) -> None:
        self._link_open = True
        self._link_wanted = True
        self._leader_declined_session = False
        self._in_flight.clear()
        self._reset_session()
        self.send(now_ms)

    def failed(self, now_ms: int) -> None:
        """Handles a link that closed or failed to open. All requests in flight are lost, and the fetcher reconnects after a backoff."""
        self._forget_link()
        self._link_retry_ms = now_ms + self._backoff_ms
        self._backoff_ms = min(2 * self._backoff_ms, self._settings.replica_fetch_backoff_ms)

    def _forget_link(self) -> None:
        self._link_open = self._link_wanted = False
        self._in_flight.clear()
        self._response_deadline_ms = NEVER_MS
        self._reset_session()

    def _reset_session(self) -> None:
        self._needs_full_fetch = False
        self._generation += 1
        self._session_id = NO_SESSION
        self._session_epoch = INITIAL_EPOCH
        self._forgotten.clear()
        self._changed.clear()
        for key, target in self.targets.items():
            target.in_session = False
            if key not in self._delayed:
                self._changed[key] = None

    def send(self, now_ms: int) -> None:
        """Connects to the leader or sends the next Fetch request, if either is due."""
        if not self.targets:
            self._close_unused()
            return
        if not self._link_open:
            if not self._link_wanted and now_ms >= self._link_retry_ms:
                self._link_wanted = True
                self._replicas.outputs.append(OpenLeaderLink(self.leader_id))
            return
        if self._needs_full_fetch:
            self._reset_session()
        for key in tuple(self._changed):
            partition = self.targets[key].partition
            if not partition.can_ack_whole_log:
                self._delay(key, NEVER_MS)
                self.targets[key].awaits_flush = True
            elif partition.log.damage.holes and awaits_mark(self._replicas, partition):
                self._delay(key, now_ms + self._settings.replica_fetch_backoff_ms)
        if self._replicas.throttle.limits_follower and self._throttle.is_exhausted(now_ms):
            self._delay_throttled(now_ms)
        waiting = len(self._in_flight)
        if waiting == 0:
            if len(self._delayed) == len(self.targets):
                return
        elif waiting > 1 or not self._urgent or self._session_id == NO_SESSION or self._in_flight[0][0] != self._generation:
            return
        self._send_request(now_ms)

    def _close_unused(self) -> None:
        if self._link_wanted:
            self._forget_link()
            self._replicas.outputs.append(CloseLeaderLink(self.leader_id))

    def _send_request(self, now_ms: int) -> None:
        settings = self._settings
        partitions = list(map(self._partition_request, self._changed))
        if self._replicas.throttle.limits_follower:
            self._throttle.limit(zip((self.targets[key].partition for key in self._changed), partitions, strict=True), now_ms)
        request = FetchRequestData(
            partitions=partitions,
            forgotten=[(None, bytes(key.topic_id), key.partition) for key in self._forgotten] if self._forgotten else [],
            max_wait_ms=self._wait_without_session_ms() if self._session_id == NO_SESSION else settings.replica_fetch_wait_max_ms,
            min_bytes=settings.replica_fetch_min_bytes,
            max_bytes=settings.replica_fetch_response_max_bytes,
            replica_id=self._replicas.node_id,
            replica_epoch=self._replicas.broker_epoch,
            session_id=self._session_id,
            session_epoch=self._session_epoch,
        )
        self._changed.clear()
        self._forgotten.clear()
        self._urgent = False
        if self._session_id != NO_SESSION:
            self._session_epoch = self._session_epoch + 1 if self._session_epoch < LAST_SESSION_EPOCH else 1
        self._in_flight.append((self._generation, self._next_request))
        self._next_request += 1
        self._response_deadline_ms = now_ms + settings.replica_fetch_wait_max_ms + settings.replica_socket_timeout_ms
        self._replicas.outputs.append(SendFetch(self.leader_id, request))

    def _wait_without_session_ms(self) -> int:
        """Returns how long the leader may hold a request without a session. No second request can end that wait."""
        if not self._leader_declined_session:
            return 0
        wait_ms = self._settings.replica_fetch_wait_max_ms
        is_flushing = any(self.targets[key].awaits_flush for key in self._delayed)
        return min(wait_ms, FLUSH_POLL_MS) if is_flushing else wait_ms

    def _partition_request(self, key: PartitionKey) -> FetchPartition:
        target = self.targets[key]
        partition = target.partition
        log = partition.log
        refetch = partition.refetch
        target.requested_offset = log.log_end_offset if refetch is None else refetch.fetch_offset(log)
        target.request_number = self._next_request
        target.in_session = True
        self._forgotten.pop(key, None)  # Only now, because a resumed partition can be removed again before any request lists it.
        # A log that ends too early may be a backup with an uncommitted tail, which the stored high watermark would cover.
        may_be_backup = log.damage.expected_end_offset > 0
        return FetchPartition(
            None,
            key.topic_id,
            key.partition,
            target.requested_offset,
            self._settings.replica_fetch_max_bytes,
            current_leader_epoch=partition.leader_epoch,
            last_fetched_epoch=UNKNOWN_EPOCH if refetch is not None and refetch.has_begun else log.epochs.latest_epoch,
            log_start_offset=NO_REPLICA if partition.is_leaving or refetch is not None else log.log_start_offset,
            high_watermark=UNKNOWN_OFFSET if may_be_backup else partition.high_watermark,
        )

    def response(self, response: FetchResponseData, now_ms: int) -> None:
        """Applies a fetch response and sends the next request.

        Late or repeated copy: A response on a closed link never arrives here. On an open link, a partition's result is ignored if the
        partition was requested again since, as it is in every new leader epoch, or if the log no longer ends at the requested offset.
        """
        if not self._in_flight:
            return  # The response belongs to an abandoned link.
        generation, number = self._in_flight.popleft()
        self._backoff_ms = FIRST_BACKOFF_MS
        self._response_deadline_ms = (
            now_ms + self._settings.replica_fetch_wait_max_ms + self._settings.replica_socket_timeout_ms if self._in_flight else NEVER_MS
        )
        if generation == self._generation:
            if response.error_code:
                self._session_rejected(response.error_code, now_ms)
            else:
                if self._session_id == NO_SESSION and response.session_id != NO_SESSION:
                    self._session_id = response.session_id
                    self._session_epoch = INITIAL_EPOCH + 1
                for result in response.partitions:
                    self._apply(result, number, now_ms)
                if self._session_id == NO_SESSION:
                    self._reset_session()  # The leader did not create a session, so every request lists all partitions.
                    self._leader_declined_session = True
        self.send(now_ms)

    def _session_rejected(self, error_code: int, now_ms: int) -> None:
        """Starts a new session because the leader rejected the old one. Backs off if it rejected a full request, which is unexpected."""
        if self._session_id == NO_SESSION:
            for key in self.targets:
                self._delay(key, now_ms + self._settings.replica_fetch_backoff_ms)
        self._replicas.outputs.append(observed("fetch-session-rejected", leader=self.leader_id, error_code=error_code))
        self._reset_session()

    def _apply(self, result: FetchPartitionResult, number: int, now_ms: int) -> None:
        key = PartitionKey(TopicId(result.topic_id or b""), result.partition)
        target = self.targets.get(key)
        if target is None or key in self._delayed or number < target.request_number:
            return  # The partition was removed, or was requested again since, perhaps in another leader epoch.
        partition = target.partition
        partition.leader_high_watermark = result.high_watermark
        log, refetch = partition.log, partition.refetch
        if target.requested_offset != (log.log_end_offset if refetch is None else refetch.fetch_offset(log)):
            self._changed[key] = None  # A duplicate: a second request was sent before we could acknowledge these records.
            return
        try:
            action = apply_fetched(self._replicas, partition, result)
        except (CorruptRecord, ApiError) as error:
            self._replicas.outputs.append(observed("fetched-records-rejected", partition=str(partition), error=str(error)))
            self._replicas.mark_dirty(partition)
            action = FetchAction.RETRY if partition.log.offline_reason is None else FetchAction.WAIT_FOR_METADATA
        except Exception as error:
            self._replicas.failures.contain(error, part="follower", partition=str(partition))
            action = FetchAction.RETRY if partition.log.offline_reason is None else FetchAction.WAIT_FOR_METADATA
        match action:
            case FetchAction.MOVED:
                target.backoff_ms = FIRST_BACKOFF_MS
                self._changed[key] = None
                if self._replicas.throttle.limits_follower:
                    self._throttle.spend(partition, result.records_size, now_ms)
                traffic = self._replicas.traffic
                traffic.replicated_in_bytes += result.records_size
                if traffic.joining:
                    traffic.received_while_moving(partition, result.records_size, self._replicas.node_id)
            case FetchAction.RETRY:
                self._delay(key, now_ms + target.backoff_ms)
                target.backoff_ms = min(2 * target.backoff_ms, self._settings.replica_fetch_backoff_ms)
            case FetchAction.WAIT_FOR_METADATA:
                self._delay(key, NEVER_MS)
            case FetchAction.IDLE:
                target.backoff_ms = FIRST_BACKOFF_MS

    def _delay(self, key: PartitionKey, until_ms: int) -> None:
        target = self.targets[key]
        target.delayed_until_ms = until_ms
        self._delayed[key] = None
        self._next_delay_end_ms = min(self._next_delay_end_ms, until_ms)
        self._changed.pop(key, None)
        if target.in_session:
            target.in_session = False
            self._forgotten[key] = None

    def _resume(self, key: PartitionKey) -> None:
        """Ends any delay of the partition, and lists it in the next request, which is urgent."""
        self._delayed.pop(key, None)
        self._changed[key] = None
        self._urgent = True
        refetch = self.targets[key].partition.refetch
        if refetch is not None and not refetch.has_begun:
            self._needs_full_fetch = True

    def flushed(self, key: PartitionKey) -> None:
        """Resumes fetching a partition that was waiting for its log to be flushed."""
        target = self.targets.get(key)
        if target is not None and target.awaits_flush and target.partition.can_ack_whole_log:
            target.awaits_flush = False
            self._resume(key)

    def _delay_throttled(self, now_ms: int) -> None:
        """Removes throttled partitions from the session for now. Otherwise the leader would send one batch for every request."""
        for key, target in self.targets.items():
            if key not in self._delayed:
                until_ms = self._throttle.ready_ms(target.partition, now_ms)
                if until_ms > now_ms:
                    self._delay(key, until_ms)

    @property
    def request_count(self) -> int:
        """The number of fetch requests sent."""
        return self._next_request

    @property
    def stuck_count(self) -> int:
        """The number of partitions paused until the metadata changes, because the log is offline or the leader fenced the fetch."""
        return sum(self.targets[key].delayed_until_ms == NEVER_MS and not self.targets[key].awaits_flush for key in self._delayed)

    def next_deadline_ms(self) -> int:
        deadline_ms = self._response_deadline_ms
        if self.targets and not self._link_wanted:
            deadline_ms = min(deadline_ms, self._link_retry_ms)
        return deadline_ms if deadline_ms < self._next_delay_end_ms else self._next_delay_end_ms

    def tick(self, now_ms: int) -> None:
        """Closes the connection if the leader has not responded in time, resumes delayed partitions, and reconnects."""
        if now_ms >= self._response_deadline_ms:
            self._replicas.outputs.append(CloseLeaderLink(self.leader_id))
            self.failed(now_ms)
        if now_ms >= self._next_delay_end_ms:
            self._end_delays(now_ms)
        self.send(now_ms)

    def _end_delays(self, now_ms: int) -> None:
        self._next_delay_end_ms = NEVER_MS
        for key in list(self._delayed):
            until_ms = self.targets[key].delayed_until_ms
            if until_ms <= now_ms:
                until_ms = self.targets[key].delayed_until_ms = self._throttle.ready_ms(self.targets[key].partition, now_ms)
            if until_ms <= now_ms:
                self._resume(key)
            else:
                self._next_delay_end_ms = min(self._next_delay_end_ms, until_ms)


class FetcherPool:
    """The fetchers, one per leader broker. `assign` and `unassign` keep each followed partition in exactly one of them."""

    def __init__(self, replicas: Replicas, settings: BrokerSettings) -> None:
        self._replicas = replicas
        self._settings = settings
        self._fetchers: dict[NodeId, LeaderFetcher] = {}
        self._leader_of: dict[PartitionKey, NodeId] = {}
        self._deadline_ms: int | None = NEVER_MS  # None means that the deadline must be recomputed.

    def assign(self, partition: Partition, leader_id: NodeId) -> None:
        """Starts fetching the partition from this leader."""
        if self._leader_of.get(partition.key, leader_id) != leader_id:
            self.unassign(partition.key)
        self._leader_of[partition.key] = leader_id
        self._fetcher(leader_id).add(partition)

    def unassign(self, key: PartitionKey) -> None:
        """Stops fetching the partition."""
        leader_id = self._leader_of.pop(key, None)
        if leader_id is not None:
            self._fetcher(leader_id).remove(key)

    def _fetcher(self, leader_id: NodeId) -> LeaderFetcher:
        self._deadline_ms = None
        fetcher = self._fetchers.get(leader_id)
        if fetcher is None:
            fetcher = self._fetchers[leader_id] = LeaderFetcher(leader_id, self._replicas, self._settings, FollowerThrottle(self._replicas))
        return fetcher

    def fetched_from(self, key: PartitionKey) -> list[NodeId]:
        """Returns the leaders whose fetchers contain the partition. There should be at most one."""
        return [leader_id for leader_id, fetcher in self._fetchers.items() if key in fetcher.targets]

    def active(self) -> list[LeaderFetcher]:
        """Returns the fetchers that have at least one partition."""
        return [fetcher for fetcher in self._fetchers.values() if fetcher.targets]

    def send_all(self, now_ms: int) -> None:
        """Opens links and sends any requests that are due. Call it after changing assignments."""
        self._deadline_ms = None
        for fetcher in self._fetchers.values():
            fetcher.send(now_ms)

    def link_opened(self, leader_id: NodeId, now_ms: int) -> None:
        if leader_id in self._fetchers:
            self._fetcher(leader_id).link_opened(now_ms)

    def failed(self, leader_id: NodeId, now_ms: int) -> None:
        if leader_id in self._fetchers:
            self._fetcher(leader_id).failed(now_ms)

    def response(self, leader_id: NodeId, response: FetchResponseData, now_ms: int) -> None:
        fetcher = self._fetchers.get(leader_id)
        if fetcher is not None:
            self._deadline_ms = None
            fetcher.response(response, now_ms)

    def flushed(self, key: PartitionKey) -> None:
        """Notifies the partition's fetcher that the log was flushed."""
        leader_id = self._leader_of.get(key)
        if leader_id is not None:
            self._fetcher(leader_id).flushed(key)

    def next_deadline_ms(self) -> int:
        if self._deadline_ms is None:
            self._deadline_ms = min(map(LeaderFetcher.next_deadline_ms, self._fetchers.values())) if self._fetchers else NEVER_MS
        return self._deadline_ms

    def tick(self, now_ms: int) -> None:
        if now_ms >= self.next_deadline_ms():
            self._deadline_ms = None
            for fetcher in self._fetchers.values():
                fetcher.tick(now_ms)
