"""The cluster of the random walks: `World` with background storage work, share groups, and a watcher on every replica.

The watcher sees what the logs and the metadata really do. It keeps the committed history up to date, and counts each change together with
the requests that wait on the changed replica at that moment.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import attrs

from raftkafka.base.disk import Buffer, Persist
from raftkafka.base.errors import DiskError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.broker.coordinators.coordinator_log import ReplicaCoordinatorLog
from raftkafka.broker.coordinators.share_log_reader import ShareLogReader
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.group import GroupConfig
from raftkafka.config.topic import LogConfig
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, ResultsCallback, ShareStateRequests, ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.metadata.image import PartitionRegistration
from raftkafka.protocol.fetch_codec import FetchRequestData
from raftkafka.replication import values
from raftkafka.replication.partition import Partition
from raftkafka.replication.values import FetchDone, FetchReply
from raftkafka.share.coordinator import ShareCoordinator
from raftkafka.share.leader import ShareLeader
from raftkafka.simulation.components.replication.history import Entry, History, entries_in
from raftkafka.simulation.components.replication.pairs import IMPOSSIBLE, Change, Pair, Waiter
from raftkafka.simulation.components.replication.world import Node, World
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.removal import StrayLog

DIRECTORIES = ("one", "two")
MIN_ISR = 2
TIMEOUT_MS = 5_000
"""The longest timeout of a request."""
SHARE_SETTINGS = GroupConfig(share_auto_offset_reset="earliest", share_record_lock_duration_ms=TIMEOUT_MS)
REWRITING_CHANGES = (Change.TRUNCATION, Change.COMPACTION, Change.DIRECTORY_MOVE, Change.RECOVERY)
CHANGING_METHODS = (
    "append_as_leader",
    "append_as_follower",
    "truncate_to",
    "truncate_fully_and_start_at",
    "advance_log_start",
    "retention",
    "swap_in",
)
"""The methods of `PartitionLog` that change its records. `History.check_log` notices if another one does."""
REMOVING_CHANGES = (Change.TRUNCATION, Change.HIGH_WATERMARK_DECREASE, Change.LOG_RESTART)
LOG_SETTINGS = BrokerSettings(log_retention_check_interval_ms=20, log_cleaner_backoff_ms=1)


@attrs.define(eq=False)
class Request:
    """A request to a broker. Call it with the response, which `check` verifies at that moment."""

    broker: Broker
    check: Callable[[Any], None]
    kind: Waiter | None = None
    keys: tuple[PartitionKey, ...] = ()
    """The replicas that the request waits on. It is set only if the broker has not responded immediately."""
    has_response: bool = False

    def __call__(self, response: object, *_: object) -> None:
        assert not self.has_response, f"a second response to a {self.kind} request"
        self.broker.observe()
        self.has_response = True
        del self.broker.requests[self]
        self.broker.just_completed.append(self)
        self.check(response)

    def waits(self, kind: Waiter, *keys: PartitionKey) -> None:
        """Starts to count changes for this request. Those that the request itself has caused do not count."""
        self.broker.observe()
        self.kind, self.keys = kind, keys


class Broker:
    """One process of a node, with the components that `BrokerNode` connects to its replica manager."""

    def __init__(self, world: WatchedWorld, node: Node) -> None:
        self.world, self.node, self.node_id = world, node, node.node_id
        self.requests: dict[Request, None] = {}
        """The requests that have no response yet."""
        self.just_completed: list[Request] = []
        """The requests that got their response in the current step."""
        self.has_session = True
        self._persists: deque[Persist] = deque()
        self._state_timeouts: deque[tuple[int, Callable[[], None]]] = deque()
        self._registrations: dict[PartitionKey, PartitionRegistration] = {}
        self._seen: dict[Partition, tuple[int, int, int, bool]] = {}
        self._unchecked: dict[PartitionKey, None] = {}
        self._state_log = ReplicaCoordinatorLog(node.manager)
        self.coordinator = ShareCoordinator(
            log=self._state_log,
            partition_count=lambda: 1,
            scheduler=node.scheduler,
            commit_timeout_ms=TIMEOUT_MS,
            disabled_rules=node.settings.disabled_rules,
            session_lost=self._lacks_session,
            session_expired=self._lacks_session,
        )
        self.share = ShareLeader(
            log=ShareLogReader(node.manager),
            send_state_requests=self._send_state_requests,
            settings=lambda group_id: SHARE_SETTINGS,
            session_limit=lambda: 1_000,
            disabled_rules=node.settings.disabled_rules,
            session_lost=self._lacks_session,
            session_expired=self._lacks_session,
        )
        node.manager.session_expired = self._lacks_session
        node.logs.high_watermark_of = node.manager.hosted_high_watermark
        node.logs.retention.on_log_start_moved = node.manager.log_start_moved
        self._watch_logs()

    def _lacks_session(self, now_ms: int) -> bool:
        return not self.has_session

    def request(self, check: Callable[[Any], None]) -> Request:
        request = Request(self, check)
        self.requests[request] = None
        return request

    def leads(self, key: PartitionKey) -> bool:
        partition = self.node.manager.partition(key)
        return partition is not None and partition.leader is not None

    def last_entry(self, key: PartitionKey) -> Entry | None:
        full = self.world.histories[key].logs[self.node_id]
        return full[-1] if full else None

    # Driving the components.

    def route_outputs(self) -> bool:
        """Passes the replica manager's outputs to the share components, as `ReplicaBridge` does. Returns whether there was any work."""
        node, instant = self.node, self.world.instant
        state_topic = node.image.topics.by_name.get(SHARE_STATE_TOPIC)
        self._state_log.topic_id = None if state_topic is None else state_topic.topic_id
        outputs, node.outputs = node.outputs, []
        for output in outputs:
            match output:
                case values.LeadershipGained() if output.topic == SHARE_STATE_TOPIC:
                    node.manager.watch_high_watermark(output.key)
                    self.coordinator.elected(0, output.leader_epoch, *instant)
                case values.LeadershipLost() if output.topic == SHARE_STATE_TOPIC:
                    self.coordinator.resigned(0, *instant)
                case values.LeadershipLost():
                    self.share.leadership_lost(output.key, instant)
                case values.HighWatermarkAdvanced() if output.key.topic_id == self._state_log.topic_id:
                    self.coordinator.high_watermark_advanced(0, output.high_watermark, *instant)
                case values.HighWatermarkAdvanced():
                    self.share.high_watermark_advanced(output.key)
        has_work = bool(outputs) or self.share.has_work
        self.share.process_pending(instant)
        return has_work

    def tick(self) -> None:
        instant = self.world.instant
        self.node.manager.check_session(instant.now_ms)
        self.coordinator.tick(*instant)
        self.share.tick(instant)
        while self._state_timeouts and self._state_timeouts[0][0] <= instant.now_ms:
            self._state_timeouts.popleft()[1]()
        self.world.process_pending(self.node)

    def run_storage(self) -> None:
        """Completes the fsyncs in progress, then runs one step of flushing, retention, compaction and directory moves."""
        logs = self.node.logs
        while self._persists:
            persist = self._persists.popleft()
            try:
                self.node.disk.persist(persist)
            except DiskError as error:
                logs.persist_failed(persist.token, error)
            else:
                logs.persisted(persist.token)
            self.world.process_pending(self.node)
        logs.tick(*self.world.instant)
        self._persists += [output for output in logs.drain() if isinstance(output, Persist)]
        self.world.process_pending(self.node)

    # Requests to the share coordinator.

    def _send_state_requests(self, api: StateApi, group_id: str, requests: ShareStateRequests, on_results: ResultsCallback) -> None:
        world, topic = self.world, self.node.image.topics.by_name.get(SHARE_STATE_TOPIC)
        target = self.node_id if topic is None or topic.partitions[0].leader < 0 else topic.partitions[0].leader
        callbacks = [on_results]

        def finish(results: Mapping[PartitionKey, ShareStateResult]) -> None:
            if callbacks and self in world.running():
                callbacks.pop()(results, world.instant)
                world.process_pending(self.node)

        def respond(results: Mapping[PartitionKey, ShareStateResult]) -> None:
            world.queue.append((target, self.node_id, partial(finish, results)))

        def arrive() -> None:
            if callbacks:  # A timeout closes the connection.
                world.brokers[target].coordinate(api, group_id, requests, respond)

        world.queue.append((self.node_id, target, arrive))
        unavailable = dict.fromkeys(requests, ShareStateResult(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE))
        self._state_timeouts.append((world.now_ms + TIMEOUT_MS // 5, partial(finish, unavailable)))

    def coordinate(
        self, api: StateApi, group_id: str, requests: ShareStateRequests, done: Callable[[Mapping[PartitionKey, ShareStateResult]], None]
    ) -> None:
        """Passes a request to this broker's share coordinator. A success depends on the whole log as it is after the request."""
        if self._state_log.topic_id is None:
            return
        key = self._state_log.key(0)
        before = self.last_entry(key)
        after: list[Entry | None] = []

        def check(results: Mapping[PartitionKey, ShareStateResult]) -> None:
            if any(result.error_code is ErrorCode.NONE for result in results.values()):
                self.world.histories[key].require_committed(after[0] if after else self.last_entry(key), "a coordinator reports success")
                self.world.successes[Waiter.COORDINATOR_WRITE] += request.kind is not None
            done(results)

        request = self.request(check)
        self.coordinator.handle_request(api, group_id, requests, request, self.world.instant)
        after.append(self.last_entry(key))
        if after != [before]:
            request.waits(Waiter.COORDINATOR_WRITE, key)
        self.world.process_pending(self.node)

    # Watching the replicas.

    def _changed(self, key: PartitionKey, change: Change) -> None:
        self.world.changes[change] += 1
        if change in REWRITING_CHANGES:
            self._unchecked[key] = None
        # A follower fails the requests for the records that it removes just before it removes them.
        waiting = [*self.requests, *self.just_completed] if change in REMOVING_CHANGES else self.requests
        for kind in {request.kind for request in waiting if key in request.keys and request.kind is not None}:
            assert (change, kind) not in IMPOSSIBLE, f"{change} happened to a waiting {kind}, although {IMPOSSIBLE[change, kind]}"
            self.world.pairs[change, kind] += 1

    def check_logs(self, *, only_rewritten: bool) -> None:
        """Compares the logs with the history, except on a failed disk, where reading would take them offline."""
        keys, self._unchecked = self._unchecked, {}
        for log in self.node.logs:
            if (log.key in keys or not only_rewritten) and not self.node.disk.failing:
                self.world.histories[log.key].check_log(self.node_id, log, is_compacted=self.node.log_config.compact)

    def observe(self) -> None:
        """Finds the changes that no call of a log announces. It runs after every step and before every response."""
        for key, before in list(self._registrations.items()):
            registration = self.node.image.partition(key)
            if registration is not before:
                del self._registrations[key]
                for change in self._metadata_changes(key, before, registration):
                    self._changed(key, change)
        for key, partition in self.node.manager.hosted.items():
            if (registration := self.node.image.partition(key)) is not None:
                self._registrations[key] = registration
            self._observe_replica(partition)

    def _metadata_changes(self, key: PartitionKey, before: PartitionRegistration, after: PartitionRegistration | None) -> Iterable[Change]:
        if after is None:
            yield Change.TOPIC_RECREATION
            return
        if any(before.leader_epoch < epoch <= after.leader_epoch for epoch in self.world.unclean_epochs[key]):
            yield Change.UNCLEAN_ELECTION
        elif after.leader not in (before.leader, -1):
            yield Change.CLEAN_ELECTION
        if after.replicas != before.replicas:
            yield Change.REPLICA_REMOVAL if self.node_id in {*before.replicas} - {*after.replicas} else Change.REASSIGNMENT
        if after.isr != before.isr:
            yield Change.ISR_CHANGE

    def _observe_replica(self, partition: Partition) -> None:
        key = partition.key
        log = partition.log
        high_watermark = partition.high_watermark
        history = self.world.histories[key]
        if partition.leader is not None:
            history.leads(self.node_id, partition.leader.epoch)
        history.highest_log_start[self.node_id] = max(history.highest_log_start[self.node_id], log.log_start_offset)
        now = (high_watermark, log.log_end_offset - log.log_start_offset, log.recovery_point, log.offline_reason is not None)
        old_high_watermark, old_length, old_recovery_point, was_offline = self._seen.get(partition, now)
        self._seen[partition] = now
        if high_watermark > old_high_watermark:
            history.require_committed(
                history.entry(self.node_id, high_watermark - 1), f"D2: broker {self.node_id} moves its high watermark"
            )
            self._changed(key, Change.FOLLOWER_HIGH_WATERMARK if partition.leader is None else Change.LEADER_HIGH_WATERMARK)
        elif high_watermark < old_high_watermark:
            has_restarted_empty_log = old_length == 0 and log.log_start_offset < old_high_watermark
            assert history.may_have_lost_records or has_restarted_empty_log, "D7: a high watermark went back"
            self._changed(key, Change.HIGH_WATERMARK_DECREASE)
        if log.recovery_point > old_recovery_point:
            self._changed(key, Change.FLUSH)
        if log.offline_reason is not None and not was_offline:
            self._changed(key, Change.OFFLINE_DIRECTORY)

    def _watch_logs(self) -> None:
        logs, histories = self.node.logs, self.world.histories
        create, on_replaced = logs.create, logs.on_replaced

        def created(*arguments: Any, **options: Any) -> PartitionLog:
            log = create(*arguments, **options)
            histories[log.key].opened(self.node_id, log)
            self._watch(log)
            return log

        def moved(log: PartitionLog) -> None:
            assert on_replaced is not None
            on_replaced(log)
            self._watch(log)
            self._changed(log.key, Change.DIRECTORY_MOVE)

        logs.create, logs.on_replaced = created, moved  # type: ignore[method-assign]
        for log in logs:
            before = histories[log.key].logs[self.node_id]
            histories[log.key].opened(self.node_id, log)
            if histories[log.key].logs[self.node_id] != before:
                self._changed(log.key, Change.RECOVERY)
            self._watch(log)

    def _watch(self, log: PartitionLog) -> None:
        """Wraps every method that changes the records of a log. A call that another one makes is part of that change."""
        is_changing = False

        def call(name: str, method: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
            nonlocal is_changing
            if is_changing:
                return method(*arguments, **options)
            is_changing, start_offset, end_offset = True, log.log_start_offset, log.log_end_offset
            deleted_end_offset = log.deleted_end_offset
            try:
                return method(*arguments, **options)
            finally:
                is_changing = False
                if not any(isinstance(argument, StrayLog) for argument in arguments):
                    self._check_deletion(log, name, start_offset, end_offset, old_deleted_end=deleted_end_offset)
                if (change := self._record(log, name, arguments[0], start_offset, end_offset)) is not None:
                    self._changed(log.key, change)

        for name in CHANGING_METHODS:
            setattr(log, name, partial(call, name, getattr(log, name)))

    def _check_deletion(self, log: PartitionLog, method: str, old_start: int, old_end: int, *, old_deleted_end: int) -> None:
        """Checks the records that a call has deleted at either end of a log. Only retention and DeleteRecords may delete new ones."""
        history, partition = self.world.histories[log.key], self.node.manager.partition(log.key)
        if partition is None:
            return
        if method == "retention" or partition.leader is not None:
            if log.deleted_end_offset > old_deleted_end:
                history.deleted(log.deleted_end_offset)
            return
        for offsets in (range(old_start, min(log.log_start_offset, old_end)), range(max(log.log_end_offset, old_start), old_end)):
            if offsets:
                history.check_removal(self.node_id, offsets, leader_id=partition.leader_id, leader_epoch=partition.leader_epoch)

    def _record(self, log: PartitionLog, method: str, argument: Any, old_start: int, old_end: int) -> Change | None:
        """Applies the effect of a call to the history, and returns the change, if the call has caused one."""
        history = self.world.histories[log.key]
        node_id = self.node_id
        partition = self.node.manager.partition(log.key)
        start, end = log.log_start_offset, log.log_end_offset
        if partition is None or (method != "swap_in" and (start, end) == (old_start, old_end)):
            return None
        match method:
            case "append_as_leader":
                records: Buffer = argument
                history.appended(node_id, entries_in(records))
                return Change.LEADER_APPEND
            case "append_as_follower":
                history.replicated(node_id, partition.leader_epoch, end)
                return Change.FOLLOWER_APPEND
            case "truncate_to":
                history.truncated(node_id, end)
                return Change.TRUNCATION
            case "truncate_fully_and_start_at":
                history.truncated(node_id, 0)
                history.skipped(node_id, partition.leader_epoch, start)
                return Change.LOG_RESTART
            case "advance_log_start" if partition.leader is None:
                history.skipped(node_id, partition.leader_epoch, start)
                return Change.FOLLOWER_LOG_START
            case "swap_in":
                history.require_committed(history.entry(node_id, argument[-1].next_offset - 1), "the cleaner compacts a segment")
                return Change.COMPACTION
            case _:
                history.require_committed(history.entry(node_id, start - 1), "a broker deletes records")
                return Change.RETENTION if method == "retention" else Change.DELETE_RECORDS


class WatchedWorld(World):
    """Three brokers with two log directories each."""

    def __init__(self, settings: BrokerSettings, log_config: LogConfig) -> None:
        self.brokers: dict[int, Broker] = {}
        self.histories: dict[PartitionKey, History] = defaultdict(History)
        self.state_keys: list[PartitionKey] = []
        """The partitions that store the share coordinator's state, or stored it before their topic was deleted."""
        self.unclean_epochs: dict[PartitionKey, list[int]] = defaultdict(list)
        self.changes: Counter[Change] = Counter()
        self.pairs: Counter[Pair] = Counter()
        self.successes: Counter[Waiter] = Counter()
        """The number of checked success responses to requests that had to wait."""
        log_settings = attrs.evolve(LOG_SETTINGS, disabled_rules=settings.disabled_rules)
        super().__init__(
            min_insync_replicas=MIN_ISR, settings=settings, log_config=log_config, log_dirs=DIRECTORIES, log_settings=log_settings
        )
        self.slow_replies = True

    @property
    def instant(self) -> Instant:
        return Instant(self.now_ms, self.now_ms)

    def running(self) -> list[Broker]:
        return [broker for node_id, broker in self.brokers.items() if node_id not in self.down]

    def start(self, node: Node) -> None:
        super().start(node)
        node.outputs = []
        self.brokers[node.node_id] = Broker(self, node)

    def publish(self) -> None:
        self._update_electable()
        super().publish()

    def _update_electable(self) -> None:
        for key, registration in self.image.topics.partitions():
            electable: frozenset[NodeId] = frozenset((*registration.isr, *registration.elr))
            if not electable:
                self.histories[key].lose_electable(registration.leader_epoch + 1)
            self.histories[key].electable = electable

    def process_pending(self, node: Node) -> None:
        broker = self.brokers[node.node_id]
        super().process_pending(node)
        while broker.route_outputs():
            super().process_pending(node)
        broker.observe()
        broker.just_completed.clear()

    def tick(self, duration_ms: int) -> None:
        super().tick(duration_ms)
        for broker in self.running():
            broker.tick()

    def serve_follower(self, leader: Node, request: FetchRequestData, done: FetchDone) -> None:
        broker = self.brokers[leader.node_id]

        def check(reply: FetchReply) -> None:
            for result in reply.results:
                if not result.error_code:
                    history = self.histories[PartitionKey(result.topic_id, result.partition)]  # type: ignore[arg-type]
                    history.require_committed(history.entry(leader.node_id, result.high_watermark - 1), "a follower gets a high watermark")
                    for entry in entries_in(*result.records):
                        assert entry == history.entry(leader.node_id, entry.offset), f"a follower gets {entry}, which its leader lacks"
                    self.successes[Waiter.FOLLOWER_FETCH] += fetch.kind is not None
            done(reply)

        fetch = broker.request(check)
        leader.manager.fetch(request, version=18, now_ms=self.now_ms, done=fetch)
        if not fetch.has_response:
            hosted = leader.manager.hosted
            fetch.waits(Waiter.FOLLOWER_FETCH, *(key for key in hosted if any(each.context.done is fetch for each in hosted[key].fetches)))
        self.process_pending(leader)
