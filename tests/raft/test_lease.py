"""The last time at which a leader was confirmed, as computed by the leader and by its successor."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.ids import NodeId
from raftkafka.raft.codec import decode_message, encode_message
from raftkafka.raft.effects import LeadershipGained, SendAtOnce, SendMessage
from raftkafka.raft.election import start_election
from raftkafka.raft.lease import quorum_silence_ms
from raftkafka.raft.node import RaftNode
from raftkafka.raft.voters import Voter
from tests.raft.config import RAFT_CONFIG


def started(number, count=3):
    voters = {NodeId(each): Voter() for each in range(1, count + 1)}
    node = RaftNode(node_id=NodeId(number), directory_id=b"d" * 16, voters=voters, config=RAFT_CONFIG, rng=random.Random(0))
    node.start(epoch=0, voted_for=None, snapshot=None, entries=(), now_ms=0)
    return node


def deliver(sender, receivers, now_ms, *, of_earlier_release=False):
    """Delivers the sender's messages to `receivers` and drops the others."""
    sender.send_pending()
    for effect in sender.take_effects():
        for receiver in receivers:
            if isinstance(effect, SendMessage | SendAtOnce) and effect.to == receiver.state.node_id:
                encoded = encode_message(effect.message)
                if of_earlier_release:
                    del encoded[-sum(field.default is not attrs.NOTHING for field in attrs.fields(type(effect.message))) :]
                receiver.receive(sender.state.node_id, decode_message(encoded), now_ms)


@pytest.fixture
def nodes():
    """Three nodes. Node 1 is the leader, and both followers last heard from it at 100 ms."""
    one, two, three = (started(number) for number in (1, 2, 3))
    start_election(one.state, 100)
    deliver(one, [two], 100)
    deliver(two, [one], 100)
    deliver(one, [two, three], 100)
    return one, two, three


def test_sole_voter_is_always_confirmed_and_former_leader_is_not():
    node = started(1, count=1)
    assert quorum_silence_ms(node.state, 5_000) == 0
    node.state.become_unattached(9, deadline_ms=8_000, reason="another one is ahead")
    assert quorum_silence_ms(node.state, 7_000) == 7_000


def test_quorum_silence_counts_from_start_of_last_acknowledged_round(nodes):
    one, two, three = nodes
    one.tick(300)
    deliver(one, [two], 310)
    deliver(two, [one], 9_000)
    deliver(three, [one], 9_000)
    assert quorum_silence_ms(one.state, 9_000) == 8_700
    assert quorum_silence_ms(one.state, 9_000, requester=NodeId(3)) == 0
    assert quorum_silence_ms(one.state, 9_000, requester=NodeId(4)) == 8_700, "node 4 is not a voter"


def test_response_from_older_release_counts_from_its_arrival(nodes):
    one, two, _ = nodes
    deliver(two, [one], 400, of_earlier_release=True)
    assert quorum_silence_ms(one.state, 500) == 100


@pytest.mark.parametrize(("voter", "heard_ms"), [("heard it later", 715), ("has just started", 2_005), ("is older", 2_005)])
def test_successor_uses_latest_leader_contact_of_its_voters(nodes, voter, heard_ms):
    one, two, three = nodes
    one.tick(700)
    deliver(one, [three], 710)
    if voter == "has just started":
        three = started(3)
    start_election(two.state, 2_000)
    deliver(two, [three], 2_000)
    deliver(three, [two], 2_005, of_earlier_release=voter == "is older")
    assert [each.predecessor for each in two.take_effects() if isinstance(each, LeadershipGained)] == [(1, heard_ms)]
