"""Hosts the share-partition leader and the share coordinator of this node, and routes share state requests to the right coordinator.

    group coordinator ──initialize, delete, summarize──▶ share coordinators
    partition leader  ──read, write────────────────────▶

A request to this node does not use a socket. It still waits for the next `process_pending`, so that no component is re-entered. The leader
and the coordinator are created on first use.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.broker.coordinators.coordinator_log import ReplicaCoordinatorLog
from raftkafka.broker.coordinators.end_offsets import EndOffsetServices, fetch_end_offsets
from raftkafka.broker.coordinators.share_state_fence import group_partition, has_current_epochs, with_epochs
from raftkafka.broker.effects import NodeEffect
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.broker.requests.auto_topic_creation import TopicCreationServices, create_topics
from raftkafka.config.group import GroupConfig
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, ResultsCallback, ShareKey, ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant

if TYPE_CHECKING:
    from raftkafka.broker.network.connection import Connection
    from raftkafka.share.coordinator import ShareCoordinator
    from raftkafka.share.leader import ShareLeader

TIMEOUT_MS = 5_000
"""The timeout of a request to another broker. A crashed broker is detected much sooner."""
COORDINATOR_CHANGED = ShareStateResult(
    error_code=ErrorCode.NOT_COORDINATOR, error_message="The share coordinator or the group coordinator has changed."
)


class ShareServices(TopicCreationServices, EndOffsetServices, Protocol):
    """The subset of `broker.services.Services` that share groups use."""

    failures: Failures


@attrs.define(eq=False, repr=False, kw_only=True)
class ShareGroups:
    """The two state machines of share groups, and the pending requests between them."""

    _services: ShareServices
    _peers: InterBrokerClient
    _scheduler: CooperativeScheduler
    _group_config: Callable[[str], GroupConfig]
    _session_lost: Callable[[int], bool]
    _session_expired: Callable[[int], bool]
    _emit: Callable[[NodeEffect], None]
    log: ReplicaCoordinatorLog
    """The partitions of `__share_group_state` that this broker leads."""

    _leader: ShareLeader | None = None
    _coordinator: ShareCoordinator | None = None
    _local: deque[Callable[[Instant], None]] = attrs.field(factory=deque)

    @property
    def leader(self) -> ShareLeader:
        """The component that serves the fetches and acknowledgements of share consumers."""
        if self._leader is None:
            from raftkafka.broker.coordinators.share_log_reader import ShareLogReader
            from raftkafka.share.leader import ShareLeader

            services = self._services
            self._leader = ShareLeader(
                log=ShareLogReader(services.replicas),
                send_state_requests=self.send_state_requests,
                settings=self._group_config,
                session_limit=lambda: services.config.group_share_max_share_sessions,
                has_topic=lambda topic_id: topic_id in services.image.topics.by_id,
                session_lost=self._session_lost,
                session_expired=self._session_expired,
                disabled_rules=services.config.disabled_rules,
                failures=services.failures,
            )
        return self._leader

    @property
    def coordinator(self) -> ShareCoordinator:
        """The share coordinator, which stores the state of share-partitions."""
        if self._coordinator is None:
            from raftkafka.share.coordinator import ShareCoordinator

            services = self._services
            self._coordinator = ShareCoordinator(
                log=self.log,
                partition_count=self._partition_count,
                scheduler=self._scheduler,
                commit_timeout_ms=services.config.share_coordinator_write_timeout_ms,
                session_lost=self._session_lost,
                session_expired=self._session_expired,
                disabled_rules=services.config.disabled_rules,
                failures=services.failures,
            )
        return self._coordinator

    @property
    def in_use(self) -> tuple[ShareLeader | None, ShareCoordinator | None]:
        """The leader and the coordinator, each None if it has not been created yet. Reading this property does not create them."""
        return self._leader, self._coordinator

    def _partition_count(self) -> int:
        topic = self._services.image.topics.by_name.get(SHARE_STATE_TOPIC)
        return 0 if topic is None else len(topic.partitions)

    # --- called by the node

    @property
    def has_work(self) -> bool:
        """Whether `process_pending` has work to do."""
        return bool(self._local) or (self._leader is not None and self._leader.has_work)

    def process_pending(self, instant: Instant) -> bool:
        """Runs the queued local requests and callbacks. Returns whether there was any work."""
        moved = self.has_work
        while self._local:
            self._services.failures.call(self._local.popleft(), instant, part="share-groups")
        if self._leader is not None:
            self._leader.process_pending(instant)
        if self._coordinator is not None:
            for event in self._coordinator.drain():
                self._emit(event)
        return moved

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs the timers that are due."""
        if self._leader is not None:
            self._leader.tick(Instant(now_ms, wall_ms))
        if self._coordinator is not None:
            self._coordinator.tick(now_ms, wall_ms)

    def next_deadline_ms(self) -> int:
        """Returns the time at which `tick` must be called next."""
        return min(
            NEVER_MS if self._leader is None else self._leader.next_deadline_ms(),
            NEVER_MS if self._coordinator is None else self._coordinator.next_deadline_ms(),
        )

    def connection_closed(self, connection: Connection, now_ms: int) -> None:
        """Ends the share sessions that used this connection."""
        if self._leader is not None:
            self._leader.connection_closed(connection, Instant(now_ms, now_ms + self.log.wall_offset_ms))

    def high_watermark_advanced(self, key: PartitionKey) -> None:
        """Notifies the share leader that a partition may have new records."""
        if self._leader is not None:
            self._leader.high_watermark_advanced(key)

    def leadership_lost(self, key: PartitionKey, now_ms: int, wall_ms: int) -> None:
        """Notifies the share leader that this broker no longer leads a partition."""
        if self._leader is not None:
            self._leader.leadership_lost(key, Instant(now_ms, wall_ms))

    def topics_deleted(self, topics: Collection[TopicId]) -> None:
        """Deletes the share state and the metric counters of deleted topics."""
        if self._leader is not None:
            self._leader.counts.topics_deleted(topics)
        if self._coordinator is not None:
            self._coordinator.topics_deleted(topics)

    # --- share state requests

    def send_state_requests(self, api: StateApi, group_id: str, requests: ShareStateRequests, on_result: ResultsCallback) -> None:
        """Sends a share state request to the coordinators of the given partitions. See `coordinator.share_states`."""
        self._local.append(lambda instant: self._send_now(api, group_id, requests, on_result, instant))

    def receive_state_requests(
        self, api: StateApi, group_id: str, requests: ShareStateRequests, on_result: ResultsCallback, instant: Instant
    ) -> None:
        """Passes another broker's request to the share coordinator, apart from the partitions that `share_state_fence` rejects."""
        image = self._services.image
        current = {key: request for key, request in requests.items() if has_current_epochs(image, ShareKey(group_id, key), request)}

        def on_current_results(results: Mapping[PartitionKey, ShareStateResult], later: Instant) -> None:
            on_result({key: results.get(key, COORDINATOR_CHANGED) for key in requests}, later)

        self.coordinator.handle_request(api, group_id, current, on_current_results, instant)

    def _send_now(self, api: StateApi, group_id: str, requests: ShareStateRequests, on_result: ResultsCallback, instant: Instant) -> None:
        if not self._partition_count():
            self._create_topic(api, group_id, requests, on_result, instant)
            return
        if api in (StateApi.INITIALIZE, StateApi.DELETE) and not self._coordinates(group_id):
            # The request would carry the epoch of the next group coordinator, and could undo that coordinator's work.
            on_result(dict.fromkeys(requests, COORDINATOR_CHANGED), instant)
            return
        topic = self._services.image.topics.by_name[SHARE_STATE_TOPIC]
        by_leader: dict[NodeId, list[PartitionKey]] = {}
        for key in requests:
            number = partition_for(str(ShareKey(group_id, key)), len(topic.partitions))
            by_leader.setdefault(topic.partitions[number].leader, []).append(key)
        results: dict[PartitionKey, ShareStateResult] = {}

        def collect(some: Mapping[PartitionKey, ShareStateResult], later: Instant) -> None:
            results.update(some)
            if len(results) == len(requests):
                on_result(results, later)

        for leader, keys in by_leader.items():
            self._send_to_node(leader, api, group_id, {key: requests[key] for key in keys}, collect, instant)

    def _coordinates(self, group_id: str) -> bool:
        partition = group_partition(self._services.image, group_id)
        return partition is not None and partition.leader == self._services.node_id

    def _create_topic(
        self, api: StateApi, group_id: str, requests: ShareStateRequests, on_result: ResultsCallback, instant: Instant
    ) -> None:
        """Creates `__share_group_state` when the first share group of the cluster needs it, then retries the request."""

        def created(errors: dict[str, ApiError]) -> None:
            if self._partition_count():
                self.send_state_requests(api, group_id, requests, on_result)
                return
            failure = errors.get(SHARE_STATE_TOPIC)
            unavailable = _not_available(f"{SHARE_STATE_TOPIC} is being created" if failure is None else failure.message)
            self._local.append(partial(on_result, dict.fromkeys(requests, unavailable)))

        create_topics(self._services, [SHARE_STATE_TOPIC], created, now_ms=instant.now_ms)

    def _send_to_node(
        self,
        leader: NodeId,
        api: StateApi,
        group_id: str,
        requests: ShareStateRequests,
        done: ResultsCallback,
        instant: Instant,
    ) -> None:
        if leader == NO_NODE:
            done(dict.fromkeys(requests, _not_available("the share coordinator's partition has no leader now")), instant)
        elif leader == self._services.node_id:

            def defer_result(results: Mapping[PartitionKey, ShareStateResult], _: Instant) -> None:
                self._local.append(partial(done, results))

            self.coordinator.handle_request(api, group_id, requests, defer_result, instant)
        else:
            from raftkafka.broker.coordinators.share_state_messages import request_of, results_in

            def on_response(response: object | None) -> None:
                lost = dict.fromkeys(requests, _not_available("the share coordinator did not respond"))
                self._local.append(partial(done, lost if response is None else {**lost, **results_in(response)}))

            image = self._services.image
            fenced = {key: with_epochs(image, ShareKey(group_id, key), request) for key, request in requests.items()}
            self._peers.send(leader, api, request_of(api, group_id, fenced), on_response, deadline_ms=instant.now_ms + TIMEOUT_MS)

    # --- end offset requests

    def fetch_end_offsets(self, keys: Sequence[PartitionKey], done: Callable[[Mapping[PartitionKey, int]], None]) -> None:
        """Looks up the end offsets of partitions for the group coordinator. See `group.group_table`."""
        self._local.append(
            lambda instant: fetch_end_offsets(self._services, self._peers, keys, done, deadline_ms=instant.now_ms + TIMEOUT_MS)
        )


def _not_available(reason: str) -> ShareStateResult:
    return ShareStateResult(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE, error_message=reason)
