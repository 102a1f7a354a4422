"""Computes all partition changes that result from a broker leaving, returning or restarting, for use in one decision.

Invariant: a broker's fencing and the resulting leader changes are one entry in the metadata log, so no node ever sees a fenced leader.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

import attrs

from raftkafka.base.ids import NO_NODE, DirectoryId, NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.election import Election, PartitionTarget, change_partition
from raftkafka.controller.policy import TopicPolicy
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import NO_LEADER_CHANGE, PartitionChangeRecord, Record
from raftkafka.metadata.topics import PartitionRegistration, TopicImage

MAX_LEADER_EVENTS = 50
"""The maximum number of leader changes that are logged individually for one decision."""


def active_brokers(image: MetadataImage) -> frozenset[NodeId]:
    """Returns all brokers that can lead or be in an ISR."""
    return frozenset(node_id for node_id, broker in image.brokers.items() if broker.is_active)


def may_lead(image: MetadataImage, partition: PartitionRegistration, live: frozenset[NodeId]) -> Callable[[NodeId], bool]:
    """Returns a predicate that accepts the live brokers whose log directory for this partition is online (KIP-858)."""
    if not partition.directories:
        return live.__contains__
    return lambda node_id: node_id in live and image.brokers[node_id].has_online(partition.directory(node_id))


class PartitionChanger:
    """Applies the rules of `election.py` to the partitions of one image. It elects only `live` brokers, by default the active ones."""

    def __init__(self, image: MetadataImage, settings: BrokerSettings, *, live: frozenset[NodeId] | None = None) -> None:
        self.policy = TopicPolicy(image, settings)
        self._image = image
        self._settings = settings
        self._live = active_brokers(image) if live is None else live

    def may_lead(self, partition: PartitionRegistration) -> Callable[[NodeId], bool]:
        """Returns a predicate that accepts the brokers which can lead this partition."""
        return may_lead(self._image, partition, self._live)

    def change(
        self, key: PartitionKey, partition: PartitionRegistration, target: PartitionTarget, election: Election | None = None
    ) -> PartitionChangeRecord | None:
        """Calls `change_partition` with the topic's configs. Without an `election`, those decide whether it may be unclean."""
        topic = self._image.topics.by_id[key.topic_id].name
        if election is None:
            election = Election.UNCLEAN if self.policy.unclean_election(topic) else Election.ONLINE
        return change_partition(
            key,
            partition,
            target,
            min_isr=self.policy.min_isr(topic, len(target.replicas or partition.replicas)),
            election=election,
            may_lead=self.may_lead(partition),
            decisions=self._settings.decisions,
            disabled_rules=self._settings.disabled_rules,
        )


def changes_without(
    image: MetadataImage, settings: BrokerSettings, node_id: NodeId, *, unclean: bool, is_copy: bool = False, down: Collection[NodeId] = ()
) -> list[PartitionChangeRecord]:
    """Returns the changes that remove a broker from all ISRs. With `unclean` it may have lost records, so it leaves all ELRs too.

    With `is_copy` it may lack any number of records, so it also loses its priority as the last known leader. The brokers in
    `down` are not elected, although they are not fenced yet.
    """

    def concerns(partition: PartitionRegistration) -> bool:
        is_eligible = (unclean and node_id in partition.elr) or (is_copy and node_id in partition.last_known_elr)
        return node_id in partition.isr or partition.leader == node_id or is_eligible

    def target(partition: PartitionRegistration) -> PartitionTarget:
        isr = tuple(replica for replica in partition.isr if replica != node_id)
        return PartitionTarget(isr=isr, unclean_shutdown=(node_id,) if unclean else (), incomplete=node_id if is_copy else None)

    return _changes(image, settings, concerns, target, live=active_brokers(image) - {node_id, *down})


def changes_without_group(image: MetadataImage, settings: BrokerSettings, leaving: frozenset[NodeId]) -> list[PartitionChangeRecord]:
    """Returns the changes that empty each ISR whose members are all leaving. They all enter the ELR, instead of only the last one."""

    def concerns(partition: PartitionRegistration) -> bool:
        return len(partition.isr) > 1 and leaving.issuperset(partition.isr)

    return _changes(image, settings, concerns, lambda partition: PartitionTarget(isr=()), live=active_brokers(image) - leaving)


