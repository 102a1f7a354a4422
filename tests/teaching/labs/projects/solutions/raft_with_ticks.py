# lab: raft
"""A differently designed solution of the Raft project, with most of what Ongaro's dissertation adds to figure 2.

It has one ticking timer, a pre-vote, leader stickiness, a leader that resigns without a quorum, no-op entries, batches of three entries,
forwarded requests, and group commit: it syncs and responds only on a tick.
"""

import random
from collections import namedtuple

TICK_MS, HEARTBEAT_TICKS, ELECTION_TICKS, BATCH = 20, 4, 15, 3
Entry = namedtuple("Entry", "term command")


class RaftNode:
    def __init__(self, env):
        self.env, self.disk = env, env.disk
        self.quorum = (len(env.peers) + 1) // 2 + 1
        self.applied = self.synced_index = 0
        self.outbox, self.requests = [], {}
        self.follow(None)
        env.set_timer("tick", random.uniform(0, TICK_MS))

    def follow(self, leader):
        self.state, self.leader = "follower", leader
        self.restart_timeout()

    def restart_timeout(self):
        self.elapsed, self.timeout = 0, random.randrange(ELECTION_TICKS, 2 * ELECTION_TICKS)

    def position(self, index=None):
        index = len(self.disk.log) if index is None else index
        return (self.disk.log[index - 1].term if index else 0), index

    def on_timer(self, name):
        self.env.set_timer("tick", TICK_MS)
        self.elapsed += 1
        if self.state == "leader":
            self.lead()
        elif self.elapsed >= self.timeout:
            self.campaign("PreVote", self.disk.current_term + 1)
        self.disk.sync()
        self.synced_index = len(self.disk.log)
        for to, kind, fields in self.outbox:
            self.env.send(to, kind, **fields)
        self.outbox.clear()

    def lead(self):
        if self.elapsed >= 2 * ELECTION_TICKS:
            if len(self.active) + 1 < self.quorum:
                self.follow(None)
                return
            self.elapsed, self.active = 0, set()
        for peer, next_index in self.next.items():
            if next_index <= len(self.disk.log) or self.elapsed % HEARTBEAT_TICKS == 0:
                self.append_to(peer)

    def append_to(self, peer):
        term, index = self.position(self.next[peer] - 1)
        fields = {"leader_id": self.env.id, "prev_log_index": index, "prev_log_term": term, "leader_commit": self.applied}
        self.env.send(peer, "AppendEntries", term=self.disk.current_term, entries=self.disk.log[index : index + BATCH], **fields)

    def campaign(self, kind, term):
        self.state, self.leader, self.granted = kind, None, {self.env.id}
        self.restart_timeout()
        last_term, last_index = self.position()
        for peer in self.env.peers:
            self.env.send(peer, kind, term=term, candidate_id=self.env.id, last_log_index=last_index, last_log_term=last_term)

    def on_request(self, request):
        if self.state == "leader":
            if all(entry.command != request.command for entry in self.disk.log):
                self.disk.log.append(Entry(self.disk.current_term, request.command))
                self.requests[request.command] = request
        elif self.leader is None:
            self.env.respond(request, error="NOT_LEADER")
        else:
            self.env.send(self.leader, "Forward", request=request)

    def on_message(self, message):
        if message.type == "Forward":
            if self.state == "leader":
                self.on_request(message.request)
            return
        if (
            message.type in ("PreVote", "RequestVote")
            and self.leader is not None
            and (self.state == "leader" or self.elapsed < ELECTION_TICKS)
        ):
            return
        is_pre_vote = message.type == "PreVote" or (message.type == "PreVoteResponse" and message.vote_granted)
        if message.term > self.disk.current_term and not is_pre_vote:
            self.disk.current_term, self.disk.voted_for = message.term, None
            self.state, self.leader = "follower", None
        getattr(self, f"on_{message.type}")(message)

    def reply(self, request, **fields):
        self.outbox.append((request.sender, f"{request.type}Response", {"term": self.disk.current_term, **fields}))

    def on_PreVote(self, request):
        if request.term > self.disk.current_term and (request.last_log_term, request.last_log_index) >= self.position():
            self.reply(request, vote_granted=True, term=request.term)
        else:
            self.reply(request, vote_granted=False)

    def on_PreVoteResponse(self, response):
        if self.state == "PreVote" and response.vote_granted and response.term == self.disk.current_term + 1:
            self.granted.add(response.sender)
            if len(self.granted) >= self.quorum:
                self.disk.current_term, self.disk.voted_for = response.term, self.env.id
                self.campaign("RequestVote", response.term)

    def on_RequestVote(self, request):
        may_vote = request.term == self.disk.current_term and self.disk.voted_for in (None, request.sender)
        granted = may_vote and (request.last_log_term, request.last_log_index) >= self.position()
        if granted:
            self.disk.voted_for = request.sender
            self.restart_timeout()
        self.reply(request, vote_granted=granted)

    def on_RequestVoteResponse(self, response):
        if self.state == "RequestVote" and response.vote_granted and response.term == self.disk.current_term:
            self.granted.add(response.sender)
            if len(self.granted) >= self.quorum:
                self.disk.sync()
                self.state, self.leader, self.elapsed, self.active = "leader", self.env.id, 0, set()
                self.next = dict.fromkeys(self.env.peers, len(self.disk.log) + 1)
                self.match = dict.fromkeys(self.env.peers, 0)
                self.synced_index = len(self.disk.log)
                self.disk.log.append(Entry(response.term, None))
                self.lead()

    def on_AppendEntries(self, request):
        log, index = self.disk.log, request.prev_log_index
        if request.term < self.disk.current_term:
            self.reply(request, success=False, retry_from=index + 1)
            return
        self.follow(request.sender)
        if index > len(log):
            self.reply(request, success=False, retry_from=len(log) + 1)
        elif self.position(index)[0] != request.prev_log_term:
            first_of_term = [entry.term for entry in log].index(log[index - 1].term) + 1
            del log[index - 1 :]
            self.reply(request, success=False, retry_from=first_of_term)
        else:
            end = index + len(request.entries)
            if log[index:end] != request.entries:
                log[index:] = request.entries
            self.apply(min(request.leader_commit, end))
            self.reply(request, success=True, match=end)

    def on_AppendEntriesResponse(self, response):
        if self.state != "leader" or response.term != self.disk.current_term:
            return
        peer = response.sender
        self.active.add(peer)
        if response.success:
            self.match[peer] = max(self.match[peer], response.match)
            self.next[peer] = self.match[peer] + 1
            index = sorted([self.synced_index, *self.match.values()])[-self.quorum]
            if self.position(index)[0] == self.disk.current_term:
                self.apply(index)
        else:
            self.next[peer] = max(self.match[peer] + 1, min(self.next[peer], response.retry_from))

    def apply(self, up_to):
        for index in range(self.applied + 1, up_to + 1):
            self.applied, command = index, self.disk.log[index - 1].command
            if command is not None:
                self.env.apply(index, command)
            if command in self.requests:
                self.env.respond(self.requests.pop(command), index=index)
