# lab: raft
"""A solution of the Raft project that syncs votes at once, and entries after a random delay, as a slow disk would.

A follower sends one response for all the entries that a sync covers, and the leader counts only its own synced entries. It also has a
pre-vote, leader stickiness, a leader that resigns without a quorum, a no-op, and a fast backup in which the leader looks up the term.
"""

import random

HEARTBEAT_MS = 50
MIN_FLUSH_MS, MAX_FLUSH_MS = 2, 40
STICKY_MS = 140
QUORUM_MS = 400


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
        self.pre_votes = set()
        self.active = set()
        self.sticky_until_ms = 0
        self.synced_index = 0
        self.is_flush_due = False
        self.deferred = {}
        self.reset_election_timer()

    def on_timer(self, name):
        if name == "flush":
            self.flush()
        elif name == "election" and self.role != "leader":
            self.start_pre_vote()
        elif name == "heartbeat" and self.role == "leader":
            self.replicate()
        elif name == "quorum" and self.role == "leader":
            self.check_quorum()

    def on_message(self, message):
        if message.type in ("PreVote", "RequestVote") and self.has_leader():
            return
        if message.term > self.disk.current_term and message.type != "PreVote":
            self.disk.current_term = message.term
            self.disk.voted_for = None
            self.become_follower()
        handlers = {
            "PreVote": self.on_pre_vote,
            "PreVoteResponse": self.on_pre_vote_response,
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
        self.flush_soon()
        self.waiting[len(self.disk.log)] = request
        self.replicate()

    def send(self, to, kind, **fields):
        self.env.send(to, kind, term=self.disk.current_term, **fields)

    def term_at(self, index):
        return self.disk.log[index - 1][0] if index else 0

    def is_majority(self, count):
        return count > (len(self.env.peers) + 1) / 2

    # Group commit

    def sync(self):
        self.disk.sync()
        self.synced_index = len(self.disk.log)

    def flush_soon(self):
        if not self.is_flush_due:
            self.is_flush_due = True
            self.env.set_timer("flush", random.randint(MIN_FLUSH_MS, MAX_FLUSH_MS))

    def flush(self):
        self.is_flush_due = False
        self.sync()
        for (leader, term), index in self.deferred.items():
            if term == self.disk.current_term:
                self.send(leader, "AppendEntriesResponse", success=True, index=index)
        self.deferred.clear()
        if self.role == "leader":
            self.advance_commit_index()

    # The pre-vote and the check of the quorum

    def has_leader(self):
        return self.role == "leader" or self.env.now() < self.sticky_until_ms

    def start_pre_vote(self):
        self.role = "pre-candidate"
        self.pre_votes = {self.env.id}
        self.reset_election_timer()
        last = len(self.disk.log)
        fields = {"candidate_id": self.env.id, "last_log_index": last, "last_log_term": self.term_at(last)}
        for peer in self.env.peers:
            self.env.send(peer, "PreVote", term=self.disk.current_term + 1, **fields)

    def on_pre_vote(self, poll):
        last = len(self.disk.log)
        would_vote = poll.term > self.disk.current_term and (poll.last_log_term, poll.last_log_index) >= (self.term_at(last), last)
        self.send(poll.sender, "PreVoteResponse", next_term=poll.term, would_vote=would_vote)

    def on_pre_vote_response(self, response):
        if self.role == "pre-candidate" and response.next_term == self.disk.current_term + 1 and response.would_vote:
            self.pre_votes |= {response.sender}
            if self.is_majority(len(self.pre_votes)):
                self.start_election()

    def start_quorum_check(self):
        self.active = {self.env.id}
        self.env.set_timer("quorum", QUORUM_MS)

    def check_quorum(self):
        if self.is_majority(len(self.active)):
            self.start_quorum_check()
        else:
            self.become_follower()

    # Elections

    def reset_election_timer(self):
        self.env.set_timer("election", random.randint(150, 300))

    def become_follower(self):
        if self.role == "leader":
            self.reset_election_timer()
        self.role = "follower"
        self.waiting.clear()

    def start_election(self):
        self.role = "candidate"
        self.disk.current_term += 1
        self.disk.voted_for = self.env.id
        self.sync()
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
            self.sync()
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
            self.start_quorum_check()
            self.disk.log.append((self.disk.current_term, None))
            self.flush_soon()
            self.replicate()

    # Replication

    def replicate(self):
        self.env.set_timer("heartbeat", HEARTBEAT_MS)
        for peer in self.env.peers:
            previous = self.next_index[peer] - 1
            self.send(
                peer,
                "AppendEntries",
                leader_id=self.env.id,
                prev_log_index=previous,
                prev_log_term=self.term_at(previous),
                entries=self.disk.log[previous:],
                leader_commit=self.commit_index,
            )

    def on_append_entries(self, request):
        log, previous = self.disk.log, request.prev_log_index
        if request.term < self.disk.current_term:
            self.send(request.sender, "AppendEntriesResponse", success=False, index=previous, conflict_term=None)
            return
        self.sticky_until_ms = self.env.now() + STICKY_MS
        self.become_follower()
        self.reset_election_timer()
        if previous > len(log) or self.term_at(previous) != request.prev_log_term:
            self.send(request.sender, "AppendEntriesResponse", success=False, **self.conflict_at(previous))
            return
        for index, entry in enumerate(request.entries, previous + 1):
            if index <= len(log) and self.term_at(index) != entry[0]:
                del log[index - 1 :]
            if index > len(log):
                log.append(entry)
        last_new = previous + len(request.entries)
        self.commit(min(request.leader_commit, last_new))
        leadership = (request.sender, request.term)
        self.deferred[leadership] = max(self.deferred.get(leadership, 0), last_new)
        self.flush_soon()

    def conflict_at(self, previous):
        terms = [term for term, _ in self.disk.log]
        if previous > len(terms):
            return {"conflict_term": None, "index": len(terms) + 1}
        return {"conflict_term": terms[previous - 1], "index": terms.index(terms[previous - 1]) + 1}

    def on_append_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term:
            return
        peer = response.sender
        self.active.add(peer)
        if response.success:
            self.match_index[peer] = max(self.match_index[peer], response.index)
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit_index()
        else:
            after_term = [index + 1 for index, (term, _) in enumerate(self.disk.log, 1) if term == response.conflict_term]
            retry_index = after_term[-1] if after_term else response.index
            self.next_index[peer] = max(self.match_index[peer] + 1, min(self.next_index[peer], retry_index))

    def advance_commit_index(self):
        indexes = sorted([self.synced_index, *self.match_index.values()])
        index = indexes[(len(indexes) - 1) // 2]
        if index > self.commit_index and self.term_at(index) == self.disk.current_term:
            self.commit(index)

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            command = self.disk.log[self.commit_index - 1][1]
            if command is not None:
                self.env.apply(self.commit_index, command)
            if self.commit_index in self.waiting:
                self.env.respond(self.waiting.pop(self.commit_index), index=self.commit_index)
