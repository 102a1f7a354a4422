"""Processes voter change requests on the quorum leader. A request waits until the change is allowed, and then until it is committed.

Invariant: each request gets exactly one response. If this node loses leadership, the response is NOT_CONTROLLER and the change may or may
not take effect. `kafka-metadata-quorum describe` shows the outcome.

Source: KIP-853. The safety rules for voter changes are in `raft.membership`.
"""

from __future__ import annotations

from collections.abc import Callable

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest
from raftkafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from raftkafka.protocol.messages.update_raft_voter import UpdateRaftVoterRequest
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.membership import VoterChangeError, VoterChangeRejected
from raftkafka.raft.node import NotLeader
from raftkafka.raft.voters import Voter

RETRY_MS = 50
COMMIT_TIMEOUT_MS = 30_000
MAX_WAITING = 100
ANY_DIRECTORY = bytes(16)

_CODES = {
    VoterChangeError.DUPLICATE_VOTER: ErrorCode.DUPLICATE_VOTER,
    VoterChangeError.VOTER_NOT_FOUND: ErrorCode.VOTER_NOT_FOUND,
    VoterChangeError.LAST_VOTER: ErrorCode.INVALID_REQUEST,
}
"""The error codes of the rejections that cannot be retried."""

VoterRequest = AddRaftVoterRequest | RemoveRaftVoterRequest | UpdateRaftVoterRequest
Done = Callable[[ApiError | None], None]
"""Called with None when the change succeeds, and with the error otherwise."""


@attrs.define(eq=False, kw_only=True)
class _Waiting:
    request: VoterRequest
    done: Done
    deadline_ms: int
    offset: int | None = None
    """The offset of the change's log entry, once it has been appended."""
    why: VoterChangeError | None = None


class VoterChanges:
    """The pending voter change requests. `tick` must be called at `next_deadline_ms`."""

    def __init__(self, raft: RaftDriver, cluster_id: str) -> None:
        self._raft = raft
        self._cluster_id = cluster_id
        self._waiting: list[_Waiting] = []
        self._due_ms = NEVER_MS

    def begin(self, request: VoterRequest, done: Done, now_ms: int) -> None:
        """Accepts a request. The caller has checked that this node leads the quorum."""
        if request.cluster_id is not None and request.cluster_id != self._cluster_id:
            raise ApiError(ErrorCode.INCONSISTENT_CLUSTER_ID, f"this is cluster {self._cluster_id}")
        if len(self._waiting) >= MAX_WAITING:
            raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, f"{MAX_WAITING} voter changes are already pending")
        timeout_ms = request.timeout_ms if isinstance(request, AddRaftVoterRequest) else COMMIT_TIMEOUT_MS
        self._waiting.append(_Waiting(request=request, done=done, deadline_ms=now_ms + timeout_ms))
        self.tick(now_ms)

    def tick(self, now_ms: int) -> None:
        """Starts the changes that are allowed now, and responds to the requests that have finished."""
        if self._waiting:
            self._waiting = [waiting for waiting in self._waiting if not self._advance(waiting, now_ms)]
        self._due_ms = now_ms + RETRY_MS if self._waiting else NEVER_MS

    def next_deadline_ms(self) -> int:
        return self._due_ms

    def lost_leadership(self) -> None:
        """Fails all pending requests with NOT_CONTROLLER."""
        waiting, self._waiting = self._waiting, []
        self._due_ms = NEVER_MS
        for each in waiting:
            each.done(ApiError(ErrorCode.NOT_CONTROLLER, "this node has lost the leadership of the metadata quorum"))

    def _advance(self, waiting: _Waiting, now_ms: int) -> bool:
        """Advances one request, and returns whether it has got its response."""
        if waiting.offset is None and not self._try_to_begin(waiting, now_ms):
            return True
        if waiting.offset is not None and (self._raft.state.high_watermark > waiting.offset or not _waits_for_commit(waiting.request)):
            waiting.done(None)
            return True
        if now_ms >= waiting.deadline_ms:
            reason = waiting.why.value if waiting.why is not None else "the change is not committed yet"
            waiting.done(ApiError(ErrorCode.REQUEST_TIMED_OUT, reason))
            return True
        return False

    def _try_to_begin(self, waiting: _Waiting, now_ms: int) -> bool:
        """Starts the change if it is allowed now. Returns False after responding with an error that cannot be retried."""
        try:
            waiting.offset = self._change(waiting.request, now_ms)
        except NotLeader as error:
            waiting.done(ApiError(ErrorCode.NOT_CONTROLLER, str(error)))
            return False
        except VoterChangeRejected as error:
            waiting.why = error.reason
            if not error.reason.is_retriable:
                waiting.done(ApiError(_CODES[error.reason], error.reason.value))
                return False
        return True

    def _change(self, request: VoterRequest, now_ms: int) -> int:
        node_id = NodeId(request.voter_id)
        directory_id = None if request.voter_directory_id == ANY_DIRECTORY else request.voter_directory_id
        if isinstance(request, RemoveRaftVoterRequest):
            return self._raft.remove_voter(node_id, directory_id, now_ms)
        voter = Voter(
            directory_id=directory_id,
            endpoints=tuple((listener.name, listener.host, listener.port) for listener in request.listeners),
        )
        if isinstance(request, UpdateRaftVoterRequest):
            return self._raft.update_voter(node_id, voter, now_ms)
        return self._raft.add_voter(node_id, voter, now_ms)


def _waits_for_commit(request: VoterRequest) -> bool:
    return not isinstance(request, AddRaftVoterRequest) or request.ack_when_committed
