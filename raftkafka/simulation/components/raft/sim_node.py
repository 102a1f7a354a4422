"""One node of the Raft-only simulation."""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.state import RaftState
from raftkafka.raft.voters import Voter, VoterSet
from raftkafka.simulation.disk import SimDisk

Identity = tuple[NodeId, bytes]
"""A node id and a directory id. A node gets a new identity when its disk is replaced."""


class SimNode:
    """A simulated node: its disk, which survives restarts, its driver while it is running, and the values committed so far."""

    def __init__(self, node_id: NodeId) -> None:
        self.node_id = node_id
        self.disk = SimDisk()
        self.lost_disks = 0
        self.driver: RaftDriver | None = None
        self.incarnation = 0
        self.values: list[bytes] = []
        self.applied = 0
        self.snapshot_at = 0
        self.sets_seen: tuple[VoterSet, ...] = ()
        """The current and the previous voter set in the node's log, as of its last event."""

    @property
    def directory_id(self) -> bytes:
        return bytes([self.node_id]) * 15 + bytes([self.node_id + self.lost_disks])

    @property
    def identity(self) -> Identity:
        return (self.node_id, self.directory_id)

    @property
    def as_voter(self) -> Voter:
        return Voter(directory_id=self.directory_id)

    @property
    def state(self) -> RaftState:
        assert self.driver is not None
        return self.driver.state
