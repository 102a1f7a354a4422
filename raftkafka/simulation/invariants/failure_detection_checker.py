"""Compares fencings, elections and session lapses with the faults that were injected, and checks F1 to F5.

It uses only the events that nodes log, the committed metadata and the responses that producers get. Unlike the safety invariants, these
checks depend on timing, so they apply only to profiles in which every disturbance is a fault of the plan (`Profile.checks_timing`).
"""

from __future__ import annotations

from collections import Counter

from raftkafka.base.observed import ObservedEvent
from raftkafka.faults.kinds import KINDS
from raftkafka.metadata.session_timeouts import granted_timeout_ms
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.values import Fault
from raftkafka.simulation.invariants import failure_detection
from raftkafka.simulation.invariants.memory import ClusterMemory
from raftkafka.simulation.machine import Machine
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name
from raftkafka.simulation.world import World

FENCED, ELECTED, LAPSED = "broker-fenced", "controller-active", "session-lost"
SETTLING_MS = 4_000
"""The time after the clients start during which the timeouts may still be adapting."""
ELECTION_LIMIT_MS = 40_000


class FailureDetectionChecker:
    """Watches one world from its start. `session_timeout_ms` is the configured minimum."""

    def __init__(self, world: World, memory: ClusterMemory, *, session_timeout_ms: int) -> None:
        self._session_timeout_ms = session_timeout_ms
        self._world = world
        self._memory = memory
        self._kinds: set[str] = set()
        """The kinds of all faults so far."""
        self._fencings: Counter[int] = Counter()
        """The number of fencings of each broker since a fault last started or ended."""
        self._election_count = 0
        self._brokers = memory.image.brokers
        self._fenced_brokers: dict[int, tuple[int, int]] = {}
        """When each fenced broker was fenced (µs), and the session timeout that the metadata gave it then (ms)."""
        world.trace.listeners.append(self._observed)
        world.machine_checks.append(self._note_fenced_brokers)
        world.heap.after(ELECTION_LIMIT_MS * US_PER_MS, self._check_election)

    def fault_changed(self, fault: Fault) -> None:
        """Records that a fault has started or ended."""
        self._kinds.add(fault.kind)
        self._fencings.clear()

    def acknowledged(self, topic_partition: TopicAndPartition, node_id: int, sent_us: int) -> None:
        """Checks F5 when a broker acknowledges a batch that a producer sent at `sent_us`."""
        if node_id in self._fenced_brokers:
            since_us, session_ms = self._fenced_brokers[node_id]
            fenced_for_ms = (sent_us - since_us) // US_PER_MS
            failure_detection.fenced_leaders_stop(
                partition_name(topic_partition), node_id, fenced_for_ms=fenced_for_ms, session_ms=session_ms
            )

    def _observed(self, who: str, event: ObservedEvent) -> None:
        if event.kind not in (FENCED, ELECTED, LAPSED):
            return
        world = self._world
        self._election_count += event.kind == ELECTED
        if not self._kinds and world.start_us:
            failure_detection.stable_without_faults(who, str(event), (world.now_us - world.start_us) // US_PER_MS - SETTLING_MS)
        if event.kind == FENCED:
            self._fenced(int(str(event.fields["node"])), str(event.fields["why"]))

    def _fenced(self, node_id: int, why: str) -> None:
        failure_detection.shared_stalls_do_not_fence(node_id, why, only_shared_stalls=self._had_only_shared_stalls())
        if self._kinds and all(KINDS[kind].refuses_connections for kind in self._kinds):
            self._fencings[node_id] += 1
            failure_detection.no_flapping(node_id, self._fencings[node_id], why)

    def _had_only_shared_stalls(self) -> bool:
        if len(self._world.machines) == 1:
            return all(KINDS[kind].only_stalls for kind in self._kinds)
        return self._kinds == {"stall-all"}

    def _check_election(self) -> None:
        failure_detection.controller_is_elected(self._election_count, ELECTION_LIMIT_MS)

    def _note_fenced_brokers(self, machine: Machine) -> None:
        image = self._memory.image
        if image.brokers is self._brokers:
            return
        self._brokers = image.brokers
        for node_id, broker in image.brokers.items():
            if broker.fenced:
                session_ms = max(self._session_timeout_ms, granted_timeout_ms(image.configs, node_id))
                self._fenced_brokers.setdefault(node_id, (self._world.now_us, session_ms))
            else:
                self._fenced_brokers.pop(node_id, None)
