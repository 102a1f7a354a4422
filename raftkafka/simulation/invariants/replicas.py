"""Invariants of partition replication: D1 to D7, D11 to D13 and D16 to D18, except for D1a and D5 (`responses.py`).

A record is "committed" if it is below the true high watermark, which is the highest high watermark that any leader ever had. An unclean
election may happen if the topic allows it or if all eligible replicas have lost their disks. After it, the records that the new leader is
missing no longer count as committed.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.mirror import Batch, LogMirror, Producer
from raftkafka.simulation.invariants.registry import Breach, invariant


def _is_current_leader(view: ReplicaView, memory: PartitionMemory) -> bool:
    registration = memory.registration
    return (
        view.leads
        and registration is not None
        and registration.leader == view.node_id
        and registration.leader_epoch == view.leader_epoch
        and not memory.unclean
    )


@invariant("D1", "leader-completeness")
def leader_completeness(view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """The current leader, according to the latest metadata, has all committed records.

    Hazard: an election loses committed records.
    Source: Vanlightly's Kafka specification, LeaderCompleteness.
    """
    if not _is_current_leader(view, memory):
        return None
    if view.node_id == memory.damaged_node and not view.is_online:
        return None  # It serves nothing, and the liveness check requires that it is replaced.
    if view.log_end_offset < memory.true_high_watermark:
        text = phrase("violations.leader-lacks-records", name=view.name, end=view.log_end_offset, committed=memory.true_high_watermark)
        return Breach(
            text,
            phrase("violations.last-committed-batch", true_high_watermark=memory.true_high_watermark, last_committed=memory.last_committed),
            str(view),
        )
    last = memory.last_committed
    mirror = memory.mirrors.get(view.node_id)
    is_held = (
        mirror is None
        or mirror.has_holes
        or last is None
        or memory.is_compacted
        or last.base_offset < view.log_start_offset
        or mirror.holds(last)
    )
    if not is_held:
        assert last is not None and mirror is not None
        text = phrase("violations.leader-has-wrong-batch", name=view.name, offset=last.base_offset)
        return Breach(text, f"committed {last}", f"{view}, holds {mirror.batch_at(last.base_offset)}")
    return None


@invariant("D2", "leader-candidate-completeness")
def leader_candidate_completeness(view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """Every running member of the ISR and the ELR has all committed records.

    This refers to the members in the latest metadata whose current process is registered. A replica that a fault has damaged is exempt,
    and D1 checks that it does not lead.

    Hazard: an election picks a replica that is missing committed records.
    Source: Vanlightly's Kafka specification, LeaderCandidateCompleteness; KIP-966.
    """
    registration = memory.registration
    if registration is None or memory.unclean or view.log_end_offset >= memory.true_high_watermark:
        return None
    if view.node_id == memory.damaged_node or view.node_id not in (*registration.isr, *registration.elr):
        return None
    end_offset = memory.true_high_watermark
    text = phrase("violations.eligible-lacks-records", name=view.name, who=view.node_id, end=view.log_end_offset, end_offset=end_offset)
    members = phrase(
        "violations.isr-and-elr", isr=list(registration.isr), elr=list(registration.elr), partition_epoch=registration.partition_epoch
    )
    return Breach(
        text, phrase("violations.committed-with-members", true_high_watermark=memory.true_high_watermark, members=members), str(view)
    )


@invariant("D3", "replication-quorum-superset")
def replication_quorum_superset(view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """While its ISR has at least min.insync.replicas members, a leader commits a record only after every replica that the latest metadata
    lists in the ISR or the ELR has fetched it.

    This applies to the leader of the current epoch. If no ISR change is pending, it waits for exactly its ISR.

    Hazard: the high watermark advances without a replica that is eligible for election.
    Source: KIP-497; Vanlightly's Kafka specification, 6.5.2.
    """
    registration = memory.registration
    if registration is None or not _is_current_leader(view, memory):
        return None
    if not view.is_pending and view.maximal_isr != frozenset(view.isr):
        return Breach(phrase("violations.wrong-maximal-isr", name=view.name), f"isr {list(view.isr)}", str(view))
    if len(view.isr) < view.min_isr:
        return None
    electable = (*registration.isr, *registration.elr)
    missing = [member for member in electable if member not in view.maximal_isr]
    if not missing:
        return None
    text = phrase("violations.electable-not-awaited", name=view.name, missing=missing)
    return Breach(text, phrase("violations.isr-in-metadata", isr=list(registration.isr), elr=list(registration.elr)), str(view))


@invariant("D3a", "high-watermark-needs-the-isr")
def high_watermark_needs_the_isr(before: ReplicaView, view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """A leader's high watermark advances only while the ISR has at least min.insync.replicas members, and never beyond the log end offset
    of a running ISR member.

    Hazard: a committed record exists on only one replica, while another replica is eligible for election.
    Source: KIP-966, part 1.
    """
    if not (before.leads and view.leads and before.leader_epoch == view.leader_epoch and view.high_watermark > before.high_watermark):
        return None
    if len(view.isr) < view.min_isr and len(before.isr) < before.min_isr:
        text = phrase("violations.committed-below-min-isr", name=view.name, size=len(view.isr), min_isr=view.min_isr)
        return Breach(text, str(before), str(view))
    registration = memory.registration
    if registration is None or registration.leader_epoch != view.leader_epoch:
        return None
    for member in registration.isr:
        other = memory.views.get(member)
        if (
            other is not None
            and member in view.isr
            and member != memory.damaged_node
            and other.log_end_offset < view.high_watermark
            and other.leader_epoch == view.leader_epoch
        ):
            text = phrase(
                "violations.watermark-passed-member", name=view.name, end=view.high_watermark, member=member, has=other.log_end_offset
            )
            return Breach(text, str(other), str(view))
    return None


@invariant("D4", "log-matching")
def log_matching(
    view: ReplicaView, new: Sequence[Batch], previous: Batch | None, memory: PartitionMemory, *, has_holes: bool = False
) -> Breach | None:
    """If two logs have a batch with the same offset and leader epoch, those batches are identical, and so are the preceding batches.

    Hazard: replicas diverge permanently, and the divergence is undetectable.
    Source: KIP-101; the Raft paper, figure 3.
    """
    known_batches = memory.batches
    for batch in new:
        if has_holes and previous is not None and previous.next_offset < batch.base_offset:
            previous = None
        known = known_batches.setdefault((batch.base_offset, batch.epoch), (batch, previous))
        if known[0] != batch:
            text = phrase("violations.logs-differ", name=view.name, offset=batch.base_offset, epoch=batch.epoch)
            return Breach(text, str(known[0]), f"n{view.node_id}: {batch}")
        if previous is not None:
            if known[1] is None:
                known_batches[batch.base_offset, batch.epoch] = (batch, previous)
            elif known[1] != previous:
                text = phrase("violations.logs-differ-earlier", name=view.name, offset=batch.base_offset, epoch=batch.epoch)
                return Breach(text, str(known[1]), f"n{view.node_id}: {previous}")
        previous = batch
    return None


@invariant("D4a", "committed-prefix")
def committed_prefix(view: ReplicaView, batches: Sequence[Batch], memory: PartitionMemory) -> Breach | None:
    """Below its own high watermark, every replica has all the committed batches and no other batches.

    Hazard: a consumer reads different records from different replicas.
    Source: KIP-101.
    """
    committed = memory.committed
    for batch in batches:
        known = committed.get(batch.base_offset)
        if known is None:
            last = memory.last_committed
            if last is not None and batch.base_offset < last.next_offset:
                text = phrase("violations.uncommitted-below-watermark", name=view.name, offset=batch.base_offset)
                return Breach(text, f"committed {last}", f"{view}: {batch}")
        elif known != batch:
            text = phrase("violations.wrong-below-watermark", name=view.name, offset=batch.base_offset)
            return Breach(text, f"committed {known}", f"{view}: {batch}")
    return None


@invariant("D6", "no-global-loss")
def no_global_loss(name: str, memory: PartitionMemory) -> Breach | None:
    """At least one replica still has each committed record, provided that fewer than min.insync.replicas machines have lost data that was
    not yet fsynced.

    That replica does not have to be running.

    Hazard: data loss.
    Source: KIP-966 (the last replica standing).
    """
    end_offset = memory.protected_end()
    wanted = [batch for batch in memory.committed.values() if batch.next_offset <= end_offset][-1:]
    if not wanted or memory.unclean:
        return None
    if wanted[0].base_offset < memory.deletable_end:
        return None
    intact = [mirror for node_id, mirror in memory.mirrors.items() if node_id != memory.damaged_node]
    if any(mirror.holds(wanted[0]) or _starts_after(mirror, wanted[0]) for mirror in intact):
        return None
    if memory.is_compacted and any(mirror.end_offset >= wanted[0].next_offset for mirror in intact):
        return None
    logs = ", ".join(f"n{node_id} to {mirror.end_offset}" for node_id, mirror in memory.mirrors.items())
    text = phrase("violations.lost-everywhere", name=name, offset=wanted[0].base_offset)
    return Breach(text, f"committed {wanted[0]}, {memory.losses} losses of unsynced bytes", f"logs: {logs}")


def _starts_after(mirror: LogMirror, batch: Batch) -> bool:
    """Returns whether the log starts after this batch, which means that the batch was deleted."""
    return bool(mirror.batches) and mirror.batches[0].base_offset > batch.base_offset


@invariant("D7", "applied-high-watermark-monotonic")
def high_watermark_monotonic(before: ReplicaView, view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """A replica's high watermark never decreases while its broker's process keeps running, except after an unclean election, when a
    damaged replica fetches its records again, or when an empty follower restarts at a batch that contains its log start offset.

    Hazard: committed records become uncommitted again, so consumers can no longer read records that they have already seen.
    Source: KAFKA-8325.
    """
    has_restarted_empty_log = view.log_start_offset < before.log_start_offset == before.log_end_offset
    if view.high_watermark >= before.high_watermark or memory.unclean_epoch >= 0 or has_restarted_empty_log:
        return None
    text = phrase(
        "violations.watermark-decreased", name=view.name, who=view.node_id, before=before.high_watermark, after=view.high_watermark
    )
    return Breach(text, str(before), str(view))


@invariant("D7a", "latest-never-goes-back")
def latest_never_goes_back(name: str, leader_epoch: int, end_offset: int, returned_before: Mapping[int, int]) -> Breach | None:
    """When ListOffsets returns the latest offset of a partition, that offset is never lower than one that was returned before, in the same
    leader epoch or in an earlier one.

    `returned_before` holds the offsets returned before this request was sent, by epoch. A leader that does not yet know that it was
    deposed may return less than its successor.

    Hazard: a client receives end offset 100 and later 90, and misses the acknowledged records in between.
    Source: KIP-207.
    """
    for epoch, returned in returned_before.items():
        if epoch <= leader_epoch and returned > end_offset:
            text = phrase("violations.end-offset-decreased", name=name, returned=returned, end_offset=end_offset)
            return Breach(
                text,
                phrase("violations.epoch-end", epoch=epoch, returned=returned),
                phrase("violations.epoch-end", epoch=leader_epoch, returned=end_offset),
            )
    return None


@invariant("D11", "one-leader-per-epoch")
def one_leader_per_epoch(view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """A partition has at most one leader in each leader epoch.

    Hazard: two brokers append in the same epoch (split brain).
    Source: KIP-101.
    """
    first = memory.leaders.setdefault(view.leader_epoch, view.node_id)
    if first == view.node_id:
        return None
    text = phrase("violations.two-leaders", name=view.name, first=first, other=view.node_id, epoch=view.leader_epoch)
    return Breach(text, str(memory.views.get(first, phrase("violations.exited-node", first=first))), str(view))


@invariant("D12", "sound-log")
def sound_log(
    view: ReplicaView, new: Sequence[Batch], previous: Batch | None, damaged: Batch | None, *, is_dense: bool = True
) -> Breach | None:
    """In every log, the offsets have no gaps unless the log is compacted. No batch has a lower leader epoch than the batch before it, and
    every batch has a valid checksum.

    Hazard: a torn or corrupt batch is served to consumers or replicated to followers.
    Source: Apache Kafka's log format.
    """
    if damaged is not None:
        text = phrase("violations.invalid-checksum", name=view.name, who=view.node_id, offset=damaged.base_offset)
        return Breach(text, str(previous), str(damaged))
    for batch in new:
        if previous is not None and (
            batch.base_offset < previous.next_offset
            or (is_dense and batch.base_offset > previous.next_offset)
            or batch.epoch < previous.epoch
        ):
            text = phrase("violations.offset-gap", name=view.name, who=view.node_id, offset=batch.base_offset, end=previous.next_offset)
            return Breach(text, str(previous), str(batch))
        if batch.next_offset <= batch.base_offset:
            return Breach(phrase("violations.empty-batch", name=view.name, who=view.node_id), str(previous), str(batch))
        previous = batch
    return None


@invariant("D12a", "logs-survive-crashes")
def logs_survive_crashes(machine: str, name: str, reason: str, *, was_damaged: bool) -> Breach | None:
    """A log is damaged or goes offline only if a fault has damaged files of its node or made its disk fail.

    A broker repairs a corrupt log by itself, which would otherwise hide a bug that corrupts it.

    Hazard: one power failure of all nodes corrupts every replica of a partition.
    Source: Apache Kafka's log recovery.
    """
    if was_damaged:
        return None
    return Breach(phrase("violations.log-offline", name=name, who=machine), "no damage by a fault", reason)


@invariant("D13", "fetcher-sanity")
def fetcher_sanity(view: ReplicaView, fetched_from: Sequence[NodeId]) -> Breach | None:
    """A follower fetches only from the partition's leader, and a leader does not fetch the partition.

    Hazard: the same records are appended twice, or a follower stops replicating.
    Source: Kafka's ReplicaManager.
    """
    wanted: tuple[int, ...] = () if view.leads or view.leader_id == NO_NODE else (view.leader_id,)
    if tuple(fetched_from) == wanted or not view.is_online:
        return None
    text = phrase("violations.wrong-fetch-source", name=view.name, who=view.node_id, fetched_from=list(fetched_from), wanted=list(wanted))
    return Breach(text, str(view), f"fetches from {list(fetched_from)}")


@invariant("D16", "producers-follow-from-the-log")
def producers_follow_from_the_log(view: ReplicaView, derived: Mapping[int, Producer], known: Mapping[int, Producer]) -> Breach | None:
    """When a replica becomes the leader, the epoch, last sequence number and last offset that it remembers for each producer match the
    batches in its log.

    Hazard: a batch that is retried after a failover is duplicated.
    Source: KIP-98.
    """
    for producer_id, producer in derived.items():
        if known.get(producer_id) != producer:
            text = phrase("violations.producer-state-differs", name=view.name, producer_id=producer_id, who=view.node_id)
            return Breach(text, f"log: {producer}", f"leader: {known.get(producer_id)}")
    if view.log_start_offset == 0:
        for producer_id, producer in known.items():
            if producer_id not in derived:
                text = phrase("violations.extra-producer-state", name=view.name, who=view.node_id, producer_id=producer_id)
                return Breach(text, "log: nothing", f"leader: {producer}")
    return None


@invariant("D18", "deletion-was-requested")
def deletion_was_requested(view: ReplicaView, memory: PartitionMemory) -> Breach | None:
    """Unless retention deletes records, a log start offset never advances beyond the offset that a DeleteRecords request asked for.

    Hazard: committed records are silently deleted.
    Source: KIP-107.
    """
    if view.log_start_offset <= memory.deletable_end or memory.unclean:
        return None
    text = phrase("violations.unrequested-deletion", name=view.name, who=view.node_id, start=view.log_start_offset)
    return Breach(text, f"deletion requested up to {memory.deletable_end}", str(view))


@invariant("D18a", "deleted-in-every-electable-log")
def deleted_in_every_electable_log(offset: int, name: str, memory: PartitionMemory, *, fenced: Collection[int] = ()) -> Breach | None:
    """When DeleteRecords succeeds, the records that it deleted were committed. Every running ISR member has then advanced its log start
    offset too, unless a machine has lost data, or the leader's metadata showed that member as fenced.

    Hazard: deleted records reappear after the next election.
    Source: KIP-107 ("the low watermark of all live replicas").
    """
    if offset > memory.true_high_watermark:
        text = phrase("violations.deleted-uncommitted", name=name, offset=offset, end=memory.true_high_watermark)
        return Breach(text, phrase("violations.committed-up-to", committed=memory.true_high_watermark), f"deleted up to {offset}")
    registration = memory.registration
    if registration is None or memory.losses:
        return None
    awaited = set(registration.isr).difference(fenced)
    late = [view for view in memory.views.values() if view.node_id in awaited and view.log_start_offset < offset]
    if not late:
        return None
    text = phrase("violations.deletion-not-replicated", name=name, offset=offset, who=late[0].node_id)
    return Breach(text, f"every log in the ISR {list(registration.isr)} starts at {offset} or later", str(late[0]))


@invariant("D17", "offsets-in-order")
def offsets_in_order(view: ReplicaView) -> Breach | None:
    """A replica's high watermark is never below its log start offset, and never above its log end offset.

    Without transactions, the last stable offset equals the high watermark.

    Hazard: consumers are offered records that do not exist or are not committed.
    Source: KIP-107 (nothing above the high watermark is deleted).
    """
    if view.log_start_offset <= view.high_watermark <= view.log_end_offset:
        return None
    return Breach(
        phrase("violations.offsets-out-of-order", name=view.name, who=view.node_id), "log start <= high watermark <= log end", str(view)
    )
