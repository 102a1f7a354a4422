"""Late and repeated Raft messages."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.base.ids import NodeId
from raftkafka.raft.messages import (
    NOT_REJOINING,
    AppendRequest,
    AppendResponse,
    LeaderHint,
    ObserveRequest,
    RaftMessage,
    Resigned,
    SnapshotRequest,
    SnapshotResponse,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from raftkafka.raft.roles import Candidate, Follower, Leader, Replica
from raftkafka.raft.state import RaftState
from tests.late_requests.coverage import covers
from tests.raft.script import ScriptCluster
from tests.raft.test_damaged_quorum import files_of, restore

Delivery = tuple[NodeId, NodeId, RaftMessage]


class Cluster(ScriptCluster):
    """Nodes that keep a copy of every message, by default three voters and an observer. Node 1 leads, and has committed two entries."""

    def __init__(self, start: str = "cluster 3 1 snapshot_chunk_bytes=2") -> None:
        super().__init__()
        self.history: list[Delivery] = []
        self.script(start, "elect 1", "live 1000", "propose 1 a", "deliver", "propose 1 b", "deliver")

    def _deliver(self, source: NodeId, to: NodeId, message: RaftMessage, *, quietly: bool) -> None:
        assert len(self.history) < 10_000, "the nodes never stop sending messages"
        self.history.append((source, to, message))
        super()._deliver(source, to, message, quietly=quietly)

    def script(self, *commands: str) -> None:
        for command in commands:
            self.run(command)

    def copies(self, kind: type) -> list[Delivery]:
        found = [delivery for delivery in self.history if isinstance(delivery[2], kind)]
        assert found, f"no {kind.__name__} was sent"
        return found

    def copies_from(self, node_id: int, kind: type) -> list[Delivery]:
        """Returns the messages of this kind that the node has sent to node 1."""
        found = [delivery for delivery in self.copies(kind) if delivery[:2] == (node_id, 1)]
        assert found, f"node {node_id} sent no {kind.__name__}"
        return found

    def redeliver(self, *deliveries: Delivery) -> None:
        """Delivers copies. The responses stay in flight."""
        for delivery in deliveries:
            super()._deliver(*delivery, quietly=True)

    def state(self, node_id: int) -> RaftState:
        driver = self.members[NodeId(node_id)].driver
        assert driver is not None
        return driver.state

    def replica(self, node_id: int) -> Replica:
        role = self.state(1).role
        assert isinstance(role, Leader)
        return role.replicas[NodeId(node_id)]

    def summary(self) -> list[object]:
        """Returns each node's epoch, vote, leader, log and applied values."""
        found: list[object] = []
        for node_id, member in self.members.items():
            state = self.state(node_id)
            found.append((state.epoch, state.voted_for, state.leader_id, state.log.end_offset, state.high_watermark, [*member.values]))
        return found

    def move_leadership_away_and_back(self) -> None:
        self.script("transfer 1 2", "deliver", "live 1000", "transfer 2 1", "deliver", "live 1000")
        assert isinstance(self.state(1).role, Leader)

    def replace_disk_of_node_3(self) -> None:
        """Wipes node 3, and makes it a voter again with its new directory id."""
        self.script("kill 3", "wipe 3", "start 3", "live 300", "remove-voter 1 3", "live 100", "add-voter 1 3", "live 100")
        assert self.state(3).is_voter

    def send_snapshot_to_node_3(self) -> None:
        """Makes node 3 miss entries that the leader then replaces with a snapshot, and delivers the first chunk."""
        self.script("isolate 3", "propose 1 c", "deliver", "propose 1 d", "deliver", "snapshot 1", "heal", "timeout 1")
        while not any(isinstance(message, SnapshotResponse) for _, _, message in self.history):
            self._deliver(*self.queue.popleft(), quietly=True)


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


KINDS = (VoteRequest, VoteResponse, AppendRequest, AppendResponse, ObserveRequest, LeaderHint, SnapshotRequest, SnapshotResponse)


