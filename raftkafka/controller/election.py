"""Partition leader election and ISR and ELR maintenance. Every partition change is computed here.

`change_partition` applies these rules in order:
1. A reassignment completes when all target replicas are in the ISR. The replicas being removed then leave the replica list and the ISR.
   Every remaining replica has all committed records, so durability is not reduced. It does not complete while a member of the ISR is
   damaged, because the replicas being removed may have records that the others cannot read.
2. ELR (KIP-966): if the ISR is smaller than the effective `min.insync.replicas`, members that leave it become *eligible leader replicas*.
   The high watermark cannot advance in that state, so they have all committed records. A replica that restarts after an unclean shutdown
   loses its eligibility. The ELR is cleared when the ISR reaches the minimum size again.
3. Election. A replica is *valid* if it is live and in the ISR, or live and in the ELR when the ISR is empty. The first match wins:
   - in a preferred election, the wanted replica (by default `replicas[0]`) if it is valid;
   - the current leader, if it is valid;
   - the first valid replica in assignment order;
   - the last known leader, if the ISR and the ELR are both empty;
   - any live replica, if unclean election is allowed.
   A last known leader with an incomplete log would make the others truncate their records. All replicas then become the last known ELR,
   and the one with the best log is elected (`unclean_recovery.py`).
4. A leader elected from the ELR becomes the only ISR member. So does an unclean or last known leader, which also starts as RECOVERING.
5. A leader change, including a change to no leader, bumps the leader epoch. So does removing a replica. An ISR shrink alone does not
   (KAFKA-15021).
6. Before and after the other rules, the damaged replicas leave the ISR and the ELR if the ISR has an intact member that can lead.

Sources: KIP-497, KIP-704, KIP-966; Vanlightly's specification of Kafka's replication, 6.5.4.
"""

from __future__ import annotations

import enum
from collections.abc import Callable

import attrs

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey
from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions
from raftkafka.metadata.records import NO_LEADER_CHANGE, NO_STATE_CHANGE, NodeIds, PartitionChangeRecord
from raftkafka.metadata.topics import RECOVERING, PartitionRegistration


class Election(enum.Enum):
    """The kind of election that a partition change may perform."""

    ONLINE = "online"
    PREFERRED = "preferred"
    UNCLEAN = "unclean"


@attrs.frozen(kw_only=True)
class PartitionTarget:
    """The requested state of a partition. A field that is None stays unchanged."""

    isr: NodeIds | None = None
    replicas: NodeIds | None = None
    removing_replicas: NodeIds | None = None
    adding_replicas: NodeIds | None = None
    leader_recovery_state: int | None = None
    wanted_leader: NodeId | None = None
    """The replica that a preferred election tries first. None means `replicas[0]`."""
    unclean_shutdown: NodeIds = ()
    """Replicas that may have lost unflushed records, and therefore cannot be in the ELR."""
    emptied: NodeId | None = None
    """A replica that has lost its log and is starting with an empty one, on a broker of an older release, which cannot report its log."""
    incomplete: NodeId | None = None
    """A replica whose log is known to be damaged, or could not be proven complete."""
    best_log: NodeId | None = None
    """The replica that has won the comparison of logs."""
    bumps_leader_epoch: bool = False


def change_partition(
    key: PartitionKey,
    partition: PartitionRegistration,
    target: PartitionTarget,
    *,
    min_isr: int,
    election: Election,
    may_lead: Callable[[NodeId], bool],
    decisions: Decisions = STANDARD_DECISIONS,
    disabled_rules: Rules = NO_RULES,
) -> PartitionChangeRecord | None:
    """Returns the record that moves the partition to the target state and elects its leader, or None if nothing changes."""
    change = _Change.begin(partition, target, disabled_rules)
    change.remove_damaged(may_lead)
    change.complete_reassignment()
    change.update_elr(min_isr, target.unclean_shutdown)
    change.skip_empty_last_known_leader(target.emptied)
    change.update_last_known_elr(target)
    change.elect(election, may_lead, decisions)
    change.remove_damaged(may_lead)
    change.clear_elr_at_min_isr(min_isr)
    return change.to_record(key, bumps_leader_epoch=target.bumps_leader_epoch)


