"""A deterministic simulation of Raft alone, in virtual time. One seed determines the whole run.

The network drops, duplicates and reorders messages and can be partitioned. Disks lose writes that are not durable. A run has two phases:
first faults are injected, then all faults end and the cluster must make progress (liveness). The invariants are checked after every event.

`python -m raftkafka.simulation.components.raft.simulation [changing | wiping] SEED [COUNT]` prints the trace of one seed, or runs COUNT
seeds. `changing` adds membership changes, and `wiping` also replaces the disks of voters.
"""

from __future__ import annotations

import heapq
import itertools
import random
import sys
from collections.abc import Callable, Iterator

import attrs
import msgpack
import xxhash

from raftkafka.base.disk import Persist
from raftkafka.base.ids import NodeId
from raftkafka.base.rules import Rule
from raftkafka.broker.components import raft_config
from raftkafka.config.broker import BrokerSettings
from raftkafka.raft.codec import decode_message, encode_message
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.effects import Committed, DriverEffect, SendMessage, SnapshotLoaded
from raftkafka.raft.membership import VoterChangeRejected
from raftkafka.raft.messages import Entry, EntryKind, VoteRequest, VoteResponse
from raftkafka.raft.node import NotLeader
from raftkafka.raft.roles import Leader
from raftkafka.raft.voters import Voter, VoterSet
from raftkafka.simulation.components.raft.sim_node import SimNode
from raftkafka.simulation.components.raft.swarm import Swarm
from raftkafka.simulation.components.raft.wiping import format_disk, has_majority, join_often, wipe_one
from raftkafka.simulation.components.walk import require
from raftkafka.simulation.invariants.memory import RaftMemory
from raftkafka.simulation.invariants.raft_checker import RaftChecker, voters_view
from raftkafka.unsafe_decisions import decisions_without

FAULTS_MS = 8_000
HEALED_MS = 4_000
QUIET_MS = 2_000


