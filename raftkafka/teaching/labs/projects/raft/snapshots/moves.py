"""The moves of the search in stage 4.

With a small limit for the logs, the moves of the earlier stages already make followers that need a snapshot. This adds a move that stops
such a transfer at its critical moments, and one in which entries overtake a snapshot. After any move, old snapshots and their responses
may arrive again.
"""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping, Sequence

from raftkafka.base.texts import phrase
from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Host, Message, name_of
from raftkafka.teaching.labs.projects.raft.moves import HEARTBEAT_MS, ROUND_TRIP_MS, RaftPlayer, star
from raftkafka.teaching.labs.projects.raft.snapshots.checker import start_of
from raftkafka.teaching.labs.projects.raft.snapshots.driver import SnapshotDriver
from raftkafka.teaching.labs.projects.run import DROP
from raftkafka.teaching.labs.projects.search.player import has_diverged

SNAPSHOT_SHARE = 0.4
"""The share of the moves with a leader that are about one of its snapshots."""
TRANSFER_MS = 400
"""Long enough for a heartbeat, a few rejections and a snapshot."""


class SnapshotPlayer(RaftPlayer):
    """Plays a schedule of stage 4."""

    _raft: SnapshotDriver
    _loses_snapshots = False

    def start(self) -> None:
        self._raft = SnapshotDriver(self.run, rule=self._fate)

    def make_move(self, rng: random.Random) -> None:
        leader = self._checker.leader()
        if leader is not None and len(self.running_nodes()) > 1 and rng.random() < SNAPSHOT_SHARE:
            move = rng.choice((self._transfer_snapshot, self._transfer_snapshot, self._overtake_snapshot))
            move(rng, leader)
        else:
            super().make_move(rng)
        if rng.random() < 0.4:
            self._deliver_old_snapshots(rng)

    def situation(self) -> Mapping[str, Hashable]:
        situation = super().situation()
        leader = self._checker.leader()
        if leader is None:
            return situation
        relations = frozenset(self._relation(node_id, leader) for node_id in self.run.nodes if node_id != leader)
        return {**situation, "snapshots": relations}

    def _relation(self, follower: int, leader: int) -> Hashable:
        """Returns what decides how a follower must treat the leader's snapshot, and entries that overlap its own."""
        node, leader_node = self.run.nodes[follower], self.run.nodes[leader]
        leader_start = start_of(leader_node)
        return (
            common_length(node.log, leader_node.log) < leader_start,
            len(node.log) > leader_start,
            start_of(node) > leader_start,
            self._checker.applied_index[follower] < leader_start,
        )

    def _transfer_snapshot(self, rng: random.Random, leader: int) -> None:
        """Lets a leader compact its log without one follower, and then send that follower a snapshot."""
        nodes = self.run.nodes
        others = [node_id for node_id in self.running_nodes() if node_id != leader]
        weights = [3 if has_diverged(nodes[node_id].log, nodes[leader].log) else 1 for node_id in others]
        (follower,) = rng.choices(others, weights)
        if common_length(nodes[follower].log, nodes[leader].log) >= start_of(nodes[leader]) or rng.random() < 0.3:
            self._compact_without(rng, leader, follower)
        self._connect(star(leader, [follower]))
        self._run_timers_of(leader, [follower])
        self._raft.write(leader, rng.choice((0, 0, 1, 3)))
        received = self._raft.checker.snapshots_received
        count = received[follower]
        if self.run.wait_until(lambda: received[follower] > count, TRANSFER_MS):
            self._interrupt_transfer(rng, leader, follower)

    def _compact_without(self, rng: random.Random, leader: int, follower: int) -> None:
        """Commits entries until a leader takes a snapshot. The follower may get these entries, but the leader does not learn that."""
        others = [node_id for node_id in self.running_nodes() if node_id not in (leader, follower)]
        unheard = {(leader, follower)} if rng.random() < 0.4 else set()
        self._connect(star(leader, others) | unheard)
        self._run_timers_of(leader, others)
        start = self._raft.snapshot_index(leader)
        self._raft.write(leader, self._raft.log_limit + rng.choice((1, 1, 2, 4)))
        self.run.wait_until(lambda: self._raft.snapshot_index(leader) > start, TRANSFER_MS)
        if rng.random() < 0.5:
            self.run.wait(ROUND_TRIP_MS)

    def _interrupt_transfer(self, rng: random.Random, leader: int, follower: int) -> None:
        """Continues right after the step in which a follower has handled a snapshot."""
        if rng.random() < 0.3:
            self._connect({(leader, follower)})
            self.run.wait(rng.choice((ROUND_TRIP_MS, HEARTBEAT_MS)))
        elif rng.random() < 0.6:
            self.run_steps(rng.randrange(6), HEARTBEAT_MS)
        if rng.random() < 0.4:
            crashed = rng.choice((follower, follower, follower, leader))
            self.stop(crashed, "power-off")
            self.revive(crashed)
        if rng.random() < 0.4:
            self._late.deliver_some(rng, follower)
        if leader in self._checker.leading and rng.random() < 0.25:
            self._demand_progress(rng, leader, [follower])

    def _overtake_snapshot(self, rng: random.Random, leader: int) -> None:
        """Delays a follower's responses until the leader has sent it a snapshot, which arrives only after the next commit."""
        others = [node_id for node_id in self.running_nodes() if node_id != leader]
        follower = rng.choice(others)
        links = star(leader, others)
        snapshots = phrase("projects.search-type-from", type="InstallSnapshot", node=name_of(leader))
        self._run_timers_of(leader, others)
        self._connect(links - {(follower, leader)})
        self.run.note_network("search-holds", messages=snapshots)
        self._loses_snapshots = True
        start = self._raft.snapshot_index(leader)
        self._raft.write(leader, max(1, start + self._raft.log_limit + 1 - len(self.run.nodes[leader].log)))
        self.run.wait(HEARTBEAT_MS)
        self._connect(links)
        if rng.random() < 0.5:  # A follower that takes its snapshots on a timer then stays at its old one.
            self._run_timers_of(leader, [node_id for node_id in others if node_id != follower])
        self._late.deliver_last_responses(follower, leader)
        self._raft.write(leader)
        self.run.wait(2 * HEARTBEAT_MS)
        self._loses_snapshots = False
        self.run.note_network("search-releases", messages=snapshots)
        self._late.deliver_types(rng, follower, ("InstallSnapshot",))
        self.run.wait(ROUND_TRIP_MS)

    def _fate(self, target: Host, message: Message) -> Sequence[int]:
        fate = super()._fate(target, message)
        return DROP if self._loses_snapshots and message.type == "InstallSnapshot" else fate

    def _deliver_old_snapshots(self, rng: random.Random) -> None:
        """Delivers earlier snapshots, and responses to them, to most of the nodes that they were sent to."""
        has_delivered = False
        for node_id in self.running_nodes():
            if rng.random() < 0.7:
                has_delivered |= self._late.deliver_types(rng, node_id, ("InstallSnapshot", "InstallSnapshotResponse"))
        if has_delivered:
            self.run.wait(ROUND_TRIP_MS)
