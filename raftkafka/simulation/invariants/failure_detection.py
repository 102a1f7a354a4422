"""Invariants of failure detection on slow or busy machines: F1 to F7 of docs/internals/invariants.md."""

from __future__ import annotations

from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("F1", "no-flapping")
def no_flapping(node_id: int, fencing_count: int, why: str) -> Breach | None:
    """If a running broker is affected only by connections that are refused, the controller fences it at most once for as long as that fault
    stays the same.

    Hazard: every refused connection fences the broker and every heartbeat unfences it, so leaders and ISRs change several times a second.
    Source: Chandra and Toueg, Unreliable Failure Detectors (JACM 1996), eventual accuracy.
    """
    if fencing_count <= 1:
        return None
    return Breach(
        phrase("violations.fenced-repeatedly", node_id=node_id, fencing_count=fencing_count, why=why), "fenced and unfenced", "fenced again"
    )


@invariant("F2", "shared-stalls-do-not-fence")
def shared_stalls_do_not_fence(node_id: int, why: str, *, only_shared_stalls: bool) -> Breach | None:
    """The controller fences no broker merely because all nodes stalled at the same time. In particular, the only node of a cluster never
    fences itself.

    Hazard: the controller counts its own stall as the silence of a broker, and takes healthy partitions offline.
    Source: Dadgar et al., Lifeguard: Local Health Awareness for More Accurate Failure Detection (2018).
    """
    if not only_shared_stalls:
        return None
    return Breach(phrase("violations.fenced-for-common-stall", node_id=node_id, why=why), "all nodes stalled", "fenced")


@invariant("F3", "stable-without-faults")
def stable_without_faults(who: str, event: str, settled_for_ms: int) -> Breach | None:
    """Once the timeouts of a cluster without faults have adapted, no broker is fenced, no controller is elected and no session lapses, even
    if the network is slow.

    Hazard: timeouts that suit a single machine make a cluster that spans continents fail over continuously.
    Source: the Raft paper, 5.6 (the election timeout must be much longer than a round trip).
    """
    if settled_for_ms < 0:
        return None
    return Breach(phrase("violations.not-settled", who=who, event=event, settled_for_ms=settled_for_ms), "no fault", event)


@invariant("F4", "controller-is-elected")
def controller_is_elected(election_count: int, waited_ms: int) -> Breach | None:
    """A new cluster elects a controller within a time limit, even if its disks are slow.

    Hazard: candidates give up before the voters have made their votes durable, and start another epoch every time.
    Source: the Raft paper, 5.6; Dwork, Lynch and Stockmeyer, Consensus in the Presence of Partial Synchrony (JACM 1988).
    """
    if election_count:
        return None
    return Breach(phrase("violations.no-first-controller", waited_ms=waited_ms), "all voters run", "no controller")


@invariant("F5", "fenced-leaders-stop")
def fenced_leaders_stop(where: str, node_id: int, *, fenced_for_ms: int, session_ms: int) -> Breach | None:
    """A broker that has been fenced for longer than its session timeout acknowledges no new records.

    Hazard: a broker treats refused connections as proof that no controller exists, and acknowledges records that are then lost.
    Source: Gray and Cheriton, Leases (SOSP 1989).
    """
    if fenced_for_ms <= session_ms:
        return None
    text = phrase("violations.fenced-broker-acknowledged", node_id=node_id, where=where, fenced_for_ms=fenced_for_ms)
    return Breach(text, f"a session lasts at most {session_ms} ms", "still acknowledges")


@invariant("F6", "dead-members-leave")
def dead_members_leave(group_id: str, *, silent_ms: int, limit_ms: int) -> Breach | None:
    """If a member stops sending heartbeats, the coordinator removes it from its group after its session timeout. This holds while the
    coordinator stays the same, and the time in which a node is stalled does not count.

    Hazard: every lapse of the broker's session restarts the member's timer, and no member consumes the dead member's partitions.
    Source: KIP-62 and KIP-848 (session timeouts).
    """
    if silent_ms <= limit_ms:
        return None
    return Breach(
        phrase("violations.silent-member-stays", group_id=group_id, silent_ms=silent_ms), f"due within {limit_ms} ms", "still a member"
    )


@invariant("F7", "abandoned-transactions-end")
def abandoned_transactions_end(transactional_id: str, *, silent_ms: int, limit_ms: int) -> Breach | None:
    """If a producer abandons a transaction, the coordinator ends it at its first periodic check after the transaction's timeout. This holds
    while the coordinator stays the same, and the time in which a node is stalled does not count.

    Hazard: every lapse of the broker's session postpones the check, and read_committed consumers wait for ever.
    Source: KIP-98 (transaction.timeout.ms).
    """
    if silent_ms <= limit_ms:
        return None
    return Breach(
        phrase("violations.transaction-stays-open", transactional_id=transactional_id, silent_ms=silent_ms),
        f"due within {limit_ms} ms",
        "still open",
    )
