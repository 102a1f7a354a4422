"""The description of each safety rule in `base.rules`: what it requires, what it prevents, and its source.

`raftkafka rules` prints these texts, and docs/learn/rules.md is generated from them.

In the sources, "the paper" is Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (2014), and "the thesis" is
Ongaro's dissertation (2014). KIP-n is a Kafka Improvement Proposal. Ids such as D3 or Q12 refer to docs/internals/invariants.md.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import attrs

from raftkafka.base.rules import Rule


class Area(enum.Enum):
    """The component of a node that implements a safety rule."""

    RAFT = "raft"
    CONTROLLER = "controller"
    REPLICATION = "replication"
    STORAGE = "storage"
    COORDINATOR = "coordinator"
    AUTHORIZATION = "authorization"
    TRANSACTIONS = "transactions"


@attrs.frozen
class RuleText:
    """Describes a safety rule: `sentence` states it, `hazard` says what goes wrong without it, and `source` cites its origin."""

    area: Area
    sentence: str
    hazard: str
    source: str


RULE_TEXTS: Mapping[Rule, RuleText] = {
    Rule.PERSIST_VOTE: RuleText(
        Area.RAFT,
        "A node makes its vote and epoch durable before it sends them to another node.",
        "A voter forgets its vote in a power failure and votes again, so one epoch can have two leaders.",
        'the paper, figure 2: "updated on stable storage before responding to RPCs" (Q1, Q11)',
    ),
    Rule.FSYNC_RAFT_LOG: RuleText(
        Area.RAFT,
        "A follower acknowledges an entry only after the entry is durable.",
        "The leader counts an entry that a follower then loses in a power failure, so committed metadata is lost.",
        "the paper, figure 2 (Q4, Q7, Q8)",
    ),
    Rule.SYNC_BEFORE_RENAMING: RuleText(
        Area.RAFT,
        "A node fsyncs a new file, such as the vote or a metadata snapshot, before renaming it over the old one.",
        "After a power failure, the rename has survived but the contents have not. The file is empty, and the node cannot start.",
        "rename(2) does not sync file contents; Pillai et al., All File Systems Are Not Created Equal (OSDI 2014)",
    ),
    Rule.VOTE_ONCE_PER_EPOCH: RuleText(
        Area.RAFT,
        "A node votes for at most one candidate in each epoch.",
        "Two candidates both win a majority in the same epoch, and the two leaders write conflicting logs.",
        "the paper, 5.2 (Q1)",
    ),
    Rule.COMPARE_LOGS: RuleText(
        Area.RAFT,
        "A node votes only for a candidate whose log is at least as up to date as its own.",
        "A lagging node is elected and overwrites entries that were committed without it.",
        "the paper, 5.4.1 (Q3, Q13)",
    ),
    Rule.PRE_VOTE: RuleText(
        Area.RAFT,
        "A node must win a pre-vote before it increases its epoch and starts an election.",
        "An isolated node keeps increasing its epoch, and deposes a healthy leader when it reconnects.",
        "the thesis, 9.6; KIP-996 (Q14)",
    ),
    Rule.LEADER_STICKINESS: RuleText(
        Area.RAFT,
        "A follower that has recently heard from its leader rejects vote requests.",
        "A single node that cannot reach the leader repeatedly deposes it, although all other nodes can reach it.",
        "the thesis, 4.2.3; KIP-996 (Q13)",
    ),
    Rule.CHECK_QUORUM: RuleText(
        Area.RAFT,
        "A leader resigns if it does not hear from a majority.",
        "An isolated controller stays active, and requests to it wait for commits that can never happen.",
        "the thesis, 6.2; KRaft's check quorum (Q15)",
    ),
    Rule.COMMIT_ONLY_OWN_EPOCH: RuleText(
        Area.RAFT,
        "A majority is enough to commit an entry only if the entry is from the leader's epoch. Earlier entries are committed with it.",
        "An entry from an older epoch is considered committed because a majority has it, and a later leader overwrites it.",
        "the paper, 5.4.2 and figure 8 (Q12)",
    ),
    Rule.CHECK_PREVIOUS_ENTRY: RuleText(
        Area.RAFT,
        "A follower accepts entries only if it has the preceding entry with the same epoch.",
        "A follower appends new entries after divergent ones, and then treats the divergent entries as committed.",
        "the paper, 5.3: the induction step of log matching (Q2)",
    ),
    Rule.TRUNCATE_ON_CONFLICT: RuleText(
        Area.RAFT,
        "A follower truncates its log only at a conflicting entry, not at the end of an append request.",
        "A delayed, shorter request removes entries that the follower has already acknowledged.",
        "the paper, figure 2, AppendEntries 3 (Q4, Q7)",
    ),
    Rule.LEADER_COUNTS_ITSELF: RuleText(
        Area.RAFT,
        "A leader counts itself towards the majority for an entry only after the entry is durable on its own disk.",
        "An entry is committed while it is durable on only a minority, and can be lost when the leader loses power.",
        "the thesis, 10.2.1 (Q7)",
    ),
    Rule.IDENTIFY_VOTERS_BY_DIRECTORY: RuleText(
        Area.RAFT,
        "A voter is identified by its node id and directory id. A node with a new, empty disk cannot vote until it is added again.",
        "A node that has lost its log and its vote keeps voting, and helps to elect a leader that is missing committed entries.",
        "KIP-853 (Q3, Q7, Q16)",
    ),
    Rule.RESPOND_AFTER_COMMIT: RuleText(
        Area.CONTROLLER,
        "The controller responds to a request only after the resulting records are committed.",
        "If the controller is deposed before the commit, a created topic disappears or a block of producer ids is allocated twice.",
        "KIP-500; the paper, 8 (Q18)",
    ),
    Rule.CATCH_UP_BEFORE_ACTIVATION: RuleText(
        Area.CONTROLLER,
        "A new controller becomes active only after it has applied all entries that were committed before its epoch.",
        "A new controller works from stale state, and for example allocates the same producer ids as its predecessor.",
        "the paper, 8: the leader's first entry (Q18)",
    ),
    Rule.BUMP_LEADER_EPOCH: RuleText(
        Area.CONTROLLER,
        "Every partition leader election increases the leader epoch.",
        "A deposed leader and its successor write in the same epoch, so their logs diverge undetectably.",
        "KIP-101, KIP-320 (D10, D11)",
    ),
    Rule.ELECT_FROM_ISR: RuleText(
        Area.CONTROLLER,
        "The controller elects leaders only from the ISR, or from the ELR if the ISR is empty.",
        "A lagging replica is elected and the other replicas truncate their logs to match, so acknowledged records are lost.",
        "Kafka's unclean.leader.election.enable=false; KIP-966 (D1, D2)",
    ),
    Rule.MOVE_INSIDE_ISR: RuleText(
        Area.CONTROLLER,
        "Load balancing and preferred leader elections move leadership only to members of the ISR.",
        "A restarted broker becomes the leader before it has caught up, and the other replicas truncate the records that it is missing.",
        "KIP-460 (preferred elections); docs/operate/balancing.md (D1, D2)",
    ),
    Rule.KEEP_REMOVED_IN_ELR: RuleText(
        Area.CONTROLLER,
        "A replica whose removal leaves the ISR below min.insync.replicas stays eligible for election, in the ELR.",
        "The last ISR member loses its unsynced records and is re-elected, while a replica that has those records is not eligible.",
        "KIP-966, the last replica standing (D14)",
    ),
    Rule.EXCLUDE_UNCLEAN_FROM_ELR: RuleText(
        Area.CONTROLLER,
        "The controller removes a replica from the ELR after an unclean shutdown, unless only the process died and the machine stayed up.",
        "A replica that may have lost acknowledged records is elected.",
        "KIP-966 (D9)",
    ),
    Rule.REJECT_STALE_PROPOSALS: RuleText(
        Area.CONTROLLER,
        "The controller accepts an ISR change only from the current leader, and only with the current partition epoch.",
        "A deposed leader, or a leader with stale metadata, adds a replica to the ISR that is missing committed records.",
        "KIP-497 (D2, D3)",
    ),
    Rule.REQUIRE_BROKER_EPOCH: RuleText(
        Area.CONTROLLER,
        "A replica joins the ISR only if the broker epoch in its fetch request matches its current registration.",
        "A broker restarts with lost data, and joins the ISR because of a fetch from its previous process.",
        "KIP-903 (D2, D9)",
    ),
    Rule.REJECT_FENCED_IN_ISR: RuleText(
        Area.CONTROLLER,
        "A broker that is fenced or shutting down cannot join an ISR.",
        "A leader re-adds a broker that the controller has just removed. That broker does not fetch, so the high watermark stalls.",
        "KIP-841 (D8)",
    ),
    Rule.FENCE_AND_MOVE_TOGETHER: RuleText(
        Area.CONTROLLER,
        "The controller fences a broker and moves its leaderships in one atomic operation.",
        "The controller fails between the two steps, and its successor leaves the fenced broker as the leader of its partitions.",
        "KIP-631, KIP-868 (D8)",
    ),
    Rule.CATCH_UP_BEFORE_REMOVING: RuleText(
        Area.CONTROLLER,
        "A reassignment removes replicas only after all target replicas are in the ISR.",
        "Replicas are deleted before their replacements have caught up, so a single power failure loses acknowledged records.",
        "KIP-455; Kafka's PartitionReassignmentReplicas (D6, R1)",
    ),
    Rule.BUMP_EPOCH_ON_REMOVAL: RuleText(
        Area.CONTROLLER,
        "Removing a replica from a partition increases the leader epoch.",
        "A replica is removed and added again before the leader notices, and the leader relies on the progress of the deleted log.",
        "Vanlightly's Kafka specification, 6.5.4: the reassignment race",
    ),
    Rule.TRUNCATE_BY_EPOCH: RuleText(
        Area.REPLICATION,
        "A follower truncates its log where its leader epochs diverge from the leader's, not at its own high watermark.",
        "A follower whose high watermark lags truncates a committed record, and may be elected before it has fetched that record again.",
        "KIP-101, KIP-279 (D1, D4)",
    ),
    Rule.CHECK_DIVERGENCE: RuleText(
        Area.REPLICATION,
        "A leader checks the offset and last epoch in a follower's fetch request against its own log.",
        "A follower keeps uncommitted records and appends after them, so the replicas diverge permanently.",
        "KIP-595, KIP-320 (D4)",
    ),
    Rule.COUNT_MAXIMAL_ISR: RuleText(
        Area.REPLICATION,
        "While an ISR change is pending, the leader waits for the members of both the old and the new ISR.",
        "The controller elects a replica that it still considers in sync, but that the leader has stopped waiting for.",
        "KIP-497 (D3)",
    ),
    Rule.ONE_PROPOSAL: RuleText(
        Area.REPLICATION,
        "A leader proposes one ISR change at a time, and keeps it pending until it knows the outcome.",
        "A leader forgets a proposal that the controller then accepts, and does not wait for the new ISR member.",
        "KIP-497 (D3)",
    ),
    Rule.EXPAND_PAST_EPOCH_START: RuleText(
        Area.REPLICATION,
        "A follower joins the ISR only after both its log and the high watermark have reached the start of the leader's epoch.",
        "A new leader's high watermark lags, so a follower that has reached it may still be missing acknowledged records.",
        "KAFKA-7128; KIP-320, fourth rule of Kip320.tla (D2)",
    ),
    Rule.FREEZE_UNDER_MIN_ISR: RuleText(
        Area.REPLICATION,
        "The high watermark does not advance while the ISR is below min.insync.replicas.",
        "Records are committed on a single replica, and an ELR member that is missing them is elected.",
        "KIP-966, part 1 (D2, D3)",
    ),
    Rule.COUNT_WHOLE_ISR: RuleText(
        Area.REPLICATION,
        "A record is committed only when every member of the ISR has it.",
        "If a majority were enough, as in Raft, the controller could elect an ISR member that is missing a committed record.",
        "Kafka's replication design, which stays available with a single replica instead of a majority (D3)",
    ),
    Rule.ACKS_ALL_WAITS: RuleText(
        Area.REPLICATION,
        "The leader responds to an acks=all request only after the high watermark has passed its records.",
        "The leader fails before any follower has fetched the records, so acknowledged records are lost.",
        "the Produce API (D1)",
    ),
    Rule.RESOLVE_ACKS_AS_FOLLOWER: RuleText(
        Area.REPLICATION,
        "A replaced leader responds to pending produce requests only after it learns, as a follower, whether their records were committed.",
        "A deposed leader rejects pending requests, and a non-idempotent producer duplicates records that the new leader already has.",
        "specific to raftkafka; Apache Kafka rejects these requests",
    ),
    Rule.FAIL_ACKS_ON_LOG_RESTART: RuleText(
        Area.REPLICATION,
        "A replaced leader rejects its pending produce requests when it empties its log to continue at the new leader's log start offset.",
        "The replaced leader's high watermark jumps past the pending offsets, so it acknowledges records that no other replica ever had.",
        "specific to raftkafka; Apache Kafka rejects these requests when the leader changes (D1a)",
    ),
    Rule.SERVE_BELOW_HIGH_WATERMARK: RuleText(
        Area.REPLICATION,
        "Consumers can read only records below the high watermark.",
        "A consumer reads a record that is later truncated, and then finds a different record, or none, at that offset.",
        "Kafka's replication (D5)",
    ),
    Rule.LATEST_AFTER_CATCH_UP: RuleText(
        Area.REPLICATION,
        "A new leader returns the latest offset only after its high watermark has reached the start of its epoch.",
        "The latest offset moves backwards. A client receives 100 and later 90, and misses the acknowledged records in between.",
        "KIP-207 (D7)",
    ),
    Rule.KEEP_HIGH_WATERMARK: RuleText(
        Area.REPLICATION,
        "A follower does not lower its high watermark when a new leader reports a lower one.",
        "Committed records become uncommitted again, and the follower hides them from consumers if it becomes the leader.",
        "KIP-207, KIP-966; KAFKA-8325 and related bugs (D7)",
    ),
    Rule.CHECK_SEQUENCE: RuleText(
        Area.STORAGE,
        "The leader uses sequence numbers to detect a retried batch, and does not append it again.",
        "A producer retries after a lost response, and its records are duplicated.",
        "KIP-98 (T1)",
    ),
    Rule.REPLICATE_PRODUCER_STATE: RuleText(
        Area.STORAGE,
        "Followers and restarted brokers rebuild producer state from the log, so it matches the leader's.",
        "A new leader has no producer state, and duplicates a batch that its predecessor appended but did not acknowledge.",
        "KIP-98 (D16)",
    ),
    Rule.SET_MAX_TIMESTAMP: RuleText(
        Area.STORAGE,
        "The leader sets a batch's max timestamp from its records, regardless of the value that the producer sent.",
        "Some clients omit the max timestamp. Their records cannot be found by timestamp, and expire too early or never.",
        "KIP-32; Kafka's LogValidator",
    ),
    Rule.RECORD_EPOCH_AT_ELECTION: RuleText(
        Area.STORAGE,
        "A leader records the start offset of its epoch when it is elected, even if it never appends a record.",
        "The leader cannot find the end of an epoch in which it wrote nothing, so the follower discards its whole log.",
        "KIP-279 (D2, D7)",
    ),
    Rule.SYNC_BEFORE_MARKER: RuleText(
        Area.STORAGE,
        "A broker fsyncs all its logs before it writes the clean shutdown marker.",
        "The power fails after the shutdown, and the broker reports a clean shutdown although it has lost its last records.",
        "KIP-966; the storage layout's invariants (D9)",
    ),
    Rule.CLEAR_SHUTDOWN_MARKER: RuleText(
        Area.STORAGE,
        "A broker durably clears the clean shutdown marker before it serves requests.",
        "After a crash, the broker finds the old marker and skips log recovery.",
        "KIP-966; Apache Kafka's .kafka_cleanshutdown file (D9)",
    ),
    Rule.DETECT_REBOOTS: RuleText(
        Area.STORAGE,
        "After an unclean shutdown, a broker assumes that no data was lost only if its machine has not rebooted.",
        "A replica that lost unsynced records in a power failure stays eligible, and is elected without acknowledged records.",
        "KIP-966, which treats every unclean shutdown as a power failure (D9)",
    ),
    Rule.VERIFY_LOGS: RuleText(
        Area.STORAGE,
        "After a restart, a broker verifies that each log has all the records written to it, before the replica can be elected.",
        "A replica whose files were removed or shortened is elected, and the intact replicas truncate their records to match it.",
        "KIP-966, unclean recovery (D2)",
    ),
    Rule.REPORT_OFFLINE_REPLICAS: RuleText(
        Area.STORAGE,
        "A broker reports a log that has gone offline to the controller, which removes the replica from the ISR and elects another leader.",
        "A leader with one corrupt batch keeps its partition and rejects every request, while the cluster looks healthy.",
        "KIP-112 and KIP-858, which do this for a whole log directory",
    ),
    Rule.SCAN_AFTER_CRASH: RuleText(
        Area.STORAGE,
        "After a crash, recovery verifies the checksum of every batch that was not known to be durable.",
        "A partly written batch with an intact header is accepted as valid and served to consumers.",
        "Alagappan et al., Protocol-Aware Recovery (FAST 2018) (D12)",
    ),
    Rule.CLEAN_BELOW_HIGH_WATERMARK: RuleText(
        Area.STORAGE,
        "The cleaner compacts only committed records, and only committed records supersede older ones.",
        "A value is removed in favour of a newer one that is truncated after an election, so the key loses both values.",
        "Kafka's LogCleanerManager, the first uncleanable offset (K3)",
    ),
    Rule.KEEP_TOMBSTONES: RuleText(
        Area.STORAGE,
        "A tombstone stays in the log for delete.retention.ms after the records that it deletes are removed.",
        "A lagging replica or consumer never sees the tombstone, and keeps the deleted value.",
        "Kafka's log compaction; KIP-534 (K1)",
    ),
    Rule.KEEP_PRODUCER_BATCHES: RuleText(
        Area.STORAGE,
        "Compaction keeps the headers of each producer's last batches, even if it removes all their records.",
        "A follower or a recovering broker cannot rebuild the producer's state, so a retried batch may be duplicated.",
        "Kafka's Cleaner; KIP-98 (D16)",
    ),
    Rule.SWAP_ATOMICALLY: RuleText(
        Area.STORAGE,
        "The cleaner fsyncs a cleaned segment before it replaces the old ones, using renames that recovery can complete.",
        "After a power failure, the old segments are deleted and the new segment is empty or missing.",
        "Kafka's replaceSegments; Pillai et al., All File Systems Are Not Created Equal (OSDI 2014) (K1)",
    ),
    Rule.REPLICATE_OFFSET_COMMITS: RuleText(
        Area.COORDINATOR,
        "The coordinator responds to an offset commit only after its record is replicated.",
        "The coordinator fails, and the group resumes from an older offset than the one that it committed.",
        "Kafka's offsets topic: commits are acks=all (C2)",
    ),
    Rule.LOAD_BEFORE_SERVING: RuleText(
        Area.COORDINATOR,
        "A new coordinator serves requests only after it has loaded its log and all loaded records are committed.",
        "A new coordinator reports no committed offsets, so the group resets to the start or the end of the log.",
        "Kafka's COORDINATOR_LOAD_IN_PROGRESS (T10)",
    ),
    Rule.SERVE_WITHIN_SESSION: RuleText(
        Area.COORDINATOR,
        "A broker whose session has expired rejects the requests that only the current leader or coordinator can answer.",
        "A coordinator that was isolated and replaced keeps returning stale offsets to the clients that can still reach it.",
        "the paper, 8: a leader confirms its leadership before it serves a read; Gray and Cheriton, Leases (T11b)",
    ),
    Rule.FENCE_STALE_GENERATIONS: RuleText(
        Area.COORDINATOR,
        "The coordinator accepts offset commits only from members of the current generation.",
        "A member that was presumed dead resumes, and rewinds the group's committed offsets.",
        "Kafka's ILLEGAL_GENERATION (C2)",
    ),
    Rule.WAIT_FOR_ALL_MEMBERS: RuleText(
        Area.COORDINATOR,
        "A new generation starts only after all members have rejoined or the rebalance timeout has expired.",
        "A partition is assigned to a new member while its previous owner is still consuming it.",
        "Kafka's classic group protocol (C1)",
    ),
    Rule.WRITE_ACKNOWLEDGEMENTS: RuleText(
        Area.COORDINATOR,
        "The leader confirms a share consumer's acknowledgement only after the share coordinator has stored it.",
        "The leader fails, and its successor redelivers records that were already acknowledged.",
        "KIP-932: the share coordinator's durable state",
    ),
    Rule.WRITE_SHARE_START: RuleText(
        Area.COORDINATOR,
        "The leader stores a share group's start offset before it delivers any record of the partition.",
        "The leader fails, and its successor starts at the new end of the log, which skips unprocessed records.",
        "KIP-932: share.auto.offset.reset (S3)",
    ),
    Rule.COUNT_RELEASES: RuleText(
        Area.COORDINATOR,
        "A delivery counts towards the delivery limit even if the record is released or its lock expires.",
        "A poison message, which every consumer crashes on or releases, is redelivered forever.",
        "KIP-932: group.share.delivery.count.limit (S4)",
    ),
    Rule.WAIT_FOR_REVOCATION: RuleText(
        Area.COORDINATOR,
        "A partition is reassigned only after its previous owner has acknowledged the revocation or left the group.",
        "Two members consume the same partition until the previous owner learns of the revocation in its next heartbeat.",
        "KIP-848; KAFKA-16147 (C1a)",
    ),
    Rule.FENCE_STALE_EPOCHS: RuleText(
        Area.COORDINATOR,
        "An offset commit with an older member epoch is accepted only for partitions that the member has owned since that epoch.",
        "A member that has lost a partition overwrites the progress of the new owner.",
        "KIP-848, KIP-1251: STALE_MEMBER_EPOCH (C2b)",
    ),
    Rule.UNKNOWN_MEMBERS_REJOIN: RuleText(
        Area.COORDINATOR,
        "A member that the coordinator no longer knows must give up its partitions and rejoin with an empty assignment.",
        "The member is readmitted with its old partitions, which now belong to other members.",
        "KIP-848: UNKNOWN_MEMBER_ID (C1a)",
    ),
    Rule.AUTHORIZE_EVERY_FETCH: RuleText(
        Area.AUTHORIZATION,
        "The broker checks ACLs on every fetch, also for the partitions of the fetch session that the request does not name.",
        "A consumer whose permission was revoked keeps reading until its fetch session ends.",
        "KIP-227 with KIP-11: a fetch session lists each partition only once",
    ),
    Rule.VERIFY_BEFORE_APPEND: RuleText(
        Area.TRANSACTIONS,
        "Before it appends the first batch of a transaction, the leader verifies that the coordinator has added the partition.",
        "A batch that arrives after its transaction has ended starts a hanging transaction, which blocks read_committed consumers forever.",
        "KIP-890, part 1 (T6)",
    ),
    Rule.DECIDE_BEFORE_MARKERS: RuleText(
        Area.TRANSACTIONS,
        "The coordinator writes COMMIT markers only after the decision to commit is replicated in the transaction log.",
        "The coordinator fails, and its successor aborts a transaction that is already committed in some partitions.",
        "KIP-98: the transaction log is written first (T4)",
    ),
    Rule.FENCE_OLDER_EPOCH: RuleText(
        Area.TRANSACTIONS,
        "A producer that takes over a transactional id gets a higher epoch, which fences the previous producer.",
        "A zombie producer resumes, and ends or corrupts the transactions of its replacement.",
        "KIP-98: producer fencing (T2, T8)",
    ),
    Rule.HOLD_AT_STABLE_OFFSET: RuleText(
        Area.TRANSACTIONS,
        "A read_committed consumer reads only up to the last stable offset, where the oldest open transaction starts.",
        "The consumer receives records whose transaction is later aborted.",
        "KIP-98: the last stable offset (D17)",
    ),
    Rule.REJECT_STALE_END_TXN: RuleText(
        Area.TRANSACTIONS,
        "An EndTxn request can end only the transaction for which it was sent.",
        "A delayed duplicate of a commit request commits part of the next transaction.",
        "KIP-890, part 2: an epoch for each transaction; Jepsen's analysis of Bufstream (T7)",
    ),
    Rule.REJECT_LATE_MARKERS: RuleText(
        Area.TRANSACTIONS,
        "A leader rejects a transaction marker that was sent for another leader epoch, or sent earlier than one that it already received.",
        "A delayed copy of a marker ends the producer's next transaction, so committed records disappear or aborted ones become visible.",
        "KIP-890 describes the hazard; KIP-320: fencing by leader epoch (T6c)",
    ),
    Rule.OFFSETS_WITH_TRANSACTION: RuleText(
        Area.TRANSACTIONS,
        "Offsets that are committed in a transaction take effect only when the transaction commits.",
        "The transaction aborts but its offsets stay committed, so its input records are never processed.",
        "KIP-98, KIP-447 (T9)",
    ),
}
"""The description of every safety rule, in the order of `Rule`."""
