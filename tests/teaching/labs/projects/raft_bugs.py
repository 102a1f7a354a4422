"""The bugs of the Raft project. `designs.BugKind` says how to read them."""

from __future__ import annotations

from tests.teaching.labs.projects.designs import bug

REFERENCE = "raft"
FAST_BACKUP = "raft_with_fast_backup"
GROUP_COMMIT = "raft_with_group_commit"
PIPELINING = "raft_with_pipelining"
REQUEST_IDS = "raft_with_request_ids"
TICKS = "raft_with_ticks"
WITHOUT_TICKS = (REFERENCE, FAST_BACKUP, GROUP_COMMIT, PIPELINING, REQUEST_IDS)

SYNC = "        self.disk.sync()\n"
SEND = "        self.env.send(to, kind, term=self.disk.current_term, **fields)\n"
LOAD_DISK = " env.disk\n"
TICKS_START = "        self.applied = self.synced_index = 0\n"
CONFLICT_CHECK = "            if index <= len(log) and self.term_at(index) != entry[0]:\n                del log[index - 1 :]\n"
UP_TO_DATE = "(request.last_log_term, request.last_log_index) >= (self.term_at(last), last)"
TICKS_UP_TO_DATE = "may_vote and (request.last_log_term, request.last_log_index) >= self.position()"
NEW_MATCH_INDEX = "self.match_index = dict.fromkeys(self.env.peers, 0)"
TICKS_NEW_MATCH_INDEX = "self.match = dict.fromkeys(self.env.peers, 0)"
OWN_TERM = " and self.term_at(index) == self.disk.current_term"
TICKS_OWN_TERM = "if self.position(index)[0] == self.disk.current_term:"
FOLLOWER_COMMIT = "min(request.leader_commit, last_new)"
TICKS_FOLLOWER_COMMIT = "min(request.leader_commit, end)"
CONSISTENCY_CHECK = "        if previous > len(log) or"
ENTRY_LOOP = "        for index, entry in enumerate("
RESPONSE_TERM = '"leader" or response.term != self.disk.current_term:'
TICKS_SEND_AT_ONCE = "; to, kind, fields = self.outbox.pop(); self.env.send(to, kind, **fields)"
BACKS_UP_BY_HALVES = {"min(self.next_index[peer], previous)": "min(self.next_index[peer], previous // 2)"}
"""A correct change. A leader that backs up by one entry finds the exact end of the common prefix, which hides some bugs."""
SENDS_NO_OP = "The leader sends its no-op until the follower has it, so it sends an empty request only to a follower whose log matches."
SENDS_WHOLE_LOG = "Every request reaches the end of the leader's log, so leader_commit is never above the last new entry."