def changes_with(image: MetadataImage, settings: BrokerSettings, node_id: NodeId) -> list[PartitionChangeRecord]:
    """Returns the changes that elect a leader for offline partitions, now that this broker is becoming live."""

    def concerns(partition: PartitionRegistration) -> bool:
        return partition.leader == NO_NODE and node_id in partition.replicas

    return _changes(image, settings, concerns, _no_target, live=active_brokers(image) | {node_id})


def changes_in_directories(
    image: MetadataImage, settings: BrokerSettings, node_id: NodeId, failed: Sequence[DirectoryId]
) -> list[PartitionChangeRecord]:
    """Returns the changes that remove the replicas in failed directories from ISRs and leaderships. `image` already has the failure."""

    def concerns(partition: PartitionRegistration) -> bool:
        return node_id in partition.isr and partition.directory(node_id) in failed

    def target(partition: PartitionRegistration) -> PartitionTarget:
        return PartitionTarget(isr=tuple(replica for replica in partition.isr if replica != node_id))

    return _changes(image, settings, concerns, target)


def changes_of_policy(image: MetadataImage, settings: BrokerSettings, topics: Iterable[TopicImage]) -> list[PartitionChangeRecord]:
    """Returns the changes that follow an update of `min.insync.replicas` or `unclean.leader.election.enable`, which `image` already has.

    Offline partitions may get a leader, and ELRs may be cleared. With a lower minimum the high watermark can advance again, so the ELR
    members would no longer have all committed records.
    """

    def concerns(partition: PartitionRegistration) -> bool:
        return partition.leader == NO_NODE or bool(partition.elr)

    return _changes(image, settings, concerns, _no_target, topics=topics)


def _no_target(partition: PartitionRegistration) -> PartitionTarget:
    return PartitionTarget()


def _changes(
    image: MetadataImage,
    settings: BrokerSettings,
    concerns: Callable[[PartitionRegistration], bool],
    target: Callable[[PartitionRegistration], PartitionTarget],
    *,
    live: frozenset[NodeId] | None = None,
    topics: Iterable[TopicImage] | None = None,
) -> list[PartitionChangeRecord]:
    changer = PartitionChanger(image, settings, live=live)
    changes = []
    for topic in image.topics.by_id.values() if topics is None else topics:
        for index, partition in topic.partitions.items():
            if concerns(partition) and (change := changer.change(PartitionKey(topic.topic_id, index), partition, target(partition))):
                changes.append(change)
    return changes


def unsafe_without_epoch_bumps(image: MetadataImage, records: Sequence[Record]) -> list[Record]:
    """Replaces leader changes with full partition records that keep the old leader epoch. Used only when BUMP_LEADER_EPOCH
    is turned off.
    """
    kept: list[Record] = []
    for record in records:
        if isinstance(record, PartitionChangeRecord) and record.leader != NO_LEADER_CHANGE:
            key = PartitionKey(record.topic_id, record.partition)
            old = image.partition(key)
            assert old is not None, "a decision changes a partition that is not there"
            kept.append(attrs.evolve(old.changed_by(record).to_record(key), leader_epoch=old.leader_epoch))
        else:
            kept.append(record)
    return kept


def observe_changes(image: MetadataImage, changes: Sequence[PartitionChangeRecord]) -> Iterator[ObservedEvent]:
    """Yields one event per leader change, up to `MAX_LEADER_EVENTS`, and then one event with the number of remaining changes."""
    elected = [change for change in changes if change.leader != NO_LEADER_CHANGE]
    for change in elected[:MAX_LEADER_EVENTS]:
        topic = image.topics.by_id[change.topic_id]
        old = topic.partitions[change.partition]
        yield observed(
            "leader-elected" if change.leader != NO_NODE else "partition-offline",
            partition=f"{topic.name}-{change.partition}",
            leader=change.leader,
            old_leader=old.leader,
            leader_epoch=old.leader_epoch + 1,
            isr=list(old.isr if change.isr is None else change.isr),
        )
    if len(elected) > MAX_LEADER_EVENTS:
        yield observed("more-leaders-changed", count=len(elected) - MAX_LEADER_EVENTS)
