"""Works out up to which index each Raft node has a reason to treat its log as committed.

An entry can be committed although a node has no way to know it. A node that treats it as committed has guessed, and the same guess loses
data in another run. The checker therefore attaches to every message what its sender could have said in it, whatever its fields are, and
gives each node credit only for the messages that it has received.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import NamedTuple

from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Entry

LogsByTerm = Mapping[int, list[Entry]]
"""The last log that a node had in each of its terms. Such a mapping is never changed in place."""


class SenderState(NamedTuple):
    """What a node knew when it sent a message. It may answer a request of an earlier term, so it has the logs of all terms."""

    epoch: int
    """The term in the message, or else the sender's."""
    durable_logs: LogsByTerm
    commit_index: int


class CommitEvidence:
    """`commit_index` is the highest index that each node may treat as committed. It survives a restart, because a node may store it."""

    def __init__(self, node_ids: Collection[int]) -> None:
        self.commit_index = dict.fromkeys(node_ids, 0)
        self.stored_logs: dict[int, LogsByTerm] = {node_id: {} for node_id in node_ids}
        self.durable_logs = dict(self.stored_logs)
        self._node_count = len(node_ids)
        self._reported: dict[int, dict[int, int]] = defaultdict(dict)
        """For each term, how much of the leader's log each node had made durable when it sent a message that the leader has received."""
        self._announced = dict.fromkeys(node_ids, 0)
        """The highest commit index of a node from which each node has received a message."""
        self._verified: dict[tuple[int, int], int] = defaultdict(int)
        """Up to which index a follower has seen that its log matches the leader's, by follower and term."""

    def stored(self, node_id: int, term: int, log: list[Entry]) -> None:
        """Records that a node has this log in this term."""
        self.stored_logs[node_id] = {**self.stored_logs[node_id], term: log}

    def synced(self, node_id: int) -> list[int]:
        """Records that a node's disk is durable, and returns the terms whose logs were not durable before."""
        stored = self.stored_logs[node_id]
        durable = self.durable_logs[node_id]
        self.durable_logs[node_id] = stored
        return [term for term, log in stored.items() if durable.get(term) is not log]

    def lost_power(self, node_id: int) -> None:
        """Forgets the logs that a node had not synced."""
        self.stored_logs[node_id] = self.durable_logs[node_id]

    def leader_heard(self, leader: int, term: int, leader_log: list[Entry], sender: int, durable_logs: LogsByTerm) -> None:
        """Gives the leader of a term credit for a message from a follower, or for its own sync."""
        reported = self._reported[term]
        log = durable_logs.get(term, [])
        if len(log) <= reported.get(sender, 0):
            return
        reported[sender] = max(reported.get(sender, 0), common_length(log, leader_log))
        indexes = sorted(reported.values(), reverse=True)
        majority = self._node_count // 2 + 1
        if len(indexes) >= majority:
            index = indexes[majority - 1]
            if 0 < index <= len(leader_log) and leader_log[index - 1][0] == term:
                self.justify(leader, index)
        if len(indexes) == self._node_count:
            # Section 5.4.2 allows a leader to commit an entry of an earlier term that every server has.
            self.justify(leader, indexes[-1])

    def follower_heard(self, follower: int, term: int, *, announced: int = 0, verified: int = 0) -> None:
        """Gives a follower credit for a commit index that it was told, and for an index up to which it has compared the logs."""
        announced = self._announced[follower] = max(self._announced[follower], announced)
        verified = self._verified[follower, term] = max(self._verified[follower, term], verified)
        self.justify(follower, min(announced, verified))

    def justify(self, node_id: int, index: int) -> None:
        """Allows a node to treat an index as committed."""
        if index > self.commit_index[node_id]:
            self.commit_index[node_id] = index

    def supporters(self, term: int, index: int) -> list[int]:
        """Returns the nodes of which the leader of a term knows that they have its log up to an index."""
        return sorted(node_id for node_id, reported in self._reported[term].items() if reported >= index)

    def verified(self, follower: int, term: int) -> int:
        """Returns the index up to which a follower has compared its log with that of the leader of a term."""
        return self._verified[follower, term]
