"""Invariants of the committed metadata: D8, D9, D10, D14, D15, R1, R2 and E1 of docs/internals/invariants.md.

Most compare the latest metadata image that any node has applied with the previous one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.texts import joined, phrase
from raftkafka.metadata.image import BrokerRegistration, MetadataImage, PartitionRegistration
from raftkafka.simulation.invariants.memory import ProcessMemory, ReplicaView, is_unclean
from raftkafka.simulation.invariants.registry import Breach, invariant


def text_of(registration: PartitionRegistration | None) -> str:
    """Returns a short description of a partition's state."""
    if registration is None:
        return "no such partition"
    sets = phrase("violations.replica-sets", replicas=list(registration.replicas), isr=list(registration.isr), elr=list(registration.elr))
    epochs = {"epoch": registration.leader_epoch, "partition_epoch": registration.partition_epoch}
    text = phrase("violations.partition", leader=registration.leader, **epochs, sets=sets, last_leader=list(registration.last_known_elr))
    return phrase("violations.may-lack-records", partition=text) if is_unclean(registration) else text


@invariant("D8", "isr-and-elr-well-formed")
def isr_and_elr_well_formed(
    name: str, registration: PartitionRegistration, brokers: Mapping[NodeId, BrokerRegistration], min_isr: int
) -> Breach | None:
    """Every member of the ISR or the ELR is a replica of the partition, and no replica is in both. The ELR is empty if the ISR has at least
    min.insync.replicas members. The ISR contains the leader, if there is one, and no fenced broker.

    Hazard: the controller elects, or the leader waits for, an unavailable broker.
    Source: KIP-841, KIP-966.
    """
    isr, elr = registration.isr, registration.elr
    fenced = [member for member in isr if member not in brokers or brokers[member].fenced]
    wrong = (
        phrase("violations.member-without-replica")
        if not {*isr, *elr} <= {*registration.replicas}
        else phrase("violations.isr-elr-overlap")
        if {*isr} & {*elr}
        else phrase("violations.needless-elr")
        if elr and len(isr) >= min_isr
        else phrase("violations.fenced-in-isr", fenced=fenced)
        if fenced
        else phrase("violations.leader-outside-isr")
        if registration.leader != NO_NODE and registration.leader not in isr
        else ""
    )
    return Breach(joined(": ", [name, wrong]), f"min.insync.replicas {min_isr}", text_of(registration)) if wrong else None


@invariant("D9", "unclean-exclusion")
def unclean_exclusion(name: str, process: ProcessMemory, registration: PartitionRegistration) -> Breach | None:
    """A broker that may have lost data in an unclean shutdown is not a leader, ISR member or ELR member until it has caught up.

    Data may be lost through a power failure or a disk fault. Each partition is checked once the broker has registered again and has
    reported any loss that it found in its logs. Until then the broker is fenced.

    Hazard: data that one machine lost is lost on all replicas.
    Source: KIP-966; Apache Kafka's .kafka_cleanshutdown file.
    """
    node_id = process.node_id
    if is_unclean(registration):
        return None
    place = (
        phrase("violations.the-leader")
        if registration.leader == node_id
        else phrase("violations.in-the-isr")
        if node_id in registration.isr
        else phrase("violations.in-the-elr")
        if node_id in registration.elr
        else ""
    )
    if not place:
        return None
    text = phrase("violations.unclean-replica-trusted", name=name, node_id=node_id, place=place)
    return Breach(text, phrase("violations.incarnation-id", node_id=node_id, hex=process.incarnation_id.hex()), text_of(registration))


@invariant("D10", "epochs-monotonic")
def partition_epochs_monotonic(name: str, before: PartitionRegistration, after: PartitionRegistration) -> Breach | None:
    """In the metadata, leader epochs and partition epochs never decrease. When the leader changes, the leader epoch increases. When the
    leader epoch changes, the partition epoch increases.

    Hazard: writes from a deposed leader are accepted.
    Source: KIP-101, KIP-497.
    """
    wrong = (
        phrase("violations.leader-epoch-decreased")
        if after.leader_epoch < before.leader_epoch
        else phrase("violations.partition-epoch-decreased")
        if after.partition_epoch < before.partition_epoch
        else phrase("violations.partition-epoch-unchanged")
        if after.leader_epoch > before.leader_epoch and after.partition_epoch == before.partition_epoch
        else phrase("violations.leader-epoch-unchanged")
        if after.leader != before.leader and after.leader_epoch == before.leader_epoch
        else ""
    )
    return Breach(joined(": ", [name, wrong]), text_of(before), text_of(after)) if wrong else None


@invariant("D10a", "broker-epochs-monotonic")
def broker_epochs_monotonic(node_id: NodeId, before: BrokerRegistration, after: BrokerRegistration) -> Breach | None:
    """A broker's epoch never decreases, and it increases when a new process of that broker registers with the controller.

    Hazard: an earlier process of a broker is mistaken for the current one.
    Source: KIP-631, KIP-903.
    """
    if after.broker_epoch > before.broker_epoch:
        return None
    if after.broker_epoch == before.broker_epoch and after.incarnation_id == before.incarnation_id:
        return None
    text = phrase("violations.wrong-broker-epoch", node_id=node_id, before=before.broker_epoch, after=after.broker_epoch)
    return Breach(text, f"process {before.incarnation_id.hex()}", f"process {after.incarnation_id.hex()}")


@invariant("D10b", "replica-epochs-monotonic")
def replica_epochs_monotonic(before: ReplicaView, after: ReplicaView) -> Breach | None:
    """A replica's leader epoch and partition epoch never decrease while its broker's process keeps running.

    Hazard: a broker resumes a role that it has lost.
    Source: KIP-101, KIP-497.
    """
    if after.leader_epoch >= before.leader_epoch and after.partition_epoch >= before.partition_epoch:
        return None
    return Breach(phrase("violations.replica-epoch-decreased", name=after.name, who=after.node_id), str(before), str(after))


