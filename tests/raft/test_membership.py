"""Validation of membership changes, and the encoding of voter sets."""

from __future__ import annotations

import random

import pytest

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import NodeId
from raftkafka.raft.membership import VoterChangeError, VoterChangeRejected
from raftkafka.raft.messages import AppendResponse, VoteResponse
from raftkafka.raft.node import NotLeader, RaftNode
from raftkafka.raft.roles import Leader
from raftkafka.raft.voters import Voter, VoterHistory, decode_voters, encode_voters
from tests.raft.config import RAFT_CONFIG
from tests.raft.test_rejoining import started

ONE, TWO, THREE = NodeId(1), NodeId(2), NodeId(3)
OWN = b"d" * 16


def sole_leader() -> RaftNode:
    node = RaftNode(node_id=ONE, directory_id=OWN, voters={ONE: Voter()}, config=RAFT_CONFIG, rng=random.Random(0))
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)
    node.log_persisted(1)
    return node


def rejection_reason(action: object) -> VoterChangeError:
    with pytest.raises(VoterChangeRejected) as caught:
        action()  # type: ignore[operator]
    return caught.value.reason


def test_last_voter_cannot_be_removed() -> None:
    assert rejection_reason(lambda: sole_leader().remove_voter(ONE, None, 0)) is VoterChangeError.LAST_VOTER


def test_remove_voter_requires_matching_node_and_directory() -> None:
    node = RaftNode(node_id=ONE, directory_id=OWN, voters={ONE: Voter(directory_id=OWN)}, config=RAFT_CONFIG, rng=random.Random(0))
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)
    node.log_persisted(1)
    assert rejection_reason(lambda: node.remove_voter(TWO, None, 0)) is VoterChangeError.VOTER_NOT_FOUND
    assert rejection_reason(lambda: node.remove_voter(ONE, b"x" * 16, 0)) is VoterChangeError.VOTER_NOT_FOUND
    assert rejection_reason(lambda: node.remove_voter(ONE, OWN, 0)) is VoterChangeError.LAST_VOTER


def test_add_voter_rejects_existing_voter_and_unknown_observer() -> None:
    assert rejection_reason(lambda: sole_leader().add_voter(ONE, Voter(), 0)) is VoterChangeError.DUPLICATE_VOTER
    assert rejection_reason(lambda: sole_leader().add_voter(TWO, Voter(), 0)) is VoterChangeError.NOT_CAUGHT_UP


def test_only_the_leader_changes_voters() -> None:
    node = RaftNode(node_id=ONE, directory_id=OWN, voters={ONE: Voter(), TWO: Voter()}, config=RAFT_CONFIG, rng=random.Random(0))
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)
    with pytest.raises(NotLeader):
        node.remove_voter(TWO, None, 0)


def test_node_with_different_directory_is_not_a_voter() -> None:
    node = RaftNode(node_id=ONE, directory_id=OWN, voters={ONE: Voter(directory_id=b"x" * 16)}, config=RAFT_CONFIG, rng=random.Random(0))
    assert not node.state.is_voter


def test_voter_set_round_trips_and_malformed_bytes_are_rejected() -> None:
    voters = {TWO: Voter(), ONE: Voter(directory_id=OWN, endpoints=(("CONTROLLER", "h", 1), ("OTHER", "h", 2)))}
    assert decode_voters(encode_voters(voters)) == voters
    for data in (b"", b"\xc1", b"\x91\x01", encode_voters(voters) + b"x"):
        with pytest.raises(DecodeError):
            decode_voters(data)


def test_voter_history_follows_truncation_and_snapshots() -> None:
    base, later, last = {ONE: Voter()}, {ONE: Voter(), TWO: Voter()}, {TWO: Voter()}
    history = VoterHistory(base)
    history.append(5, later)
    history.append(9, last)
    assert (history.current, history.last_change, history.at(9), history.at(5)) == (last, 9, later, base)
    assert (history.dynamic_at(5), history.dynamic_at(6)) == (None, later)
    history.truncate(9)
    assert history.current == later
    history.trim(7)
    assert (history.current, history.last_change, history.dynamic_at(7)) == (later, -1, later)


