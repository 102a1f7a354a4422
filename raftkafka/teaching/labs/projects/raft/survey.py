"""Looks at the Raft nodes for the search: describes their state, and chooses the candidates, voters and followers that make it harder."""

from __future__ import annotations

import random
from collections.abc import Hashable, Mapping
from enum import IntEnum

from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Entry
from raftkafka.teaching.labs.projects.raft.checker import RaftChecker, last_entry_of
from raftkafka.teaching.labs.projects.search.player import Player, has_diverged, log_relation


class Staleness(IntEnum):
    """What has happened to a node since it led. A higher value makes what it knew about its followers more misleading."""

    NEVER_LED = 0
    HAS_LED = 1
    TRUNCATED = 2
    SHORTER = 3
    """Its log is still shorter than it was before the truncation."""
    SHORTER_THAN_FOLLOWER = 4
    """In addition, another node still has the entries that it has lost."""


class Survey:
    """Reads the state of the nodes that a player drives, and changes nothing."""

    def __init__(self, player: Player, checker: RaftChecker) -> None:
        self._player = player
        self._checker = checker

    def situation(self) -> Mapping[str, Hashable]:
        """Returns the aspects of the cluster's state in which the guide looks for something rare."""
        checker = self._checker
        nodes = self._checker.nodes
        newest_term = max(node.stored["current_term"] for node in nodes.values())
        candidate_count = len(checker.candidates[newest_term])
        election = len(nodes), candidate_count, newest_term in checker.leaders, len(self.leaders()), bool(self._player.down)
        leader = checker.leader()
        if leader is None:
            return {"election": election}
        log = nodes[leader].log
        relations = frozenset(log_relation(node.log, log) for node in nodes.values() if node.id != leader)
        uncommitted_terms = {term for term, _ in log[len(checker.committed) :]}
        has_old_uncommitted = bool(uncommitted_terms - {checker.leading[leader]})
        return {
            "election": election,
            "logs": (len(nodes), relations, has_old_uncommitted, len(log) > self._player.schedule.burst),
            "divergence": max(self._divergence(node.log, log) for node in nodes.values()),
            "staleness": (self.staleness_of(leader), max(self.staleness_of(node_id) for node_id in nodes if node_id != leader)),
        }

    def _divergence(self, log: list[Entry], leader_log: list[Entry]) -> tuple[int, bool, bool, bool]:
        """Returns how hard a log is to repair.

        That is in how many terms it has diverged, whether other entries are committed there, whether the first of those terms also has
        matching entries, and whether it has more than a batch of them.
        """
        matching = common_length(log, leader_log)
        if matching == len(log):
            return 0, False, False, False
        terms = [term for term, _ in log]
        matching_in_term = matching - terms.index(terms[matching])
        is_overruled = len(self._checker.committed) > matching
        return min(2, len(set(terms[matching:]))), is_overruled, matching_in_term > 0, matching_in_term >= self._player.schedule.burst

    def staleness_of(self, node_id: int) -> Staleness:
        """Returns how stale the nextIndex and matchIndex from a node's earlier leadership would be."""
        observer = self._player.observer
        nodes = self._checker.nodes
        lost = observer.lost_as_leader.get(node_id)
        if lost is None:
            return Staleness.HAS_LED if node_id in observer.former_leaders else Staleness.NEVER_LED
        if len(nodes[node_id].log) >= len(lost):
            return Staleness.TRUNCATED
        is_elsewhere = any(node.log[-1:] == lost[-1:] for node in nodes.values())
        return Staleness.SHORTER_THAN_FOLLOWER if is_elsewhere else Staleness.SHORTER

    def leaders(self) -> list[int]:
        """Returns the running nodes that act as leaders, including those that have been replaced without knowing it."""
        return [node_id for node_id in self._player.running_nodes() if node_id in self._checker.leading]

    def diverged_from(self, node_id: int) -> list[int]:
        """Returns the nodes whose logs conflict with that of a node."""
        log = self._checker.nodes[node_id].log
        return [other.id for other in self._checker.nodes.values() if has_diverged(other.log, log)]

    def willing_voters(self, candidate: int) -> list[int]:
        """Returns the other running nodes whose logs allow them to vote for a candidate."""
        nodes = self._checker.nodes
        last_entry = last_entry_of(nodes[candidate].log)
        return [voter for voter in self._player.running_nodes() if voter != candidate and last_entry_of(nodes[voter].log) <= last_entry]

    def choose_candidate(self, rng: random.Random) -> int:
        """Returns the next candidate. It prefers a node that can win, has led before, or would overwrite entries of others."""
        running = self._player.running_nodes()
        weights = []
        for node_id in running:
            willing = self.willing_voters(node_id)
            weight = 1.0 if len(willing) + 1 >= self._checker.majority else 0.12
            if node_id == self._checker.leader():
                weight *= 0.1  # It becomes a candidate only after it has learned of a higher term.
            weight *= 2 ** self.staleness_of(node_id)
            if self.diverged_from(node_id):
                weight *= 2
            weights.append(weight)
        return rng.choices(running, weights)[0]

    def choose_voters(self, rng: random.Random, candidate: int) -> list[int]:
        """Returns the nodes that a candidate can reach. Mostly they are just enough nodes that can vote for it."""
        others = [node_id for node_id in self._player.running_nodes() if node_id != candidate]
        willing = self.willing_voters(candidate)
        needed = self._checker.majority - 1
        if len(willing) < needed or rng.random() < 0.25:
            return rng.sample(others, rng.randint(min(1, len(others)), len(others)))
        without_leaders = [voter for voter in willing if voter not in self._checker.leading]
        return rng.sample(without_leaders if len(without_leaders) >= needed and rng.random() < 0.7 else willing, needed)

    def choose_followers(self, rng: random.Random, leader: int) -> list[int]:
        """Returns the followers that a leader can reach. Mostly they are just enough for a commit, or one too few.

        It prefers a follower whose log has diverged. Sometimes it saves that follower until the leader has committed other entries there.
        """
        others = [node_id for node_id in self._player.running_nodes() if node_id != leader]
        needed = self._checker.majority - 1
        count = rng.choice((0, needed - 1, needed - 1, needed, needed, needed, needed + 1, len(others)))
        log = self._checker.nodes[leader].log
        ranks = {other: rng.random() for other in others}
        saves_diverged = rng.random() < 0.4
        for other in others:
            other_log = self._checker.nodes[other].log
            if has_diverged(other_log, log):
                is_overruled = has_diverged(other_log, self._checker.committed)
                ranks[other] *= 3 if saves_diverged and not is_overruled else 1 / 3  # The lowest ranks are chosen.
        return sorted(others, key=ranks.__getitem__)[:count]
