"""The invariant Q15 measures the silence of a voter from its last response, also if the leader has stopped counting that voter since."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.ids import NodeId
from raftkafka.base.rules import Rule
from raftkafka.raft.driver import RaftDriver
from raftkafka.simulation.invariants.memory import RaftMemory
from raftkafka.simulation.invariants.raft_checker import RaftChecker
from raftkafka.simulation.world import Violation
from tests.raft.script import ScriptNode
from tests.raft.test_rejoining import Cluster


class CheckedCluster(Cluster):
    """A cluster of three voters that checks the invariants after each step of a node."""

    def __init__(self) -> None:
        super().__init__()
        self._memory = RaftMemory(tuple((node_id, ScriptNode(node_id).directory_id) for node_id in map(NodeId, (1, 2, 3))))
        self._checkers: dict[RaftDriver, RaftChecker] = {}

    def _process_effects(self, member: ScriptNode) -> None:
        super()._process_effects(member)
        assert member.driver is not None
        if member.driver not in self._checkers:
            self._checkers[member.driver] = RaftChecker(self._memory, member.driver)
        self._checkers[member.driver].check(self.now_ms)


LOSE_THE_LAST_FOLLOWER = "formatted-cluster 3; elect 1; live 200; kill 2; live 3000; kill 3; wipe 3; start 3; live 3000"


def test_leader_may_resign_at_its_next_heartbeat_after_its_last_follower_has_lost_its_disk() -> None:
    assert "no longer leads" in CheckedCluster().do(LOSE_THE_LAST_FOLLOWER)


def test_responses_from_the_new_disk_do_not_excuse_a_leader_that_never_resigns() -> None:
    cluster = CheckedCluster()
    cluster.config = attrs.evolve(cluster.config, disabled_rules=frozenset({Rule.CHECK_QUORUM}))
    with pytest.raises(Violation, match="Q15"):
        cluster.do(LOSE_THE_LAST_FOLLOWER)
