"""The solutions of the projects, and the bugs that students typically write, each as an edit of a reference solution."""

from __future__ import annotations

from pathlib import Path

import attrs

SOLUTIONS = {path.stem: path.read_text(encoding="utf-8") for path in sorted(Path(__file__).with_name("solutions").glob("*.py"))}


def edited(solution: str, *edits: tuple[str, str]) -> str:
    source = SOLUTIONS[solution]
    for old, new in edits:
        assert source.count(old) == 1, f"{solution} has {old!r} {source.count(old)} times"
        source = source.replace(old, new)
    return source


@attrs.frozen
class Bug:
    """`cause` is the key of the explanation that the report of `stage` must give."""

    stage: int
    cause: str
    source: str


def raft(stage: int, cause: str, *edits: tuple[str, str]) -> Bug:
    return Bug(stage, cause, edited("raft", *edits))


def kafka(stage: int, cause: str, *edits: tuple[str, str]) -> Bug:
    return Bug(stage, cause, edited("kafka_replication", *edits))


SYNC_AND_SEND = "        self.disk.sync()\n        self.env.send(to, kind, term=self.disk.current_term, **fields)\n"
CONFLICT_CHECK = "            if index <= len(log) and self.term_at(index) != entry[0]:\n                del log[index - 1 :]\n"
UP_TO_DATE = "(request.last_log_term, request.last_log_index) >= (self.term_at(last), last)"
TRUNCATION = "min(leader_end, self.end_of_epoch(epoch)[1])"
NEW_EPOCH = "            self.waiting.clear()\n"

