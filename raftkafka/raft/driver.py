"""Connects one Raft state machine to its files and releases its effects in a safe order.

The driver writes log entries to the page cache as soon as the state machine emits them. A `Persist` effect then makes them durable. Only
one `Persist` is in flight at a time, and it covers all earlier writes. Writes that arrive in the meantime share the next one (group
commit).

Invariants
- The driver holds back effects that follow a `Barrier` until all writes before the barrier are durable. This applies to append responses,
  votes and vote requests.
- A heartbeat response acknowledges nothing new, so it bypasses the barrier (`SendAtOnce`). Otherwise slow disks on all nodes, which are
  common under heavy load, would make the leader resign.
- A leader's own entries have no barrier. The leader sends them before they are durable locally, and `log_persisted` reports when they are
  (thesis 10.2.1). A slow disk on the leader therefore delays neither heartbeats nor commits that the followers can complete alone.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Sequence
from typing import TypeAlias

import attrs

from raftkafka.base.disk import Disk, Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.raft.config import RaftConfig
from raftkafka.raft.effects import (
    ApplicationEffect,
    Barrier,
    DriverEffect,
    EndRejoining,
    NodeEffect,
    SendAtOnce,
    SendMessage,
    WriteEntries,
    WriteSnapshot,
    WriteVote,
)
from raftkafka.raft.inspection import COPY_REASON
from raftkafka.raft.messages import RaftMessage
from raftkafka.raft.node import RaftNode
from raftkafka.raft.roles import Leader
from raftkafka.raft.status import RaftStatus, status_of
from raftkafka.raft.store import RaftStore
from raftkafka.raft.voters import Voter, VoterSet


@attrs.frozen
class _QueuedBarrier:
    """A barrier in the queue. Later effects wait until the first `written` writes of the store are durable."""

    written: int


_Queued: TypeAlias = ApplicationEffect | _QueuedBarrier


class RaftDriver:
    """A Raft node together with its files. Call `drain` after each other method, and execute the returned effects in order."""

    def __init__(
        self,
        *,
        node_id: NodeId,
        directory_id: bytes,
        voters: VoterSet,
        disk: Disk,
        directory: str,
        config: RaftConfig,
        rng: random.Random,
    ) -> None:
        """`voters` is the static voter set, which applies unless formatting or the log defines another. A node outside it is
        an observer.
        """
        self._node = RaftNode(node_id=node_id, directory_id=directory_id, voters=voters, config=config, rng=rng)
        self.state = self._node.state
        """The node's state. Callers must not modify it."""
        self.next_deadline_ms = self._node.next_deadline_ms
        self.store = RaftStore(disk, directory, unsafe_rename_before_fsync=config.unsafe_skips(Rule.SYNC_BEFORE_RENAMING))
        """The node's files, exposed so that invariant checkers can see which part of the state is durable."""
        self._queue: deque[_Queued] = deque()
        self._at_once: list[ApplicationEffect] = []
        self._next_token = 1
        self._persisting: int | None = None
        self._failure: DiskError | None = None
        self.has_new_input = False
        """Whether a message has arrived since the last `drain`."""
        self.steps = 0
        """A counter that increases whenever the state may have changed."""

    def start(self, now_ms: int) -> None:
        """Loads the vote, the snapshot and the log. If durable data may be missing, the node starts rejoining.

        Raises `NewerFormat` if a newer release wrote the files.
        """
        loaded = self.store.load()
        distrust = loaded.distrust
        if distrust is not None:
            kind = "metadata-log-copied" if distrust.reason == COPY_REASON else "metadata-log-damaged"
            self._queue.append(observed(kind, reason=distrust.reason))
        if loaded.log.truncated_bytes and not loaded.log.loss:
            self._queue.append(observed("torn-tail-truncated", bytes=loaded.log.truncated_bytes))
        self._node.start(
            epoch=loaded.epoch,
            voted_for=loaded.voted_for,
            snapshot=loaded.snapshot,
            entries=loaded.log.entries,
            initial_voters=loaded.initial_voters,
            is_rejoining=distrust is not None,
            required_end_offset=0 if distrust is None else distrust.required_end_offset,
            now_ms=now_ms,
        )
        self._write()

    # -- inputs from the network, the clock and the disk

    def receive(self, source: NodeId, message: RaftMessage, now_ms: int) -> None:
        """Handles a message from another node. Raises `PeerError` if the message violates the protocol."""
        self.has_new_input = True
        self._node.receive(source, message, now_ms)
        self._write()

    def add_contact(self, node_id: NodeId) -> None:
        """Adds a node that was discovered by its address. An observer can ask this node for the current leader."""
        self._node.add_contact(node_id)

    def peer_lost(self, node_id: NodeId, now_ms: int) -> None:
        """Reports that the peer's process has probably exited: its connection was closed and a new connection was refused."""
        self._node.peer_lost(node_id, now_ms)
        self._write()

    def stalled(self, duration_ms: int, now_ms: int) -> None:
        """Reports that this process was paused for the last `duration_ms`."""
        self._node.stalled(duration_ms, now_ms)

    def set_slack(self, slack_ms: int) -> None:
        """Extends the election and check-quorum timeouts by `slack_ms`, starting the next time that each is computed."""
        self.state.slack_ms = slack_ms

    def set_quiet(self, is_quiet: bool) -> None:
        """Reports whether the application agrees to longer heartbeat rounds."""
        self._node.set_quiet(is_quiet)

    def tick(self, now_ms: int) -> None:
        """Handles expired timeouts. Must be called at `next_deadline_ms`, and is harmless at any other time."""
        self._node.tick(now_ms)
        self._write()

    def persisted(self, token: int, now_ms: int) -> None:
        """Reports that the `Persist` with this token has completed."""
        assert token == self._persisting, f"persisted {token}, but {self._persisting} is in flight"
        self._persisting = None
        self.store.complete_persist()
        self._node.log_persisted(self.store.durable_end_offset)
        self._write()

    # -- requests from the application

    def propose(self, records: Sequence[bytes], now_ms: int) -> int:
        """Appends the records as one atomic batch, one entry per record, and returns the offset of the last entry. Raises `NotLeader`."""
        last_offset = self._node.propose(records, now_ms)
        self._write()
        return last_offset

    def add_voter(self, node_id: NodeId, voter: Voter, now_ms: int) -> int:
        """Starts promoting a caught-up observer to a voter. The change is complete when the entry at the returned offset is committed.

        Raises `NotLeader` or `VoterChangeRejected`.
        """
        offset = self._node.add_voter(node_id, voter, now_ms)
        self._write()
        return offset

    def remove_voter(self, node_id: NodeId, directory_id: bytes | None, now_ms: int) -> int:
        """Starts demoting a voter to an observer. Returns and raises like `add_voter`. A `directory_id` of None matches any directory."""
        offset = self._node.remove_voter(node_id, directory_id, now_ms)
        self._write()
        return offset

    def update_voter(self, node_id: NodeId, voter: Voter, now_ms: int) -> int:
        """Starts updating a voter's endpoints. Returns and raises like `add_voter`."""
        offset = self._node.update_voter(node_id, voter, now_ms)
        self._write()
        return offset

    def transfer_leadership(self, to: NodeId | None, now_ms: int) -> bool:
        """Starts transferring leadership to `to`, or to the most up-to-date voter if `to` is None.

        Returns False if this node is not the leader or there is no such voter.
        """
        return self._node.transfer_leadership(to, now_ms)

    @property
    def is_transferring_leadership(self) -> bool:
        """Whether this node is a leader that is transferring leadership, and therefore rejects proposals."""
        role = self.state.role
        return isinstance(role, Leader) and role.transfer is not None

    def save_snapshot(self, end_offset: int, epoch: int, data: bytes, now_ms: int) -> None:
        """Saves a snapshot of the application's state and removes the entries below `end_offset` from the log.

        All of these entries must be committed. `epoch` is the epoch of the last one.
        """
        self._node.save_snapshot(end_offset=end_offset, epoch=epoch, data=data)
        self._write()

    def status(self, now_ms: int) -> RaftStatus:
        return status_of(self.state, now_ms)

    # -- output

    def drain(self) -> list[DriverEffect]:
        """Returns the effects that can be executed now, in order. A leader's messages precede the `Persist` of the entries that they carry.

        Raises `DiskError` if a write has failed since the last call. The state in memory no longer matches the files in that case, and the
        driver must not be used again.
        """
        self.has_new_input = False
        self._node.send_pending()
        self._write()
        if self._failure is not None:
            raise self._failure
        out: list[DriverEffect] = [*self._at_once]
        self._at_once.clear()
        while self._queue:
            effect = self._queue[0]
            if isinstance(effect, _QueuedBarrier):
                if effect.written > self.store.durable_writes:
                    break
            else:
                out.append(effect)
            self._queue.popleft()
        if self._persisting is None and self.store.written > self.store.durable_writes:
            writes, syncs = self.store.begin_persist()
            self._persisting = self._next_token
            self._next_token += 1
            out.append(Persist(self._persisting, writes, syncs))
        return out

    def _write(self) -> None:
        """Performs the state machine's writes and queues its other effects.

        A disk error is saved for `drain` to raise. If it were raised here, the caller would treat it as the failure of one request and
        continue.
        """
        self.steps += 1
        if not self.state.effects or self._failure is not None:
            return
        try:
            self._execute(self._node.take_effects())
        except DiskError as error:
            self._failure = error

    def _execute(self, effects: Sequence[NodeEffect]) -> None:
        store = self.store
        for effect in effects:
            match effect:
                case SendAtOnce():
                    (self._at_once if store.vote_is_durable else self._queue).append(SendMessage(effect.to, effect.message))
                case WriteVote(epoch=epoch, voted_for=voted_for):
                    store.write_vote(epoch, voted_for)
                case WriteEntries(start_offset=start_offset, entries=entries):
                    store.write_entries(start_offset, entries)
                case WriteSnapshot(snapshot=snapshot, reset=reset):
                    store.write_snapshot(snapshot, reset=reset)
                case EndRejoining():
                    store.end_rejoining()
                case Barrier():
                    self._queue.append(_QueuedBarrier(store.written))
                case _:
                    self._queue.append(effect)
