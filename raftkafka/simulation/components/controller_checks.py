"""Checks one decision of the controller, by comparing the metadata images before and after it.

It applies the cluster's metadata invariants to every entry, and adds what needs the request that caused the entry.

Sources: KIP-497 (ISR changes), KIP-841 and KIP-903 (eligible members), KIP-966 (ELR), KIP-455 (reassignments), KIP-858 (directories).
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.scheduler import run_to_completion
from raftkafka.broker.quorum.metadata_replay import load_snapshot, write_snapshot
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.control_messages import AlterPartition, AssignReplicas, RegisterBroker
from raftkafka.metadata.image import MetadataDelta, MetadataImage, PartitionRegistration
from raftkafka.metadata.topics import RECOVERING
from raftkafka.protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from raftkafka.simulation.components.walk import require, require_equal
from raftkafka.simulation.invariants import balance, directories, metadata
from raftkafka.simulation.invariants.metadata import text_of

UNCLEAN_ELECTION = 1
IMAGE_PARTS = ("offset", "brokers", "topics", "configs", "features", "next_producer_id", "quotas", "acls", "scram")


def check_decision(before: MetadataImage, after: MetadataImage, request: object) -> None:
    """Checks the entry that leads from one image to the next. `request` is its cause, or None if the controller acted on its own."""
    for node_id, broker in after.brokers.items():
        if node_id in before.brokers and before.brokers[node_id] is not broker:
            metadata.broker_epochs_monotonic(node_id, before.brokers[node_id], broker)
    for resource_type, name in after.configs.by_resource:
        require(
            resource_type != ResourceType.TOPIC or name in after.topics.by_name, "topic-configs", f"the deleted topic {name} has configs"
        )
    untrusted = _untrusted_brokers(before, request)
    affects_all = after.brokers is not before.brokers or after.configs is not before.configs
    for topic in after.topics.by_id.values():
        if not affects_all and before.topics.by_id.get(topic.topic_id) is topic:
            continue
        min_isrs = _min_isr(before, topic.name), _min_isr(after, topic.name)
        for index, partition in topic.partitions.items():
            key = PartitionKey(topic.topic_id, index)
            old, name = before.partition(key), f"{topic.name}-{index}"
            if old is not partition or affects_all:
                _check_state(name, partition, after, min(min_isrs[1], len(partition.replicas)), untrusted)
            if old is not None and old is not partition:
                may_be_unclean = _config(after, topic.name, UNCLEAN_LEADER_ELECTION) == "true" or _is_unclean_election(request)
                _check_change(name, old, partition, after, min(*min_isrs, len(partition.replicas)), untrusted)
                _check_directories(name, old, partition, request)
                # With unclean elections, a cancelled reassignment may remove the last complete replica, as in Apache Kafka.
                if not (may_be_unclean and isinstance(request, AlterPartitionReassignmentsRequest)):
                    metadata.removal_keeps_min_isr(name, old, partition, min(min_isrs))
                _check_new_members(name, old, partition, _proposed_members(before, key, request), may_be_unclean=may_be_unclean)


def check_delta(before: MetadataImage, after: MetadataImage, delta: MetadataDelta) -> None:
    """Checks that a delta names everything that has changed, because brokers look at nothing else."""
    for key, partition in after.topics.partitions():
        if key not in delta.changed_partitions and before.partition(key) != partition:
            require(False, "metadata-delta", f"partition {key.partition} of {after.topics.by_id[key.topic_id].name} is not in the delta")
    removed = {topic_id for topic_id in before.topics.by_id if topic_id not in after.topics.by_id}
    require(removed == set(delta.removed_topics), "metadata-delta", "the delta does not list exactly the deleted topics")
    for node_id in {**before.brokers, **after.brokers}:
        is_same = before.brokers.get(node_id) == after.brokers.get(node_id)
        require(is_same or node_id in delta.changed_brokers, "metadata-delta", f"broker {node_id} is not in the delta")
    for resource in {**before.configs.by_resource, **after.configs.by_resource}:
        is_same = before.configs.get(*resource) == after.configs.get(*resource)
        is_gone = resource[0] == ResourceType.TOPIC and resource[1] not in after.topics.by_name
        require(
            is_same or is_gone or resource in delta.changed_configs, "metadata-delta", f"the configs of {resource} are not in the delta"
        )
    require(delta.quotas_changed or before.quotas == after.quotas, "metadata-delta", "the changed quotas are not in the delta")


def through_snapshot(image: MetadataImage) -> MetadataImage:
    """Returns the image that a node loads from a snapshot of this one, and checks that the two are equal."""
    loaded = run_to_completion(load_snapshot(run_to_completion(write_snapshot(image))))
    require_same_image(loaded, image, "metadata-snapshot", "after a snapshot")
    return loaded


def require_same_image(actual: MetadataImage, expected: MetadataImage, check: str, subject: str) -> None:
    if actual is not expected:
        require_equal(dict(actual.topics.partitions()), dict(expected.topics.partitions()), check, f"{subject}, the partition")
        for part in IMAGE_PARTS:
            require_equal(getattr(actual, part), getattr(expected, part), check, f"{subject}, {part}")


def is_available(image: MetadataImage, partition: PartitionRegistration, node_id: NodeId) -> bool:
    """Returns whether a replica's broker is unfenced and not shutting down, and its log directory is online."""
    broker = image.brokers.get(node_id)
    return (
        broker is not None and not broker.fenced and not broker.in_controlled_shutdown and broker.has_online(partition.directory(node_id))
    )


