"""Delivers old messages of the Raft project again.

The handout lets the network delay and duplicate any message. So the search need not decide that when a message is sent. It can wait for the
moment at which the receiver has changed, and then deliver the messages that are most likely to mislead it.
"""

from __future__ import annotations

import math
import random
from collections import defaultdict
from collections.abc import Collection, Hashable

from raftkafka.teaching.labs.projects.interface import Host, Message, sender_state_of
from raftkafka.teaching.labs.projects.raft.checker import RaftChecker
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.search.observer import message_kind

LATE_COPIES = 8
"""The most messages that `deliver_some` delivers at once."""


class LateCopies:
    """The messages of one run."""

    def __init__(self, run: ProjectRun, checker: RaftChecker) -> None:
        self._run = run
        self._checker = checker
        self._sent: dict[Host, dict[Hashable, list[Message]]] = defaultdict(dict)
        """All messages so far, by receiver, and then by sender, kind and term."""

    def remember(self, target: Host, message: Message) -> None:
        """Keeps a message that a node has sent, whether or not it arrives."""
        key = message.sender, message_kind(message), sender_state_of(message).epoch
        self._sent[target].setdefault(key, []).append(message)

    def deliver_some(self, rng: random.Random, node_id: int) -> None:
        """Delivers some earlier messages to a node, whether or not they have arrived before. All are of one type, or of any."""
        term = self._run.nodes[node_id].stored["current_term"]
        messages: list[Message] = []
        for alike in self._sent[node_id].values():
            messages += dict.fromkeys((alike[0], rng.choice(alike), alike[-1]))
        # A message with a higher term would make the leader step down, so it is rare.
        lowest, highest = rng.choices([(0, term), (term, term), (term - 1, term + 1), (0, math.inf)], weights=(5, 3, 1, 1))[0]
        messages = [message for message in messages if lowest <= sender_state_of(message).epoch <= highest]
        if messages and rng.random() < 0.6:
            message_type = rng.choice(messages).type
            messages = [message for message in messages if message.type == message_type]
        for message in rng.sample(messages, min(LATE_COPIES, len(messages))):
            self._run.deliver_copy(node_id, message)

    def deliver_types(self, rng: random.Random, node_id: int, types: Collection[str]) -> bool:
        """Delivers a few earlier messages of these types to a node, and returns whether there were any."""
        messages: list[Message] = []
        for alike in self._sent[node_id].values():
            if alike[0].type in types:
                messages += dict.fromkeys((alike[0], rng.choice(alike), alike[-1]))
        for message in rng.sample(messages, min(LATE_COPIES // 2, len(messages))):
            self._run.deliver_copy(node_id, message)
        return bool(messages)

    def deliver_last_responses(self, follower: int, leader: int) -> None:
        """Delivers the last response of each kind that a follower has sent to a leader in that leader's current term."""
        current_term = self._run.nodes[leader].stored["current_term"]
        for alike in list(self._sent[leader].values()):
            last = alike[-1]
            if (last.sender, last.type) == (follower, "AppendEntriesResponse") and last.term == current_term:
                self._run.deliver_copy(leader, last)

    def deliver_old_responses(self, leader: int) -> None:
        """Delivers the last message of each kind that each node sent to a leader in each of that leader's earlier terms."""
        current_term = self._run.nodes[leader].stored["current_term"]
        for alike in list(self._sent[leader].values()):
            term = sender_state_of(alike[-1]).epoch
            if term < current_term and self._checker.leaders.get(term) == leader:
                self._run.deliver_copy(leader, alike[-1])

    def deliver_old_requests(self, rng: random.Random, leader: int, follower: int) -> None:
        """Delivers AppendEntries from a leader's earlier terms. The follower rejects them, but with the leader's current term."""
        current_term = self._run.nodes[leader].stored["current_term"]
        for alike in list(self._sent[follower].values()):
            last = alike[-1]
            if last.type == "AppendEntries" and last.sender == leader and last.term < current_term:
                for request in dict.fromkeys((alike[0], rng.choice(alike), last)):
                    self._run.deliver_copy(follower, request)

    def deliver_last_request_of_former_leader(self, follower: int, leader: int) -> None:
        """If a follower has not learned of a leader's term yet, delivers the last AppendEntries of the term that it is in."""
        term = self._run.nodes[follower].stored["current_term"]
        if term < self._run.nodes[leader].stored["current_term"]:
            for alike in list(self._sent[follower].values()):
                if alike[-1].type == "AppendEntries" and alike[-1].term == term:
                    self._run.deliver_copy(follower, alike[-1])

    def deliver_old_vote_requests(self, node_id: int) -> None:
        """Delivers the last few requests for a node's vote that are from terms before its own."""
        term = self._run.nodes[node_id].stored["current_term"]
        requests = [alike[-1] for alike in self._sent[node_id].values() if alike[-1].type == "RequestVote" and alike[-1].term < term]
        for request in requests[-3:]:
            self._run.deliver_copy(node_id, request)

    def deliver_newest_vote_requests(self, rng: random.Random, node_id: int) -> None:
        """Delivers some of the requests for a node's vote that have the highest term."""
        requests = [alike[-1] for alike in self._sent[node_id].values() if alike[-1].type == "RequestVote"]
        newest_term = max((request.term for request in requests), default=0)
        for request in requests:
            if request.term == newest_term and rng.random() < 0.8:
                self._run.deliver_copy(node_id, request)
