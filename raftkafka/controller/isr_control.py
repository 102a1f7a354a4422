"""AlterPartition: a partition leader proposes a new ISR, and the controller validates and records it.

The checks run in the same order as in Apache Kafka (KIP-497), because the leader reacts differently to each error code. An epoch that is
*higher* than the controller's means that the controller is stale (NOT_CONTROLLER).

Every proposed member must be live, and the broker epoch from its last fetch must match its registration. Otherwise it may have restarted
with an empty disk since that fetch (KIP-841, KIP-903).
"""

from __future__ import annotations

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.election import PartitionTarget
from raftkafka.controller.leader_changes import PartitionChanger
from raftkafka.metadata.control_messages import AlterPartition, AlterPartitionItem, AlterPartitionReply, AlterPartitionResult, IsrMember
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import NO_LEADER_CHANGE, PartitionChangeRecord
from raftkafka.metadata.topics import RECOVERED, RECOVERING, PartitionRegistration


def decide_alter_partition(image: MetadataImage, request: AlterPartition, settings: BrokerSettings) -> Decision:
    """Decides each partition independently. The caller has already checked the sender's broker epoch.

    Late or repeated copy: A proposal names the topic id, the leader epoch and the partition epoch, so it fails after any change to the
    partition, even if its sender is the leader again. A rejection does not change the partition epoch, and the leader then stops waiting
    for the rejected follower. `request_fence` keeps an earlier copy from adding that follower afterwards.
    """
    changer = PartitionChanger(image, settings)
    results: list[AlterPartitionResult] = []
    changes: list[PartitionChangeRecord] = []
    observations: list[ObservedEvent] = []
    seen: set[PartitionKey] = set()
    for item in request.partitions:
        key = PartitionKey(item.topic_id, item.partition)
        try:
            if key in seen:
                raise ApiError(ErrorCode.INVALID_REQUEST, "the partition is in the request twice")
            seen.add(key)
            result, change = _decide_one(image, request.node_id, item, changer, settings)
        except ApiError as error:
            results.append(AlterPartitionResult(topic_id=item.topic_id, partition=item.partition, error=error.code))
            name = image.topics.by_id[item.topic_id].name if item.topic_id in image.topics.by_id else "?"
            partition = f"{name}-{item.partition}"
            observations.append(observed("alter-partition-rejected", partition=partition, sender=request.node_id, why=str(error)))
            continue
        results.append(result)
        if change is not None:
            changes.append(change)
    observations += _observe_isr_changes(image, changes)
    return Decision(reply=AlterPartitionReply(partitions=tuple(results)), records=changes, observed=observations)


def _decide_one(
    image: MetadataImage, sender: NodeId, item: AlterPartitionItem, changer: PartitionChanger, settings: BrokerSettings
) -> tuple[AlterPartitionResult, PartitionChangeRecord | None]:
    topic = image.topics.by_id.get(item.topic_id)
    if topic is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_ID)
    partition = topic.partitions.get(item.partition)
    if partition is None:
        raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    _reject_newer_epochs(partition, item)
    if not settings.unsafe_skips(Rule.REJECT_STALE_PROPOSALS):
        _reject_stale_proposal(partition, sender, item)
    _validate_isr(image, partition, sender, item, settings.disabled_rules)
    target = PartitionTarget(isr=tuple(member.node_id for member in item.new_isr), leader_recovery_state=item.leader_recovery_state)
    change = changer.change(PartitionKey(item.topic_id, item.partition), partition, target)
    if change is None:
        return _result(item, partition), None
    changed = partition.changed_by(change)
    result = _result(item, changed)
    if change.leader != NO_LEADER_CHANGE:
        # The proposal completed a reassignment, or gave a damaged leader an intact follower. The sender must wait for the new metadata.
        moved = changed.leader != sender
        result = attrs.evolve(result, error=ErrorCode.NEW_LEADER_ELECTED if moved else ErrorCode.FENCED_LEADER_EPOCH)
    return result, change


def _result(item: AlterPartitionItem, partition: PartitionRegistration) -> AlterPartitionResult:
    return AlterPartitionResult(
        topic_id=item.topic_id,
        partition=item.partition,
        leader=partition.leader,
        leader_epoch=partition.leader_epoch,
        isr=partition.isr,
        leader_recovery_state=partition.leader_recovery_state,
        partition_epoch=partition.partition_epoch,
        elr=partition.elr,
    )


