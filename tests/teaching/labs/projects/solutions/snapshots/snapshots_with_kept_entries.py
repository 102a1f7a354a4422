# lab: raft
"""The design with request ids. A node keeps as many applied entries in its log as the limit allows, so it stores an earlier state.

The leader sends a snapshot to each follower at most every 700 ms, with heartbeats in between. A follower rejects a request that starts
inside its snapshot, and names the index at which the leader must continue.
"""

import random

HEARTBEAT_MS = 50
MAX_ENTRIES = 1
SNAPSHOT_RETRY_MS = 700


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
        self.in_flight = {}
        self.request_id = 0
        self.states = {}
        self.snapshot_due_ms = {}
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
            return
        self.disk.log.append((self.disk.current_term, request.command))
        self.waiting[self.last_index()] = request
        self.replicate()

    def send(self, to, kind, **fields):
        self.disk.sync()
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
            self.in_flight.clear()
            self.request_id = 0
            self.disk.log.append((self.disk.current_term, None))
            self.replicate()

    # Replication

    def replicate(self):
        self.env.set_timer("heartbeat", HEARTBEAT_MS)
        for peer in self.env.peers:
            self.send_entries(peer)

    def send_entries(self, peer):
        previous = self.next_index[peer] - 1
        if previous < self.disk.snapshot_index and self.env.now() >= self.snapshot_due_ms.get(peer, 0):
            self.send_snapshot(peer)
            return
        previous = max(previous, self.disk.snapshot_index)
        entries = self.disk.log[self.position(previous + 1) :][:MAX_ENTRIES]
        self.request_id += 1
        self.in_flight[peer, self.request_id] = (previous, previous + len(entries))
        self.send(
            peer,
            "AppendEntries",
            leader_id=self.env.id,
            prev_log_index=previous,
            prev_log_term=self.term_at(previous),
            entries=entries,
            leader_commit=self.commit_index,
            request_id=self.request_id,
        )

    def on_append_entries(self, request):
        log, previous = self.disk.log, request.prev_log_index
        if request.term < self.disk.current_term:
            self.send(request.sender, "AppendEntriesResponse", success=False, request_id=request.request_id)
            return
        self.become_follower()
        self.reset_election_timer()
        if previous < self.disk.snapshot_index:
            self.send(request.sender, "AppendEntriesResponse", success=False, request_id=request.request_id, has=self.disk.snapshot_index)
            return
        if previous > self.last_index() or self.term_at(previous) != request.prev_log_term:
            self.send(request.sender, "AppendEntriesResponse", success=False, request_id=request.request_id)
            return
        for index, entry in enumerate(request.entries, previous + 1):
            if index <= self.last_index() and self.term_at(index) != entry[0]:
                del log[self.position(index) :]
            if index > self.last_index():
                log.append(entry)
        last_new = previous + len(request.entries)
        self.commit(min(request.leader_commit, last_new))
        self.send(request.sender, "AppendEntriesResponse", success=True, request_id=request.request_id)

    def on_append_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term:
            return
        peer = response.sender
        if (peer, response.request_id) not in self.in_flight:
            return
        previous, last_sent = self.in_flight.pop((peer, response.request_id))
        old_next_index = self.next_index[peer]
        if response.success or hasattr(response, "has"):
            self.match_index[peer] = max(self.match_index[peer], last_sent if response.success else response.has)
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit_index()
        else:
            self.next_index[peer] = max(self.match_index[peer] + 1, min(self.next_index[peer], previous))
        if self.next_index[peer] != old_next_index and self.next_index[peer] <= self.last_index():
            self.send_entries(peer)

    def advance_commit_index(self):
        for index in range(self.last_index(), self.commit_index, -1):
            copies = 1 + sum(match >= index for match in self.match_index.values())
            if self.is_majority(copies) and self.term_at(index) == self.disk.current_term:
                self.commit(index)
                return

    def commit(self, index):
        while self.commit_index < index:
            self.commit_index += 1
            self.env.apply(self.commit_index, self.disk.log[self.position(self.commit_index)][1])
            self.states[self.commit_index] = self.env.snapshot()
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
        index = self.commit_index - self.env.log_limit
        if index > self.disk.snapshot_index:
            self.store_snapshot(index, self.term_at(index), self.states[index])
            self.states = {later: state for later, state in self.states.items() if later > index}

    def send_snapshot(self, peer):
        self.snapshot_due_ms[peer] = self.env.now() + SNAPSHOT_RETRY_MS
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
        self.send(request.sender, "InstallSnapshotResponse", success=True, last_included_index=index)

    def on_snapshot_response(self, response):
        if self.role != "leader" or response.term != self.disk.current_term or not response.success:
            return
        peer = response.sender
        self.match_index[peer] = max(self.match_index[peer], response.last_included_index)
        self.next_index[peer] = self.match_index[peer] + 1
        self.snapshot_due_ms.pop(peer, None)
