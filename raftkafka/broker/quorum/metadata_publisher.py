"""Applies committed metadata entries to the metadata image, and publishes each new image to the other components.

Invariants
- The image holds exactly the committed entries, each applied once and in order. A long replay runs as a task in the cooperative scheduler,
  and the previous image stays current until it finishes.
- The controller on this node becomes active when the image reaches the first entry of its own epoch. The image then holds everything that
  earlier controllers committed (Raft, section 8).
- The replica manager and the coordinators get their first image when it holds this broker's registration and all logs are open. Everything
  in that image is presented as a change.
- When very many partitions change at once, their replicas become leaders or followers in steps. Each step uses the newest image.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.broker.components import Components
from raftkafka.broker.config.dynamic import DynamicSettings
from raftkafka.broker.coordinators.transaction_bridge import TransactionBridge
from raftkafka.broker.quorum.metadata_replay import load_snapshot, replay_entries, write_snapshot
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.image import MetadataDelta, MetadataImage
from raftkafka.raft import effects
from raftkafka.raft.messages import Entry
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

MAX_INLINE_REPLAY_BYTES = 8_000
"""The largest amount of metadata that is replayed in a single step, about 200 records."""

MAX_ROLES_AT_ONCE, ROLES_PER_STEP, US_PER_ROLE = 100, 12, 60
"""The number of changed partitions above which roles are applied in steps, the partitions per step, and the cost of one in microseconds."""

MAX_ENTRIES_BETWEEN_SNAPSHOTS = 5_000
"""The Raft node keeps the entries after its snapshot in memory, where a small entry takes several times its size."""

MetadataEffect = effects.Committed | effects.SnapshotLoaded | effects.LeadershipGained | effects.LeadershipLost


class MetadataPublisher:
    """Collects the effects of the Raft node (`take`) and applies them (`process_pending`)."""

    def __init__(self, components: Components, transactions: TransactionBridge) -> None:
        self._transactions = transactions
        self.serving = False
        """Whether the broker may serve clients. It becomes true when the image first shows this broker as registered and unfenced."""
        self._components = components
        self._settings = DynamicSettings(components)
        self._entries: list[Entry] = []
        self._snapshot: bytes | None = None
        """A snapshot that replaces the whole image. The collected entries follow it."""
        self._replaying: CooperativeTask | None = None
        self._replayed: tuple[MetadataImage, MetadataDelta | None] | None = None
        self._writing: CooperativeTask | None = None
        self._gained: effects.LeadershipGained | None = None
        self._active = False
        self._publishing = False
        self._role_tasks: dict[CooperativeTask, None] = {}
        """The running tasks that apply leader and follower roles."""
        self._applied_late: dict[PartitionKey, None] = {}
        """Partitions that changed while logs were still being created. Their directories are known only afterwards."""
        self._bytes_since_snapshot = 0
        self._entries_since_snapshot = 0
        self._snapshot_ms: int | None = None
        """The time of the last snapshot, or else the time at which the first entry was applied."""

    def take(self, effect: MetadataEffect, now_ms: int) -> None:
        """Stores an effect for `process_pending`. A snapshot cancels a running replay at once, and a lost leadership takes
        effect at once.
        """
        match effect:
            case effects.Committed():
                self._entries.extend(effect.entries)
                self._components.counts.commits.committed(effect.entries[-1].offset, now_ms, leads=self._gained is not None)
            case effects.SnapshotLoaded():
                self._entries.clear()
                self._snapshot = effect.data
                self._replayed = None
                for work in (self._replaying, self._writing):
                    if work is not None:
                        self._components.scheduler.cancel(work)
                self._replaying = self._writing = None
            case effects.LeadershipGained():
                self._gained = effect
            case effects.LeadershipLost():
                self._gained = None
                self._active = False
                self._components.counts.commits.deposed()
                if self._components.controller is not None:
                    self._components.controller.lost_leadership(now_ms)

    def process_pending(self, now_ms: int) -> bool:
        """Applies the collected effects. Returns whether anything changed, such as the image or the controller's state."""
        moved = False
        if self._replaying is None and self._replayed is None and (self._snapshot is not None or self._entries):
            self._replay()
        if self._replayed is not None:
            (image, delta), self._replayed = self._replayed, None
            self._publish(image, delta, now_ms)
            if delta is not None:
                self._maybe_snapshot(now_ms)
            moved = True
        gained = self._gained
        if gained is not None and not self._active and self._may_control(gained.start_offset):
            self._active = True
            assert self._components.controller is not None
            image, predecessor = self._components.services.image, self._predecessor(gained, now_ms)
            self._components.controller.gained_leadership(gained.epoch, image, now_ms, predecessor, may_be_outdated=gained.may_lack_entries)
            if gained.predecessor is not None and gained.predecessor_is_unreachable:
                self._components.controller.predecessor_unreachable(gained.predecessor.node_id, now_ms)
            moved = True
        if not self._publishing and self._holds_own_registration() and self._components.logs.ready:
            self._publishing = True
            image = self._components.services.image
            self._publish_to_broker(image, full_delta_without_partitions(image), now_ms)
            self._apply_roles(key for key, _ in image.topics.partitions())
            moved = True
        if self._publishing and not self.serving:
            broker = self._components.services.image.brokers.get(self._components.services.config.node_id)
            self.serving = broker is not None and not broker.fenced
            if self.serving:
                self._components.logs.verification.reported()
        metadata = self._components.services.metadata
        if self._publishing and not metadata.has_assumed_roles and self._has_applied_all:
            metadata.has_assumed_roles = True
            moved = True
        if metadata.applied_offset != metadata.image.offset and self._has_applied_all:
            metadata.applied_offset = metadata.image.offset
            self._check_directories(self._applied_late)
            self._applied_late = {}
            moved = True
        return moved

    def _predecessor(self, gained: effects.LeadershipGained, now_ms: int) -> tuple[NodeId, int] | None:
        """Returns the previous controller and the time at which it fell silent. This node's own stalls do not count as silence."""
        if gained.predecessor is None:
            return None
        node_id, heard_ms = gained.predecessor
        return node_id, min(now_ms, heard_ms + self._components.stalls.total_ms(heard_ms))

    def _replay(self) -> None:
        """Replays the collected snapshot or entries: at once if they are small, and otherwise as a task."""
        work: CooperativeTask
        if self._snapshot is not None:
            size_bytes = len(self._snapshot)
            work = self._replay_snapshot(self._snapshot)
            self._snapshot = None
        else:
            entries, self._entries = self._entries, []
            size_bytes = sum(len(entry.data) for entry in entries)
            self._bytes_since_snapshot += size_bytes
            self._entries_since_snapshot += len(entries)
            work = self._replay_entries(entries)
        if size_bytes <= MAX_INLINE_REPLAY_BYTES:
            for _ in work:
                pass
        else:
            self._replaying = self._components.scheduler.add(work)

    def _replay_snapshot(self, data: bytes) -> CooperativeTask:
        image = yield from load_snapshot(data)
        self._replayed, self._replaying = (image, None), None

    def _replay_entries(self, entries: Sequence[Entry]) -> CooperativeTask:
        image, delta = yield from replay_entries(self._components.services.image, entries)
        self._replayed, self._replaying = (image, delta), None

    def _publish(self, image: MetadataImage, delta: MetadataDelta | None, now_ms: int) -> None:
        """Makes `image` the current image. `delta` is None if the image comes from a snapshot, in which case anything may have changed."""
        before = self._components.services.image
        self._components.services.metadata.image = image
        self._components.services.suspects.image_changed(image)
        if self._active and self._components.controller is not None:
            self._components.controller.committed(image, image.offset, now_ms)
        if self._publishing:
            delta = delta or snapshot_delta(before, image)
            self._components.replica_counts.metadata_changes(before, image, delta)
            if len(delta.changed_partitions) > MAX_ROLES_AT_ONCE:
                hosted = [key for key in delta.changed_partitions if self._components.replicas.partition(key) is not None]
                others = {key: None for key in delta.changed_partitions if self._components.replicas.partition(key) is None}
                delta = attrs.evolve(delta, changed_partitions=others)
                self._apply_roles(hosted)
            self._publish_to_broker(image, delta, now_ms)

    @property
    def _has_applied_all(self) -> bool:
        return not self._role_tasks and self._components.replicas.has_applied_all

    def _apply_roles(self, keys: Iterable[PartitionKey]) -> None:
        """Starts a task that gives these replicas the roles that they have in the newest image."""

        def work() -> CooperativeTask:
            for some in batched(keys, ROLES_PER_STEP):
                image, now_ms = self._components.services.image, self._components.scheduler.now_ms
                self._components.replicas.apply_metadata(image, attrs.evolve(EMPTY_DELTA, changed_partitions=dict.fromkeys(some)), now_ms)
                self._check_directories(dict.fromkeys(some))
                yield US_PER_ROLE * len(some)
            del self._role_tasks[added]

        added = self._components.scheduler.add(work())
        self._role_tasks[added] = None

    def _publish_to_broker(self, image: MetadataImage, delta: MetadataDelta, now_ms: int) -> None:
        components = self._components
        for log, name in (
            (components.group_log, OFFSETS_TOPIC),
            (components.transaction_log, TRANSACTIONS_TOPIC),
            (components.services.share.log, SHARE_STATE_TOPIC),
        ):
            topic = image.topics.by_name.get(name)
            log.topic_id = topic.topic_id if topic is not None else None
        components.replicas.apply_metadata(image, delta, now_ms)
        self._check_directories(delta.changed_partitions)
        if not components.replicas.has_applied_all:
            self._applied_late.update(delta.changed_partitions)
        self._settings.apply(image, delta)
        self._transactions.metadata_changed(delta)
        if delta.removed_topics:
            removed = {topic.name: topic.topic_id for topic in delta.removed_topics.values()}
            components.groups.topics_deleted(removed, now_ms=now_ms, wall_ms=now_ms + components.group_log.wall_offset_ms)
            components.services.share.topics_deleted(removed.values())
            components.log_reporter.topics_deleted(delta.removed_topics)

    def _check_directories(self, keys: Mapping[PartitionKey, None]) -> None:
        if self._components.directories is not None and keys:
            self._components.directories.metadata_changed(keys)
            self._components.log_reporter.metadata_changed(self._components.services.image, keys)

    def _may_control(self, start_offset: int) -> bool:
        services = self._components.services
        unsafe_use_outdated_image = Rule.CATCH_UP_BEFORE_ACTIVATION in services.config.disabled_rules
        return services.image.offset >= start_offset or unsafe_use_outdated_image

    def _holds_own_registration(self) -> bool:
        lifecycle = self._components.lifecycle
        return lifecycle is not None and 0 <= lifecycle.broker_epoch <= self._components.services.image.offset

    def _maybe_snapshot(self, now_ms: int) -> None:
        """Starts a snapshot if enough bytes, entries or time have accumulated. It runs only after new entries, so an idle log gets no
        snapshots.
        """
        config = self._components.services.config
        if self._snapshot_ms is None:
            self._snapshot_ms = now_ms
        interval_ms = config.metadata_log_max_snapshot_interval_ms
        is_old = interval_ms > 0 and now_ms - self._snapshot_ms >= interval_ms
        is_large = self._bytes_since_snapshot >= config.metadata_log_max_record_bytes_between_snapshots
        is_long = self._entries_since_snapshot >= MAX_ENTRIES_BETWEEN_SNAPSHOTS
        if self._writing is not None or not (is_old or is_large or is_long):
            return
        image = self._components.services.image
        self._bytes_since_snapshot = 0
        self._entries_since_snapshot = 0
        self._snapshot_ms = now_ms
        self._writing = self._components.scheduler.add(self._write_snapshot(image))

    def _write_snapshot(self, image: MetadataImage) -> CooperativeTask:
        data = yield from write_snapshot(image)
        self._writing = None
        self._components.raft.save_snapshot(image.offset + 1, image.epoch, data, self._components.scheduler.now_ms)
        self._components.emit(observed("metadata-snapshot", end_offset=image.offset + 1))


