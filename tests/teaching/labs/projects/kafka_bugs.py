"""The bugs of the Kafka project. `designs.BugKind` says how to read them."""

from __future__ import annotations

from tests.teaching.labs.projects.designs import bug

REFERENCE = "kafka_replication"
BACKOFF = "kafka_with_backoff"
EPOCH_EXCHANGE = "kafka_with_epoch_exchange"
LONG_POLL = "kafka_with_long_poll"
REPLACED_PROPOSALS = "kafka_with_replaced_proposals"
TRUNCATION_PHASE = "kafka_with_truncation_phase"
WITH_ONE_PROPOSAL = (REFERENCE, BACKOFF, LONG_POLL, TRUNCATION_PHASE)
WITH_EPOCH_LOOKUP = (REFERENCE, LONG_POLL, REPLACED_PROPOSALS, TRUNCATION_PHASE)

LOWEST = "lowest = min([len(self.disk.log), *("
EXCHANGE_LOWEST = "min(ends, default=len(self.disk.log))"
FOLLOWER_WATERMARK = "min(response.high_watermark, len(log))"
EXCHANGE_FOLLOWER_WATERMARK = "min(response.high_watermark, len(self.disk.log))"
CAUGHT_UP = "if offset == len(self.disk.log):"
EXCHANGE_CAUGHT_UP = '        else:\n            follower["caught_up_ms"] = self.env.now()\n'
EXCHANGE_FETCH = "follower.update(end=fetch.fetch_offset, fetch=fetch)"
EARLY_JOIN = "max(self.disk.high_watermark, self.epoch_start)"
LATE_JOIN = "not in self.isr and offset >= len(self.disk.log)"
MAXIMAL_ISR = "{*self.isr, *(self.proposed or [])}"
EXCHANGE_MAXIMAL_ISR = "peer in self.metadata.isr or peer in self.joining"
EPOCH_CHECK = "message.leader_epoch != self.leader_epoch"
EXCHANGE_EPOCH_CHECK = "message.leader_epoch == self.metadata.leader_epoch"
WRONG_ROLE = 'message.type.endswith("Response") == (self.leader == self.env.id)'
RIGHT_ROLE = 'hasattr(self.role, f"on_{message.type}")'
DIVERGENCE = "if epoch != fetch.last_fetched_epoch or end < offset:"
TRUNCATION = "min(leader_end, self.end_of_epoch(epoch)[1])"
EXCHANGE_TRUNCATION = "sum(own == other for (own, _), other in zip(self.disk.log, theirs, strict=False))"
NEW_END_OFFSETS = "self.end_offsets = dict.fromkeys(self.env.peers, 0)"
EXCHANGE_NEW_ROLE = "self.role = (Leader if message.leader == self.env.id else Follower)(self.env, message)"
EXCHANGE_NEW_LEADER = "self.pending = []"
EXCHANGE_REQUEST = "self.role.on_request(request)"
EXCHANGE_KEEP = "self.disk.log = self.disk.log[:keep]"
NEVER_FETCHES_FIRST = "The follower fetches only after a response of its own epoch, which the leader sends only once it has that epoch."
SENDS_WHOLE_LOG = "Every response reaches the end of the leader's log, so its high watermark is never above the follower's log end offset."


def joins_at(bound: str) -> list[dict[str, str]]:
    """Returns the edits with which a follower joins the ISR when its fetch offset reaches a bound."""
    exchange_join = f"\n        if fetch.sender not in self.metadata.isr and fetch.fetch_offset >= {bound}: self.joining.add(fetch.sender)"
    return [
        {EARLY_JOIN: bound},
        {LATE_JOIN: f"not in self.isr and offset >= {bound}"},
        {EXCHANGE_FETCH: EXCHANGE_FETCH + exchange_join},
    ]


def accepts_other_epoch(condition: str) -> list[dict[str, str]]:
    """Returns the edits with which a broker handles a message of another leader epoch, if it suits its role and meets a condition."""
    return [
        {EPOCH_CHECK: f"{EPOCH_CHECK} and ({WRONG_ROLE} or not ({condition.format(epoch='self.leader_epoch')}))"},
        {EXCHANGE_EPOCH_CHECK: f"{EXCHANGE_EPOCH_CHECK} or ({RIGHT_ROLE} and ({condition.format(epoch='self.metadata.leader_epoch')}))"},
    ]