ELECTION_BUGS = [
    bug(
        "fixed election timeout",
        1,
        {"random.randint(150, 300)": "200"},
        {"random.randrange(ELECTION_TICKS, 2 * ELECTION_TICKS)": "ELECTION_TICKS", "random.uniform(0, TICK_MS)": "TICK_MS"},
        cause="split-votes",
        harmless={
            GROUP_COMMIT: "A candidate restarts its timer when its pre-vote succeeds, so the network's delays make the timeouts random."
        },
    ),
    bug(
        "votes for every candidate",
        1,
        {" and is_free": ""},
        {" and self.disk.voted_for in (None, request.sender)": ""},
        cause="vote-twice",
    ),
    bug(
        "forgets its vote on a heartbeat",
        1,
        {"        self.waiting.clear()\n": "        self.waiting.clear()\n        self.disk.voted_for = None\n"},
        {"self.follow(request.sender)": "self.follow(request.sender); self.disk.voted_for = None"},
        cause="vote-forgotten",
    ),
    bug(
        "keeps its vote in a new term",
        1,
        {"            self.disk.voted_for = None\n": ""},
        {"self.disk.current_term, self.disk.voted_for = message.term, None": "self.disk.current_term = message.term"},
        cause="no-votes",
    ),
    bug(
        "does not store its own vote",
        1,
        {"        self.disk.voted_for = self.env.id\n": ""},
        {"self.disk.current_term, self.disk.voted_for = response.term, self.env.id": "self.disk.current_term = response.term"},
        cause="vote-not-stored",
    ),
    bug(
        "votes in an old term",
        1,
        {"request.term == self.disk.current_term and ": ""},
        cause="vote-for-old-term",
    ),
    bug(
        "counts a duplicated vote",
        1,
        {"self.votes.add(response.sender)": "self.votes.add(object())"},
        {"current_term:\n            self.granted.add(response.sender)": "current_term:\n            self.granted.add(object())"},
        cause="leader-without-majority",
    ),
    bug(
        "counts the votes of an old term",
        1,
        {'"candidate" or response.term != self.disk.current_term:': '"candidate":'},
        {" and response.term == self.disk.current_term:": ":"},
        cause="leader-without-majority",
    ),
    bug(
        "keeps the votes of its previous election",
        1,
        {"self.votes = {self.env.id}": "self.votes.add(self.env.id)"},
        {"kind, None, {self.env.id}": 'kind, None, getattr(self, "granted", {self.env.id})'},
    ),
    bug(
        "counts a rejection as a vote",
        1,
        {"if response.vote_granted:": "if True:"},
        {'"RequestVote" and response.vote_granted': '"RequestVote"'},
    ),
    bug(
        "takes half of the peers for a majority",
        1,
        {"count > (len(self.env.peers) + 1) / 2": "count >= len(self.env.peers) / 2"},
        {"(len(env.peers) + 1) // 2 + 1": "len(env.peers) // 2"},
        cause="leader-without-majority",
    ),
    bug(
        "takes two nodes for a majority of five",
        1,
        {"count > (len(self.env.peers) + 1) / 2": "count >= 2"},
        {"(len(env.peers) + 1) // 2 + 1": "2"},
    ),
    bug(
        "stays leader in a higher term",
        1,
        {"            self.become_follower()\n        h": "        h"},
        {'            self.state, self.leader = "follower", None\n': ""},
        cause="leader-without-election",
    ),
    bug(
        "ignores the term of a response",
        1,
        {"if message.term > self.disk.current_term": 'if not message.type.endswith("Response") and message.term > self.disk.current_term'},
    ),
    bug(
        "sends one heartbeat",
        1,
        {'        self.env.set_timer("heartbeat", HEARTBEAT_MS)\n': ""},
        {"self.env.now() + HEARTBEAT_MS": 'float("inf")'},
        {'        if self.state == "leader":\n            self.lead()': '        if self.state == "leader":\n            pass'},
        cause="heartbeats-too-rare",
    ),
    bug(
        "does not restart its timer for a heartbeat",
        1,
        {"        self.reset_election_timer()\n        if previous": "        if previous"},
        cause="election-despite-heartbeat",
        only=(REFERENCE, FAST_BACKUP, PIPELINING, REQUEST_IDS),  # With a pre-vote, the other nodes keep their leader.
    ),
    bug(
        "has no election timer after it steps down",
        1,
        {'        if self.role == "leader":\n            self.reset_election_timer()\n': ""},
        cause="no-election",
        only=WITHOUT_TICKS,
        harmless={PIPELINING: "The tick finds that the old deadline has passed, so the node only starts its election early."},
    ),
    bug(
        "counts votes when it is no candidate",
        1,
        {'self.role != "candidate" or ': ""},
        {'self.state == "RequestVote" and ': ""},
        cause="leader-without-election",
    ),
    bug("follows an old leader", 1, {"if request.term < self.disk.current_term:": "if False:"}, cause="accepted-old-leader"),
    bug(
        "counts a pre-vote as a vote",
        1,
        {"self.votes = {self.env.id}": "self.votes = set(self.pre_votes)"},
        {"kind, None, {self.env.id}": 'kind, None, {self.env.id} if kind == "PreVote" else self.granted'},
        only=(GROUP_COMMIT, TICKS),
    ),
]

