"""A controller adds itself as a voter, removes the voter of its lost directory, and updates its endpoints, each only when allowed."""

from __future__ import annotations

import random
from typing import Any

import pytest

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.quorum.control_frames import ControlRequest, Forward, ForwardReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.broker.quorum.voter_auto_join import RETRY_MS, VoterAutoJoin
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.protocol.messages.update_raft_voter import UpdateRaftVoterRequest
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.messages import AppendRequest, Entry, EntryKind
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.raft.voters import Endpoint, Voter, VoterSet, encode_voters
from raftkafka.simulation.disk import SimDisk
from tests.raft.config import RAFT_CONFIG

LEADER, OWN = NodeId(1), NodeId(4)
OWN_DIRECTORY, OTHER_DIRECTORY, LEADERS_DIRECTORY = b"4" * 16, b"x" * 16, b"1" * 16
HERE: tuple[Endpoint, ...] = (("CONTROLLER", "here", 9093),)
LEADER_ALONE: VoterSet = {LEADER: Voter(directory_id=LEADERS_DIRECTORY)}
WITH_OWN: VoterSet = {**LEADER_ALONE, OWN: Voter(directory_id=OWN_DIRECTORY, endpoints=HERE)}
REQUESTS = {80: AddRaftVoterRequest, 81: RemoveRaftVoterRequest, 82: UpdateRaftVoterRequest}


class Controller:
    """Node 4, which was formatted as an observer and learns the voter set from the leader."""

    def __init__(self, *, joins: bool = True, formatted: bool = True) -> None:
        disk = SimDisk()
        if formatted:
            disk.make_dir("raft")
            disk.replace_file(f"raft/{INITIAL_VOTERS_FILE}", encode_initial_voters({}))
        self.raft = RaftDriver(
            node_id=OWN,
            directory_id=OWN_DIRECTORY,
            voters={} if formatted else LEADER_ALONE,
            disk=disk,
            directory="raft",
            config=RAFT_CONFIG,
            rng=random.Random(0),
        )
        self.raft.start(0)
        self.sent: list[tuple[int, Forward]] = []
        self.channel = ControllerChannel(send=self._send)
        self.channel.controller_changed(LEADER)
        self.voter_auto_join = VoterAutoJoin(
            raft=self.raft, channel=self.channel, emit=lambda event: None, cluster_id="c", endpoints=HERE, joins=joins
        )

    def _send(self, to: NodeId, correlation_id: int, request: ControlRequest) -> bool:
        assert isinstance(request, Forward)
        self.sent.append((correlation_id, request))
        return True

    def replicate(self, *sets: VoterSet, committed: int | None = None) -> None:
        """Replicates one entry per voter set from the leader. All are committed unless `committed` sets another high watermark."""
        base = self.raft.state.log.end_offset
        entries = tuple(Entry(base + i, 1, EntryKind.VOTERS, encode_voters(voters), True) for i, voters in enumerate(sets))
        self.raft.receive(
            LEADER,
            AppendRequest(
                epoch=1,
                base_offset=base,
                previous_epoch=1 if base else 0,
                entries=entries,
                high_watermark=base + len(entries) if committed is None else committed,
            ),
            0,
        )

    def sent_requests(self, now_ms: int = 0) -> list[Any]:
        """Notifies the component of a change, and returns the requests that it has sent."""
        self.voter_auto_join.quorum_changed(now_ms)
        self.voter_auto_join.tick(now_ms)
        return [read_message(REQUESTS[each.api_key], each.api_version, each.body)[0] for _, each in self.sent]

    def respond(self, error_code: int = 0) -> None:
        correlation_id, forward = self.sent.pop()
        body = write_message(AddRaftVoterResponse(error_code=error_code), forward.api_version)
        self.channel.reply(correlation_id, ForwardReply(body=body), 0)


def test_caught_up_observer_sends_add_voter() -> None:
    controller = Controller()
    assert controller.sent_requests() == []
    controller.replicate(LEADER_ALONE)
    (requested,) = controller.sent_requests(100)
    assert isinstance(requested, AddRaftVoterRequest)
    assert (requested.voter_id, requested.voter_directory_id, requested.ack_when_committed) == (OWN, OWN_DIRECTORY, False)
    assert [(each.name, each.host, each.port) for each in requested.listeners] == list(HERE)