def in_new_epoch(*, as_leader: bool, statement: str) -> list[dict[str, str]]:
    """Returns the edits with which a broker runs a statement when it begins a leader epoch as the leader, or as a follower."""
    role = "==" if as_leader else "!="
    anchor = EXCHANGE_NEW_LEADER if as_leader else "self.is_verified, self.number = False, 0"
    return [
        {NEW_END_OFFSETS: f"{NEW_END_OFFSETS}\n            if metadata.leader {role} self.env.id: {statement}"},
        {anchor: f"{anchor}; {statement}"},
    ]


def keeps_offsets(condition: str) -> list[dict[str, str]]:
    """Returns the edits with which a leader keeps its followers' offsets in a new leader epoch, if the metadata meets a condition."""
    exchange_lines = [
        EXCHANGE_NEW_ROLE,
        "if message.leader == self.env.id:",
        f'    if hasattr(self, "old") and ({condition.format(old="previous.leader", new="message.leader")}):',
        '        for peer in self.old: self.role.followers[peer]["end"] = self.old[peer]["end"]',
        "    self.old = self.role.followers",
    ]
    keeps = condition.format(old="self.leader", new="metadata.leader")
    return [
        {NEW_END_OFFSETS: f"if not (self.end_offsets and {keeps}): {NEW_END_OFFSETS}"},
        {EXCHANGE_NEW_ROLE: "\n                ".join(exchange_lines)},
    ]


FETCH_BUGS = [
    bug(
        "acknowledges at once",
        1,
        {"< self.disk.high_watermark]": "< len(self.disk.log)]"},
        {"[0][0] < self.disk.high_watermark": "[0][0] < len(self.disk.log)"},
        cause="commit-without-isr",
    ),
    bug(
        "acknowledges the record at the high watermark",
        1,
        {" < self.disk.high_watermark": " <= self.disk.high_watermark"},
        cause="commit-without-isr",
    ),
    bug(
        "waits for a majority",
        1,
        {LOWEST: "lowest = max([0, *("},
        {EXCHANGE_LOWEST: "max(ends, default=0)"},
        cause="commit-without-isr",
    ),
    bug(
        "counts what it has sent",
        1,
        {"self.end_offsets[follower] = offset": "self.end_offsets[follower] = len(self.disk.log)"},
        {"end=fetch.fetch_offset": "end=min(fetch.fetch_offset + 2, len(self.disk.log))"},
        cause="commit-without-isr",
    ),
    bug(
        "serves uncommitted records",
        1,
        {"request.offset : self.disk.high_watermark]": "request.offset :]"},
        {"log[: self.disk.high_watermark]": "log"},
        cause="commit-without-isr",
    ),
    bug("serves the record at the high watermark", 1, {": self.disk.high_watermark]": ": self.disk.high_watermark + 1]"}),
    bug(
        "appends a late response again",
        1,
        {"if response.fetch_offset != len(log):": "if False:"},
        {"response.records[len(log) - response.fetch_offset :]": "response.records"},
        {"response.records[len(self.disk.log) - response.base_offset :]": "response.records"},
        cause="record-misplaced",
    ),
    bug(
        "replicates only committed records",
        1,
        {"self.disk.log[offset:], ": "self.disk.log[offset : self.disk.high_watermark], "},
        {"offset + MAX_RECORDS]": "self.disk.high_watermark]"},
        {"self.disk.log[fetch.fetch_offset :]": "self.disk.log[fetch.fetch_offset : self.disk.high_watermark]"},
        cause="not-replicated",
    ),
    bug(
        "followers keep their high watermark",
        1,
        {FOLLOWER_WATERMARK: "self.disk.high_watermark"},
        {EXCHANGE_FOLLOWER_WATERMARK: "0"},
        cause="follower-watermark-stuck",
    ),
    bug(
        "a follower copies a high watermark beyond its log",
        1,
        {FOLLOWER_WATERMARK: "response.high_watermark"},
        {EXCHANGE_FOLLOWER_WATERMARK: "response.high_watermark"},
        harmless=dict.fromkeys((REFERENCE, REPLACED_PROPOSALS), SENDS_WHOLE_LOG),
    ),
    bug(
        "a follower takes its whole log for committed",
        1,
        {FOLLOWER_WATERMARK: "len(log)"},
        {EXCHANGE_FOLLOWER_WATERMARK: "len(self.disk.log)"},
    ),
    bug(
        "a follower accepts records from a producer",
        1,
        {"if self.leader != self.env.id:": "if False:"},
        {
            EXCHANGE_REQUEST: f'{EXCHANGE_REQUEST}\n        if request.type == "Produce" and type(self.role) is Follower:\n'
            "            self.disk.log.append((self.role.epoch, request.value))"
        },
        cause="append-on-follower",
    ),
    bug(
        "a follower serves a consumer",
        1,
        {"if self.leader != self.env.id:": 'if self.leader != self.env.id and request.type == "Produce":'},
        {EXCHANGE_REQUEST: '(Leader if request.type == "Consume" else type(self.role)).on_request(self.role, request)'},
    ),
    bug(
        "does not repeat a lost fetch",
        1,
        {'self.env.set_timer("retry", RETRY_MS)': "pass"},
        only=(EPOCH_EXCHANGE, LONG_POLL),
    ),
]

