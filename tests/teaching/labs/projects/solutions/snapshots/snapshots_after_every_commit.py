# lab: raft
"""The design with a fast backup. A node takes a snapshot after every commit, whatever the limit is, and so in all stages.

A follower responds to a request that starts inside its snapshot by confirming only the snapshot, and stores none of its entries.
"""

import random

HEARTBEAT_MS = 50
MAX_ENTRIES = 10


class RaftNode:
    def __init__(self, env):
        self.env = env
        self.disk = env.disk
        self.role = "follower"
        self.commit_index = self.disk.snapshot_index
        env.restore(self.disk.snapshot)
        self.votes = set()
        self.next_index = {}
        self.match_index = {}
        self.waiting = {}
        self.reset_election_timer()

    def on_timer(self, name):
        if name == "election" and self.role != "leader":
            self.start_election()
        elif name == "heartbeat" and self.role == "leader":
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
            "InstallSnapshot": self.on_install_snapshot,
            "InstallSnapshotResponse": self.on_snapshot_response,
        }
        handlers[message.type](message)

    def on_request(self, request):
        if self.role != "leader":
            self.env.respond(request, error="NOT_LEADER")
            return
        self.disk.log.append((self.disk.current_term, request.command))
        self.disk.sync()
        self.waiting[self.last_index()] = request
        self.replicate()

    def send(self, to, kind, **fields):
        self.env.send(to, kind, term=self.disk.current_term, **fields)

    def last_index(self):
        return self.disk.snapshot_index + len(self.disk.log)

    def position(self, index):
        return index - self.disk.snapshot_index - 1

    def term_at(self, index):
        return self.disk.snapshot_term if index == self.disk.snapshot_index else self.disk.log[self.position(index)][0]

    def is_majority(self, count):
        return count > (len(self.env.peers) + 1) / 2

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
        self.disk.sync()
        self.votes = {self.env.id}
        self.reset_election_timer()
        last = self.last_index()
        for peer in self.env.peers:
            self.send(peer, "RequestVote", candidate_id=self.env.id, last_log_index=last, last_log_term=self.term_at(last))

    def on_request_vote(self, request):
        last = self.last_index()
        is_up_to_date = (request.last_log_term, request.last_log_index) >= (self.term_at(last), last)
        is_free = self.disk.voted_for in (None, request.candidate_id)
        granted = request.term == self.disk.current_term and is_free and is_up_to_date
        if granted:
            self.disk.voted_for = request.candidate_id
            self.disk.sync()
            self.reset_election_timer()
        self.send(request.sender, "RequestVoteResponse", vote_granted=granted)

    def on_vote_response(self, response):
        if self.role != "candidate" or response.term != self.disk.current_term:
            return
        if response.vote_granted:
            self.votes.add(response.sender)
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.next_index = dict.fromkeys(self.env.peers, self.last_index() + 1)
            self.match_index = dict.fromkeys(self.env.peers, 0)
            self.disk.log.append((self.disk.current_term, None))
            self.disk.sync()
            self.replicate()

    # Replication

    def replicate(self):
        self.env.set_timer("heartbeat", HEARTBEAT_MS)
        for peer in self.env.peers:
            self.send_entries(peer)

    def send_entries(self, peer):
        previous = self.next_index[peer] - 1
        if previous < self.disk.snapshot_index:
            self.send_snapshot(peer)
            return
        entries = self.disk.log[self.position(previous + 1) :][:MAX_ENTRIES]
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
            self.send(request.sender, "AppendEntriesResponse", success=False, index=previous)
            return
        self.become_follower()
        self.reset_election_timer()
        if previous < self.disk.snapshot_index:
            self.disk.sync()
            self.send(request.sender, "AppendEntriesResponse", success=True, index=self.disk.snapshot_index)
            return
        if previous > self.last_index() or self.term_at(previous) != request.prev_log_term:
            self.send(request.sender, "AppendEntriesResponse", success=False, index=self.retry_index(previous))
            return
        for index, entry in enumerate(request.entries, previous + 1):
            if index <= self.last_index() and self.term_at(index) != entry[0]:
                del log[self.position(index) :]
            if index > self.last_index():
                log.append(entry)
        self.disk.sync()
        last_new = previous + len(request.entries)
        self.commit(min(request.leader_commit, last_new))
        self.send(request.sender, "AppendEntriesResponse", success=True, index=last_new)

    def retry_index(self, previous):
        """Returns the first index of the term that conflicts, or the index after the log if the log is too short."""
        if previous > self.last_index():
            return self.last_index() + 1
        return self.disk.snapshot_index + [term for term, _ in self.disk.log].index(self.term_at(previous)) + 1

    def on_append_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term:
            return
        peer = response.sender
        old_next_index = self.next_index[peer]
        if response.success:
            self.match_index[peer] = max(self.match_index[peer], response.index)
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit_index()
        else:
            self.next_index[peer] = max(self.match_index[peer] + 1, min(self.next_index[peer], response.index))
        if self.next_index[peer] != old_next_index and self.next_index[peer] <= self.last_index():
            self.send_entries(peer)

    def advance_commit_index(self):
        indexes = sorted([self.last_index(), *self.match_index.values()])
        index = indexes[(len(indexes) - 1) // 2]
        if index > self.commit_index and self.term_at(index) == self.disk.current_term:
            self.commit(index)

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            command = self.disk.log[self.position(self.commit_index)][1]
            if command is not None:
                self.env.apply(self.commit_index, command)
            if self.commit_index in self.waiting:
                self.env.respond(self.waiting.pop(self.commit_index), index=self.commit_index)
        self.compact()

    # Snapshots

    def store_snapshot(self, index, term, state):
        has_entry = index <= self.last_index() and self.term_at(index) == term
        self.disk.log = self.disk.log[self.position(index + 1) :] if has_entry else []
        self.disk.snapshot_index = index
        self.disk.snapshot_term = term
        self.disk.snapshot = state

    def compact(self):
        if self.commit_index > self.disk.snapshot_index:
            self.store_snapshot(self.commit_index, self.term_at(self.commit_index), self.env.snapshot())

    def send_snapshot(self, peer):
        self.send(
            peer,
            "InstallSnapshot",
            leader_id=self.env.id,
            last_included_index=self.disk.snapshot_index,
            last_included_term=self.disk.snapshot_term,
            data=self.disk.snapshot,
        )

    def on_install_snapshot(self, request):
        index = request.last_included_index
        if request.term < self.disk.current_term:
            self.send(request.sender, "InstallSnapshotResponse", success=False, last_included_index=index)
            return
        self.become_follower()
        self.reset_election_timer()
        if index > self.commit_index:
            self.store_snapshot(index, request.last_included_term, request.data)
            self.env.restore(request.data)
            self.commit_index = index
        self.disk.sync()
        self.send(request.sender, "InstallSnapshotResponse", success=True, last_included_index=index)

    def on_snapshot_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term or not response.success:
            return
        peer = response.sender
        self.match_index[peer] = max(self.match_index[peer], response.last_included_index)
        self.next_index[peer] = self.match_index[peer] + 1