def _reject_newer_epochs(partition: PartitionRegistration, item: AlterPartitionItem) -> None:
    if item.leader_epoch > partition.leader_epoch:
        raise ApiError(
            ErrorCode.NOT_CONTROLLER, f"leader epoch {item.leader_epoch} is newer than the controller's {partition.leader_epoch}"
        )
    if item.partition_epoch > partition.partition_epoch:
        raise ApiError(
            ErrorCode.NOT_CONTROLLER,
            f"partition epoch {item.partition_epoch} is newer than the controller's {partition.partition_epoch}",
        )


def _reject_stale_proposal(partition: PartitionRegistration, sender: NodeId, item: AlterPartitionItem) -> None:
    if item.leader_epoch < partition.leader_epoch:
        raise ApiError(
            ErrorCode.FENCED_LEADER_EPOCH, f"leader epoch {item.leader_epoch} is older than the current epoch {partition.leader_epoch}"
        )
    if sender != partition.leader:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"the leader is {partition.leader}")
    if item.partition_epoch < partition.partition_epoch:
        reason = f"partition epoch {item.partition_epoch} is older than the current epoch {partition.partition_epoch}"
        raise ApiError(ErrorCode.INVALID_UPDATE_VERSION, reason)


def _validate_isr(
    image: MetadataImage, partition: PartitionRegistration, sender: NodeId, item: AlterPartitionItem, disabled_rules: Rules
) -> None:
    members = [member.node_id for member in item.new_isr]
    if not set(members) <= set(partition.replicas) or len(set(members)) != len(members):
        raise ApiError(
            ErrorCode.INVALID_REQUEST, f"ISR {members} has duplicates or is not a subset of the replicas {list(partition.replicas)}"
        )
    if sender not in members:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"ISR {members} does not contain the leader {sender}")
    if item.leader_recovery_state == RECOVERING and len(members) > 1:
        raise ApiError(ErrorCode.INVALID_REQUEST, "a leader that is recovering from an unclean election must be the only ISR member")
    if item.leader_recovery_state == RECOVERING and partition.leader_recovery_state == RECOVERED:
        raise ApiError(ErrorCode.INVALID_REQUEST, "the leader recovery state cannot go from RECOVERED to RECOVERING")
    ineligible = [f"{member.node_id} ({reason})" for member in item.new_isr if (reason := why_ineligible(image, member, disabled_rules))]
    for node_id in members if partition.directories else ():
        broker = image.brokers.get(node_id)
        if broker is not None and not broker.has_online(partition.directory(node_id)):
            ineligible.append(f"{node_id} (its log directory has failed)")
    ineligible += [f"{node_id} (damaged)" for node_id in members if node_id not in partition.isr and partition.must_refetch(node_id)]
    if ineligible:
        raise ApiError(ErrorCode.INELIGIBLE_REPLICA, ", ".join(ineligible))


def why_ineligible(image: MetadataImage, member: IsrMember, disabled_rules: Rules = NO_RULES) -> str:
    """Returns the reason why the broker cannot be in an ISR, or "" if it can. A broker epoch of -1 skips the epoch check."""
    broker = image.brokers.get(member.node_id)
    if broker is None:
        return "not registered"
    unsafe_admit_fenced = Rule.REJECT_FENCED_IN_ISR in disabled_rules
    unsafe_ignore_broker_epoch = Rule.REQUIRE_BROKER_EPOCH in disabled_rules
    if not unsafe_admit_fenced:
        if broker.in_controlled_shutdown:
            return "shutting down"
        if broker.fenced:
            return "fenced"
    if member.broker_epoch not in (-1, broker.broker_epoch) and not unsafe_ignore_broker_epoch:
        return f"broker epoch mismatch: requested={member.broker_epoch} VS expected={broker.broker_epoch}"
    return ""


def _observe_isr_changes(image: MetadataImage, changes: list[PartitionChangeRecord]) -> list[ObservedEvent]:
    """Returns one event for each ISR shrink or expansion, and one for each completed reassignment."""
    events = []
    for change in changes:
        topic = image.topics.by_id[change.topic_id]
        old = topic.partitions[change.partition]
        if change.adding_replicas == () or change.removing_replicas == ():
            replicas = old.replicas if change.replicas is None else change.replicas
            events.append(observed("reassignment-completed", partition=f"{topic.name}-{change.partition}", replicas=list(replicas)))
        if change.isr is None:
            continue
        kind = "isr-shrunk" if len(change.isr) < len(old.isr) else "isr-expanded"
        elr = old.elr if change.elr is None else change.elr
        name = f"{topic.name}-{change.partition}"
        events.append(observed(kind, partition=name, old_isr=list(old.isr), isr=list(change.isr), elr=list(elr)))
    return events