@invariant("D14", "elr-keeps-min-isr")
def elr_keeps_min_isr(
    name: str, before: PartitionRegistration, after: PartitionRegistration, min_isr: int, restarted: Mapping[NodeId, bool]
) -> Breach | None:
    """The ISR and the ELR together keep at least min.insync.replicas members, unless a member restarts after an unclean shutdown, is
    unregistered, or is removed by a reassignment. If both are empty, the metadata records the last known leader, or the controller
    compares the logs of all replicas.

    Vanlightly's specification records min.insync.replicas members in that case, while Apache Kafka 4.x and this project record only the
    last leader. Only single changes are checked: a node that is catching up may apply several at once, and an earlier one may have removed
    a member correctly.

    Hazard: no replica is eligible for election, although replicas with all committed records exist.
    Source: KIP-966; Vanlightly's Kafka specification, MinIsrRecoveryQuorum.
    """
    members = {*after.isr, *after.elr}
    if not members and not after.last_known_elr:
        return Breach(phrase("violations.none-eligible", name=name), text_of(before), text_of(after))
    one_change = after.partition_epoch == before.partition_epoch + 1
    if not one_change or len(members) >= min(min_isr, len(after.replicas)) or is_unclean(after) or after.awaits_log_comparison:
        return None
    lost = [
        member
        for member in (*before.isr, *before.elr)
        if member not in members and member in after.replicas and not restarted.get(member, True)
    ]
    if not lost:
        return None
    text = phrase("violations.eligibility-lost", name=name, lost=lost, min_isr=min_isr)
    return Breach(text, text_of(before), text_of(after))


@invariant("R1", "removal-keeps-min-isr")
def removal_keeps_min_isr(name: str, before: PartitionRegistration, after: PartitionRegistration, min_isr: int) -> Breach | None:
    """A reassignment removes a replica that has all committed records only if at least min.insync.replicas of the remaining replicas have
    them too. If fewer replicas remain, all of them must have these records.

    Like D14, this is checked only for single changes.

    Hazard: the last replicas of acknowledged records are deleted, or so few remain that one failure loses them.
    Source: KIP-455, KIP-966.
    """
    if after.partition_epoch != before.partition_epoch + 1 or is_unclean(after):
        return None
    complete, kept = {*before.isr, *before.elr}, {*after.isr, *after.elr}
    removed = sorted(complete.difference(after.replicas))
    if not removed or len(kept) >= min(min_isr, len(after.replicas)):
        return None
    text = phrase("violations.too-few-complete-replicas", name=name, removed=removed, kept=sorted(kept))
    return Breach(text, text_of(before), text_of(after))


@invariant("R2", "reassignment-well-formed")
def reassignment_well_formed(name: str, registration: PartitionRegistration) -> Breach | None:
    """A partition's replica list names no broker twice. It includes the replicas that a reassignment is adding and those that it is
    removing. No replica is both added and removed, and at least one replica is not removed.

    Hazard: a reassignment never completes, or leaves no replica.
    Source: KIP-455; Apache Kafka's PartitionReassignmentReplicas.
    """
    replicas = registration.replicas
    adding = {*registration.adding_replicas}
    removing = {*registration.removing_replicas}
    if len({*replicas}) == len(replicas) and (adding | removing) <= {*replicas} and not adding & removing and removing != {*replicas}:
        return None
    text = phrase("violations.reassignment-malformed", name=name)
    return Breach(text, f"replicas {list(replicas)}", f"adding {sorted(adding)}, removing {sorted(removing)}")


@invariant("E1", "nothing-refers-to-a-removed-broker")
def nothing_refers_to_a_removed_broker(node_id: NodeId, image: MetadataImage, voters: Sequence[NodeId]) -> Breach | None:
    """After a broker's replicas have been moved away and the broker has been stopped and unregistered, the metadata lists it neither as a
    replica nor as a voter.

    Hazard: a partition waits for a replica that never returns, or the quorum loses its majority.
    Source: KIP-455, KIP-853; Kafka's operations guide (decommissioning brokers).
    """
    found = [
        f"{topic.name}-{index} {text_of(partition)}"
        for topic in image.topics.by_id.values()
        for index, partition in topic.partitions.items()
        if node_id in (*partition.replicas, *partition.isr, *partition.elr, *partition.adding_replicas, partition.leader)
    ]
    found += ["it is registered"] if node_id in image.brokers else []
    found += [f"voters {list(voters)}"] if node_id in voters else []
    return Breach(phrase("violations.still-referenced", node_id=node_id), "; ".join(found), f"offset {image.offset}") if found else None


@invariant("D15", "metadata-is-a-prefix")
def metadata_is_a_prefix(node_id: NodeId, image: MetadataImage, other: MetadataImage) -> Breach | None:
    """Two nodes that have applied the metadata log up to the same offset have the same metadata.

    Hazard: a node acts on a cluster state that never existed.
    Source: KIP-500.
    """
    if image is other or image == other:
        return None
    differing = [
        part
        for part in ("epoch", "brokers", "topics", "configs", "features", "next_producer_id")
        if getattr(image, part) != getattr(other, part)
    ]
    text = phrase("violations.metadata-differs", node_id=node_id, offset=image.offset, what=", ".join(differing))
    return Breach(text, _at(other, differing), _at(image, differing))


def _at(image: MetadataImage, parts: list[str]) -> str:
    return f"offset {image.offset} of epoch {image.epoch}: " + "; ".join(f"{part} {getattr(image, part)!r}"[:300] for part in parts)
