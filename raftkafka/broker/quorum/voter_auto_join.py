"""Lets a controller add itself to the metadata quorum, and update its own endpoints in the voter set.

With `controller.quorum.auto.join.enable`, an observer sends AddRaftVoter once it has caught up. If the voter set has its node id with
another directory id, its disk was replaced, which only this node can know. It then first sends RemoveRaftVoter for the old directory. The
quorum validates and commits each change like an administrator's (`raft.membership`), one at a time.

Invariants
- A process joins automatically at most once, so a controller that an administrator removes stays out until it restarts.
- The node sends no request before it has caught up, so it never acts on an outdated voter set.
- The node sends no request in a static quorum (`controller.quorum.voters`), whose voters have no directory ids.

Sources: KIP-853 (auto join, UpdateRaftVoter); KIP-1186 (`AckWhenCommitted`); the behaviour of Apache Kafka 4.3.1.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.broker.quorum.control_frames import NODE, ControlReply, Forward, ForwardReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.protocol.messages import add_raft_voter, update_raft_voter
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.protocol.messages.update_raft_voter import KRaftVersionFeature, UpdateRaftVoterRequest
from raftkafka.protocol.registry import APIS
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.roles import Follower, Leader
from raftkafka.raft.voters import Endpoint, Voter

POLL_MS = 100
"""How often a node that needs a voter change checks whether it can send the request."""
RETRY_MS = 500
"""The backoff between two requests."""
CATCH_UP_TIMEOUT_MS = 5_000
"""How long the leader waits for this node to catch up before it rejects the request."""
REPLY_TIMEOUT_MS = 15_000

_Request = AddRaftVoterRequest | RemoveRaftVoterRequest | UpdateRaftVoterRequest
_API: dict[type[_Request], tuple[int, int, str]] = {
    AddRaftVoterRequest: (80, 1, "add-voter-requested"),
    RemoveRaftVoterRequest: (81, 0, "remove-old-voter-requested"),
    UpdateRaftVoterRequest: (82, 0, "update-voter-requested"),
}
"""The API key, version and event kind of each request."""


@attrs.define(eq=False, repr=False, kw_only=True)
class VoterAutoJoin:
    """Sends the voter changes that this controller needs. The node reports leader and voter changes, and calls `tick` at
    `next_deadline_ms`.
    """

    _raft: RaftDriver
    _channel: ControllerChannel
    _emit: Callable[[ObservedEvent], None]
    _cluster_id: str
    _endpoints: tuple[Endpoint, ...]
    _joins: bool
    """Whether this controller joins the quorum automatically."""
    _in_flight: bool = False
    _caught_up_offset: int | None = None
    """The high watermark when this process first caught up. Earlier voter sets say nothing about this process."""
    _has_been_voter: bool = False
    _due_ms: int = NEVER_MS

    def quorum_changed(self, now_ms: int) -> None:
        """Schedules a check because the leader or the voters have changed."""
        self._note_membership()
        if self._may_need_change():
            self._due_ms = min(self._due_ms, now_ms)

    def next_deadline_ms(self) -> int:
        return self._due_ms

    def tick(self, now_ms: int) -> None:
        """Sends the next voter change, if one is needed and the node has caught up."""
        if now_ms < self._due_ms:
            return
        self._due_ms = now_ms + POLL_MS if self._may_need_change() else NEVER_MS
        if self._in_flight or not self._is_up_to_date():
            return
        if self._caught_up_offset is None:
            self._caught_up_offset = self._raft.state.high_watermark
        self._note_membership()
        request = self._next_request()
        if request is not None:
            self._send(request, now_ms)

    def _note_membership(self) -> None:
        """Notes whether this process has been in a committed voter set. A leader begins a change only after it has committed the last."""
        state = self._raft.state
        for end_offset in (state.high_watermark, state.history.last_change):
            if self._caught_up_offset is not None and end_offset >= self._caught_up_offset:
                self._has_been_voter |= state.is_in(state.history.at(end_offset))

    def _may_need_change(self) -> bool:
        state = self._raft.state
        if not state.history.is_dynamic:
            return False
        if state.is_voter:
            return not self._has_been_voter or not self._is_entry_current(state.voters[state.node_id])
        return self._joins and not self._has_been_voter

    def _is_up_to_date(self) -> bool:
        """Returns whether this node has all committed entries and no voter change is in progress."""
        state = self._raft.state
        match state.role:
            case Follower(leader_high_watermark=high_watermark):
                return state.high_watermark >= high_watermark > 0 and state.history.last_change < state.high_watermark
            case Leader(start_offset=start_offset):
                return state.high_watermark > start_offset and state.history.last_change < state.high_watermark
            case _:
                return False

    def _is_entry_current(self, voter: Voter) -> bool:
        return voter.directory_id is not None and voter.endpoints == self._endpoints

    def _next_request(self) -> _Request | None:
        state = self._raft.state
        known = state.voters.get(state.node_id)
        if known is None or not state.is_voter:
            if not self._joins or self._has_been_voter:
                return None
            if known is not None and known.directory_id is not None:
                return RemoveRaftVoterRequest(cluster_id=self._cluster_id, voter_id=state.node_id, voter_directory_id=known.directory_id)
            return AddRaftVoterRequest(
                cluster_id=self._cluster_id,
                timeout_ms=CATCH_UP_TIMEOUT_MS,
                voter_id=state.node_id,
                voter_directory_id=state.directory_id,
                listeners=[add_raft_voter.Listener(name=name, host=host, port=port) for name, host, port in self._endpoints],
                ack_when_committed=False,
            )
        if self._is_entry_current(known):
            return None
        return UpdateRaftVoterRequest(
            cluster_id=self._cluster_id,
            current_leader_epoch=state.epoch,
            voter_id=state.node_id,
            voter_directory_id=state.directory_id,
            listeners=[update_raft_voter.Listener(name=name, host=host, port=port) for name, host, port in self._endpoints],
            k_raft_version_feature=KRaftVersionFeature(min_supported_version=0, max_supported_version=1),
        )

    def _send(self, request: _Request, now_ms: int) -> None:
        api_key, version, event_kind = _API[type(request)]
        self._in_flight = True
        self._due_ms = now_ms + RETRY_MS
        self._emit(observed(event_kind, leader=self._raft.state.leader_id))

        def on_response(reply: ControlReply | None) -> None:
            self._in_flight = False
            if isinstance(reply, ForwardReply) and reply.error == ErrorCode.NONE:
                response: Any
                response, _ = read_message(APIS[api_key].response, version, reply.body)
                if response.error_code != ErrorCode.NONE:
                    self._emit(observed("voter-change-rejected", error=ErrorCode(response.error_code).name))

        forward = Forward(
            api_key=api_key, api_version=version, client_id=None, client_host="", principal=NODE, body=write_message(request, version)
        )
        self._channel.request(forward, on_response, deadline_ms=now_ms + REPLY_TIMEOUT_MS)
