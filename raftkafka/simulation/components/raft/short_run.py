"""A seed of the search `raft`: a short run whose faults follow the nodes' own events.

A fault at a random time mostly hits a quorum that is only replicating, or that is already down. Raft's rare states need several faults in a
row, each soon after some event. In figure 8 of the paper, for example, several leaders fail before they have replicated their entries.
Two rules make such sequences frequent:

- Each seed picks some kinds of event, such as a vote, a commit or a truncation, and often injects a fault at the node that reports one.
- Time passes in rounds. If the quorum commits entries in a round, the run injects a fault at the leader. Otherwise it ends a fault.

`python -m raftkafka.simulation.components.raft.short_run SEED` prints the trace of one seed.
"""

from __future__ import annotations

import random
import sys
from collections import defaultdict
from collections.abc import Callable
from functools import partial

from raftkafka.base.disk import Persist
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import ObservedEvent
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.raft.effects import DriverEffect, SendMessage
from raftkafka.raft.roles import Leader
from raftkafka.simulation.components.raft.sim_node import SimNode
from raftkafka.simulation.components.raft.simulation import Simulation
from raftkafka.simulation.components.raft.swarm import Swarm
from raftkafka.simulation.components.walk import require

FAULTY_STEPS = (200, 400, 800)
"""The faults end after about this many steps, in each of which one node handles one input. This bounds the CPU time of a seed."""
TRIGGER_CHANCES = (0.0, 0.0, 0.1, 0.5)
"""Each seed picks one of these for each kind of event: the probability that a fault follows such an event."""
ROUND_MS = (50, 150, 500)
REPLAYED_MESSAGES = 5
RECOVERY_MS = 120_000
"""After many failed elections, the timeouts have doubled so often that one election can take a minute."""


class ShortRun(Simulation):
    """One run, which ends as soon as the quorum has recovered from its faults."""

    def __init__(self, seed: int, disabled_rules: Rules = NO_RULES, trace: Callable[[str], None] | None = None) -> None:
        super().__init__(seed, swarm=Swarm.draw_short(random.Random(f"{seed}/short")), disabled_rules=disabled_rules, trace=trace)
        self._steps_left = self.rng.choice(FAULTY_STEPS)
        self._trigger_chances: dict[str, float] = defaultdict(lambda: self.rng.choice(TRIGGER_CHANCES))
        self._sent: dict[NodeId, list[tuple[NodeId, bytes]]] = defaultdict(list)
        faults = (self._restart, self._isolate, self._expire_timeouts, self._replay, self._request_change)
        self._triggered_faults = [self._isolate, *self.rng.sample(faults, self.rng.randint(1, len(faults)))]

    def run(self) -> None:
        self._begin()
        round_ms = self.rng.choice(ROUND_MS)
        while self._steps_left > 0:
            committed = len(self.memory.committed)
            self._run_until(self.now_ms + round_ms)
            if len(self.memory.committed) == committed:
                self._repair()
            elif (leader := self.leader()) is not None:
                self._inject(leader)
        self._heal()
        self.quiet = True
        self._await_recovery()

    def _repair(self) -> None:
        """Starts the nodes that are down. If there are none, it ends the network partition."""
        stopped = [node for node in self.nodes.values() if node.driver is None]
        for node in stopped:
            self._start(node)
        if self.blocked_links and not stopped:
            self.log("end the partition")
            self.blocked_links.clear()

    def _await_recovery(self) -> None:
        """Runs until a leader has committed a new entry, all nodes have applied its whole log, and each wiped node is a voter."""
        committed = len(self.memory.committed)
        for _ in range(RECOVERY_MS // 20):
            self._run_until(self.now_ms + 20)
            leader = self.leader()
            if leader is None:
                continue
            end_offset = leader.state.log.end_offset
            if end_offset == committed:
                self._propose(leader, 1)
            elif all(node.applied == end_offset and (node.state.is_voter or not node.lost_disks) for node in self.running()):
                return
        require(False, "liveness", "the quorum has not recovered after the faults ended")

    def process_effects(self, node: SimNode) -> None:
        self._steps_left -= 1
        super().process_effects(node)

    def _deliver(self, source: NodeId, to: NodeId, encoded: bytes) -> None:
        self._sent[to].append((source, encoded))
        super()._deliver(source, to, encoded)

    def _execute(self, node: SimNode, effect: DriverEffect) -> None:
        super()._execute(node, effect)
        if isinstance(effect, SendMessage | Persist):
            return
        kind = effect.kind if isinstance(effect, ObservedEvent) else type(effect).__name__
        if self.rng.random() < self._trigger_chances[kind]:
            delay_ms = self.rng.choice((0, self.rng.randint(1, 2 * self.swarm.delay_ms)))
            self.after(delay_ms, partial(self._inject, node))

    # -- faults at one node

    def _inject(self, node: SimNode) -> None:
        if self.faults and self._steps_left > 0 and node.driver is not None:
            self.rng.choice(self._triggered_faults)(node)

    def _restart(self, node: SimNode) -> None:
        self.stop(node, power_failure=self.rng.random() < self.swarm.power_failures)
        if self.rng.random() < 0.5:
            self._start(node)

    def _isolate(self, node: SimNode) -> None:
        """Replaces the network partition with one that isolates the node, sometimes with a second one.

        An isolated leader gets one more request, which it cannot commit, and the other nodes start to replace it at once.
        """
        side = {node.node_id, self.rng.choice(list(self.nodes))} if self.rng.random() < 0.3 else {node.node_id}
        self.blocked_links = {(a, b) for a in self.nodes for b in self.nodes if (a in side) != (b in side)}
        self.log(f"isolate {sorted(side)}")
        if isinstance(node.state.role, Leader):
            self._request_change(node)
            self._expire_timeouts(node)

    def _expire_timeouts(self, node: SimNode) -> None:
        """Lets the election timeouts of the other nodes expire at nearly the same time, as if their clocks had jumped."""
        self.log(f"expire the timeouts of all but {node.node_id}")
        for other in self.running():
            if other is not node and other.state.other_voters and not isinstance(other.state.role, Leader):
                other.state.role.deadline_ms = self.now_ms + self.rng.randint(1, self.swarm.delay_ms)
                self.process_effects(other)

    def _replay(self, node: SimNode) -> None:
        """Delivers late copies of random messages that were sent to the node at any earlier time."""
        sent = self._sent[node.node_id]
        self.log(f"replay messages to {node.node_id}")
        for source, encoded in self.rng.sample(sent, min(len(sent), REPLAYED_MESSAGES)):
            super()._deliver(source, node.node_id, encoded)

    def _request_change(self, node: SimNode) -> None:
        """Asks a leader to change the voters, or asks this node to append entries."""
        if self.rng.random() < self.swarm.voter_changes:
            self._change_voters()
        else:
            self._propose(node, self.rng.randint(1, 3))


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed of `raftkafka sim-search`."""
    ShortRun(seed, disabled_rules).run()


if __name__ == "__main__":
    ShortRun(int(sys.argv[1]), trace=print).run()
