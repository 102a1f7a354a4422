"""The state of one Raft node, and the state transitions that all parts of the algorithm share.

Invariants
- `epoch` never decreases (paper 5.1). A new epoch or vote is written, followed by a `Barrier`, before the node sends any message that
  depends on it.
- `high_watermark` never decreases.
- The local log is durable below `persisted_end_offset`. A leader counts itself up to this offset, and a follower can acknowledge it without
  waiting. It is below the log start offset while a newly installed snapshot is not durable yet.
- Only `take_effects` removes items from `effects`. All other code appends.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import Any

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.base.texts import phrase
from raftkafka.raft.config import RaftConfig
from raftkafka.raft.effects import (
    Barrier,
    Committed,
    LeaderChanged,
    LeaderContact,
    LeadershipLost,
    NodeEffect,
    SendAtOnce,
    SendMessage,
    Snapshot,
    VotersChanged,
    WriteVote,
)
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import NOT_REJOINING, Entry, EntryKind, RaftMessage, Resigned
from raftkafka.raft.roles import Follower, Leader, Role, Unattached
from raftkafka.raft.voters import VoterHistory, VoterSet, decode_voters

MAX_BACKOFF_DOUBLINGS = 6
"""Backoff is capped at 64 election timeouts, which is enough for a disk that needs several seconds per fsync."""


@attrs.define(eq=False, kw_only=True)
class RaftState:
    """All in-memory state of a node. The module docstring lists its invariants."""

    node_id: NodeId
    directory_id: bytes
    history: VoterHistory
    config: RaftConfig
    rng: random.Random
    epoch: int = 0
    voted_for: NodeId | None = None
    log: RaftLog = attrs.Factory(RaftLog)
    snapshot: Snapshot | None = None
    high_watermark: int = 0
    persisted_end_offset: int = 0
    role: Role = attrs.Factory(lambda: Unattached(deadline_ms=NEVER_MS))
    leader_id: NodeId | None = None
    last_leader: LeaderContact | None = None
    """The last leader that this node followed. None if it has followed no leader since it started or was the leader itself."""
    rejoin_id: int = NOT_REJOINING
    """Set while the node is rejoining, after it has lost its vote or a part of its log. See `rejoining`."""
    required_end_offset: int = 0
    """While the node is rejoining, it supports no candidate whose log ends before this offset, not even itself."""
    failed_rounds: int = 0
    votes_without_leader: int = 0
    """The number of epochs in which this node has voted since it last knew a leader."""
    slack_ms: int = 0
    """Extra time that the application adds to the timeouts while the host or the network is slow."""
    is_quiet: bool = False
    """Whether the application has nothing to do, and agrees to longer heartbeat rounds."""
    lost_peers: dict[NodeId, None] = attrs.Factory(dict)
    contacts: dict[NodeId, None] = attrs.Factory(dict)
    """Nodes that an observer can ask for the leader, in addition to the known voters."""
    hinted_voters: VoterSet | None = None
    """The voter set from the last `LeaderHint`. It is cleared when the voter set in this node's own log changes."""
    effects: list[NodeEffect] = attrs.Factory(list)

    # -- the voter set

    @property
    def voters(self) -> VoterSet:
        """The current voter set."""
        return self.history.current

    @property
    def is_voter(self) -> bool:
        """Whether this node, with its current directory id, is in the voter set."""
        return self.is_in(self.voters)

    @property
    def is_rejoining(self) -> bool:
        """Whether this node has lost state, and must not count towards a majority yet."""
        return self.rejoin_id != NOT_REJOINING

    @property
    def may_campaign(self) -> bool:
        """Whether this node may run for election.

        Voters may. So may a voter whose removal is not known to be committed, because it may have the only log that can win (thesis 4.2.2,
        figure 4.6). Its own vote does not count in that case.
        """
        if self.is_rejoining:
            return self.is_voter and self.log.end_offset >= self.required_end_offset
        is_uncommitted = self.history.last_change >= self.high_watermark
        return self.is_voter or (is_uncommitted and self.is_in(self.history.before_last_change))

    def is_in(self, voters: VoterSet) -> bool:
        """Returns whether this node, with its current directory id, is in a voter set."""
        own = voters.get(self.node_id)
        return own is not None and (own.matches_directory(self.directory_id) or self.config.unsafe_skips(Rule.IDENTIFY_VOTERS_BY_DIRECTORY))

    def counts_as_voter(self, node_id: NodeId, directory_id: bytes | None) -> bool:
        """Returns whether the node with this directory id is a voter, so that its votes and acknowledgements count.

        An unknown directory id (None) is assumed to match until the node responds.
        """
        voter = self.voters.get(node_id)
        return voter is not None and (voter.matches_directory(directory_id) or self.config.unsafe_skips(Rule.IDENTIFY_VOTERS_BY_DIRECTORY))

    def own_vote(self) -> dict[NodeId, bool]:
        """Returns the votes that a round starts with: this node's own vote, if it is a voter."""
        return {self.node_id: True} if self.is_voter else {}

    @property
    def other_voters(self) -> list[NodeId]:
        return [voter for voter in sorted(self.voters) if voter != self.node_id]

    @property
    def majority(self) -> int:
        return len(self.voters) // 2 + 1

    # -- effects

    def emit(self, effect: NodeEffect) -> None:
        self.effects.append(effect)

    def send(self, to: NodeId, message: RaftMessage) -> None:
        self.effects.append(SendMessage(to, message))

    def send_at_once(self, to: NodeId, message: RaftMessage) -> None:
        """Sends a message that bypasses pending log writes. The message must acknowledge only durable entries."""
        self.effects.append(SendAtOnce(to, message))

    def observe(self, kind: str, /, **fields: Any) -> None:
        self.effects.append(observed(kind, **fields))

    def barrier(self, rule: Rule = Rule.FSYNC_RAFT_LOG) -> None:
        """Holds back all later effects until the earlier writes are durable. `rule` is the safety rule that requires this."""
        if not self.config.unsafe_skips(rule):
            self.effects.append(Barrier())

    def take_effects(self) -> list[NodeEffect]:
        effects, self.effects = self.effects, []
        return effects

    # -- state transitions

    def write_vote(self, epoch: int, voted_for: NodeId | None) -> None:
        """Sets the epoch and the vote and writes them to disk. Later messages are held back until the write is durable."""
        assert epoch >= self.epoch
        if voted_for is not None and (epoch, voted_for) != (self.epoch, self.voted_for):
            self.votes_without_leader += 1
        self.epoch = epoch
        self.voted_for = voted_for
        self.emit(WriteVote(epoch, voted_for))
        self.barrier(Rule.PERSIST_VOTE)

    def set_leader(self, leader_id: NodeId | None) -> None:
        if self.leader_id != leader_id:
            self.leader_id = leader_id
            self.emit(LeaderChanged(self.epoch, leader_id))

    def resign_if_leader(self, reason: str) -> None:
        """If this node is the leader, resigns and notifies the replicas so that they do not have to wait for the election timeout."""
        if isinstance(self.role, Leader):
            self.observe("resigned", epoch=self.epoch, reason=reason)
            for node_id in self.role.replicas:
                self.send(node_id, Resigned(epoch=self.epoch))
            self.emit(LeadershipLost(self.epoch))

    def become_unattached(self, epoch: int, *, deadline_ms: int, reason: str) -> None:
        """Becomes Unattached, in the current epoch or a higher one."""
        self.resign_if_leader(reason)
        self.role = Unattached(deadline_ms=deadline_ms)
        if epoch > self.epoch:
            self.observe("epoch-increased", epoch=epoch, was=self.epoch, reason=reason)
            self.write_vote(epoch, None)
        self.set_leader(None)

    def become_follower(self, epoch: int, leader_id: NodeId, now_ms: int) -> Follower:
        """Becomes a follower of `leader_id`, in the current epoch or a higher one."""
        self.resign_if_leader(phrase("reasons.newer-leader"))
        if epoch > self.epoch:
            self.write_vote(epoch, None)
        self.failed_rounds = self.votes_without_leader = 0
        role = Follower(leader_id=leader_id, contact_ms=now_ms, deadline_ms=now_ms + self.election_timeout_ms())
        self.role = role
        self.set_leader(leader_id)
        self.observe("following", leader=leader_id, epoch=epoch)
        return role

    def truncate(self, end_offset: int) -> None:
        """Removes the entries at and after `end_offset`, because they conflict with the leader's log or its snapshot replaces them."""
        log = self.log
        assert end_offset >= self.high_watermark, (
            f"the leader's metadata log diverges at offset {end_offset}, but this node has committed the entries below "
            f"{self.high_watermark}. If you have restored the voters from a backup, see 'Disk failures' in the manual."
        )
        self.observe("log-truncated", end_offset=end_offset, was=log.end_offset, last_epoch=log.last_epoch)
        log.truncate(end_offset)
        if self.history.last_change >= end_offset:
            self.history.truncate(end_offset)
            self.voters_changed()
        self.persisted_end_offset = min(self.persisted_end_offset, end_offset)

    def apply_voter_entries(self, entries: Sequence[Entry]) -> None:
        """Applies the voter sets in newly appended entries. A voter set takes effect before it is committed."""
        for entry in entries:
            if entry.kind is EntryKind.VOTERS:
                self.history.append(entry.offset, decode_voters(entry.data))
                self.voters_changed()

    def reset_voters(self, voters: VoterSet) -> None:
        """Restarts the history from the voter set of a snapshot, or from the one that the node was formatted with."""
        self.history = VoterHistory(voters, is_dynamic=True)
        self.voters_changed()

    def voters_changed(self) -> None:
        """Notifies the application of the current voter set."""
        self.hinted_voters = None
        self.emit(VotersChanged(self.voters))

    def advance_high_watermark(self, high_watermark: int) -> None:
        """Commits the entries below `high_watermark` and passes them to the application."""
        assert high_watermark <= self.log.end_offset
        if high_watermark > self.high_watermark:
            entries = self.log.entries(self.high_watermark, high_watermark)
            self.high_watermark = high_watermark
            self.emit(Committed(entries))

    # -- timeouts

    def election_timeout_ms(self) -> int:
        """Returns a random time to wait for a leader, or for the candidate that this node voted for."""
        return self._backed_off(self._random_election_timeout_ms() + self.slack_ms)

    @property
    def check_quorum_timeout_ms(self) -> int:
        """How long a leader waits for responses from a majority before it resigns."""
        return self.config.check_quorum_timeout_ms + self.slack_ms

    @property
    def idle_delay_ms(self) -> int:
        """How much longer than usual the current heartbeat round may last. It is 0 unless all nodes are quiet."""
        role = self.role
        return role.idle_delay_ms if isinstance(role, (Follower, Leader)) else 0

    def short_timeout_ms(self) -> int:
        """Returns a random delay before the first or the next election attempt. It doubles after each failed round."""
        base = self.rng.randint(self.config.first_election_min_ms, self.config.first_election_max_ms)
        return self._backed_off(min(base << self.failed_rounds, self._random_election_timeout_ms()))

    def round_timeout_ms(self) -> int:
        """Returns a random time limit for a round of voting. It doubles after each failed round."""
        base = self.rng.randint(self.config.retry_min_ms, self.config.retry_max_ms)
        return self._backed_off(min(base << self.failed_rounds, self._random_election_timeout_ms()) + self.slack_ms)

    def _random_election_timeout_ms(self) -> int:
        return self.rng.randint(self.config.election_timeout_min_ms, self.config.election_timeout_max_ms)

    def _backed_off(self, timeout_ms: int) -> int:
        """Doubles a timeout for each election that has failed, because a slow disk or link may need longer than any fixed timeout.

        Failed pre-votes do not count. An isolated node fails them all the time, and must be quick again when the network heals.
        """
        return timeout_ms << min(max(self.votes_without_leader - 1, 0), MAX_BACKOFF_DOUBLINGS)

    def follows_live_leader(self, now_ms: int) -> bool:
        """Returns whether this node is the leader or has heard from its leader recently.

        Such a node rejects vote requests (leader stickiness: thesis 4.2.3, KIP-996).
        """
        match self.role:
            case Leader():
                return True
            case Follower(leader_lost=False, contact_ms=contact_ms) if not self.config.unsafe_skips(Rule.LEADER_STICKINESS):
                return now_ms - contact_ms < self.config.election_timeout_min_ms + self.slack_ms + self.idle_delay_ms
            case _:
                return False
