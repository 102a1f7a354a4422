"""Invariants that apply to every kind of coordinator: T10 and T11e of docs/internals/invariants.md."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from raftkafka.base.texts import phrase
from raftkafka.simulation.invariants.memory import PartitionMemory, ReplicaView
from raftkafka.simulation.invariants.registry import Breach, invariant

Key = TypeVar("Key")


def check_loaded(view: ReplicaView, memory: PartitionMemory, read_end_offset: int | None) -> None:
    """Checks T10 on the current leader of a coordinator partition. `read_end_offset` is None if it is not serving requests."""
    registration = memory.registration
    if read_end_offset is not None and registration is not None and registration.leader_epoch == view.leader_epoch:
        load_before_serving(view.name, view.node_id, read_end_offset, memory.true_high_watermark)


@invariant("T10", "read-before-answering")
def load_before_serving(where: str, node_id: int, read_end_offset: int, committed_end_offset: int) -> Breach | None:
    """A new coordinator serves requests only after it has loaded all committed records of its log.

    Hazard: the coordinator reports that an existing group or an open transaction does not exist.
    Source: Kafka's COORDINATOR_LOAD_IN_PROGRESS; redpanda#6018.
    """
    if read_end_offset >= committed_end_offset:
        return None
    text = phrase(
        "violations.serves-before-loading",
        node_id=node_id,
        where=where,
        read_end_offset=read_end_offset,
        committed_end_offset=committed_end_offset,
    )
    return Breach(text, f"committed to {committed_end_offset}", f"loaded to {read_end_offset}")


@invariant("T11e", "loaded-state-matches-log")
def loaded_state_matches_log(where: str, node_id: int, loaded: Mapping[Key, object], replayed: Mapping[Key, object]) -> Breach | None:
    """The state of a group, transaction or share coordinator that has finished loading matches its log exactly.

    Hazard: a coordinator that was interrupted while loading serves incomplete state.
    Source: redpanda#6018 (a coordinator that forgets an open transaction).
    """
    for key in (*replayed, *loaded):
        if loaded.get(key) != replayed.get(key):
            text = phrase(
                "violations.loaded-state-differs", node_id=node_id, loaded=len(loaded), where=where, logged=len(replayed), key=key
            )
            return Breach(text, f"log: {replayed.get(key)}"[:400], f"loaded: {loaded.get(key)}"[:400])
    return None
