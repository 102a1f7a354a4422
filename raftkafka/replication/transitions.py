"""Applies metadata to replicas: creates and deletes them, and makes each one a leader or a follower.

Invariants
- A replica ignores metadata whose leader epoch or partition epoch is older than the one it knows (D10).
- A new leader records the start offset of its epoch in the leader epoch cache immediately, even if it never appends (KIP-279).
- A former leader follows the next leader, and so learns the outcome of the appends that producers wait for (see `acknowledgements.py`). A
  replica that a reassignment removes also stays until those requests complete. A deleted partition is removed immediately.
- A partition belongs to a topic *id*. A new topic never inherits the log of a deleted topic with the same name.
- Large changes run in small steps on the cooperative scheduler, because thousands of partitions would otherwise block the node until its
  peers consider it dead. Each step applies the newest metadata, which may be newer than the image that scheduled the step.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterable, Mapping

import attrs

from raftkafka.base.errors import ApiError, DiskError
from raftkafka.base.ids import NO_NODE, PartitionKey, TopicId
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import INLINE_BUDGET_US, CooperativeScheduler
from raftkafka.config.topic import LogConfig
from raftkafka.metadata.configs import ResourceType
from raftkafka.metadata.damage_marks import Mark
from raftkafka.metadata.image import MetadataDelta, MetadataImage, PartitionRegistration
from raftkafka.metadata.topics import TopicImage
from raftkafka.replication.acknowledgements import Acknowledgements
from raftkafka.replication.delete_records import DeleteRecordsService
from raftkafka.replication.fetcher import FetcherPool
from raftkafka.replication.follower import become_follower
from raftkafka.replication.partition import UNKNOWN_OFFSET, Leader, Partition
from raftkafka.replication.ports import Logs
from raftkafka.replication.refetch import begin_refetch
from raftkafka.replication.replicas import Replicas
from raftkafka.replication.values import LeadershipGained, LeadershipLost
from raftkafka.storage.damage.lost_end import accept_end
from raftkafka.storage.lifecycle.retention import retains_records_before
from raftkafka.storage.removal import Reason

SEND_EVERY_US = 500
"""How much work may pass between sending fetches, so that followers start fetching while other replicas are still being created."""
CREATE_US = 300
ASSUME_ROLE_US = 50
REMOVE_US = 100
CONFIGURE_US = 20
CHECK_US = 1
"""The estimated times to create a log, assume a role, remove a replica, reconfigure it, and find that nothing needs to be done."""

TopicConfig = Callable[[MetadataImage, str], LogConfig]


@attrs.define(eq=False, repr=False, kw_only=True)
class Transitions:
    """Applies metadata to the hosted partitions."""

    _replicas: Replicas
    _logs: Logs
    _topic_config: TopicConfig
    _acknowledgements: Acknowledgements
    _deletions: DeleteRecordsService
    _fetchers: FetcherPool
    _scheduler: CooperativeScheduler
    _lag_max_ms: int

    wall_clock_offset_ms: int = 0
    """The wall clock time minus `now_ms`, as of the latest tick."""
    _pending: deque[Generator[int, None, None]] = attrs.field(factory=deque)
    """The metadata changes that are not yet applied, oldest first."""
    _running: bool = False
    _spent_us: int = 0
    _suppressed_events: dict[str, int] = attrs.field(factory=dict)
    _now_ms: int = 0

    @property
    def unfinished(self) -> bool:
        """Whether some replicas do not yet reflect the newest metadata."""
        return bool(self._pending)

    def apply(self, image: MetadataImage, delta: MetadataDelta, now_ms: int) -> None:
        """Applies the image to every changed partition. A small change is applied immediately, and a large one in steps."""
        replicas = self._replicas
        before, replicas.image = replicas.image, image
        self._now_ms = now_ms
        own = image.brokers.get(replicas.node_id)
        is_first = replicas.broker_epoch < 0
        if is_first and own is not None:
            replicas.broker_epoch = own.broker_epoch
            self._logs.registered(own.broker_epoch)
            self._pending.append(self._set_strays_aside())
        if delta.removed_topics:
            self._pending.append(self._remove_topics(delta.removed_topics))
        if delta.changed_partitions:
            self._pending.append(self._change(delta.changed_partitions, None if is_first else before))
        for resource_type, name in delta.changed_configs:
            self._pending.append(self._configure(resource_type, name))
            replicas.throttle.configure(image.configs, resource_type, name, now_ms)
        if self._pending and not self._running:
            self._running = True
            self._scheduler.begin(self._apply_pending())

    def _apply_pending(self) -> Generator[int, None, None]:
        """Applies all pending changes in order."""
        unsent_us = 0
        self._spent_us = 0
        while self._pending:
            for step_us in self._pending[0]:
                unsent_us += step_us
                self._spent_us += step_us
                if unsent_us >= SEND_EVERY_US:
                    unsent_us = 0
                    self._fetchers.send_all(self._now_ms)
                yield step_us
                self._now_ms = max(self._now_ms, self._scheduler.now_ms)
            self._pending.popleft()
        self._running = False
        self._fetchers.send_all(self._now_ms)
        if self._suppressed_events:
            self._replicas.outputs.append(observed("partition-events-suppressed", **self._suppressed_events))
            self._suppressed_events = {}

    def _log_event(self, kind: str, partition: Partition, **fields: object) -> None:
        """Logs one event per partition while the change is small. In a large change, the remaining events are only counted."""
        if self._spent_us < INLINE_BUDGET_US:
            self._replicas.outputs.append(observed(kind, partition=str(partition), **fields))
        else:
            name = kind.replace("-", "_")
            self._suppressed_events[name] = self._suppressed_events.get(name, 0) + 1

    def _change(self, keys: Iterable[PartitionKey], before: MetadataImage | None) -> Generator[int, None, None]:
        """Updates these replicas to the newest metadata image.

        `before` is the previous image, which shows whether a replica is new to this broker. It is None if that is unknown.
        """
        replicas = self._replicas
        for key in keys:
            old = None if before is None else before.partition(key)
            is_new = before is not None and (old is None or replicas.node_id not in old.replicas)
            if not is_new and self._logs.get(key) is None:
                yield from self._adopt(key)
            registration = replicas.image.partition(key)
            partition = replicas.by_key.get(key)
            if registration is None or replicas.node_id not in registration.replicas:
                if partition is not None and registration is not None and partition.has_pending_acks:
                    self._leave(partition, registration, self._now_ms)
                elif partition is not None:
                    self._remove(key, self._now_ms, Reason.TOPIC_DELETION if registration is None else Reason.REASSIGNMENT)
                yield CHECK_US if partition is None else REMOVE_US
                continue
            cost_us = ASSUME_ROLE_US
            if partition is None:
                if self._logs.get(key) is None:
                    cost_us += CREATE_US
                partition = self._host(key, replicas.image, registration, self._now_ms, is_new=is_new)
            if partition is not None:
                self._update(partition, registration, self._now_ms)
            yield cost_us

    def _adopt(self, key: PartitionKey) -> Generator[int, None, None]:
        """Looks for the missing log of a replica among the directories that have lost their topic id."""
        image = self._replicas.image
        registration = image.partition(key)
        if registration is not None and self._replicas.node_id in registration.replicas:
            yield from self._logs.adopting(key, image.topics.by_id[key.topic_id].name)

    def _remove_topics(self, topics: Mapping[TopicId, TopicImage]) -> Generator[int, None, None]:
        for topic_id, topic in topics.items():
            for index in topic.partitions:
                key = PartitionKey(topic_id, index)
                is_hosted = key in self._replicas.by_key
                self._remove(key, self._now_ms, Reason.TOPIC_DELETION)
                yield REMOVE_US if is_hosted else CHECK_US

    def _set_strays_aside(self) -> Generator[int, None, None]:
        """Sets aside the logs that the metadata does not assign to this broker. Their files are kept, because no deletion was requested."""
        for log in list(self._logs):
            yield CHECK_US
            image = self._replicas.image
            registration = image.partition(log.key)
            if registration is None:
                why = "the partition is not in the cluster metadata"
            elif self._replicas.node_id not in registration.replicas:
                why = "the cluster metadata does not assign the partition to this broker"
            elif log.topic != image.topics.by_id[log.topic_id].name:
                why = "the directory is not named after its topic, so it may be a backup of another partition"
                self._logs.mark_missing(log.key)
            else:
                continue
            self._logs.set_aside(log.key, self._now_ms, why=why)
            yield REMOVE_US

    def _host(
        self, key: PartitionKey, image: MetadataImage, registration: PartitionRegistration, now_ms: int, *, is_new: bool
    ) -> Partition | None:
        """Opens or creates the log, and returns the new replica. Logs an event and returns None if that fails.

        If the replica is not new to this broker, its log may be in a failed log directory.
        """
        replicas = self._replicas
        topic = image.topics.by_id[key.topic_id].name
        config = self._topic_config(image, topic)
        log = self._logs.get(key)
        high_watermark = 0
        directory_id = registration.directory(replicas.node_id)
        self._logs.check_assignment(key, directory_id)
        try:
            if log is None:
                is_added = replicas.node_id in registration.adding_replicas
                log = self._logs.create(key, topic, config, now_ms, directory_id=directory_id, is_new=is_new, is_added=is_added)
            else:
                log.configure(config)
                high_watermark = self._logs.checkpointed_high_watermark(key)
        except (ApiError, DiskError) as error:
            replicas.outputs.append(observed("log-not-created", partition=f"{topic}-{key.partition}", error=str(error)))
            return None
        partition = Partition(key, topic, log, high_watermark=high_watermark, min_insync_replicas=config.min_insync_replicas)
        replicas.by_key[key] = partition
        log.on_flushed = replicas.log_flushed
        partition.request_flush_if_needed()
        return partition

    def _update(self, partition: Partition, registration: PartitionRegistration, now_ms: int) -> None:
        if registration.partition_epoch < partition.partition_epoch or registration.leader_epoch < partition.leader_epoch:
            return  # The controller's response to an ISR proposal was newer than this metadata.
        new_epoch = registration.leader_epoch > partition.leader_epoch or partition.is_leaving
        if partition.refetch is not None and partition.refetch.awaits_consent:
            new_epoch = new_epoch or (self._replicas.node_id, Mark.MAY_SET_ASIDE) in registration.marks
        partition.is_leaving = self._replicas.node_id not in registration.replicas
        has_missed_epoch = registration.leader_epoch > partition.leader_epoch + 1
        if has_missed_epoch or registration.leader != partition.leader_id:  # Even the same leader may have followed another meanwhile.
            partition.leader_deleted_end_offset = UNKNOWN_OFFSET
        if registration.leader_epoch > partition.leader_epoch:
            partition.epoch_began_ms = now_ms
        partition.leader_epoch = registration.leader_epoch
        self._accept_losses(partition, registration)
        if registration.elr:  # It may follow from a higher minimum, under which the high watermark must stop before `_configure` runs.
            config = self._topic_config(self._replicas.image, partition.topic)
            partition.min_insync_replicas = max(partition.min_insync_replicas, config.min_insync_replicas)
        if registration.leader == self._replicas.node_id:
            self._lead(partition, registration, now_ms)
        else:
            self._follow(partition, registration, new_epoch=new_epoch)
        partition.partition_epoch = registration.partition_epoch
        partition.state_changed = True
        if partition.leader is not None:
            self._deletions.low_watermark_moved(partition.leader)
        self._replicas.traffic.reassigned(partition, registration.adding_replicas)
        self._replicas.mark_dirty(partition)

    def _accept_losses(self, partition: Partition, registration: PartitionRegistration) -> None:
        """Makes a leader give up its lost end, and also its holes once an operator has consented."""
        log, node_id = partition.log, self._replicas.node_id
        if log.offline_reason is not None or registration.leader != node_id:
            return
        try:
            if log.damage.expected_end_offset:
                accept_end(log, leader_epoch=registration.leader_epoch)
            has_consent = (node_id, Mark.LOSS_ACCEPTED) in registration.marks
            if has_consent and log.damage.is_damaged and not log.damage.needs_examination:
                offsets = ",".join(map(str, log.damage.unaccepted_holes))
                log.damage.accept_loss()
                self._replicas.outputs.append(observed("records-lost", topic=log.topic, partition=log.partition, offsets=offsets))
        except (ApiError, DiskError) as error:
            log.failed(error)
            self._replicas.outputs.append(observed("partition-offline", partition=str(partition), error=str(error)))

    def damage_changed(self, partition: Partition, now_ms: int) -> None:
        """Does what the metadata asks of a damaged replica, but what had to wait for an examination of its log."""
        node_id = self._replicas.node_id
        registration = self._replicas.image.partition(partition.key)
        if registration is None or registration.leader_epoch != partition.leader_epoch:
            return
        self._accept_losses(partition, registration)
        if partition.refetch is None and registration.must_refetch(node_id) and partition.log.damage.is_damaged:
            self._follow(partition, registration, new_epoch=True)
            self._fetchers.send_all(now_ms)

    def _lead(self, partition: Partition, registration: PartitionRegistration, now_ms: int) -> None:
        leader = partition.leader
        if leader is not None and leader.epoch == registration.leader_epoch:
            if registration.partition_epoch > partition.partition_epoch:
                leader.update(registration, now_ms)
            return
        self._fetchers.unassign(partition.key)
        partition.refetch = None
        log = partition.log
        log.damage.confirm()
        if not self._replicas.unsafe_skips(Rule.RECORD_EPOCH_AT_ELECTION):
            log.epochs.assign(registration.leader_epoch, log.log_end_offset)
        partition.leader_id = self._replicas.node_id
        partition.leader = Leader(partition, registration, self._replicas, lag_max_ms=self._lag_max_ms, now_ms=now_ms)
        if leader is None:
            self._replicas.traffic.leadership_gained(partition, now_ms)
        self._replicas.outputs.append(LeadershipGained(partition.key, partition.topic, registration.leader_epoch))
        self._log_event(
            "became-leader",
            partition,
            leader_epoch=registration.leader_epoch,
            start_offset=log.log_end_offset,
            high_watermark=partition.high_watermark,
            isr=list(registration.isr),
        )

    def _follow(self, partition: Partition, registration: PartitionRegistration, *, new_epoch: bool) -> None:
        if not new_epoch and partition.leader_id == registration.leader and partition.leader is None:
            return
        self._resign(partition)
        partition.leader_id = registration.leader
        # A fetch would tell the leader that a corrupt log has the records. A log with a later epoch waits until the controller has raised
        # the partition's, because the leader would make it start again.
        if registration.leader == NO_NODE or partition.log.is_corrupt or registration.lags_behind_log(partition.log.latest_epoch()):
            self._fetchers.unassign(partition.key)
            return
        try:
            become_follower(self._replicas, partition)
        except ApiError as error:
            self._replicas.outputs.append(observed("partition-offline", partition=str(partition), error=str(error)))
            return
        partition.refetch = None if partition.is_leaving else begin_refetch(self._replicas.node_id, partition.log, registration)
        self._fetchers.assign(partition, registration.leader)
        self._log_event(
            "became-follower",
            partition,
            leader=registration.leader,
            leader_epoch=registration.leader_epoch,
            log_end_offset=partition.log.log_end_offset,
        )

    def _resign(self, partition: Partition) -> None:
        if partition.leader is not None:
            partition.leader = None
            self._acknowledgements.leadership_lost(partition)
            self._deletions.leadership_lost(partition)
            self._replicas.outputs.append(LeadershipLost(partition.key, partition.topic))

    def _leave(self, partition: Partition, registration: PartitionRegistration, now_ms: int) -> None:
        """Handles a replica that was removed while producers wait for its appends. It follows the leader until their outcome is known."""
        self._update(partition, registration, now_ms)
        if not partition.has_pending_acks:
            self._remove(partition.key, now_ms, Reason.REASSIGNMENT)

    def finish_leaving(self, partition: Partition, now_ms: int) -> None:
        """Removes a replica that is no longer assigned to this broker, once its last waiting request is complete."""
        self._remove(partition.key, now_ms, Reason.REASSIGNMENT)

    def _remove(self, key: PartitionKey, now_ms: int, reason: Reason) -> None:
        partition = self._stop_hosting(key)
        if partition is None:
            return
        self._log_event("replica-removed", partition)
        why = self._why_log_is_kept(partition, now_ms)
        if why is None:
            self._logs.delete(key, now_ms, reason)
        else:
            self._logs.set_aside(key, now_ms, why=why)

    def _why_log_is_kept(self, partition: Partition, now_ms: int) -> str | None:
        """Returns why a removed replica may have the last copy of some records, or None if its log can be deleted."""
        registration = self._replicas.image.partition(partition.key)
        if registration is None:
            return None
        if registration.damaged and registration.leader in (NO_NODE, *registration.damaged):
            return "the replica was removed, and no intact one leads"
        if partition.log.offline_reason is not None:
            return "the replica was removed while its log was offline, so its records are unknown"
        if partition.log.damage.is_damaged:
            return "the replica was removed before the leader had shown that it has the records"
        if partition.log.damage.has_bytes_that_a_copy_lacks():
            return "the replica was removed, and no other one has the bytes that it cannot read"
        if retains_records_before(partition.log, partition.peer_start_offset, wall_ms=now_ms + self.wall_clock_offset_ms):
            return f"the replica was removed, and another one lacks the records before offset {partition.peer_start_offset}"
        return None

    def _stop_hosting(self, key: PartitionKey) -> Partition | None:
        """Ends the role and the waiting requests of a replica, and returns it. Returns None if it is not hosted."""
        replicas = self._replicas
        partition = replicas.by_key.pop(key, None)
        if partition is None:
            return None
        self._fetchers.unassign(key)
        replicas.traffic.reassigned(partition, ())
        partition.leader_id = NO_NODE
        self._resign(partition)
        self._acknowledgements.reject_from(partition, 0)
        partition.state_changed = True
        replicas.mark_dirty(partition)
        replicas.watched.pop(key, None)
        return partition

    def _configure(self, resource_type: int, name: str) -> Generator[int, None, None]:
        """Applies changed configs to one topic's partitions, or to all partitions if a broker config changed."""
        topics = self._replicas.image.topics
        if resource_type == ResourceType.TOPIC:
            topic = topics.by_name.get(name)
            keys = [PartitionKey(topic.topic_id, index) for index in topic.partitions] if topic is not None else []
        elif resource_type == ResourceType.BROKER:
            keys = list(self._replicas.by_key)
        else:
            return
        for key in keys:
            partition = self._replicas.by_key.get(key)
            if partition is None:
                continue
            config = self._topic_config(self._replicas.image, partition.topic)
            waited_for_disk = not partition.can_ack_whole_log
            partition.log.configure(config)
            if waited_for_disk and partition.can_ack_whole_log:
                self._replicas.flushed[key] = None  # `flush.messages` was relaxed, so requests no longer wait for a flush.
            partition.request_flush_if_needed()
            partition.min_insync_replicas = config.min_insync_replicas
            if partition.leader is not None:
                partition.leader.update_min_isr()
                self._replicas.mark_dirty(partition)
            yield CONFIGURE_US