class Simulation:
    """One run: the event queue, the nodes, the network and the faults."""

    def __init__(
        self,
        seed: int,
        *,
        swarm: Swarm | None = None,
        disabled_rules: frozenset[Rule] = frozenset(),
        trace: Callable[[str], None] | None = None,
    ) -> None:
        self.seed = seed
        self.rng = random.Random(seed)
        self.swarm = swarm or Swarm.draw(self.rng)
        self.config = attrs.evolve(
            raft_config(BrokerSettings()),
            max_append_bytes=self.rng.choice((100, 1_000, 1 << 20)),
            max_in_flight=self.rng.choice((2, 32)),
            snapshot_chunk_bytes=self.rng.choice((2_000, 1 << 19)),
            decisions=decisions_without(disabled_rules),
            disabled_rules=disabled_rules,
        )
        self.now_ms = 1_000
        self.faults = True
        self.quiet = False
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self._trace = trace
        self.digest = xxhash.xxh3_64()
        self.blocked_links: set[tuple[NodeId, NodeId]] = set()
        self.proposed = 0
        self.voter_changes = 0
        self.wipes = 0
        self.acknowledged: list[bytes] = []
        voters = [NodeId(i + 1) for i in range(self.swarm.voters)]
        observers = [NodeId(i + 1 + len(voters)) for i in range(self.swarm.observers)]
        self.nodes = {node_id: SimNode(node_id) for node_id in voters + observers}
        named = self.swarm.wipes or self.rng.random() < 0.5
        self.voters = {voter: self.nodes[voter].as_voter if named else Voter() for voter in voters}
        if self.swarm.wipes:
            for node in self.nodes.values():
                format_disk(node, self.voters if node.node_id in voters else {})
        self.memory = RaftMemory(voters_view(self.voters))
        self._checkers: dict[NodeId, RaftChecker] = {}
        self._committed_voters: dict[int, VoterSet] = {}

    # -- the run

    def run(self) -> None:
        """Runs both phases. Raises `Violation` if an invariant fails."""
        self._begin()
        self._run_until(self.now_ms + FAULTS_MS)
        self._heal()
        self._run_until(self.now_ms + HEALED_MS)
        self._check_progress()

    def _begin(self) -> None:
        self.start_all()
        if self.swarm.wipes:
            join_often(self)
        self.after(self.swarm.fault_every_ms, self._fault)
        self.after(1, self._propose_often)

    def start_all(self) -> None:
        for node in self.nodes.values():
            self._start(node)

    def leader(self) -> SimNode | None:
        """Returns the running leader with the highest epoch."""
        leaders = [node for node in self.running() if isinstance(node.state.role, Leader)]
        return max(leaders, key=lambda node: node.state.epoch, default=None)

    def _run_until(self, end_ms: int) -> None:
        while self._events and self._events[0][0] <= end_ms:
            self.now_ms, _, event = heapq.heappop(self._events)
            event()
        self.now_ms = end_ms

    def after(self, delay_ms: int, event: Callable[[], None]) -> None:
        heapq.heappush(self._events, (self.now_ms + delay_ms, next(self._order), event))

    def log(self, text: str) -> None:
        line = f"{self.now_ms:6} {text}"
        self.digest.update(line.encode())
        if self._trace is not None:
            self._trace(line)

    # -- nodes

    def _start(self, node: SimNode) -> None:
        node.incarnation += 1
        node.driver = RaftDriver(
            node_id=node.node_id,
            directory_id=node.directory_id,
            voters={} if self.swarm.wipes else self.voters,
            disk=node.disk,
            directory="raft",
            config=self.config,
            rng=random.Random(self.rng.random()),
        )
        node.values = []
        node.applied = 0
        node.snapshot_at = 0
        if self.swarm.wipes:
            for contact in self.nodes:
                if contact != node.node_id:
                    node.driver.add_contact(contact)
        node.driver.start(self.now_ms)
        self.log(f"start {node.node_id}")
        self._checkers[node.node_id] = RaftChecker(self.memory, node.driver)
        self.process_effects(node)

    def stop(self, node: SimNode, *, power_failure: bool) -> None:
        self.log(f"{'power off' if power_failure else 'kill'} {node.node_id}")
        node.driver = None
        self._checkers[node.node_id].ended()
        if power_failure:
            node.disk.crash(self.rng)
        else:
            node.disk.kill()
        if self.rng.random() < 0.5:
            for other in self.running():
                self.after(self.rng.randint(1, 20), self._guarded(other, lambda d: d.peer_lost(node.node_id, self.now_ms)))

    def running(self) -> list[SimNode]:
        return [node for node in self.nodes.values() if node.driver is not None]

    def _guarded(self, node: SimNode, action: Callable[[RaftDriver], object]) -> Callable[[], None]:
        """Returns an event that runs `action` only if the node has not stopped or restarted in the meantime."""
        incarnation = node.incarnation

        def event() -> None:
            if node.driver is not None and node.incarnation == incarnation:
                action(node.driver)
                self.process_effects(node)

        return event

    def process_effects(self, node: SimNode) -> None:
        assert node.driver is not None
        effects = node.driver.drain()
        self._checkers[node.node_id].check(self.now_ms)
        for effect in effects:
            self._execute(node, effect)
        node.sets_seen = (node.state.history.current, node.state.history.before_last_change)
        deadline_ms = node.driver.next_deadline_ms()
        self.after(max(deadline_ms - self.now_ms, 0), self._guarded_tick(node, deadline_ms))

    def _guarded_tick(self, node: SimNode, deadline_ms: int) -> Callable[[], None]:
        incarnation = node.incarnation

        def event() -> None:
            if node.driver is not None and node.incarnation == incarnation and node.driver.next_deadline_ms() == deadline_ms:
                node.driver.tick(self.now_ms)
                assert node.driver.next_deadline_ms() > self.now_ms
                self.process_effects(node)

        return event

    def _execute(self, node: SimNode, effect: DriverEffect) -> None:
        match effect:
            case SendMessage(to=to):
                self._check_vote(node, effect)
                self._send(node, to, effect)
            case Persist():
                delay_ms = self.rng.randint(1, self.swarm.persist_ms if self.faults else 2)
                self.after(delay_ms, self._guarded(node, lambda driver: self._persist(node, driver, effect)))
            case Committed(entries=entries):
                self._apply(node, entries)
                self.log(f"{node.node_id} committed below {entries[-1].offset + 1}")
            case SnapshotLoaded(end_offset=end_offset, data=data):
                node.values = msgpack.unpackb(data)
                node.applied = end_offset
                node.snapshot_at = end_offset
                committed = [e.data for e in self.memory.committed[:end_offset] if e is not None and e.kind is EntryKind.DATA]
                require(node.values == committed, "Q8", f"the snapshot of node {node.node_id} differs from what was committed")
                self.log(f"{node.node_id} loaded the snapshot at {end_offset}")
            case _:
                self.log(f"{node.node_id} {effect}")

    def _check_vote(self, node: SimNode, effect: SendMessage) -> None:
        """Checks a vote when it is sent. `RaftChecker` sees only the votes that a candidate counts."""
        match effect.message:
            case VoteRequest(pre_vote=False, epoch=epoch):
                candidate = node.node_id
            case VoteResponse(pre_vote=False, granted=True, request_epoch=epoch):
                candidate = effect.to
            case _:
                return
        first = self.memory.votes.setdefault((node.identity, epoch), candidate)
        require(first == candidate, "Q11", f"node {node.node_id} voted for {first} and for {candidate} in epoch {epoch}")

    def _persist(self, node: SimNode, driver: RaftDriver, effect: Persist) -> None:
        node.disk.persist(effect)
        driver.persisted(effect.token, self.now_ms)

    def _apply(self, node: SimNode, entries: tuple[Entry, ...]) -> None:
        require(entries[0].offset == node.applied, "Q18", f"node {node.node_id} was handed {entries[0].offset} after {node.applied}")
        end_offset = node.state.high_watermark
        if voters := node.state.history.at(end_offset):  # A node that was formatted without voters may not know any yet.
            first = self._committed_voters.setdefault(end_offset, voters)
            require(voters == first, "Q8", f"node {node.node_id} has the voters {voters} at offset {end_offset}, but another had {first}")
        node.values += [entry.data for entry in entries if entry.kind is EntryKind.DATA]
        node.applied = entries[-1].offset + 1
        if isinstance(node.state.role, Leader):
            self.acknowledged += [entry.data for entry in entries if entry.kind is EntryKind.DATA and entry.epoch == node.state.epoch]
        if node.applied - node.snapshot_at >= self.swarm.snapshot_every:
            node.snapshot_at = node.applied
            self.after(self.rng.randint(0, 50), self._snapshot(node, node.applied, entries[-1].epoch, msgpack.packb(node.values)))

    def _snapshot(self, node: SimNode, end_offset: int, epoch: int, data: bytes) -> Callable[[], None]:
        return self._guarded(node, lambda driver: driver.save_snapshot(end_offset, epoch, data, self.now_ms))

    # -- the network

    def _send(self, node: SimNode, to: NodeId, effect: SendMessage) -> None:
        if self._trace is not None:  # Formatting a message takes longer than handling it.
            self.log(f"{node.node_id} -> {to} {effect.message}")
        encoded = msgpack.packb(encode_message(effect.message))
        self.digest.update(encoded)
        for _ in self._copies():
            delay_ms = self.rng.randint(1, self.swarm.delay_ms if self.faults else 2)
            self.after(delay_ms, lambda: self._deliver(node.node_id, to, encoded))

    def _copies(self) -> Iterator[int]:
        if not self.faults:
            return iter(range(1))
        lost = self.rng.random() < self.swarm.loss
        return iter(range(0 if lost else 2 if self.rng.random() < self.swarm.repeat else 1))

    def _deliver(self, source: NodeId, to: NodeId, encoded: bytes) -> None:
        node = self.nodes[to]
        if node.driver is not None and (source, to) not in self.blocked_links:
            node.driver.receive(source, decode_message(msgpack.unpackb(encoded)), self.now_ms)
            self.process_effects(node)

    # -- faults and load

    def _fault(self) -> None:
        if not self.faults:
            return
        self.after(self.rng.randint(1, 2 * self.swarm.fault_every_ms), self._fault)
        stopped = [node for node in self.nodes.values() if node.driver is None]
        if self.rng.random() < self.swarm.partitions:
            self._partition_or_heal()
        elif self.swarm.voter_changes and self.rng.random() < self.swarm.voter_changes:
            self._change_voters()
        elif self.swarm.wipes and self.rng.random() < self.swarm.wipes:
            wipe_one(self)
        elif stopped and self.rng.random() < 0.6:
            self._start(self.rng.choice(stopped))
        elif self.rng.random() < 0.1:
            everyone_fails = self.rng.random() < 0.5
            for node in self.running():
                self.stop(node, power_failure=everyone_fails)
        elif running := self.running():
            leaders = [node for node in running if isinstance(node.state.role, Leader)]
            node = self.rng.choice(leaders or running) if self.rng.random() < 0.5 else self.rng.choice(running)
            if leaders and self.rng.random() < 0.2:
                self._guarded(leaders[0], lambda driver: driver.transfer_leadership(None, self.now_ms))()
            else:
                self.stop(node, power_failure=self.rng.random() < self.swarm.power_failures)

    def _change_voters(self) -> None:
        """Asks a node that believes it is the leader to add or remove a random voter."""
        leaders = [node for node in self.running() if isinstance(node.state.role, Leader)]
        if not leaders:
            return
        node, subject = self.rng.choice(leaders), self.rng.choice(list(self.nodes))
        assert node.driver is not None
        left = {voter_id: voter for voter_id, voter in node.state.voters.items() if voter_id != subject}
        if self.swarm.wipes and not has_majority(self, left):
            return  # The leader may not know yet which disks were wiped.
        try:
            if subject in node.state.voters:
                if len(node.state.voters) > 2 or self.rng.random() < 0.3:
                    node.driver.remove_voter(subject, None, self.now_ms)
                    self.log(f"{node.node_id} removes {subject}")
            else:
                node.driver.add_voter(subject, self.nodes[subject].as_voter, self.now_ms)
                self.log(f"{node.node_id} adds {subject}")
        except (NotLeader, VoterChangeRejected) as rejection:
            self.log(f"{node.node_id} does not change the voters: {rejection}")
            return
        self.voter_changes += 1
        self.process_effects(node)

    def _partition_or_heal(self) -> None:
        self.blocked_links.clear()
        if self.rng.random() < 0.6:
            side = {node_id for node_id in self.nodes if self.rng.random() < 0.5}
            self.blocked_links |= {(a, b) for a in side for b in self.nodes if b not in side}
            if self.rng.random() < 0.7:
                self.blocked_links |= {(b, a) for a, b in self.blocked_links}
        self.log(f"partition {sorted(self.blocked_links)}")

    def _heal(self) -> None:
        self.log("heal")
        self.faults = False
        self.blocked_links.clear()
        for node in self.nodes.values():
            if node.driver is None:
                self._start(node)

    def _propose_often(self) -> None:
        if self.quiet:
            return
        self.after(self.rng.randint(1, 2 * self.swarm.propose_every_ms), self._propose_often)
        leaders = [node for node in self.running() if isinstance(node.state.role, Leader)]
        for node in leaders[:2]:
            self._propose(node, self.rng.choice((1, 1, 2, 5)))

    def _propose(self, node: SimNode, count: int) -> None:
        assert node.driver is not None
        records = [f"value-{self.proposed + i}".encode() for i in range(count)]
        self.proposed += count
        try:
            node.driver.propose(records, self.now_ms)
        except NotLeader:
            return
        self.process_effects(node)

    # -- final checks

    def _check_progress(self) -> None:
        leaders = [node for node in self.running() if isinstance(node.state.role, Leader)]
        require(len(leaders) == 1, "liveness", f"{len(leaders)} leaders after the faults ended")
        committed_before = len(self.memory.committed)
        self._propose(leaders[0], 3)
        self.quiet = True
        self._run_until(self.now_ms + QUIET_MS)
        require(len(self.memory.committed) > committed_before, "liveness", "nothing is committed after the faults ended")
        applied = {node.node_id: node.applied for node in self.nodes.values()}
        require(set(applied.values()) == {leaders[0].state.log.end_offset}, "liveness", f"not all nodes have all of the log: {applied}")
        committed_values = set(leaders[0].values)
        require(all(value in committed_values for value in self.acknowledged), "Q4", "an acknowledged value was lost")
        voters, wiped = leaders[0].state.voters, [node for node in self.nodes.values() if node.lost_disks]
        require(all(node.node_id in voters and node.state.is_voter for node in wiped), "liveness", f"a wiped node has no vote: {voters}")


