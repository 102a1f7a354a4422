"""Mistakes that keep a design from making progress, each with a run that shows it and the explanation that this run must get."""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from tests.teaching.labs.projects.designs import edited


@attrs.frozen
class ProgressBug:
    """`cause` is the key of the explanation, and `node` the node that it must blame, if only one is right."""

    name: str
    design: str
    case: str
    cause: str
    edit: Mapping[str, str]
    node: int | None = None

    @property
    def source(self) -> str:
        return edited(self.design, *self.edit.items())


RAFT, KAFKA = "raft", "kafka_replication"
TIMEOUT = "random.randint(150, 300)"
ON_HIGHER_TERM = "            self.disk.voted_for = None\n"
RESET = "            self.reset_election_timer()\n"
RESPOND = '        self.send(request.sender, "AppendEntriesResponse", success=True, index=last_new)'
REJECT = '            self.send(request.sender, "AppendEntriesResponse", success=False, index=min(previous, len(log) + 1))\n'
LOWER = "max(self.match_index[peer] + 1, min(self.next_index[peer], response.index))"
FETCH_AGAIN = "        if response.records:\n            self.fetch()"
RECORDS = '        fields |= {"records"'
CAUGHT_UP = "self.caught_up_ms[each] >= oldest_ms"

PROGRESS_BUGS = [
    ProgressBug(
        "keeps one timeout, and restarts it for every higher term",
        RAFT,
        "majority-restarts",
        "timer-restarted-by-stale-candidate",
        {TIMEOUT: "300 - 40 * self.env.id", ON_HIGHER_TERM: ON_HIGHER_TERM + RESET},
    ),
    ProgressBug("has a timeout of many seconds", RAFT, "first-election", "no-election", {TIMEOUT: f"100 * {TIMEOUT}"}),
    ProgressBug("has a timeout of a few ms", RAFT, "late-rejection", "votes-too-late", {TIMEOUT: "3 if self.env.id == 1 else 9_000"}),
    ProgressBug("takes ms for seconds", RAFT, "former-leader-runs", "storm-of-timer", {TIMEOUT: "random.uniform(0.15, 0.3)"}),
    ProgressBug(
        "needs every vote", RAFT, "leader-isolated", "winner-is-silent", {"self.is_majority(len(self.votes))": "len(self.votes) == 3"}
    ),
    ProgressBug("votes only for a longer log", RAFT, "first-election", "no-votes", {"last_log_index) >= (self": "last_log_index) > (self"}),
    ProgressBug("sends rare heartbeats", RAFT, "first-election", "heartbeats-too-rare", {"HEARTBEAT_MS = 50": "HEARTBEAT_MS = 500"}),
    ProgressBug(
        "sends one heartbeat",
        RAFT,
        "former-leader-runs",
        "leader-falls-silent",
        {'        self.env.set_timer("heartbeat", HEARTBEAT_MS)\n': ""},
        node=1,
    ),
    ProgressBug("runs as the leader", RAFT, "first-election", "leader-starts-election", {' and self.role != "leader":': ":"}),
    ProgressBug(
        "ignores the term of a response",
        RAFT,
        "former-leader-runs",
        "term-ignored",
        {"if message.term >": 'if "Response" not in message.type and message.term >'},
        node=1,
    ),
    ProgressBug(
        "never grants a pre-vote",
        "raft_with_group_commit",
        "first-election",
        "no-request-vote",
        {"would_vote = poll.term >": "would_vote = poll.term =="},
    ),
    ProgressBug("does not respond with a rejection", RAFT, "lagging-follower", "append-not-answered", {REJECT: ""}, node=3),
    ProgressBug("never responds with a success", RAFT, "many-commands", "append-not-answered", {RESPOND: ""}),
    ProgressBug("rejects at the end of its log", RAFT, "many-commands", "append-rejected", {"previous > len(log)": "previous >= len(log)"}),
    ProgressBug("never lowers nextIndex", RAFT, "lagging-follower", "log-not-repaired", {LOWER: "self.next_index[peer]"}, node=2),
    ProgressBug(
        "repeats a rejected request at once",
        RAFT,
        "lagging-follower",
        "log-not-repaired",
        {f"self.next_index[peer] = {LOWER}": "self.replicate()"},
        node=2,
    ),
    ProgressBug(
        "never raises nextIndex",
        RAFT,
        "many-commands",
        "entries-not-sent",
        {"log[previous:]": "log[previous : previous + 2]", "        self.next_index[peer] = self.match_index[peer] + 1\n": ""},
    ),
    ProgressBug(
        "lowers nextIndex too slowly",
        RAFT,
        "lagging-follower",
        "log-lags",
        {LOWER: "self.next_index[peer] - (self.env.now() % 2000 < 50)"},
        node=3,
    ),
    ProgressBug("does not count itself", RAFT, "lagging-follower", "command-not-acknowledged", {"1 + sum(": "sum("}, node=1),
    ProgressBug(
        "forgets the request",
        RAFT,
        "many-commands",
        "applied-not-acknowledged",
        {"self.waiting[len(self.disk.log)] = request": "pass"},
    ),
    ProgressBug("announces no commit", RAFT, "many-commands", "commit-not-sent", {"leader_commit=self.commit_index": "leader_commit=0"}),
    ProgressBug(
        "commits only with new entries",
        RAFT,
        "many-commands",
        "not-applied",
        {"        self.commit(min(": "        if request.entries: self.commit(min("},
    ),
    ProgressBug(
        "takes a follower that has not fetched for caught up",
        KAFKA,
        "deposed-leader",
        "isr-not-shrunk",
        {"dict.fromkeys(self.env.peers, self.env.now())": "{}", CAUGHT_UP: "self.caught_up_ms.get(each, oldest_ms) >= oldest_ms"},
        node=2,
    ),
    ProgressBug("ticks once", KAFKA, "healthy-partition", "no-fetch", {'        self.env.set_timer("tick", TICK_MS)\n': ""}, node=2),
    ProgressBug(
        "fetches from its high watermark",
        KAFKA,
        "healthy-partition",
        "wrong-fetch",
        {"fetch_offset=len(log)": "fetch_offset=self.disk.high_watermark"},
    ),
    ProgressBug(
        "keeps fetching from the first leader", KAFKA, "leader-crashes", "wrong-fetch", {'send(self.leader, "Fetch"': 'send(1, "Fetch"'}
    ),
    ProgressBug(
        "responds only with records",
        KAFKA,
        "healthy-partition",
        "fetch-not-answered",
        {RECORDS: f"        if offset == len(self.disk.log): return\n{RECORDS}"},
        node=1,
    ),
    ProgressBug(
        "responds only to the ISR",
        KAFKA,
        "follower-leaves-and-returns",
        "fetch-not-answered",
        {RECORDS: f"        if follower not in self.isr: return\n{RECORDS}"},
        node=1,
    ),
    ProgressBug(
        "replicates only committed records, and commits alone",
        "kafka_with_replaced_proposals",
        "healthy-partition",
        "isr-unstable",
        {"self.disk.log[offset:], ": "self.disk.log[offset : self.disk.high_watermark], "},
    ),
    ProgressBug("drops every response", KAFKA, "healthy-partition", "records-not-appended", {"_offset != len(log)": "_offset == len(log)"}),
    ProgressBug(
        "asks at once for what it drops", KAFKA, "healthy-partition", "records-not-appended", {"log.extend(response.records)": "pass"}
    ),
    ProgressBug("fetches for every response", KAFKA, "idle-partition", "storm-of-reactions", {FETCH_AGAIN: "        self.fetch()"}),
    ProgressBug(
        "proposes with the next partition epoch",
        KAFKA,
        "follower-leaves-and-returns",
        "proposal-outdated",
        {"partition_epoch=self.partition_epoch": "partition_epoch=self.partition_epoch + 1"},
        node=1,
    ),
    ProgressBug(
        "proposes only followers",
        KAFKA,
        "follower-leaves-and-returns",
        "proposal-without-leader",
        {"isr=self.proposed": "isr=[each for each in self.proposed if each != self.env.id]"},
        node=1,
    ),
    ProgressBug(
        "waits for a follower outside the ISR",
        KAFKA,
        "follower-leaves-and-returns",
        "watermark-stuck",
        {"{*self.isr, *(self.proposed or [])}": "set(self.env.peers)"},
        node=1,
    ),
    ProgressBug(
        "stops fetching when it is idle",
        KAFKA,
        "idle-partition",
        "healthy-follower-removed",
        {"elif self.leader is not None:": "elif self.leader is not None and (not self.disk.high_watermark or self.env.now() % 1000 < 50):"},
    ),
]