def test_one_request_is_in_flight_and_is_retried_after_an_error() -> None:
    controller = Controller()
    controller.replicate(LEADER_ALONE)
    assert len(controller.sent_requests(100)) == 1
    controller.voter_auto_join.tick(100 + RETRY_MS)
    assert len(controller.sent) == 1
    controller.respond(error_code=7)
    controller.voter_auto_join.tick(100 + RETRY_MS + RETRY_MS)
    assert len(controller.sent) == 1


def test_voter_with_a_lost_directory_is_removed_first() -> None:
    """KIP-853: a voter with this node id and another directory id belongs to a replaced disk."""
    controller = Controller()
    controller.replicate({**LEADER_ALONE, OWN: Voter(directory_id=OTHER_DIRECTORY)})
    (requested,) = controller.sent_requests()
    assert isinstance(requested, RemoveRaftVoterRequest)
    assert (requested.voter_id, requested.voter_directory_id) == (OWN, OTHER_DIRECTORY)
    controller.respond()
    controller.replicate(LEADER_ALONE)
    (then,) = controller.sent_requests(RETRY_MS)
    assert isinstance(then, AddRaftVoterRequest)


def test_no_request_before_catching_up_or_during_a_voter_change() -> None:
    controller = Controller()
    controller.replicate(LEADER_ALONE, committed=9)
    assert controller.sent_requests() == []
    other = Controller()
    other.replicate(LEADER_ALONE, {**LEADER_ALONE, OWN: Voter(directory_id=OTHER_DIRECTORY)}, committed=1)
    assert other.sent_requests() == []
    assert other.voter_auto_join.next_deadline_ms() < NEVER_MS


def test_no_request_without_auto_join() -> None:
    controller = Controller(joins=False)
    controller.replicate(LEADER_ALONE)
    assert controller.sent_requests() == []
    assert controller.voter_auto_join.next_deadline_ms() == NEVER_MS


def test_no_request_in_a_static_quorum() -> None:
    controller = Controller(formatted=False)
    controller.raft.receive(
        LEADER,
        AppendRequest(epoch=1, base_offset=0, previous_epoch=0, entries=(Entry(0, 1, EntryKind.DATA, b"", True),), high_watermark=1),
        0,
    )
    assert controller.sent_requests() == []
    assert controller.voter_auto_join.next_deadline_ms() == NEVER_MS


def test_removed_voter_does_not_rejoin_until_it_restarts() -> None:
    """As in Apache Kafka 4.3, a controller process joins at most once."""
    controller = Controller()
    controller.replicate(WITH_OWN)
    assert controller.sent_requests() == []
    controller.replicate(LEADER_ALONE)
    assert controller.sent_requests(200) == []
    assert controller.voter_auto_join.next_deadline_ms() == NEVER_MS


@pytest.mark.parametrize("sees_addition_alone", [True, False])
def test_voter_that_is_removed_just_after_its_join_does_not_rejoin(sees_addition_alone: bool) -> None:
    controller = Controller()
    controller.replicate(LEADER_ALONE)
    assert len(controller.sent_requests()) == 1
    controller.respond()
    if sees_addition_alone:
        controller.replicate(WITH_OWN, committed=1)
        assert controller.sent_requests(1) == []
        controller.replicate(LEADER_ALONE)
    else:
        controller.replicate(WITH_OWN, LEADER_ALONE)
    assert controller.sent_requests(RETRY_MS) == []


def test_voter_that_was_removed_before_its_start_joins() -> None:
    controller = Controller()
    controller.replicate(WITH_OWN, committed=2)
    assert controller.sent_requests() == []
    controller.replicate(LEADER_ALONE)
    assert len(controller.sent_requests(RETRY_MS)) == 1


def test_voter_updates_its_endpoints_and_directory_id() -> None:
    elsewhere = (("CONTROLLER", "there", 9093),)
    for known in (Voter(directory_id=OWN_DIRECTORY, endpoints=elsewhere), Voter(endpoints=HERE)):
        controller = Controller(joins=False)
        controller.replicate({**LEADER_ALONE, OWN: known})
        (requested,) = controller.sent_requests()
        assert isinstance(requested, UpdateRaftVoterRequest)
        assert requested.voter_directory_id == OWN_DIRECTORY
        assert [(each.name, each.host, each.port) for each in requested.listeners] == list(HERE)