SWARMS: dict[str, Callable[[random.Random], Swarm]] = {"changing": Swarm.draw_changing, "wiping": Swarm.draw_wiping}
"""The fault profiles that the first argument can select. The default is `Swarm.draw`."""


def run_seed(seed: int, kind: str | None = None, *, disabled_rules: frozenset[Rule] = frozenset()) -> Simulation:
    """Runs one seed with a profile from `SWARMS`. A note on any exception names the seed."""
    swarm = SWARMS[kind](random.Random(seed)) if kind is not None else None
    simulation = Simulation(seed, swarm=swarm, disabled_rules=disabled_rules)
    try:
        simulation.run()
    except Exception as error:
        error.add_note(f"seed {seed} at {simulation.now_ms} ms")
        raise
    return simulation


def main(arguments: list[str]) -> None:
    kind = arguments.pop(0) if arguments[0] in SWARMS else None
    first, *more = map(int, arguments)
    if not more:
        Simulation(first, swarm=SWARMS[kind](random.Random(first)) if kind is not None else None, trace=print).run()
        return
    wipes = sum(run_seed(seed, kind).wipes for seed in range(first, first + more[0]))
    print(f"{more[0]} seeds without a violation" + (f", {wipes} disks lost" if wipes else ""))  # noqa: T201


if __name__ == "__main__":
    main(sys.argv[1:])