BUGS = {
    "raft: fixed election timeout": raft(1, "split-votes", ("random.randint(150, 300)", "200")),
    "raft: votes for every candidate": raft(1, "vote-twice", (" and is_free", "")),
    "raft: forgets its vote on a heartbeat": raft(
        1, "vote-twice", ("        self.waiting.clear()\n", "        self.waiting.clear()\n        self.disk.voted_for = None\n")
    ),
    "raft: keeps its vote in a new term": raft(1, "no-votes", ("            self.disk.voted_for = None\n", "")),
    "raft: does not store its own vote": raft(1, "vote-not-stored", ("        self.disk.voted_for = self.env.id\n", "")),
    "raft: votes in an old term": raft(1, "vote-for-old-term", ("request.term == self.disk.current_term and is_free", "is_free")),
    "raft: counts a duplicated vote": raft(1, "leader-without-majority", ("self.votes.add(response.sender)", "self.votes.add(object())")),
    "raft: counts the votes of an old term": raft(
        1, "leader-without-majority", ('"candidate" or response.term != self.disk.current_term:', '"candidate":')
    ),
    "raft: takes half of the peers for a majority": raft(
        1, "leader-without-majority", ("count > (len(self.env.peers) + 1) / 2", "count >= len(self.env.peers) / 2")
    ),
    "raft: stays leader in a higher term": raft(
        1, "leader-without-election", ("            self.become_follower()\n        h", "        h")
    ),
    "raft: sends one heartbeat": raft(1, "leader-not-stable", ('        self.env.set_timer("heartbeat", HEARTBEAT_MS)\n', "")),
    "raft: does not restart its timer for a heartbeat": raft(
        1, "leader-not-stable", ("        self.reset_election_timer()\n        if previous", "        if previous")
    ),
    "raft: has no election timer after it steps down": raft(
        1, "no-election", ('        if self.role == "leader":\n            self.reset_election_timer()\n', "")
    ),
    "raft: counts votes when it is no candidate": raft(1, "leader-without-election", ('self.role != "candidate" or ', "")),
    "raft: follows an old leader": raft(1, "accepted-old-leader", ("if request.term < self.disk.current_term:", "if False:")),
    "raft: ignores the candidate's log": raft(2, "vote-for-stale-log", (" and is_up_to_date", "")),
    "raft: compares only the lengths of the logs": raft(2, "vote-for-stale-log", (UP_TO_DATE, "request.last_log_index >= last")),
    "raft: compares only the last terms": raft(2, "vote-for-stale-log", (UP_TO_DATE, "request.last_log_term >= self.term_at(last)")),
    "raft: skips the check of the previous term": raft(2, "accepted-mismatch", (" or self.term_at(previous) != request.prev_log_term", "")),
    "raft: always truncates": raft(
        2,
        "deleted-matching-entry",
        ("        for index, entry in enumerate(", "        del log[previous:]\n        for index, entry in enumerate("),
    ),
    "raft: never truncates": raft(2, "conflict-kept", (CONFLICT_CHECK, "")),
    "raft: appends a repeated entry again": raft(2, "entry-misplaced", ("            if index > len(log):\n", "            if True:\n")),
    "raft: commits an entry of an earlier term": raft(2, "commit-of-old-term", (" and self.term_at(index) == self.disk.current_term", "")),
    "raft: sets matchIndex to the length of its own log": raft(
        2, "commit-on-minority", ("max(self.match_index[peer], response.index)", "len(self.disk.log)")
    ),
    "raft: counts the responses of an old term": raft(
        2, "commit-on-minority", ('"leader" or response.term != self.disk.current_term:', '"leader":')
    ),
    "raft: a follower reports the length of its log as matching": raft(
        2,
        "commit-on-minority",
        ("success=True, index=last_new", "success=True, index=len(log)"),
        ("max(self.match_index[peer], response.index)", "max(self.match_index[peer], min(response.index, len(self.disk.log)))"),
    ),
    "raft: acknowledges at once": raft(
        2, "commit-on-minority", ("self.waiting[len(self.disk.log)] = request", "self.env.respond(request, index=len(self.disk.log))")
    ),
    "raft: acknowledges an overwritten command": raft(2, "wrong-acknowledgement", ("        self.waiting.clear()\n", "")),
    "raft: never lowers nextIndex": raft(2, "log-not-repaired", ("min(self.next_index[peer], response.index)", "self.next_index[peer]")),
    "raft: followers never apply": raft(2, "not-applied", ("        self.commit(min(request.leader_commit, last_new))\n", "")),
    "raft: sends the entries from the wrong index": raft(2, "wrong-entries", ("self.disk.log[previous:]", "self.disk.log[previous - 1 :]")),
    "raft: never syncs": raft(3, "vote-not-synced", ("        self.disk.sync()\n", "")),
    "raft: syncs after it sends": raft(3, "vote-not-synced", (SYNC_AND_SEND, "".join(reversed(SYNC_AND_SEND.splitlines(keepends=True))))),
    "raft: followers do not sync entries": raft(
        3,
        "entries-not-synced",
        ("        self.disk.sync()\n", '        if kind != "AppendEntriesResponse":\n            self.disk.sync()\n'),
    ),
    "raft: the leader does not sync its own entries": raft(
        3, "commit-not-synced", ("        self.disk.sync()\n", '        if kind != "AppendEntries":\n            self.disk.sync()\n')
    ),
    "raft: clears its vote at the start": raft(
        3, "disk-reset", ("        self.disk = env.disk\n", "        self.disk = env.disk\n        self.disk.voted_for = None\n")
    ),
    "kafka: acknowledges at once": kafka(1, "commit-without-isr", ("each < self.disk.high_watermark]", "each < len(self.disk.log)]")),
    "kafka: acknowledges the record at the high watermark": kafka(
        1, "commit-without-isr", ("each < self.disk.high_watermark]", "each <= self.disk.high_watermark]")
    ),
    "kafka: waits for a majority": kafka(
        1,
        "commit-without-isr",
        ("lowest = min([len(self.disk.log), *(self.end_offsets[each] for each in followers)])", "lowest = max(self.end_offsets.values())"),
    ),
    "kafka: counts what it has sent": kafka(
        1, "commit-without-isr", ("self.end_offsets[follower] = offset", "self.end_offsets[follower] = len(self.disk.log)")
    ),
    "kafka: serves uncommitted records": kafka(
        1, "commit-without-isr", ("request.offset : self.disk.high_watermark]", "request.offset :]")
    ),
    "kafka: appends a late response again": kafka(1, "record-misplaced", ("if response.fetch_offset != len(log):", "if False:")),
    "kafka: replicates only committed records": kafka(
        1, "not-replicated", ("self.disk.log[offset:], ", "self.disk.log[offset : self.disk.high_watermark], ")
    ),
    "kafka: followers keep their high watermark": kafka(
        1, "follower-watermark-stuck", ("        self.disk.high_watermark = min(response.high_watermark, len(log))\n", "")
    ),
    "kafka: a follower accepts records from a producer": kafka(1, "append-on-follower", ("if self.leader != self.env.id:", "if False:")),
    "kafka: never shrinks the ISR": kafka(2, "isr-not-shrunk", ("elif in_sync != self.isr:", "elif False:")),
    "kafka: takes any fetch for being caught up": kafka(2, "isr-not-shrunk", ("if offset == len(self.disk.log):", "if True:")),
    "kafka: removes followers from an idle partition": kafka(
        2, "healthy-follower-removed", ("if offset == len(self.disk.log):", "if offset < len(self.disk.log):")
    ),
    "kafka: never expands the ISR": kafka(2, "isr-not-expanded", ("self.propose([*self.isr, follower])", "pass")),
    "kafka: adds a follower at its first fetch": kafka(
        2, "joins-too-early", (" and offset >= max(self.disk.high_watermark, self.epoch_start)", "")
    ),
    "kafka: shrinks the ISR without waiting for the controller": kafka(
        2, "commit-without-leaving", ("{*self.isr, *(self.proposed or [])}", "{*(self.proposed or self.isr)}")
    ),
    "kafka: ignores a joining follower": kafka(2, "commit-without-joining", ("{*self.isr, *(self.proposed or [])}", "{*self.isr}")),
    "kafka: sends AlterPartition once": kafka(
        2, "isr-not-shrunk", ("is not None:\n            self.send_proposal()", "is not None:\n            pass")
    ),
    "kafka: appends under min.insync.replicas": kafka(
        2, "append-under-min-isr", ("elif len(self.isr) < MIN_INSYNC_REPLICAS:", "elif False:")
    ),
    "kafka: acknowledges after the ISR has shrunk": kafka(
        2, "ack-under-min-isr", ("        if len(self.isr) < MIN_INSYNC_REPLICAS:\n            return\n", "")
    ),
    "kafka: truncates to the high watermark": kafka(
        3,
        "truncated-committed",
        (
            NEW_EPOCH,
            f"{NEW_EPOCH}            if metadata.leader != self.env.id:\n                self.truncate(self.disk.high_watermark)\n",
        ),
    ),
    "kafka: compares only the lengths of the logs": kafka(
        3, "append-after-divergence", ("if epoch != fetch.last_fetched_epoch or end < offset:", "if offset > len(self.disk.log):")
    ),
    "kafka: ignores an epoch that the leader never had": kafka(
        3, "commit-with-diverged", ("if epoch != fetch.last_fetched_epoch or end < offset:", "if end < offset:")
    ),
    "kafka: truncates only to the leader's end offset": kafka(3, "not-truncated", (TRUNCATION, "leader_end")),
    "kafka: repeats a useless truncation without a pause": kafka(
        3, "not-truncated", (f"self.truncate({TRUNCATION})", "self.truncate(leader_end); self.fetch()")
    ),
    "kafka: truncates only to its own end offset": kafka(3, "not-truncated", (TRUNCATION, "self.end_of_epoch(epoch)[1]")),
    "kafka: keeps the followers' offsets of an earlier epoch": kafka(
        3, "commit-without-isr", ("self.end_offsets = dict.fromkeys(", "self.end_offsets = self.end_offsets or dict.fromkeys(")
    ),
    "kafka: acknowledges a truncated record": kafka(3, "wrong-offset", (NEW_EPOCH, "")),
    "kafka: adds a follower before the start of the epoch": kafka(
        3, "joins-before-epoch-start", ("max(self.disk.high_watermark, self.epoch_start)", "self.disk.high_watermark")
    ),
    "kafka: keeps its high watermark after a truncation": kafka(
        3, "watermark-beyond-log", ("        self.disk.high_watermark = min(self.disk.high_watermark, offset)\n", "")
    ),
}