ISR_BUGS = [
    bug(
        "never shrinks the ISR",
        2,
        {"elif in_sync != self.isr:": "elif False:"},
        {"if self.proposed or in_sync != self.isr:": "if self.proposed:"},
        {"} - lagging)": "})"},
        cause="isr-not-shrunk",
    ),
    bug(
        "takes any fetch for being caught up",
        2,
        {CAUGHT_UP: "if True:"},
        {EXCHANGE_FETCH: f'{EXCHANGE_FETCH}; follower["caught_up_ms"] = self.env.now()'},
        cause="isr-not-shrunk",
    ),
    bug(
        "takes a follower at the high watermark for caught up",
        2,
        {CAUGHT_UP: "if offset >= self.disk.high_watermark:"},
        {
            EXCHANGE_FETCH: f"{EXCHANGE_FETCH}\n        if fetch.fetch_offset >= self.disk.high_watermark:\n"
            '            follower["caught_up_ms"] = self.env.now()'
        },
    ),
    bug(
        "removes followers from an idle partition",
        2,
        {CAUGHT_UP: "if offset < len(self.disk.log):"},
        {EXCHANGE_CAUGHT_UP: '            follower["caught_up_ms"] = self.env.now()\n        else:\n'},
        cause="removed-too-early",
        only=(REFERENCE, EPOCH_EXCHANGE, REPLACED_PROPOSALS),  # The others have a second rule that keeps such a follower.
    ),
    bug(
        "removes a follower after 200 ms",
        2,
        {"REPLICA_LAG_TIME_MAX_MS = 500": "REPLICA_LAG_TIME_MAX_MS = 200"},
        {"= 500, 100, 150": "= 200, 100, 150"},
    ),
    bug(
        "never expands the ISR",
        2,
        {"self.propose([*self.isr, follower])": "pass"},
        {"self.joining.add(fetch.sender)": "pass"},
        cause="isr-not-expanded",
    ),
    bug("adds a follower at its first fetch", 2, *joins_at("0"), cause="joins-too-early"),
    bug("adds a follower that lacks one record", 2, *joins_at("len(self.disk.log) - 1")),
    bug(
        "adds a follower below the high watermark",
        2,
        {EARLY_JOIN: "self.epoch_start"},
        only=(REFERENCE, LONG_POLL, TRUNCATION_PHASE),
    ),
    bug(
        "shrinks the ISR without waiting for the controller",
        2,
        {MAXIMAL_ISR: "{*(self.proposed or self.isr)}"},
        {"{*self.isr, *self.proposed} - ": "{*(self.proposed or self.isr)} - "},
        {EXCHANGE_MAXIMAL_ISR: f'({EXCHANGE_MAXIMAL_ISR}) and self.env.now() - follower["caught_up_ms"] <= MAX_LAG_MS'},
        cause="commit-before-removal",
    ),
    bug(
        "ignores a joining follower",
        2,
        {MAXIMAL_ISR: "{*self.isr}"},
        {"{*self.isr, *self.proposed} - ": "{*self.isr} - "},
        {EXCHANGE_MAXIMAL_ISR: "peer in self.metadata.isr"},
        cause="commit-without-joining",
    ),
    bug(
        "forgets the proposal that it replaces",
        2,
        {"if self.proposed is None:": "if self.proposed != isr:", "elif in_sync != self.isr:": "if in_sync != self.isr:"},
        {"self.proposed.update(isr)": "self.proposed = set(isr)"},
        {"        self.want({": "        self.joining -= lagging\n        self.want({"},
    ),
    bug(
        "gives up an unanswered proposal at the next tick",
        2,
        {"is not None:\n            self.send_proposal()": "is not None:\n            self.proposed = None"},
        {"        members = sorted(": "        self.proposed.clear()\n        members = sorted("},
        {"} - lagging)": "} - lagging); self.joining = set()"},
    ),
    bug(
        "sends AlterPartition once",
        2,
        {"is not None:\n            self.send_proposal()": "is not None:\n            pass"},
        {"        self.proposed.update(isr)\n": "        if self.proposed: return\n        self.proposed.update(isr)\n"},
        {
            " or self.joining:\n": " or self.joining:\n            if self.has_sent: return\n            self.has_sent = True\n",
            "metadata, set()\n": "metadata, set()\n        self.has_sent = False\n",
        },
        cause="proposal-not-repeated",
    ),
    bug(
        "appends under min.insync.replicas",
        2,
        {"elif len(self.isr) < MIN_INSYNC_REPLICAS:": "elif False:"},
        {"elif len(self.metadata.isr) < 2:": "elif False:"},
        cause="append-under-min-isr",
    ),
    bug(
        "counts a joining follower for min.insync.replicas",
        2,
        {"elif len(self.isr) <": f"elif len({MAXIMAL_ISR}) <"},
        {"elif len(self.metadata.isr) <": "elif len({*self.metadata.isr, *self.joining}) <"},
    ),
    bug(
        "acknowledges after the ISR has shrunk",
        2,
        {"        if len(self.isr) < MIN_INSYNC_REPLICAS:\n            return\n": ""},
        {"if len(self.isr) >= MIN_INSYNC_REPLICAS:": "if True:"},
        {"            if len(self.metadata.isr) < 2:": "            if False:"},
        cause="ack-under-min-isr",
    ),
    bug(
        "forgets the waiting requests when the ISR changes",
        2,
        {"        self.isr, self.partition_epoch =": "        self.waiting.clear()\n        self.isr, self.partition_epoch ="},
        {"metadata, set()\n": "metadata, set()\n        self.pending.clear()\n"},
    ),
]

