"""The disk replacement fault of the Raft-only simulation, and how a wiped node becomes a voter again.

This module stands in for the broker's voter auto-join. Once a wiped node has caught up, it removes the voter with its old directory id and
then adds itself. It calls the leader directly instead of using the network.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Protocol

from raftkafka.base.disk import FileWrite, Persist
from raftkafka.base.ids import NodeId
from raftkafka.raft.membership import VoterChangeRejected
from raftkafka.raft.node import NotLeader
from raftkafka.raft.roles import Follower, Leader
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.raft.voters import Voter, VoterSet
from raftkafka.simulation.components.raft.sim_node import SimNode
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.invariants.memory import RaftMemory

JOIN_EVERY_MS = 50


class SimCluster(Protocol):
    """The part of `simulation.Simulation` that this module uses."""

    rng: random.Random
    now_ms: int
    nodes: dict[NodeId, SimNode]
    memory: RaftMemory
    wipes: int

    def running(self) -> list[SimNode]: ...
    def stop(self, node: SimNode, *, power_failure: bool) -> None: ...
    def after(self, delay_ms: int, event: Callable[[], None]) -> None: ...
    def process_effects(self, node: SimNode) -> None: ...
    def log(self, text: str) -> None: ...


def format_disk(node: SimNode, voters: VoterSet) -> None:
    """Writes the node's initial voter set durably to its disk."""
    node.disk.make_dir("raft")
    node.disk.persist(Persist(0, (FileWrite(f"raft/{INITIAL_VOTERS_FILE}", encode_initial_voters(voters)),)))


def wipe_one(sim: SimCluster) -> None:
    """Wipes a random node's disk, unless a voter set that is still in use would permanently lose its majority."""
    node = sim.rng.choice(list(sim.nodes.values()))
    if not _is_survivable(sim, node):
        return
    if node.driver is not None:
        sim.stop(node, power_failure=True)
    sim.log(f"wipe {node.node_id}")
    sim.wipes += 1
    node.lost_disks += 1
    node.disk = SimDisk()
    format_disk(node, {})


def _is_survivable(sim: SimCluster, victim: SimNode) -> bool:
    return all(has_majority(sim, voters, without=victim) for voters in _sets_in_force(sim))


def has_majority(sim: SimCluster, voters: VoterSet, *, without: SimNode | None = None) -> bool:
    """Returns whether a majority of these voters still have their original disks, and can therefore elect a leader."""
    there = {node.identity for node in sim.nodes.values() if node is not without}
    return sum(1 for node_id, voter in voters.items() if (node_id, voter.directory_id) in there) > len(voters) // 2


def _sets_in_force(sim: SimCluster) -> list[VoterSet]:
    """Returns the voter sets that are or may again be in effect: the last two in each log, and the one used for the last commit.

    A node that was formatted without voters also has an empty set, which is never in effect.
    """
    last_used = {node_id: Voter(directory_id=directory_id) for node_id, directory_id in sim.memory.voters}
    return [last_used, *(voters for node in sim.nodes.values() for voters in node.sets_seen if voters)]


def join_often(sim: SimCluster) -> None:
    """Periodically lets each wiped node take its next step toward becoming a voter."""
    sim.after(JOIN_EVERY_MS, lambda: join_often(sim))
    for node in sim.running():
        if node.lost_disks and not node.state.is_voter and _is_up_to_date(node):
            leader = sim.nodes[NodeId(node.state.leader_id or 0)]
            if leader.driver is not None and isinstance(leader.state.role, Leader):
                _request_voter_change(sim, node, leader)


def _is_up_to_date(node: SimNode) -> bool:
    role, state = node.state.role, node.state
    return isinstance(role, Follower) and state.high_watermark >= role.leader_high_watermark > 0


def _request_voter_change(sim: SimCluster, node: SimNode, leader: SimNode) -> None:
    assert leader.driver is not None
    known = node.state.voters.get(node.node_id)
    try:
        if known is not None:
            leader.driver.remove_voter(node.node_id, known.directory_id, sim.now_ms)
            sim.log(f"{node.node_id} removes the voter with its old directory via {leader.node_id}")
        else:
            leader.driver.add_voter(node.node_id, node.as_voter, sim.now_ms)
            sim.log(f"{node.node_id} becomes a voter via {leader.node_id}")
    except (NotLeader, VoterChangeRejected):
        return
    sim.process_effects(leader)
