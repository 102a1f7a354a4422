# lab: raft
"""The design with ticks. It takes snapshots on a tick, and queues the response to a snapshot until the next sync.

A node keeps its last discarded entries in memory, so a leader can serve a follower that is only a little behind without a snapshot. After
a restart, a node restores its state machine only when it needs it.
"""

import random
from collections import namedtuple

TICK_MS, HEARTBEAT_TICKS, ELECTION_TICKS, BATCH = 20, 4, 15, 3
Entry = namedtuple("Entry", "term command")


class RaftNode:
    def __init__(self, env):
        self.env, self.disk = env, env.disk
        self.quorum = (len(env.peers) + 1) // 2 + 1
        self.applied, self.synced_index = self.disk.snapshot_index, 0
        self.is_restored = False
        self.kept = []
        self.outbox, self.requests = [], {}
        self.follow(None)
        env.set_timer("tick", random.uniform(0, TICK_MS))

    def follow(self, leader):
        self.state, self.leader = "follower", leader
        self.restart_timeout()

    def restart_timeout(self):
        self.elapsed, self.timeout = 0, random.randrange(ELECTION_TICKS, 2 * ELECTION_TICKS)

    def end(self):
        return self.disk.snapshot_index + len(self.disk.log)

    def oldest(self):
        """Returns the lowest index whose term is known."""
        return self.disk.snapshot_index - max(0, len(self.kept) - 1)

    def entries_after(self, index):
        return (self.kept + self.disk.log)[index - self.disk.snapshot_index + len(self.kept) :]

    def position(self, index=None):
        index = self.end() if index is None else index
        return (self.disk.snapshot_term if index == self.disk.snapshot_index else self.entries_after(index - 1)[0].term), index

    def on_timer(self, name):
        self.env.set_timer("tick", TICK_MS)
        self.elapsed += 1
        if self.state == "leader":
            self.lead()
        elif self.elapsed >= self.timeout:
            self.campaign("PreVote", self.disk.current_term + 1)
        self.compact()
        self.disk.sync()
        self.synced_index = self.end()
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
            if next_index <= self.end() or self.elapsed % HEARTBEAT_TICKS == 0:
                self.append_to(peer)

    def append_to(self, peer):
        if self.next[peer] <= self.oldest():
            self.send_snapshot(peer)
            return
        term, index = self.position(self.next[peer] - 1)
        fields = {"leader_id": self.env.id, "prev_log_index": index, "prev_log_term": term, "leader_commit": self.applied}
        self.env.send(peer, "AppendEntries", term=self.disk.current_term, entries=self.entries_after(index)[:BATCH], **fields)

    def campaign(self, kind, term):
        self.state, self.leader, self.granted = kind, None, {self.env.id}
        self.restart_timeout()
        last_term, last_index = self.position()
        for peer in self.env.peers:
            self.env.send(peer, kind, term=term, candidate_id=self.env.id, last_log_index=last_index, last_log_term=last_term)

    def on_request(self, request):
        if self.state == "leader":
            self.disk.log.append(Entry(self.disk.current_term, request.command))
            self.requests[request.command] = request
        else:
            self.env.respond(request, error="NOT_LEADER")

    def on_message(self, message):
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
                self.next = dict.fromkeys(self.env.peers, self.end() + 1)
                self.match = dict.fromkeys(self.env.peers, 0)
                self.synced_index = self.end()
                self.disk.log.append(Entry(response.term, None))
                self.lead()

    def on_AppendEntries(self, request):
        log, index = self.disk.log, request.prev_log_index
        if request.term < self.disk.current_term:
            self.reply(request, success=False, retry_from=index + 1)
            return
        self.follow(request.sender)
        start = self.disk.snapshot_index
        if index > self.end():
            self.reply(request, success=False, retry_from=self.end() + 1)
        elif index > start and self.position(index)[0] != request.prev_log_term:
            first_of_term = start + [entry.term for entry in log].index(self.position(index)[0]) + 1
            del log[index - start - 1 :]
            self.reply(request, success=False, retry_from=first_of_term)
        else:
            end = index + len(request.entries)
            offset, entries = max(0, index - start), request.entries[max(0, start - index) :]
            if log[offset : offset + len(entries)] != entries:
                log[offset:] = entries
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
            if index > self.applied and self.position(index)[0] == self.disk.current_term:
                self.apply(index)
        else:
            self.next[peer] = max(self.match[peer] + 1, min(self.next[peer], response.retry_from))

    def apply(self, up_to):
        for index in range(self.applied + 1, up_to + 1):
            if not self.is_restored:
                self.restore()
            self.applied, command = index, self.entries_after(index - 1)[0].command
            if command is not None:
                self.env.apply(index, command)
            if command in self.requests:
                self.env.respond(self.requests.pop(command), index=index)

    def restore(self):
        self.env.restore(self.disk.snapshot)
        self.applied, self.is_restored = self.disk.snapshot_index, True

    def compact(self):
        disk, count = self.disk, self.applied - self.disk.snapshot_index
        if count > self.env.log_limit:
            discarded = self.kept + disk.log[:count]
            self.kept = discarded[len(discarded) - self.env.log_limit :]
            disk.snapshot, disk.snapshot_index, disk.snapshot_term = self.env.snapshot(), self.applied, disk.log[count - 1].term
            del disk.log[:count]

    def send_snapshot(self, peer):
        fields = {"last_included_index": self.disk.snapshot_index, "last_included_term": self.disk.snapshot_term}
        self.env.send(peer, "InstallSnapshot", term=self.disk.current_term, leader_id=self.env.id, data=self.disk.snapshot, **fields)

    def on_InstallSnapshot(self, request):
        disk, term, index = self.disk, request.last_included_term, request.last_included_index
        if request.term < disk.current_term:
            self.reply(request, success=False, last_included_index=0)
            return
        self.follow(request.sender)
        if index > self.applied:
            disk.log = self.entries_after(index) if index <= self.end() and self.position(index) == (term, index) else []
            disk.snapshot, disk.snapshot_index, disk.snapshot_term = request.data, index, term
            self.kept = []
            self.restore()
        self.reply(request, success=True, last_included_index=self.applied)

    def on_InstallSnapshotResponse(self, response):
        if self.state == "leader" and response.term == self.disk.current_term and response.success:
            peer = response.sender
            self.active.add(peer)
            self.match[peer] = max(self.match[peer], response.last_included_index)
            self.next[peer] = self.match[peer] + 1