def _check_state(name: str, partition: PartitionRegistration, image: MetadataImage, min_isr: int, untrusted: Mapping[NodeId, bool]) -> None:
    metadata.isr_and_elr_well_formed(name, partition, image.brokers, min_isr)
    metadata.reassignment_well_formed(name, partition)
    directories.no_leader_in_failed_directory(name, partition, image.brokers)
    eligible = (*partition.isr, *partition.elr)
    if partition.leader == NO_NODE and any(is_available(image, partition, member) for member in eligible):
        _fail("election", name, "has no leader, although an eligible replica is available", partition)
    if not all(is_available(image, partition, member) for member in partition.isr):
        _fail("isr", name, "has an ISR member that is not available", partition)
    if any(untrusted.get(member) for member in eligible):
        _fail("unclean-shutdown", name, "trusts a broker that may have lost records", partition)
    is_caught_up = set(partition.staying_replicas) <= set(partition.isr) and len(partition.isr) > 1
    if (partition.adding_replicas or partition.removing_replicas) and is_caught_up:
        _fail("reassignment", name, "is still being reassigned, although all target replicas are in the ISR", partition)


def _check_change(
    name: str, old: PartitionRegistration, new: PartitionRegistration, image: MetadataImage, min_isr: int, untrusted: Mapping[NodeId, bool]
) -> None:
    metadata.partition_epochs_monotonic(name, old, new)
    balance.leaders_move_inside_the_isr(name, old, new)
    balance.live_leader_is_replaced(name, old, new, image.brokers)
    metadata.elr_keeps_min_isr(name, old, new, min_isr, untrusted)
    if not set(old.replicas) <= set(new.replicas) and new.leader_epoch == old.leader_epoch:
        _fail("leader-epoch", name, "has lost a replica without a new leader epoch", new, old)
    if (old.isr, old.leader, old.replicas) != (new.isr, new.leader, new.replicas) and new.partition_epoch == old.partition_epoch:
        _fail("partition-epoch", name, "has changed without a new partition epoch", new, old)


def _check_directories(name: str, old: PartitionRegistration, new: PartitionRegistration, request: object) -> None:
    """Checks that a change of the replica list moves no replica to another log directory, unless that replica has reported one."""
    reporter = request.node_id if isinstance(request, AssignReplicas) else None
    staying = [each for each in old.replicas if each in new.replicas and each != reporter]
    if old.replicas != new.replicas and any(old.directory(each) != new.directory(each) for each in staying):
        _fail("directories", name, "has a replica whose log directory has changed with the replica list", new, old)


def _check_new_members(
    name: str, old: PartitionRegistration, new: PartitionRegistration, proposed: set[NodeId], *, may_be_unclean: bool
) -> None:
    """Checks that every member of the ISR and the ELR has all committed records, unless the election was allowed to be unclean."""
    complete = {*old.isr, *old.elr, *proposed}
    if new.leader not in (NO_NODE, *complete):
        was_last_known = new.leader in (*old.last_known_elr, old.leader) or not complete & set(new.replicas) or not old.isr
        if new.leader_recovery_state != RECOVERING or new.isr != (new.leader,) or new.elr or not (may_be_unclean or was_last_known):
            _fail("unclean-election", name, "has a leader that may lack committed records", new, old)
    elif not {*new.isr, *new.elr} <= complete or not set(new.isr) <= {*old.isr, *proposed, new.leader}:
        _fail("isr", name, "trusts a replica that no current leader has proposed", new, old)


def _proposed_members(image: MetadataImage, key: PartitionKey, request: object) -> set[NodeId]:
    """Returns the ISR that the request proposes for a partition, and requires that the controller was allowed to accept it."""
    partition = image.partition(key)
    if not isinstance(request, AlterPartition) or partition is None:
        return set()
    (item,) = (item for item in request.partitions if (item.topic_id, item.partition) == key)
    epochs = {node_id: broker.broker_epoch for node_id, broker in image.brokers.items()}
    actual = (request.node_id, request.broker_epoch, item.leader_epoch, item.partition_epoch, [each.broker_epoch for each in item.new_isr])
    expected = (
        partition.leader,
        epochs.get(partition.leader),
        partition.leader_epoch,
        partition.partition_epoch,
        [epochs.get(each.node_id) for each in item.new_isr],
    )
    require_equal(actual, expected, "stale-proposal", "an accepted (sender, broker epoch, leader epoch, partition epoch, member epochs)")
    return {member.node_id for member in item.new_isr}


def _untrusted_brokers(before: MetadataImage, request: object) -> dict[NodeId, bool]:
    """Returns for each broker whether the request shows that it may have lost records."""
    untrusted = dict.fromkeys(before.brokers, False)
    if isinstance(request, RegisterBroker) and request.node_id in before.brokers:
        untrusted[request.node_id] = request.previous_broker_epoch != before.brokers[request.node_id].broker_epoch
    elif isinstance(request, UnregisterBrokerRequest):
        untrusted[NodeId(request.broker_id)] = True
    return untrusted


def _is_unclean_election(request: object) -> bool:
    return isinstance(request, ElectLeadersRequest) and request.election_type == UNCLEAN_ELECTION


def _min_isr(image: MetadataImage, topic: str) -> int:
    return int(_config(image, topic, MIN_INSYNC_REPLICAS) or 1)


def _config(image: MetadataImage, topic: str, name: str) -> str | None:
    return image.configs.get(ResourceType.TOPIC, topic).get(name) or image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT).get(name)


def _fail(check: str, name: str, text: str, partition: PartitionRegistration, old: PartitionRegistration | None = None) -> None:
    require(False, check, f"{name} {text}: {text_of(partition)}" + ("" if old is None else f"\nBefore: {text_of(old)}"))
