# lab: raft
"""A solution of the Raft project that advances nextIndex when it sends, and sends up to 64 entries per message.

After a rejection, the leader starts again from matchIndex. One ticking timer compares deadlines with env.now(). There is no pre-vote and
no no-op.
"""

import random

TICK_MS = 20
HEARTBEAT_MS = 60
MAX_ENTRIES = 64


class RaftNode:
    def __init__(self, env):
        self.env = env
        self.disk = env.disk
        self.role = "follower"
        self.commit_index = 0
        self.votes = set()
        self.next_index = {}
        self.match_index = {}
        self.waiting = {}
        self.heartbeat_due_ms = self.election_due_ms = 0
        env.set_timer("tick", TICK_MS)
        self.reset_election_timer()

    def on_timer(self, name):
        self.env.set_timer("tick", TICK_MS)
        if self.role != "leader" and self.env.now() >= self.election_due_ms:
            self.start_election()
        elif self.role == "leader" and self.env.now() >= self.heartbeat_due_ms:
            self.replicate()

    def on_message(self, message):
        if message.term > self.disk.current_term:
            self.disk.current_term = message.term
            self.disk.voted_for = None
            self.become_follower()
        handlers = {
            "RequestVote": self.on_request_vote,
            "RequestVoteResponse": self.on_vote_response,
            "AppendEntries": self.on_append_entries,
            "AppendEntriesResponse": self.on_append_response,
        }
        handlers[message.type](message)

    def on_request(self, request):
        if self.role != "leader":
            self.env.respond(request, error="NOT_LEADER")
            return
        self.disk.log.append((self.disk.current_term, request.command))
        self.waiting[len(self.disk.log)] = request
        self.replicate()

    def send(self, to, kind, **fields):
        self.disk.sync()
        self.env.send(to, kind, term=self.disk.current_term, **fields)

    def term_at(self, index):
        return self.disk.log[index - 1][0] if index else 0

    def is_majority(self, count):
        return count > (len(self.env.peers) + 1) / 2

    # Elections

    def reset_election_timer(self):
        self.election_due_ms = self.env.now() + random.randint(150, 300)

    def become_follower(self):
        if self.role == "leader":
            self.reset_election_timer()
        self.role = "follower"
        self.waiting.clear()

    def start_election(self):
        self.role = "candidate"
        self.disk.current_term += 1
        self.disk.voted_for = self.env.id
        self.votes = {self.env.id}
        self.reset_election_timer()
        last = len(self.disk.log)
        for peer in self.env.peers:
            self.send(peer, "RequestVote", candidate_id=self.env.id, last_log_index=last, last_log_term=self.term_at(last))

    def on_request_vote(self, request):
        last = len(self.disk.log)
        is_up_to_date = (request.last_log_term, request.last_log_index) >= (self.term_at(last), last)
        is_free = self.disk.voted_for in (None, request.candidate_id)
        granted = request.term == self.disk.current_term and is_free and is_up_to_date
        if granted:
            self.disk.voted_for = request.candidate_id
            self.reset_election_timer()
        self.send(request.sender, "RequestVoteResponse", vote_granted=granted)

    def on_vote_response(self, response):
        if self.role != "candidate" or response.term != self.disk.current_term:
            return
        if response.vote_granted:
            self.votes.add(response.sender)
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next_index = dict.fromkeys(self.env.peers, len(self.disk.log) + 1)
            self.match_index = dict.fromkeys(self.env.peers, 0)
            self.replicate()

    # Replication

    def replicate(self):
        self.heartbeat_due_ms = self.env.now() + HEARTBEAT_MS
        for peer in self.env.peers:
            self.send_entries(peer)

    def send_entries(self, peer):
        previous = self.next_index[peer] - 1
        entries = self.disk.log[previous : previous + MAX_ENTRIES]
        self.next_index[peer] += len(entries)
        self.send(
            peer,
            "AppendEntries",
            leader_id=self.env.id,
            prev_log_index=previous,
            prev_log_term=self.term_at(previous),
            entries=entries,
            leader_commit=self.commit_index,
        )

    def on_append_entries(self, request):
        log, previous = self.disk.log, request.prev_log_index
        if request.term < self.disk.current_term:
            self.send(request.sender, "AppendEntriesResponse", success=False)
            return
        self.become_follower()
        self.reset_election_timer()
        if previous > len(log) or self.term_at(previous) != request.prev_log_term:
            self.send(request.sender, "AppendEntriesResponse", success=False)
            return
        for index, entry in enumerate(request.entries, previous + 1):
            if index <= len(log) and self.term_at(index) != entry[0]:
                del log[index - 1 :]
            if index > len(log):
                log.append(entry)
        last_new = previous + len(request.entries)
        self.commit(min(request.leader_commit, last_new))
        self.send(request.sender, "AppendEntriesResponse", success=True, index=last_new)

    def on_append_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term:
            return
        peer = response.sender
        if response.success:
            self.match_index[peer] = max(self.match_index[peer], response.index)
            self.next_index[peer] = max(self.next_index[peer], self.match_index[peer] + 1)
            self.advance_commit_index()
        else:
            self.next_index[peer] = self.match_index[peer] + 1
        if self.next_index[peer] <= len(self.disk.log):
            self.send_entries(peer)

    def advance_commit_index(self):
        for index in range(self.commit_index + 1, len(self.disk.log) + 1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.is_majority(copies) and self.term_at(index) == self.disk.current_term:
                self.commit(index)

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            self.env.apply(self.commit_index, self.disk.log[self.commit_index - 1][1])
            if self.commit_index in self.waiting:
                self.env.respond(self.waiting.pop(self.commit_index), index=self.commit_index)