@covers(*KINDS)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("has_returned", [False, True], ids=["same epoch", "leader returned"])
def test_copies_in_reverse_order_change_nothing(cluster: Cluster, kind: type, *, has_returned: bool) -> None:
    cluster.redeliver(*cluster.copies(ObserveRequest))  # The followers know the leader by now, and respond with hints.
    cluster.send_snapshot_to_node_3()
    cluster.script("live 1000")
    copies = cluster.copies(kind)
    if has_returned:
        cluster.move_leadership_away_and_back()
    before = cluster.summary()

    for copy in reversed(copies):
        cluster.redeliver(copy)
        assert cluster.summary() == before

    cluster.script("propose 1 e", "live 1000")
    assert [member.values for member in cluster.members.values()] == [list("abcde")] * 4


@covers(VoteRequest)
def test_late_vote_request_gets_no_second_vote_in_its_epoch(cluster: Cluster) -> None:
    state = cluster.state(3)
    request = VoteRequest(epoch=state.epoch + 1, last_epoch=9, end_offset=9, pre_vote=False, transfer=True, directory_id=b"")
    cluster.redeliver((NodeId(2), NodeId(3), request), (NodeId(1), NodeId(3), request), (NodeId(2), NodeId(3), request))
    assert [(to, message.granted) for _, to, message in cluster.queue if isinstance(message, VoteResponse)] == [
        (2, True),
        (1, False),
        (2, True),
    ]


@covers(VoteResponse)
def test_old_votes_and_pre_votes_do_not_elect_a_candidate_again(cluster: Cluster) -> None:
    old_votes = cluster.copies(VoteResponse)
    cluster.script("transfer 1 2", "deliver", "transfer 2 1", "deliver 2 1")
    state = cluster.state(1)
    assert isinstance(state.role, Candidate)

    source, to, pre_vote = old_votes[0]
    assert isinstance(pre_vote, VoteResponse) and pre_vote.pre_vote and pre_vote.granted
    cluster.redeliver(*old_votes, (source, to, attrs.evolve(pre_vote, request_epoch=state.epoch)))
    assert isinstance(state.role, Candidate)


@covers(AppendRequest)
def test_entry_from_before_the_leader_returned_is_not_appended(cluster: Cluster) -> None:
    cluster.script("propose 1 lost")
    late = next(each for each in cluster.queue if each[1] == 3)
    cluster.script("drop", "isolate 1", "live 5000", "heal", "live 1000")
    cluster.script(f"transfer {cluster.state(3).leader_id} 1", "deliver", "live 1000")
    assert isinstance(cluster.state(1).role, Leader)
    before = cluster.summary()

    cluster.redeliver(late)
    assert cluster.summary() == before
    assert cluster.members[NodeId(3)].values == ["a", "b"]


@covers(AppendResponse, SnapshotResponse)
def test_acknowledgement_from_an_earlier_epoch_commits_nothing(cluster: Cluster) -> None:
    source, to, response = next(each for each in reversed(cluster.copies(AppendResponse)) if each[0] == 2)
    cluster.move_leadership_away_and_back()
    cluster.script("propose 1 c", "drop")
    state = cluster.state(1)

    # The offset that the follower acknowledged then may hold another entry now.
    assert isinstance(response, AppendResponse)
    cluster.redeliver((source, to, attrs.evolve(response, end_offset=state.log.end_offset)))
    assert state.high_watermark < state.log.end_offset


@covers(AppendResponse)
def test_late_acknowledgement_does_not_lower_the_progress(cluster: Cluster) -> None:
    cluster.redeliver(*(each for each in reversed(cluster.copies(AppendResponse)) if each[0] == 2))
    assert cluster.replica(2).match_offset == cluster.state(1).log.end_offset


@covers(SnapshotRequest, SnapshotResponse)
def test_snapshot_arrives_intact_although_its_messages_are_repeated(cluster: Cluster) -> None:
    cluster.send_snapshot_to_node_3()
    cluster.redeliver(*cluster.copies(SnapshotRequest))
    role = cluster.state(3).role
    assert isinstance(role, Follower) and role.receiving is not None
    assert role.receiving.data == b"a,"

    source, to, response = cluster.copies(SnapshotResponse)[0]
    assert isinstance(response, SnapshotResponse)
    match_offset = cluster.replica(3).match_offset
    older_snapshot_installed = attrs.evolve(response, end_offset=response.end_offset - 1, next_position=100)
    cluster.redeliver((source, to, older_snapshot_installed), (source, to, attrs.evolve(response, next_position=0)))
    assert cluster.replica(3).match_offset == match_offset

    cluster.script("live 1000")
    assert cluster.members[NodeId(3)].values == list("abcd")