FAILOVER_BUGS = [
    bug("never checks the leader epoch", 3, *accepts_other_epoch("True")),
    bug(
        "the leader accepts a request of an old epoch",
        3,
        *accepts_other_epoch('not message.type.endswith("Response") and message.leader_epoch < {epoch}'),
    ),
    bug(
        "the leader accepts a request of a newer epoch",
        3,
        *accepts_other_epoch('not message.type.endswith("Response") and message.leader_epoch > {epoch}'),
        harmless=dict.fromkeys((EPOCH_EXCHANGE, TRUNCATION_PHASE), NEVER_FETCHES_FIRST),
    ),
    bug("a follower accepts a response of an old epoch", 3, *accepts_other_epoch('message.type.endswith("Response")')),
    bug(
        "a follower checks the sender instead of the leader epoch",
        3,
        {EPOCH_CHECK: f'({WRONG_ROLE} or message.sender != self.leader) if message.type.endswith("Response") else {EPOCH_CHECK}'},
        {EXCHANGE_EPOCH_CHECK: f"{EXCHANGE_EPOCH_CHECK} or ({RIGHT_ROLE} and message.sender == self.metadata.leader)"},
    ),
    bug(
        "truncates to the high watermark",
        3,
        *in_new_epoch(as_leader=False, statement="del self.disk.log[self.disk.high_watermark :]"),
        cause="truncated-committed",
    ),
    bug(
        "truncates to the high watermark at the start",
        3,
        {"        self.disk = env.disk\n": "        self.disk = env.disk\n        del self.disk.log[self.disk.high_watermark :]\n"},
        {"self.metadata = self.role = None": "self.metadata = self.role = None; del self.disk.log[self.disk.high_watermark :]"},
    ),
    bug(
        "truncates to the high watermark when the logs diverge",
        3,
        {"self.truncate(len(log) - 1)": "self.truncate(min(self.disk.high_watermark, len(log) - 1))"},
        {TRUNCATION: f"min({TRUNCATION}, self.disk.high_watermark) if {TRUNCATION} < len(self.disk.log) else len(self.disk.log)"},
        {EXCHANGE_KEEP: "if keep < len(self.disk.log): del self.disk.log[min(keep, self.disk.high_watermark) :]"},
    ),
    bug(
        "a new leader truncates to the high watermark",
        3,
        *in_new_epoch(as_leader=True, statement="del self.disk.log[self.disk.high_watermark :]"),
    ),
    bug(
        "a new leader takes its whole log for committed",
        3,
        *in_new_epoch(as_leader=True, statement="self.disk.high_watermark = len(self.disk.log)"),
    ),
    bug("a new leader resets its high watermark", 3, *in_new_epoch(as_leader=True, statement="self.disk.high_watermark = 0")),
    bug(
        "lets the leader's high watermark fall",
        3,
        {"max(self.disk.high_watermark, lowest)": "lowest"},
        {f"max(self.disk.high_watermark, {EXCHANGE_LOWEST})": EXCHANGE_LOWEST},
    ),
    bug(
        "compares only the lengths of the logs",
        3,
        {DIVERGENCE: "if offset > len(self.disk.log):"},
        {" or self.epoch_before(offset) != fetch.last_fetched_epoch": ""},
        {"self.end_of_epoch(request.last_epoch)": "(request.last_epoch, len(self.disk.log))", "self.last_epoch() != epoch": "False"},
        {EXCHANGE_TRUNCATION: "min(len(self.disk.log), len(theirs))"},
        cause="append-after-divergence",
    ),
    bug(
        "ignores an epoch that the leader never had",
        3,
        {DIVERGENCE: "if end < offset:"},
        cause="commit-with-diverged",
        only=(REFERENCE, LONG_POLL, REPLACED_PROPOSALS),
    ),
    bug(
        "ignores the end of the follower's epoch",
        3,
        {DIVERGENCE: "if epoch != fetch.last_fetched_epoch or offset > len(self.disk.log):"},
        only=(REFERENCE, LONG_POLL, REPLACED_PROPOSALS),
    ),
    bug(
        "counts a fetch before it checks for divergence",
        3,
        {"fetch.sender, fetch.fetch_offset\n": "fetch.sender, fetch.fetch_offset\n        self.end_offsets[follower] = offset\n"},
        only=(REFERENCE, BACKOFF, LONG_POLL, REPLACED_PROPOSALS),
    ),
    bug(
        "a follower takes the high watermark from a diverging response",
        3,
        {
            "self.truncate(": f"self.disk.high_watermark = {FOLLOWER_WATERMARK}; self.truncate(",
            '"fetch_offset": offset}': '"fetch_offset": offset, "high_watermark": self.disk.high_watermark}',
        },
        {"self.truncate(": f"self.disk.high_watermark = {FOLLOWER_WATERMARK}; self.truncate("},
        only=(REFERENCE, BACKOFF, LONG_POLL, REPLACED_PROPOSALS),
    ),
    bug(
        "obeys a late diverging response",
        3,
        {"if response.fetch_offset != len(log):": "if response.fetch_offset != len(log) and not response.has_diverged:"},
        only=(BACKOFF,),
    ),
    bug(
        "truncates only to the leader's end offset",
        3,
        {TRUNCATION: "leader_end"},
        cause="not-truncated",
        only=WITH_EPOCH_LOOKUP,
    ),
    bug(
        "repeats a useless truncation without a pause",
        3,
        {f"self.truncate({TRUNCATION})": "self.truncate(leader_end); self.fetch()"},
        cause="not-truncated",
        only=(REFERENCE, REPLACED_PROPOSALS),  # The others always fetch again at once.
    ),
    bug(
        "truncates only to its own end offset",
        3,
        {TRUNCATION: "self.end_of_epoch(epoch)[1]"},
        cause="not-truncated",
        only=WITH_EPOCH_LOOKUP,
    ),
    bug(
        "truncates one record too many",
        3,
        {"self.truncate(len(log) - 1)": "self.truncate(max(0, len(log) - 2))"},
        {"del self.disk.log[offset:]": "offset -= 0 < offset < len(self.disk.log); del self.disk.log[offset:]"},
        {EXCHANGE_KEEP: f"keep -= 0 < keep < len(self.disk.log); {EXCHANGE_KEEP}"},
    ),
    bug("truncates in only one round", 3, {"self.last_epoch() != epoch": "False"}, only=(TRUNCATION_PHASE,)),
    bug(
        "does not check its log again if the leader stays the same",
        3,
        {"            self.is_truncating = True": "            self.is_truncating |= metadata.leader != self.leader"},
        {
            EXCHANGE_NEW_ROLE: f'was_verified = getattr(self.role, "is_verified", False); {EXCHANGE_NEW_ROLE}\n'
            "                self.role.is_verified = was_verified and previous.leader == message.leader"
        },
        only=(EPOCH_EXCHANGE, TRUNCATION_PHASE),
    ),
    bug("keeps the followers' offsets of an earlier epoch", 3, *keeps_offsets("True"), cause="commit-without-isr"),
    bug("keeps the followers' offsets if it stays the leader", 3, *keeps_offsets("{old} == {new}")),
    bug(
        "a new leader assumes that the followers have its log",
        3,
        {NEW_END_OFFSETS: "self.end_offsets = dict.fromkeys(self.env.peers, len(self.disk.log))"},
        {'{"end": 0,': '{"end": len(env.disk.log),'},
    ),
    bug(
        "ignores a follower that has not fetched yet",
        3,
        {NEW_END_OFFSETS: "self.end_offsets = dict.fromkeys(self.env.peers, 10**9 if metadata.leader_epoch else 0)"},
        {'{"end": 0,': '{"end": 10**9 if self.epoch else 0,', EXCHANGE_LOWEST: "min([*ends, len(self.disk.log)])"},
    ),
    bug(
        "does not count the followers as caught up in a new epoch",
        3,
        {"self.caught_up_ms = dict.fromkeys(": "self.caught_up_ms = self.caught_up_ms or dict.fromkeys("},
        {'"caught_up_ms": env.now()': '"caught_up_ms": 0'},
    ),
    bug("keeps a parked fetch in a new epoch", 3, {"            self.parked.clear()\n": ""}, only=(LONG_POLL,)),
    bug(
        "repeats a proposal in a new epoch",
        3,
        {
            "metadata):\n": "metadata):\n        kept = self.proposed if metadata.leader_epoch != self.leader_epoch else None\n",
            "partition_epoch\n        self.proposed = None": "partition_epoch\n        self.proposed = kept",
        },
        only=WITH_ONE_PROPOSAL,
    ),
    bug(
        "acknowledges a truncated record",
        3,
        {"            self.fail_waiting()\n": ""},
        {"            self.waiting.clear()\n": ""},
        {EXCHANGE_NEW_LEADER: "self.pending = PENDING", "\nMAX_LAG_MS,": "\nPENDING = []\nMAX_LAG_MS,", "in self.pending:": "in []:"},
        cause="wrong-offset",
    ),
    bug("adds a follower before the start of the epoch", 3, *joins_at("self.disk.high_watermark"), cause="joins-before-epoch-start"),
    bug(
        "keeps its high watermark after a truncation",
        3,
        {"        self.disk.high_watermark = min(self.disk.high_watermark, offset)\n": ""},
        {"            self.disk.high_watermark = min(self.disk.high_watermark, keep)\n": ""},
        cause="watermark-beyond-log",
        harmless={EPOCH_EXCHANGE: "This design syncs every write, so no leader loses a committed record, and no follower truncates one."},
    ),
]

KAFKA_BUGS = [*FETCH_BUGS, *ISR_BUGS, *FAILOVER_BUGS]