EMPTY_DELTA = MetadataDelta(changed_partitions={}, removed_topics={}, changed_brokers={}, changed_configs={})


def full_delta_without_partitions(image: MetadataImage) -> MetadataDelta:
    """Returns a delta that marks everything in an image as changed, except the partitions, of which there may be very many."""
    return MetadataDelta(
        changed_partitions={},
        removed_topics={},
        changed_brokers=dict.fromkeys(image.brokers),
        changed_configs=dict.fromkeys(image.configs.by_resource),
        quotas_changed=True,
    )


def snapshot_delta(before: MetadataImage, after: MetadataImage) -> MetadataDelta:
    """Returns the delta between two images when the second was loaded from a snapshot."""
    return MetadataDelta(
        changed_partitions={key: None for key, _ in after.topics.partitions()},
        removed_topics={topic_id: topic for topic_id, topic in before.topics.by_id.items() if topic_id not in after.topics.by_id},
        changed_brokers=dict.fromkeys((*before.brokers, *after.brokers)),
        changed_configs=dict.fromkeys((*before.configs.by_resource, *after.configs.by_resource)),
        quotas_changed=True,
    )


def batched(keys: Iterable[PartitionKey], size: int) -> Iterator[list[PartitionKey]]:
    """Yields the keys in lists of up to `size`."""
    rest = iter(keys)
    while some := list(islice(rest, size)):
        yield some