@attrs.define(eq=False, kw_only=True)
class _Change:
    """A partition's state while the rules are applied to it, starting from `old`."""

    old: PartitionRegistration
    replicas: NodeIds
    isr: NodeIds
    elr: NodeIds
    last_known_elr: NodeIds
    removing: NodeIds
    adding: NodeIds
    recovery_state: int
    leader: NodeId
    wanted_leader: NodeId | None
    disabled_rules: Rules

    @classmethod
    def begin(cls, old: PartitionRegistration, target: PartitionTarget, disabled_rules: Rules) -> _Change:
        return cls(
            old=old,
            replicas=old.replicas if target.replicas is None else target.replicas,
            isr=old.isr if target.isr is None else target.isr,
            elr=old.elr,
            last_known_elr=old.last_known_elr,
            removing=old.removing_replicas if target.removing_replicas is None else target.removing_replicas,
            adding=old.adding_replicas if target.adding_replicas is None else target.adding_replicas,
            recovery_state=old.leader_recovery_state if target.leader_recovery_state is None else target.leader_recovery_state,
            leader=old.leader,
            wanted_leader=target.wanted_leader,
            disabled_rules=disabled_rules,
        )

    def remove_damaged(self, may_lead: Callable[[NodeId], bool]) -> None:
        """Removes the damaged replicas from the ISR and the ELR, if an intact member of the ISR can lead (rule 6)."""
        damaged = self.old.damaged
        if damaged and any(member not in damaged and may_lead(member) for member in self.isr):
            self.isr = tuple(member for member in self.isr if member not in damaged)
            self.elr = tuple(member for member in self.elr if member not in damaged)

    def complete_reassignment(self) -> None:
        """Completes the reassignment if all target replicas are in the ISR (rule 1)."""
        if not self.removing and not self.adding:
            return
        if self.removing and any(member in self.old.damaged for member in self.isr):
            return
        staying = tuple(replica for replica in self.replicas if replica not in self.removing)
        isr = tuple(replica for replica in self.isr if replica not in self.removing)
        unsafe_skip_catch_up = Rule.CATCH_UP_BEFORE_REMOVING in self.disabled_rules
        if not isr or not (unsafe_skip_catch_up or set(isr).issuperset(staying)):
            return
        self.replicas = staying
        self.isr = isr
        self.removing = self.adding = ()

    def update_elr(self, min_isr: int, unclean_shutdown: NodeIds) -> None:
        """Moves former ISR members into the ELR if the ISR is below the minimum size, and otherwise clears the ELR (rule 2)."""
        unsafe_no_elr = Rule.KEEP_REMOVED_IN_ELR in self.disabled_rules
        if len(self.isr) >= min(min_isr, len(self.replicas)) or unsafe_no_elr:
            self.elr = ()
            return
        candidates = dict.fromkeys((*self.old.elr, *self.old.isr))
        self.elr = tuple(
            replica for replica in candidates if replica not in self.isr and replica not in unclean_shutdown and replica in self.replicas
        )

    def skip_empty_last_known_leader(self, emptied: NodeId | None) -> None:
        """Replaces the last known leader with the next replica if it has lost its log (rule 3)."""
        if emptied is not None and self.last_known_elr == (emptied,):
            self.last_known_elr = (self.replicas[(self.replicas.index(emptied) + 1) % len(self.replicas)],)

    def update_last_known_elr(self, target: PartitionTarget) -> None:
        """Starts a comparison of logs if the last known leader's log is incomplete, or ends one (rule 3)."""
        if target.best_log is not None:
            self.last_known_elr = (target.best_log,)
        elif target.incomplete is not None and (self.last_known_elr or (self.old.leader,)) == (target.incomplete,):
            # A controller of an older release elects the first live member, so the incomplete replica comes last.
            self.last_known_elr = (*(replica for replica in self.replicas if replica != target.incomplete), target.incomplete)

    def elect(self, election: Election, may_lead: Callable[[NodeId], bool], decisions: Decisions) -> None:
        """Elects the leader and updates the ISR and the ELR to match (rules 3 and 4)."""
        leader, unclean = self._winner(election, may_lead, decisions)
        if leader == self.old.leader:
            return
        self.leader = leader
        if leader == NO_NODE:
            if not self.last_known_elr:
                self.last_known_elr = (self.old.leader,)
            return
        self.last_known_elr = ()
        if unclean:
            self.isr = (leader,)
            self.elr = ()
            self.recovery_state = RECOVERING
        elif leader in self.elr:
            self.isr = (leader,)
            self.elr = tuple(replica for replica in self.elr if replica != leader)
        elif leader not in self.isr:
            self.isr = (leader, *self.isr)  # The leader is in the ISR whichever replica `elect_leader` returns.

    def clear_elr_at_min_isr(self, min_isr: int) -> None:
        """Clears the ELR if the election restored the minimum ISR size, because the high watermark can then advance again (rule 2)."""
        if len(self.isr) >= min(min_isr, len(self.replicas)):
            self.elr = ()

    def _winner(self, election: Election, may_lead: Callable[[NodeId], bool], decisions: Decisions) -> tuple[NodeId, bool]:
        """Returns the leader (`NO_NODE` if there is none) and whether it may lack committed records."""
        wanted = self.replicas[0] if self.wanted_leader is None else self.wanted_leader
        preferred = (wanted,) if election is Election.PREFERRED and wanted in self.replicas else ()
        current = () if self.old.leader == NO_NODE else (self.old.leader,)
        for offered in (preferred, current, self.replicas):
            live_replicas = [replica for replica in offered if may_lead(replica)]
            if live_replicas:
                leader = decisions.elect_leader(live_replicas=live_replicas, isr=self.isr, elr=self.elr)
                if leader is not None:
                    return leader, False
        last_known = [replica for replica in self.last_known_elr if replica in self.replicas and may_lead(replica)]
        if not self.isr and not self.elr and last_known and len(self.last_known_elr) == 1:
            return last_known[0], True
        if election is Election.UNCLEAN:
            for replica in self.replicas:
                if may_lead(replica):
                    return replica, True
        return NO_NODE, False

    def to_record(self, key: PartitionKey, *, bumps_leader_epoch: bool) -> PartitionChangeRecord | None:
        """Returns a record with the fields that differ from the old state. Setting `leader` bumps the leader epoch (rule 5)."""
        old = self.old
        unsafe_keep_epoch = Rule.BUMP_EPOCH_ON_REMOVAL in self.disabled_rules
        removes = not set(self.replicas).issuperset(old.replicas) and not unsafe_keep_epoch
        changes_leader = self.leader != old.leader or removes or bumps_leader_epoch
        changes_state = self.recovery_state != old.leader_recovery_state
        isr, elr = _unless_equal(self.isr, old.isr), _unless_equal(self.elr, old.elr)
        last_known_elr = _unless_equal(self.last_known_elr, old.last_known_elr)
        replicas = _unless_equal(self.replicas, old.replicas)
        removing = _unless_equal(self.removing, old.removing_replicas)
        adding = _unless_equal(self.adding, old.adding_replicas)
        sets = (isr, elr, last_known_elr, replicas, removing, adding)
        if not changes_leader and not changes_state and sets == (None,) * len(sets):
            return None
        return PartitionChangeRecord(
            topic_id=key.topic_id,
            partition=key.partition,
            isr=isr,
            leader=self.leader if changes_leader else NO_LEADER_CHANGE,
            elr=elr,
            last_known_elr=last_known_elr,
            leader_recovery_state=self.recovery_state if changes_state else NO_STATE_CHANGE,
            replicas=replicas,
            removing_replicas=removing,
            adding_replicas=adding,
        )


def _unless_equal(new: NodeIds, old: NodeIds) -> NodeIds | None:
    return None if new == old else new