@covers(SnapshotRequest)
def test_old_snapshot_does_not_replace_newer_entries(cluster: Cluster) -> None:
    cluster.send_snapshot_to_node_3()
    cluster.script("live 1000", "propose 1 e", "live 1000", "snapshot 3")
    before = cluster.summary()
    cluster.redeliver(*cluster.copies(SnapshotRequest))
    assert cluster.summary() == before


@covers(SnapshotRequest)
def test_node_in_a_higher_epoch_catches_up_although_the_leader_sends_it_only_snapshot_chunks(cluster: Cluster) -> None:
    """Node 3 starts an election that no other node hears of. Only its response to a chunk can tell the leader of the new epoch."""
    cluster.send_snapshot_to_node_3()
    cluster.script("isolate 3", "deliver")
    cluster.state(3).become_unattached(2, deadline_ms=cluster.now_ms + 100, reason="a failed election")
    cluster.script("heal", "live 5000")
    assert cluster.members[NodeId(3)].values == list("abcd")


@covers(SnapshotRequest, SnapshotResponse)
def test_rejection_of_a_chunk_from_an_earlier_leadership_changes_nothing(cluster: Cluster) -> None:
    cluster.send_snapshot_to_node_3()
    cluster.script("live 1000")
    cluster.move_leadership_away_and_back()
    before = cluster.summary(), cluster.replica(3).match_offset, cluster.replica(3).confirmed_ms
    cluster.redeliver(*cluster.copies(SnapshotRequest))
    cluster.script("deliver")
    assert (cluster.summary(), cluster.replica(3).match_offset, cluster.replica(3).confirmed_ms) == before


@covers(AppendResponse)
def test_late_rejection_does_not_make_the_leader_resend_from_inside_a_batch(cluster: Cluster) -> None:
    """A follower rejects a request from an earlier epoch although their logs match, so the response shows no divergence."""
    batch_start = cluster.state(1).log.end_offset
    cluster.script("isolate 3", "propose 1 x y z", "deliver", "heal")
    end_offset = cluster.state(1).log.end_offset
    source, to, response = next(each for each in cluster.copies(AppendResponse) if each[0] == 3)
    assert isinstance(response, AppendResponse)
    rejection = attrs.evolve(
        response, accepted=False, base_offset=end_offset, end_offset=end_offset, diverging_epoch=1, diverging_end_offset=end_offset
    )
    cluster.redeliver((source, to, rejection))
    assert cluster.replica(3).next_offset == batch_start


@covers(AppendResponse)
def test_late_rejection_of_the_first_entry_does_not_make_the_leader_back_up_before_offset_zero(cluster: Cluster) -> None:
    first = next(each for each in cluster.copies(AppendRequest) if each[1] == 3)
    cluster.move_leadership_away_and_back()
    cluster.redeliver(first)
    rejection = cluster.queue.pop()
    cluster.script("propose 1 c", "deliver")

    cluster.redeliver(rejection)
    cluster.script("propose 1 d", "live 1000")
    assert cluster.members[NodeId(3)].values == list("abcd")


@covers(ObserveRequest)
def test_request_of_an_observer_that_has_become_a_voter_keeps_its_progress(cluster: Cluster) -> None:
    cluster.script("add-voter 1 4", "live 1000")
    cluster.redeliver(*cluster.copies(ObserveRequest))
    assert cluster.replica(4).is_voter
    assert cluster.replica(4).match_offset == cluster.state(1).log.end_offset


@covers(ObserveRequest, AppendResponse, SnapshotResponse)
@pytest.mark.parametrize("kind", [ObserveRequest, AppendResponse, SnapshotResponse])
def test_message_from_a_lost_disk_does_not_make_the_leader_forget_the_voter_that_replaced_it(kind: type) -> None:
    cluster = Cluster("formatted-cluster 3")
    cluster.script("snapshot 1")
    cluster.replace_disk_of_node_3()
    copies = cluster.copies_from(3, kind)
    cluster.replace_disk_of_node_3()
    cluster.script("kill 2", "live 3000")

    cluster.redeliver(*copies)
    cluster.script("timeout 1")
    assert isinstance(cluster.state(1).role, Leader)
    assert cluster.replica(3).match_offset == cluster.state(1).log.end_offset