def test_update_voter_changes_only_endpoints() -> None:
    node = sole_leader()
    there = (("CONTROLLER", "there", 1),)
    assert rejection_reason(lambda: node.update_voter(TWO, Voter(directory_id=OWN, endpoints=there), 0)) is VoterChangeError.VOTER_NOT_FOUND
    assert (
        rejection_reason(lambda: node.update_voter(ONE, Voter(directory_id=b"x" * 16, endpoints=there), 0))
        is VoterChangeError.NOT_CAUGHT_UP
    )
    node.update_voter(ONE, Voter(directory_id=OWN, endpoints=there), 0)
    assert node.state.voters == {ONE: Voter(directory_id=OWN, endpoints=there)}
    end_offset = node.state.log.end_offset
    assert node.update_voter(ONE, Voter(directory_id=OWN, endpoints=there), 0) == end_offset - 1
    assert node.state.log.end_offset == end_offset
    assert rejection_reason(lambda: node.update_voter(ONE, Voter(directory_id=OWN), 0)) is VoterChangeError.CHANGE_IN_PROGRESS


def test_acks_and_votes_from_different_directory_do_not_count() -> None:
    """KIP-853: one of two voters has lost its disk. Responses from its new directory can neither elect a leader nor commit entries."""
    voters = {ONE: Voter(directory_id=OWN), TWO: Voter(directory_id=b"t" * 16)}
    node = RaftNode(node_id=ONE, directory_id=OWN, voters=voters, config=RAFT_CONFIG, rng=random.Random(0))
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)

    def vote(directory: bytes, *, pre_vote: bool) -> VoteResponse:
        epoch = node.state.epoch
        return VoteResponse(epoch=epoch, request_epoch=epoch, pre_vote=pre_vote, granted=True, directory_id=directory)

    node.tick(2_000)
    node.receive(TWO, vote(b"x" * 16, pre_vote=True), 2_000)
    assert node.state.epoch == 0
    node.tick(4_000)
    node.receive(TWO, vote(b"t" * 16, pre_vote=True), 4_000)
    node.receive(TWO, vote(b"t" * 16, pre_vote=False), 4_000)
    role = node.state.role
    assert isinstance(role, Leader)
    node.log_persisted(1)

    def accepted(directory: bytes) -> AppendResponse:
        return AppendResponse(
            epoch=1, accepted=True, base_offset=0, end_offset=1, diverging_epoch=-1, diverging_end_offset=-1, directory_id=directory
        )

    node.receive(TWO, accepted(b"x" * 16), 4_000)
    assert (node.state.high_watermark, role.replicas[TWO].is_voter) == (0, False)
    node.receive(TWO, accepted(b"t" * 16), 4_000)  # A delayed response from the lost disk is still valid.
    assert node.state.high_watermark == 1


def test_remove_voter_requires_live_majority_of_remaining_voters() -> None:
    """One of three voters is down. The live follower cannot be removed, because the leader alone is not a majority of two."""
    node = RaftNode(
        node_id=ONE, directory_id=OWN, voters={ONE: Voter(), TWO: Voter(), THREE: Voter()}, config=RAFT_CONFIG, rng=random.Random(0)
    )
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)
    node.tick(2_000)
    for pre_vote in (True, False):
        epoch = node.state.epoch
        vote = VoteResponse(epoch=epoch, request_epoch=epoch, pre_vote=pre_vote, granted=True, directory_id=b"t" * 16)
        node.receive(TWO, vote, 2_000)
    node.log_persisted(1)
    accepted = AppendResponse(
        epoch=1, accepted=True, base_offset=0, end_offset=1, diverging_epoch=-1, diverging_end_offset=-1, directory_id=b"t" * 16
    )
    node.receive(TWO, accepted, 2_000)
    assert rejection_reason(lambda: node.remove_voter(TWO, None, 2_000)) is VoterChangeError.NO_MAJORITY_LEFT
    assert rejection_reason(lambda: node.remove_voter(THREE, None, 9_000)) is VoterChangeError.NO_MAJORITY_LEFT
    node.remove_voter(THREE, None, 2_000)
    assert list(node.state.voters) == [ONE, TWO]


def test_removed_voter_in_a_higher_epoch_than_the_leader_catches_up() -> None:
    """Node 3 has missed its removal, and no other node has heard of its epoch. The voters reject its pre-votes and name their leader."""
    cluster = started("cluster 3; elect 1; isolate 3; remove-voter 1 3; propose 1 a; live 15000")
    cluster.state(3).become_unattached(2, deadline_ms=cluster.now_ms + 100, reason="a failed election")
    cluster.do("heal; live 5000")
    assert cluster.members[THREE].values == ["a"]
