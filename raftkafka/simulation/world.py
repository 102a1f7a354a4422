"""The simulated world: machines with nodes, clients, a network and virtual time, all derived from one seed.

    World(seed) ── heap ── events in virtual time
       ├─ machines n1, n2 ...   each has a disk, clocks and a node process
       ├─ network               connections between machines and clients
       ├─ clients c1, c2 ...    tasks that use the Kafka protocol
       └─ checks                called after every event

Invariants
- Each component has its own `random.Random`, seeded with its name, so extra draws in one component do not affect another.
- A run depends only on the seed and the settings, never on the real clock, hash order or the environment.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.texts import phrase
from raftkafka.broker.node_port import NodePort
from raftkafka.simulation.client import Address, SimClient
from raftkafka.simulation.clock import SimClock
from raftkafka.simulation.damage import DamageRecord
from raftkafka.simulation.events import US_PER_MS, EventHeap
from raftkafka.simulation.machine import Machine, MachineContext
from raftkafka.simulation.network import Network, NetworkSettings
from raftkafka.simulation.partition_moves import PartitionMoves
from raftkafka.simulation.trace import Trace
from raftkafka.simulation.traffic import Traffic

CLIENT_PORT, CONTROLLER_PORT = 9092, 19092
CLIENT_LISTENER, CONTROLLER_LISTENER = "PLAINTEXT", "CONTROLLER"

MakeNode = Callable[[int, Disk, random.Random], NodePort]
"""Creates the node of a new process, given its node id (1, 2 ...), its disk and a random number generator."""


@attrs.frozen(kw_only=True)
class WorldSettings:
    """The machines and network of a world. The `spare_count` extra machines have empty disks and start out of service."""

    node_count: int = 3
    spare_count: int = 0
    fsync_ms: int = 0
    network: NetworkSettings = attrs.field(factory=NetworkSettings)
    max_clock_drift_ppm: int = 200
    max_wall_offset_ms: int = 500
    slowness: int = 1
    """A multiplier for the estimated CPU time of nodes. It makes small state as slow to process as large state."""


class Violation(Exception):
    """An invariant or another check has failed. This ends the run.

    `invariant` names the check. `before` and `after` briefly describe the two conflicting states.
    """

    def __init__(self, text: str, *, invariant: str = "simulation", before: str = "", after: str = "") -> None:
        super().__init__(f"{invariant}: {text}")
        self.invariant = invariant
        self.text = text
        self.before = before
        self.after = after


class World:
    """A simulated cluster and its environment. The nodes stay off until `start` is called. `checks` may raise `Violation`."""

    def __init__(
        self,
        seed: int,
        *,
        make_node: MakeNode,
        settings: WorldSettings | None = None,
        sink: Callable[[str], None] | None = None,
        detailed: bool = False,
    ) -> None:
        self.seed = seed
        self.settings = settings or WorldSettings()
        self.heap = EventHeap()
        self.trace = Trace(self.heap, sink=sink, detailed=detailed)
        self.network = Network(self.heap, self.trace, self.rng("network"), self.settings.network)
        self.checks: list[Callable[[World], None]] = []
        self.machine_checks: list[Callable[[Machine], None]] = []
        """Called when a node has processed an event or its process has exited. They may raise `Violation`."""
        self.start_us = 0
        """The origin of the times in a fault plan. The run sets it once the cluster is ready."""
        context = MachineContext(
            heap=self.heap, network=self.network, trace=self.trace, report_violation=self._report_violation, changed=self._changed
        )
        node_ids = range(1, self.settings.node_count + self.settings.spare_count + 1)
        self.machines = {f"n{node_id}": self._make_machine(node_id, make_node, context) for node_id in node_ids}
        if self.settings.network.node_round_trip_ms:
            self.network.add_round_trip(self.machines, self.settings.network.node_round_trip_ms * US_PER_MS)
        self.bootstrap = [Address(name, CLIENT_PORT) for name, machine in self.machines.items() if machine.in_service]
        """The bootstrap addresses, which are those of the machines in service. All clients share this list."""
        self.reconfigure: Callable[[str, str], None] = lambda key, value: None
        """Applies a config change to the running cluster or its clients (`simulation.reconfiguration`)."""
        self.is_changing_voters = False
        """Whether a voter is being removed. No other voter may lose its disk until that is complete."""
        self.draining: str | None = None
        """The machine that an operator is decommissioning. No fault or workload may give it a replica."""
        self.partition_moves = PartitionMoves()
        self.damage = DamageRecord()
        self.active_faults: list[tuple[str, str]] = []
        """The kind and the machine of each fault that has begun and not ended."""
        self.traffic = Traffic(self.heap, nodes=self.machines, controller_port=CONTROLLER_PORT)
        """The types of the messages so far. It stays empty unless `read_traffic` was called."""
        self._client_count = 0

    def read_traffic(self) -> None:
        """Makes the network read the type of every message, which holds need. Call it before `start`."""
        self.network.read_envelopes = self.traffic.read

    def rng(self, purpose: str) -> random.Random:
        """Returns a random number generator that is seeded for one purpose."""
        return random.Random(f"{self.seed}/{purpose}")

    def add_client(self, name: str | None = None) -> SimClient:
        """Creates a client on its own machine, with all brokers as bootstrap servers."""
        self._client_count += 1
        name = name or f"c{self._client_count}"
        client = SimClient(name=name, heap=self.heap, network=self.network, bootstrap=self.bootstrap, rng=self.rng(name))
        client.damaged_machines = self.damage.machines
        return client

    @property
    def now_us(self) -> int:
        """The virtual time since the start of the simulation."""
        return self.heap.now_us

    def nodes(self) -> Iterator[NodePort]:
        """Yields the nodes that have a process."""
        for machine in self.machines.values():
            if machine.process is not None:
                yield machine.process.node

    @property
    def members(self) -> tuple[str, ...]:
        """The machines in service."""
        return tuple(name for name, machine in self.machines.items() if machine.in_service)

    @property
    def staying_members(self) -> tuple[str, ...]:
        """The machines that are in service and are not being drained."""
        return tuple(name for name in self.members if name != self.draining)

    def take_into_service(self, name: str) -> None:
        """Puts a spare machine into service and starts it."""
        self._serve(name, True)
        self.machines[name].start()

    def take_out_of_service(self, name: str) -> None:
        """Takes a machine out of service, so that it is not restarted after its process exits."""
        self._serve(name, False)

    def _serve(self, name: str, in_service: bool) -> None:
        self.machines[name].in_service = in_service
        self.bootstrap[:] = [Address(member, CLIENT_PORT) for member in self.members]

    def start(self) -> None:
        """Starts all machines in service."""
        for machine in self.machines.values():
            machine.start()

    def run_for(self, duration_ms: int) -> None:
        """Runs the simulation for this much virtual time."""
        end = self.heap.after(duration_ms * US_PER_MS, lambda: None)
        while self.heap.now_us < end.at_us and self._step():
            pass

    def run_until(self, condition: Callable[[], bool], *, timeout_ms: int) -> bool:
        """Runs the simulation until the condition holds. Returns false on timeout."""
        end = self.heap.after(timeout_ms * US_PER_MS, lambda: None)
        while not condition():
            if self.heap.now_us >= end.at_us or not self._step():
                return False
        end.cancel()
        return True

    def _step(self) -> bool:
        """Runs the next event and then the checks. Returns false if there is no event."""
        if not self.heap.step():
            return False
        for check in self.checks:
            check(self)
        return True

    def heal(self) -> None:
        """Heals the network and the disks, and resumes or restarts every node."""
        self.trace.line("world", phrase("events.heals"))
        self.network.heal_all()
        for machine in self.machines.values():
            machine.heal_disk()
            machine.resume()
            machine.start()

    def _make_machine(self, node_id: int, make_node: MakeNode, context: MachineContext) -> Machine:
        name = f"n{node_id}"
        rng = self.rng(name)
        drift, offset = self.settings.max_clock_drift_ppm, self.settings.max_wall_offset_ms
        machine = Machine(
            name=name,
            context=context,
            listeners={CLIENT_PORT: CLIENT_LISTENER, CONTROLLER_PORT: CONTROLLER_LISTENER},
            make_node=lambda disk, node_rng: make_node(node_id, disk, node_rng),
            rng=rng,
            clock=SimClock(self.heap, rate_ppm=rng.randint(-drift, drift), wall_offset_ms=rng.randint(-offset, offset)),
        )
        machine.slowness = self.settings.slowness
        machine.fsync_us = self.settings.fsync_ms * US_PER_MS
        machine.in_service = node_id <= self.settings.node_count
        return machine

    def _changed(self, machine: Machine) -> None:
        for check in self.machine_checks:
            check(machine)

    def _report_violation(self, what: str) -> None:
        raise Violation(what)