LOG_BUGS = [
    bug("ignores the candidate's log", 2, {" and is_up_to_date": ""}, {TICKS_UP_TO_DATE: "may_vote"}, cause="vote-for-stale-log"),
    bug(
        "compares only the lengths of the logs",
        2,
        {UP_TO_DATE: "request.last_log_index >= last"},
        {TICKS_UP_TO_DATE: "may_vote and request.last_log_index >= len(self.disk.log)"},
        cause="vote-for-stale-log",
    ),
    bug(
        "compares only the last terms",
        2,
        {UP_TO_DATE: "request.last_log_term >= self.term_at(last)"},
        {TICKS_UP_TO_DATE: "may_vote and request.last_log_term >= self.position()[0]"},
        cause="vote-for-stale-log",
    ),
    bug(
        "votes for a higher last term or a longer log",
        2,
        {UP_TO_DATE: "request.last_log_term > self.term_at(last) or request.last_log_index >= last"},
        {TICKS_UP_TO_DATE: "may_vote and (request.last_log_term > self.position()[0] or request.last_log_index >= len(self.disk.log))"},
    ),
    bug(
        "skips the check of the previous term",
        2,
        {" or self.term_at(previous) != request.prev_log_term": ""},
        {"elif self.position(index)[0] != request.prev_log_term:": "elif False:"},
        cause="accepted-mismatch",
    ),
    bug(
        "skips the check of the previous term for a heartbeat",
        2,
        {"self.term_at(previous) != request.prev_log_term": "(request.entries and self.term_at(previous) != request.prev_log_term)"},
        {"elif self.position(index)[0] !=": "elif request.entries and self.position(index)[0] !="},
        harmless=dict.fromkeys((FAST_BACKUP, GROUP_COMMIT, REQUEST_IDS, TICKS), SENDS_NO_OP),
    ),
    bug(
        "always truncates",
        2,
        {ENTRY_LOOP: f"        del log[previous:]\n{ENTRY_LOOP}"},
        {"if log[index:end] != request.entries:": "if True:"},
        cause="deleted-matching-entry",
    ),
    bug(
        "truncates unless the request is a heartbeat",
        2,
        {ENTRY_LOOP: f"        if request.entries: del log[previous:]\n{ENTRY_LOOP}"},
        {"if log[index:end] != request.entries:": "if request.entries:"},
    ),
    bug(
        "never truncates",
        2,
        {CONFLICT_CHECK: ""},
        {"log[index:] = request.entries": "log += request.entries[len(log) - index :]"},
        cause="conflict-kept",
    ),
    bug(
        "overwrites a conflict and keeps the entries after it",
        2,
        {"log[index:] = request.entries": "log[index:end] = request.entries"},
        {"del log[index - 1 :]": "log[index - 1] = entry"},
    ),
    bug(
        "appends a repeated entry again",
        2,
        {"if log[index:end] != request.entries:\n                log[index:] = request.entries": "log += request.entries"},
        {"            if index > len(log):\n": "            if True:\n"},
        cause="entry-misplaced",
    ),
    bug("commits an entry of an earlier term", 2, {OWN_TERM: ""}, {TICKS_OWN_TERM: "if True:"}, cause="commit-of-old-term"),
    bug(
        "checks the term of its last entry before it commits",
        2,
        {OWN_TERM: " and self.disk.log[-1][0] == self.disk.current_term"},
        {TICKS_OWN_TERM: "if self.position()[0] == self.disk.current_term:"},
    ),
    bug(
        "sets matchIndex to the length of its own log",
        2,
        {"max(self.match_index[peer], response.index)": "len(self.disk.log)"},
        {"max(self.match_index[peer], last_sent)": "len(self.disk.log)"},
        {"max(self.match[peer], response.match)": "len(self.disk.log)"},
        cause="commit-on-minority",
    ),
    bug(
        "counts what it has sent",
        2,
        {"max(self.match_index[peer], response.index)": "self.next_index[peer] - 1"},
        only=(PIPELINING,),
    ),
    bug(
        "counts each response to a repeated entry",
        2,
        {"max(self.match_index[peer], last_sent)": "min(self.next_index[peer] - 1 + last_sent - previous, len(self.disk.log))"},
        only=(REQUEST_IDS,),
    ),
    bug(
        "keeps matchIndex of its earlier term",
        2,
        {NEW_MATCH_INDEX: "self.match_index = self.match_index or dict.fromkeys(self.env.peers, 0)"},
        {TICKS_NEW_MATCH_INDEX: 'self.match = getattr(self, "match", dict.fromkeys(self.env.peers, 0))'},
    ),
    bug(
        "keeps matchIndex of its earlier term, up to the length of its log",
        2,
        {NEW_MATCH_INDEX: "self.match_index = {peer: min(self.match_index.get(peer, 0), len(self.disk.log)) for peer in self.env.peers}"},
        {
            TICKS_NEW_MATCH_INDEX: "self.match = {peer: min(self.match.get(peer, 0), len(self.disk.log)) for peer in self.env.peers}",
            TICKS_START: f"{TICKS_START}        self.match = {{}}\n",
        },
    ),
    bug(
        "starts matchIndex at nextIndex",
        2,
        {NEW_MATCH_INDEX: "self.match_index = dict(self.next_index)"},
        {TICKS_NEW_MATCH_INDEX: "self.match = dict(self.next)"},
    ),
    bug(
        "counts the responses of an old term",
        2,
        {RESPONSE_TERM: '"leader":'},
        cause="commit-on-minority",
    ),
    bug(
        "counts the responses of an old term, up to the length of its log",
        2,
        {f"self.state != {RESPONSE_TERM}": 'self.state != "leader" or (response.success and response.match > len(self.disk.log)):'},
        {RESPONSE_TERM: '"leader" or (response.success and response.index > len(self.disk.log)):'},
        only=(REFERENCE, FAST_BACKUP, GROUP_COMMIT, PIPELINING, TICKS),
    ),
    bug(
        "a follower reports the length of its log as matching",
        2,
        {
            "success=True, index=last_new": "success=True, index=len(log)",
            "max(self.match_index[peer], response.index)": "max(self.match_index[peer], min(response.index, len(self.disk.log)))",
        },
        {
            "max(self.deferred.get(leadership, 0), last_new)": "len(log)",
            "max(self.match_index[peer], response.index)": "max(self.match_index[peer], min(response.index, len(self.disk.log)))",
        },
        {
            "success=True, ": "success=True, index=len(log), ",
            "[peer], last_sent)": "[peer], min(response.index, len(self.disk.log)))",
            **BACKS_UP_BY_HALVES,
        },
        {"match=end": "match=len(log)", "[peer], response.match)": "[peer], min(response.match, len(self.disk.log)))"},
        harmless={GROUP_COMMIT: "Every request includes the no-op or follows it, so a follower that accepts one has no stale entry."},
        cause="commit-on-minority",
    ),
    bug(
        "a follower commits up to the end of its own log",
        2,
        {
            FOLLOWER_COMMIT: "min(request.leader_commit, len(log))",
            **BACKS_UP_BY_HALVES,
        },
        {FOLLOWER_COMMIT: "min(request.leader_commit, len(log))"},
        {TICKS_FOLLOWER_COMMIT: "min(request.leader_commit, len(log))"},
        harmless=dict.fromkeys((REFERENCE, GROUP_COMMIT), SENDS_WHOLE_LOG),
    ),
    bug(
        "a follower commits up to leader_commit",
        2,
        {FOLLOWER_COMMIT: "request.leader_commit"},
        {TICKS_FOLLOWER_COMMIT: "request.leader_commit"},
        harmless=dict.fromkeys((REFERENCE, GROUP_COMMIT), SENDS_WHOLE_LOG),
    ),
    bug(
        "a follower commits before it checks its log",
        2,
        {CONSISTENCY_CHECK: f"        self.commit(min(request.leader_commit, len(log)))\n{CONSISTENCY_CHECK}"},
        {"self.follow(request.sender)": "self.follow(request.sender); self.apply(min(request.leader_commit, len(log)))"},
    ),
    bug("a follower commits every entry that it accepts", 2, {FOLLOWER_COMMIT: "last_new"}, {TICKS_FOLLOWER_COMMIT: "end"}),
    bug(
        "a new leader commits its whole log",
        2,
        {NEW_MATCH_INDEX: f"{NEW_MATCH_INDEX}; self.commit(len(self.disk.log))"},
        {TICKS_NEW_MATCH_INDEX: f"{TICKS_NEW_MATCH_INDEX}; self.apply(len(self.disk.log))"},
    ),
    bug(
        "a new leader applies its log again",
        2,
        {NEW_MATCH_INDEX: f"{NEW_MATCH_INDEX}; self.commit_index = 0"},
        {TICKS_NEW_MATCH_INDEX: f"{TICKS_NEW_MATCH_INDEX}; self.applied = 0"},
    ),
    bug(
        "acknowledges at once",
        2,
        {"self.waiting[len(self.disk.log)] = request": "self.env.respond(request, index=len(self.disk.log))"},
        {"self.requests[request.command] = request": "self.env.respond(request, index=len(self.disk.log))"},
        cause="commit-on-minority",
    ),
    bug(
        "acknowledges an overwritten command",
        2,
        {"        self.waiting.clear()\n": ""},
        {
            "self.requests[request.command] =": "self.requests[len(self.disk.log)] =",
            "if command in self.requests:": "if index in self.requests:",
            "self.requests.pop(command)": "self.requests.pop(index)",
        },
        cause="wrong-acknowledgement",
    ),
    bug(
        "never lowers nextIndex",
        2,
        {"min(self.next_index[peer], response.index)": "self.next_index[peer]"},
        {"min(self.next_index[peer], previous)": "self.next_index[peer]"},
        {"min(self.next_index[peer], retry_index)": "self.next_index[peer]"},
        {"min(self.next[peer], response.retry_from)": "self.next[peer]"},
        {"self.next_index[peer] = self.match_index[peer] + 1": "pass"},
        cause="log-not-repaired",
    ),
    bug(
        "followers never apply",
        2,
        {f"        self.commit({FOLLOWER_COMMIT})\n": ""},
        {f"self.apply({TICKS_FOLLOWER_COMMIT})": "pass"},
        cause="not-applied",
    ),
    bug(
        "sends the entries from the wrong index",
        2,
        {"self.disk.log[previous:]": "self.disk.log[previous - 1 :]"},
        {"self.disk.log[previous : ": "self.disk.log[previous - 1 : "},
        {"self.disk.log[index : ": "self.disk.log[index - 1 : "},
        cause="wrong-entries",
    ),
    bug(
        "sends a deferred response in a later term",
        2,
        {"if term == self.disk.current_term:": "if True:", "(request.sender, request.term)": "(request.sender, None)"},
        only=(GROUP_COMMIT,),
    ),
]

