"""Explains the stalls of the Raft project. Those of elections are in `raft_elections`.

All logs here begin at index 1, as `Node.log` does even if a node has replaced the start of its log with a snapshot. A leader that sends a
follower any other type of message than AppendEntries may be repairing the log in another way, so nothing is claimed about that follower.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import cast

from raftkafka.teaching.labs.projects.checker import common_length
from raftkafka.teaching.labs.projects.interface import Message, name_of
from raftkafka.teaching.labs.projects.raft.checker import PAPER_TYPES, RaftChecker
from raftkafka.teaching.labs.projects.stalls.diagnosis import Diagnosis, Stall
from raftkafka.teaching.labs.projects.stalls.raft_elections import Elections
from raftkafka.teaching.labs.projects.stalls.traffic import Received

_WITH_LEADER = ("command-not-appended", "command-not-acknowledged", "log-not-repaired", "not-applied", "no-agreement-on-leader")


class RaftDiagnosis(Diagnosis):
    checker: RaftChecker

    def explained(self, stall: Stall) -> Stall:
        elections, node = Elections(self, self.checker), stall.node or 0
        if stall.key == "no-leader":
            return elections.why_no_leader(node)
        if stall.key == "leader-not-stable":
            return elections.why_leader_is_lost(node)
        if stall.key not in _WITH_LEADER:
            return stall
        leader = self._steady_leader()
        if leader is None or not self.has_timed_out:  # A driver stops waiting when the leader loses its term.
            return elections.why_leader_is_lost(node)
        if stall.key == "not-applied" and not self._can_know_commit(leader, cast(int, stall.values["index"])):
            return elections.why_leader_is_lost(node)
        return next(elections.ignored_terms(set(self.nodes)), None) or self._with_leader(stall, node, leader)

    def stuck_exchange(self) -> Stall | None:
        leader = self._steady_leader()
        if leader is None:
            return None
        stuck = [each for each in self.nodes if each != leader and self.is_in_storm(leader, each) and self.lags(each, leader)]
        return self._broken_link(leader, stuck[0]) if stuck else None

    def _steady_leader(self) -> int | None:
        """Returns the leader of the highest term, unless it has stepped down or was elected only during the period."""
        leader = self.checker.leader()
        if leader is None or self.checker.leading[leader] < max(self.checker.leaders):
            return None
        return None if self.sent(leader, kind="RequestVote") else leader

    def _can_know_commit(self, leader: int, index: int) -> bool:
        """Returns false for a new leader that must first commit an entry of its own term (figure 8 of the paper)."""
        last_committed_term, _ = self.checker.committed[-1]
        return last_committed_term == self.checker.leading[leader] or self.checker.applied_index[leader] >= index

    def _with_leader(self, stall: Stall, node: int, leader: int) -> Stall:
        if stall.key == "command-not-appended":
            return stall if node == leader else Stall(node, "leader-not-stable")
        if stall.key == "no-agreement-on-leader":
            silences = (self._silence(leader, follower) for follower in self.nodes if follower != leader)
            return next(filter(None, silences), Stall(leader, "no-agreement-on-leader"))
        index = cast(int, stall.values["index"])
        if stall.key == "not-applied":
            return self._why_not_applied(node, leader, index)
        if index <= len(self.checker.committed) and stall.key != "log-not-repaired":
            return self._why_not_acknowledged(leader, index, stall.values["command"])
        return self._why_not_stored(leader, index)

    def _why_not_stored(self, leader: int, index: int) -> Stall:
        """Explains why an entry is not durable on a majority, or is missing on a follower."""
        running = [each for each, node in self.nodes.items() if node.is_running and each not in self.down_minority]
        followers = [each for each in running if each != leader and not self.is_cut_off(leader, each)]
        lagging = [each for each in followers if self._matching(each, leader) < index]
        lagging.sort(key=lambda each: not self.received(leader, each))
        log = self.nodes[leader].log
        holders = [node for node in self.nodes.values() if common_length(node.log, log) >= index]
        unsynced = [node.id for node in holders if self.checker.requires_sync and common_length(node.synced["log"], log) < index]
        if len(holders) >= self.checker.majority > len(holders) - len(unsynced):
            return Stall(unsynced[0], "command-not-synced", {"index": index, "unsynced": ", ".join(map(name_of, unsynced))})
        for follower in lagging[:1]:
            values = {"leader": name_of(leader), "matching": self._matching(follower, leader), "index": index}
            return self._broken_link(leader, follower) or Stall(follower, "log-lags", values, (leader, follower))
        return Stall(leader, "not-committed", {"index": index})

    def _broken_link(self, leader: int, follower: int) -> Stall | None:
        """Returns the step that fails between a leader and a follower whose log lacks an entry, if one does."""
        if self._uses_own_messages(leader, follower):
            return None
        if (stall := self._silence(leader, follower) or self._missing_response(leader, follower)) is not None:
            return stall
        requests = self._requests(leader, follower)
        if len(requests) < 2 or requests[0].disk["log"] != self.nodes[follower].log:
            return None
        matching, hosts = self._matching(follower, leader), (leader, follower)
        values = {"follower": name_of(follower), "matching": matching, "seconds": self.seconds}
        if not any(map(_is_acceptable, requests)):
            # A leader that is still lowering nextIndex has reached a new minimum in its later requests.
            indexes = [each.message.prev_log_index for each in requests]
            lowest = min(indexes[: len(indexes) // 2])
            is_stuck = lowest == min(indexes) and indexes.count(lowest) > len(indexes) // 2
            return Stall(leader, "log-not-repaired", {**values, "previous": lowest}, hosts) if is_stuck else None
        if all(_is_acceptable(each) and _last_index_of(each.message) <= matching for each in requests):
            return Stall(leader, "entries-not-sent", {**values, "next": matching + 1}, hosts)
        return None

    def _silence(self, leader: int, follower: int) -> Stall | None:
        if self.sent(leader, follower, "AppendEntries") or self._uses_own_messages(leader, follower) or leader not in self.with_timers:
            return None
        values = {"follower": name_of(follower), "seconds": self.seconds, "timers": self.timers_text(leader)}
        return Stall(leader, "no-heartbeats", values, (leader, follower))

    def _missing_response(self, leader: int, follower: int) -> Stall | None:
        """Returns a stall if a follower responds to no request, or never with the success that a request deserves."""
        requests = [each for each in self._requests(leader, follower) if self.is_old(each)]
        if not requests or self._uses_own_messages(follower, leader):
            return None
        responses = [each.message for each in self.sent(follower, leader, "AppendEntriesResponse")]
        # A follower may reject a request that starts inside its snapshot, with a hint for the leader.
        after_snapshot = [each for each in requests if each.message.prev_log_index >= each.disk["snapshot_index"]]
        acceptable = [each.message for each in after_snapshot if _is_acceptable(each)]
        request = (acceptable or [requests[-1].message])[-1]
        values = {"leader": name_of(leader), "seconds": self.seconds, "previous": request.prev_log_index, "term": request.prev_log_term}
        if not responses:
            return Stall(follower, "append-not-answered", values, (leader, follower))
        if acceptable and not any(response.success for response in responses):
            return Stall(follower, "append-rejected", values, (leader, follower))
        if all(response.term < request.term for response in responses):
            return Stall(
                follower, "response-has-old-term", {**values, "term": responses[-1].term, "current": request.term}, (leader, follower)
            )
        return None

    def _why_not_acknowledged(self, leader: int, index: int, command: object) -> Stall:
        values = {"index": index, "command": command}
        if self.checker.applied_index[leader] >= index:
            return Stall(leader, "applied-not-acknowledged", values, (leader,))
        holders = [each for each in self.nodes if each != leader and self._matching(each, leader) >= index]
        confirming = [each for each in holders if any(map(self.is_old, self._confirmations(leader, each, index)))]
        if len(confirming) + 1 >= self.checker.majority:
            return Stall(leader, "command-not-acknowledged", values, (leader, *confirming))
        causes = (self._missing_response(leader, each) for each in holders if each not in confirming)
        return next(filter(None, causes), Stall(leader, "not-committed", values))

    def _confirmations(self, leader: int, follower: int, index: int) -> Iterator[Received]:
        """Yields the successful responses of this term that a leader has received since a follower got the entry at an index."""
        has_entry, term = False, self.checker.leading[leader]
        for each in self.traffic.received:
            message = each.message
            route = message.sender, each.target, message.type
            if route == (leader, follower, "AppendEntries") and message.term == term:
                has_entry = has_entry or _last_index_of(message) >= index
            elif has_entry and route == (follower, leader, "AppendEntriesResponse") and message.success and message.term == term:
                yield each

    def _why_not_applied(self, node: int, leader: int, index: int) -> Stall:
        values = {"index": index, "applied": self.checker.applied_index[node], "leader": name_of(leader)}
        if node == leader:
            return Stall(node, "leader-does-not-apply", values, (leader,))
        if (stall := self._silence(leader, node)) is not None:
            return stall
        hosts = (leader, node)
        requests = [each.message for each in self._requests(leader, node) if self.is_old(each) and _is_acceptable(each)]
        if any(min(each.leader_commit, _last_index_of(each)) >= index for each in requests):
            return self._missing_response(leader, node) or Stall(node, "not-applied", values, hosts)
        if requests and not self._uses_own_messages(leader, node):
            values |= {"follower": name_of(node), "last": max(map(_last_index_of, requests))}
            if (announced := max(each.leader_commit for each in requests)) < index:
                return Stall(leader, "commit-not-sent", {**values, "announced": announced}, hosts)
            return self._missing_response(leader, node) or Stall(leader, "requests-end-early", values, hosts)
        return Stall(node, "applies-too-little", values, hosts)

    def _requests(self, leader: int, follower: int) -> list[Received]:
        return [each for each in self.received(leader, follower, "AppendEntries") if each.message.term >= each.disk["current_term"]]

    def _uses_own_messages(self, sender: int, target: int) -> bool:
        return any(each.message.type not in PAPER_TYPES for each in self.sent(sender, target))

    def _matching(self, follower: int, leader: int) -> int:
        return common_length(self.nodes[follower].log, self.nodes[leader].log)


def _is_acceptable(arrival: Received) -> bool:
    """Returns whether an AppendEntries passes the consistency check of its receiver."""
    log, previous = arrival.disk["log"], arrival.message.prev_log_index
    return bool(previous == 0 or (0 < previous <= len(log) and log[previous - 1][0] == arrival.message.prev_log_term))


def _last_index_of(request: Message) -> int:
    return int(request.prev_log_index + len(request.entries))