@covers(AppendResponse)
def test_response_from_before_a_voter_was_restored_does_not_let_a_deposed_leader_commit(cluster: Cluster) -> None:
    """Node 2 forgets that it has elected node 3, and acknowledges an entry of node 1 at an offset that node 3 has committed."""
    late = cluster.copies_from(2, AppendResponse)[-1]
    disk = cluster.members[NodeId(2)].disk
    backup = files_of(disk)
    cluster.script("isolate 1 4", "lost 2 1", "lost 3 1", "elect 3", "kill 2")
    assert cluster.state(3).high_watermark > cluster.state(1).high_watermark
    restore(disk, backup)
    cluster.script("heal", "isolate 3", "start 2", "timeout 1", "propose 1 lost", "deliver")
    assert cluster.replica(2).match_offset == cluster.state(1).log.end_offset > cluster.state(1).high_watermark

    cluster.redeliver(late)
    assert cluster.members[NodeId(1)].values == ["a", "b"]


@covers(AppendResponse)
def test_response_from_a_voter_that_has_rejoined_since_does_not_make_the_leader_resign(cluster: Cluster) -> None:
    cluster.script("kill 2", "remove 2 vote", "start 2", "live 1000", "kill 3", "live 3000")
    cluster.redeliver(next(each for each in cluster.copies_from(2, AppendResponse) if getattr(each[2], "rejoin_id", NOT_REJOINING)))
    cluster.script("timeout 1")
    assert isinstance(cluster.state(1).role, Leader)


@covers(LeaderHint)
def test_hint_is_followed_only_without_a_leader_and_if_it_is_current(cluster: Cluster) -> None:
    cluster.redeliver(*cluster.copies(ObserveRequest))
    cluster.script("deliver")
    source, to, old_hint = next(each for each in cluster.copies(LeaderHint) if each[1] == 4)
    cluster.move_leadership_away_and_back()
    current_hint = attrs.evolve(old_hint, epoch=cluster.state(4).epoch)

    cluster.redeliver((source, to, current_hint))
    assert not cluster.queue
    cluster.script("timeout 4", "drop")
    cluster.redeliver((source, to, old_hint))
    assert not cluster.queue
    cluster.redeliver((source, to, current_hint))
    assert [type(message) for _, _, message in cluster.queue] == [ObserveRequest]


@covers(TimeoutNow)
def test_old_transfer_does_not_depose_a_leader_that_has_returned(cluster: Cluster) -> None:
    cluster.move_leadership_away_and_back()
    before = cluster.summary()
    cluster.redeliver(*cluster.copies(TimeoutNow))
    assert cluster.summary() == before


@covers(TimeoutNow)
def test_abandoned_transfer_does_not_elect_a_node_that_lacks_committed_entries(cluster: Cluster) -> None:
    cluster.script("transfer 1 2")
    (timeout_now,) = cluster.queue
    cluster.script("drop", "live 2000", "isolate 2", "propose 1 c", "deliver", "heal")

    cluster.redeliver(timeout_now)
    assert isinstance(cluster.state(2).role, Candidate)
    cluster.script("live 5000")
    assert [member.values for member in cluster.members.values()] == [list("abc")] * 4


@covers(Resigned)
def test_old_resignation_does_not_apply_to_a_leader_that_has_returned(cluster: Cluster) -> None:
    old_epoch = cluster.state(1).epoch
    cluster.move_leadership_away_and_back()
    role = cluster.state(3).role
    assert isinstance(role, Follower)

    cluster.redeliver((NodeId(1), NodeId(3), Resigned(epoch=old_epoch)))
    is_lost_after_old_copy = role.leader_lost
    cluster.redeliver((NodeId(1), NodeId(3), Resigned(epoch=cluster.state(1).epoch)))
    assert (is_lost_after_old_copy, role.leader_lost) == (False, True)