CRASH_BUGS = [
    bug("never syncs", 3, {LOAD_DISK: f"{LOAD_DISK}        self.disk.sync = lambda: None\n"}, cause="vote-not-synced"),
    bug(
        "syncs after it sends",
        3,
        {SYNC + SEND: SEND + SYNC},
        {
            f"current_term + 1)\n{SYNC}": "current_term + 1)\n",
            "self.outbox.clear()": "self.outbox.clear(); self.disk.sync()",
        },
        cause="vote-not-synced",
        only=(REFERENCE, PIPELINING, REQUEST_IDS, TICKS),
    ),
    bug(
        "does not sync the vote that it grants",
        3,
        {SYNC + SEND: f'        if kind != "RequestVoteResponse":\n    {SYNC}{SEND}'},
        {f"request.candidate_id\n    {SYNC}": "request.candidate_id\n"},
        {"request.candidate_id\n            self.sync()\n": "request.candidate_id\n"},
        {"vote_granted=granted)": f"vote_granted=granted){TICKS_SEND_AT_ONCE}"},
    ),
    bug(
        "followers do not sync entries",
        3,
        {SYNC + SEND: f'        if kind != "AppendEntriesResponse":\n    {SYNC}{SEND}'},
        {f"{SYNC}        last_new": "        last_new"},
        {"False\n        self.sync()": 'False\n        if self.role == "leader": self.sync()'},
        {"match=end)": f"match=end){TICKS_SEND_AT_ONCE}"},
        cause="entries-not-synced",
    ),
    bug(
        "the leader does not sync its own entries",
        3,
        {SYNC + SEND: f'        if kind != "AppendEntries":\n    {SYNC}{SEND}'},
        {f"request.command))\n{SYNC}": "request.command))\n"},
        {"sorted([self.synced_index,": "sorted([len(self.disk.log),"},
        cause="own-copy-not-synced",
    ),
    bug("the leader does not sync its no-op", 3, {f"None))\n    {SYNC}": "None))\n"}, only=(FAST_BACKUP,)),
    bug(
        "responds at once to repeated entries that it has not synced",
        3,
        {
            CONSISTENCY_CHECK: f"        old_length = len(log)\n{CONSISTENCY_CHECK}",
            "        leadership = (": "        if last_new <= old_length:\n"
            '            self.send(request.sender, "AppendEntriesResponse", success=True, index=last_new)\n'
            "        leadership = (",
        },
        only=(GROUP_COMMIT,),
    ),
    bug("clears its vote at the start", 3, {LOAD_DISK: f"{LOAD_DISK}        self.disk.voted_for = None\n"}, cause="disk-reset"),
    bug(
        "takes its whole log for committed at the start",
        3,
        {"        self.waiting = {}\n": "        self.waiting = {}\n        self.commit(len(self.disk.log))\n"},
        {"        self.follow(None)\n        env.": "        self.apply(len(self.disk.log))\n        self.follow(None)\n        env."},
    ),
    bug(
        "does not apply its log again after a restart",
        3,
        {"self.commit_index = 0": "self.commit_index = len(self.disk.log)"},
        {TICKS_START: "        self.applied = self.synced_index = len(self.disk.log)\n"},
    ),
]

RAFT_BUGS = [*ELECTION_BUGS, *LOG_BUGS, *CRASH_BUGS]
