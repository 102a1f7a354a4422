"""A voter that has lost its vote or a part of its log keeps the promises that it has forgotten, and then becomes a full member again."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from raftkafka.base.ids import NodeId
from raftkafka.raft.messages import VoteRequest, VoteResponse
from raftkafka.raft.roles import Leader
from raftkafka.raft.state import RaftState
from raftkafka.simulation.disk import SimDisk
from tests.raft.script import ScriptCluster

Damage = Callable[[SimDisk], None]


def last_segment(disk: SimDisk) -> str:
    return max(path for path in disk.files_in("raft") if "/log-" in path)


def drop_last_frame(disk: SimDisk) -> None:
    path = last_segment(disk)
    disk.shorten_externally(path, disk.stored_bytes(path).rfind(b"RKf1"))


def remove_vote_of_an_earlier_release(disk: SimDisk) -> None:
    disk.remove_externally("quorum-checkpoint")
    disk.remove_externally("raft/vote")


VOTE_DAMAGE: dict[str, Damage] = {
    "vote removed": lambda disk: disk.remove_externally("raft/vote"),
    "vote emptied": lambda disk: disk.shorten_externally("raft/vote", 0),
    "vote shortened": lambda disk: disk.shorten_externally("raft/vote", 17),
    "vote corrupt": lambda disk: disk.flip_bit("raft/vote", 17),
    "vote removed without a checkpoint": remove_vote_of_an_earlier_release,
    "directory removed": lambda disk: disk.remove_externally("raft"),
}
LOG_DAMAGE: dict[str, Damage] = {
    "segment removed": lambda disk: disk.remove_externally(last_segment(disk)),
    "segment emptied": lambda disk: disk.shorten_externally(last_segment(disk), 0),
    "last frame removed": drop_last_frame,
    "last frame corrupt": lambda disk: disk.flip_bit(last_segment(disk), -1),
    "snapshot removed": lambda disk: disk.remove_externally("raft/snapshot"),
    "snapshot shortened": lambda disk: disk.shorten_externally("raft/snapshot", 20),
    "directory removed": lambda disk: disk.remove_externally("raft"),
}


class Cluster(ScriptCluster):
    def do(self, commands: str) -> str:
        return "\n".join(line for command in commands.split(";") for line in self.run(command))

    def disk(self, node_id: int) -> SimDisk:
        return self.members[NodeId(node_id)].disk

    def state(self, node_id: int) -> RaftState:
        driver = self.members[NodeId(node_id)].driver
        assert driver is not None
        return driver.state

    def grants_vote(self, *, voter: int, candidate: int, epoch: int) -> bool:
        """Sends a vote request with a log that is long enough for any voter."""
        request = VoteRequest(epoch=epoch, last_epoch=epoch, end_offset=100, pre_vote=False, transfer=True, directory_id=b"")
        self.queue.clear()
        self._deliver(NodeId(candidate), NodeId(voter), request, quietly=True)
        (response,) = [message for _, _, message in self.queue if isinstance(message, VoteResponse)]
        self.queue.clear()
        return response.granted


def started(commands: str) -> Cluster:
    cluster = Cluster()
    cluster.do(commands)
    return cluster


@pytest.mark.parametrize("damage", VOTE_DAMAGE)
def test_voter_does_not_vote_twice_in_an_epoch(damage: str) -> None:
    cluster = started("cluster 3; elect 1; propose 1 a; deliver")
    assert cluster.grants_vote(voter=2, candidate=1, epoch=2)
    cluster.do("kill 2")
    VOTE_DAMAGE[damage](cluster.disk(2))
    for _ in range(2):  # The second process finds valid files, and must still remember the loss.
        cluster.do("start 2")
        assert not cluster.grants_vote(voter=2, candidate=3, epoch=2)
        cluster.do("power-off 2")


def test_outdated_vote_file_counts_as_lost() -> None:
    cluster = started("cluster 3; elect 1")
    backup = cluster.disk(2).read_file("raft/vote")
    assert cluster.grants_vote(voter=2, candidate=1, epoch=2)
    cluster.do("kill 2")
    cluster.disk(2).replace_file("raft/vote", backup)
    cluster.do("start 2")
    assert not cluster.grants_vote(voter=2, candidate=3, epoch=2)


@pytest.mark.parametrize("kind", ["cluster", "formatted-cluster"])
@pytest.mark.parametrize("damage", LOG_DAMAGE)
def test_voter_that_lost_an_entry_elects_no_leader_without_it(damage: str, kind: str) -> None:
    cluster = started(f"{kind} 3; elect 1; propose 1 a; deliver; snapshot 2; isolate 3; propose 1 b; deliver; kill 1 2; heal")
    LOG_DAMAGE[damage](cluster.disk(2))
    cluster.do("start 2; live 10000")
    assert not any(isinstance(cluster.state(node_id).role, Leader) for node_id in (2, 3))

    cluster.do("start 1; live 10000")
    assert [member.values for member in cluster.members.values()] == [["a", "b"]] * 3
    cluster.do("kill 1 2; start 2; live 10000")
    assert any(isinstance(cluster.state(node_id).role, Leader) for node_id in (2, 3))


def test_missing_segment_is_noticed_although_an_older_one_fills_its_offsets() -> None:
    cluster = started("cluster 3; elect 1; isolate 1; propose 1 stale; deliver; pass 5000; elect 2; heal; live 1000")
    cluster.do("kill 1; start 1; live 1000; propose 2 a; deliver; kill 1")
    _, middle, _ = [path for path in cluster.disk(1).files_in("raft") if "/log-" in path]
    cluster.disk(1).remove_externally(middle)
    cluster.do("start 1; live 1000")
    assert cluster.members[NodeId(1)].values == ["a"]


def test_acknowledgement_of_a_rejoining_voter_commits_nothing() -> None:
    cluster = started("cluster 3; elect 1; kill 2; remove 2 vote; start 2; isolate 3; propose 1 a; deliver")
    assert cluster.state(2).log.end_offset == 2
    assert cluster.members[NodeId(1)].values == []


def test_voter_rejoins_only_when_every_other_voter_has_responded() -> None:
    """The silent voter could be a candidate that holds the forgotten vote."""
    cluster = started("cluster 5; elect 1; isolate 5; kill 2; remove 2 vote; start 2; live 3000")
    assert cluster.state(2).is_rejoining
    cluster.do("heal; live 1000")
    assert not cluster.state(2).is_rejoining
    assert not cluster.disk(2).exists("raft/rejoining")


def test_rejoined_voter_has_no_vote_left_in_the_current_epoch() -> None:
    cluster = started("cluster 3; elect 1; kill 2; remove 2 vote; start 2; live 1000; power-off 2; start 2")
    assert not cluster.grants_vote(voter=2, candidate=3, epoch=1)
    assert cluster.grants_vote(voter=2, candidate=3, epoch=2)


def test_sole_voter_without_its_vote_leads_a_new_epoch() -> None:
    cluster = started("cluster 1; propose 1 a; kill 1; remove 1 vote")
    assert "leads epoch 2" in cluster.do("start 1")
    assert cluster.members[NodeId(1)].values == ["a"]


@pytest.mark.parametrize("seed", range(10))
def test_crash_during_the_first_start_is_not_damage(seed: int) -> None:
    """The node has written the leader's first entry, and none of its files is durable yet."""
    cluster = started("slow-disk 3; cluster 3; elect 1; kill 3")
    assert [name[:4] for name in cluster.disk(3).list_dir("raft")] == ["log-"]
    if seed:
        cluster.disk(3).crash(random.Random(seed))
    cluster.do("start 3")
    assert not cluster.state(3).is_rejoining
