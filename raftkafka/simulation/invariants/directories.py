"""Invariants for failed log directories, and for logs that move between directories."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import NO_NODE, NodeId, id_to_text
from raftkafka.base.texts import phrase
from raftkafka.metadata.image import BrokerRegistration, PartitionRegistration
from raftkafka.simulation.invariants.mirror import Batch
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("L1", "no-leader-in-failed-directory")
def no_leader_in_failed_directory(
    name: str, registration: PartitionRegistration, brokers: Mapping[NodeId, BrokerRegistration]
) -> Breach | None:
    """In the metadata, a replica in a failed log directory is neither the leader nor a member of the ISR.

    Hazard: clients are sent to a broker that can neither write nor read, and acknowledgements wait for it.
    Source: KIP-858 (handling log directory failure).
    """
    for node_id in dict.fromkeys((registration.leader, *registration.isr)):
        broker = brokers.get(node_id)
        if node_id == NO_NODE or broker is None or broker.has_online(registration.directory(node_id)):
            continue
        text = phrase("violations.failed-replica-in-isr", name=name, node_id=node_id)
        directories = f"n{node_id} has {[id_to_text(directory) for directory in broker.directories]}"
        state = f"leader {registration.leader}, isr {list(registration.isr)}, in {id_to_text(registration.directory(node_id))}"
        return Breach(text, directories, state)
    return None


@invariant("L2", "moved-logs-are-complete")
def moved_logs_are_complete(name: str, node_id: NodeId, before: Sequence[Batch], after: Sequence[Batch]) -> Breach | None:
    """A log that has moved to another directory contains exactly the same batches as before.

    Hazard: a leader or an in-sync replica loses acknowledged records during a move.
    Source: KIP-113 (the future replica replaces the current one when it has caught up).
    """
    if list(before) == list(after):
        return None
    missing = next((batch for batch in before if batch not in after), None)
    added = next((batch for batch in after if batch not in before), None)
    message_id = "violations.moved-log-has-extra-batch" if missing is None else "violations.moved-log-lacks-batch"
    text = phrase(message_id, name=name, who=node_id, batch=added if missing is None else missing)
    return Breach(text, f"{len(before)} batches", f"{len(after)} batches")
