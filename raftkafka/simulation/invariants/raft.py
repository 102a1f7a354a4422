"""Safety invariants of the metadata quorum: Q1 to Q20 of docs/internals/invariants.md.

The liveness part of Q14, that no node stays Prospective forever, is checked by the liveness phase of a run. Q17 is stated for push
replication; KRaft's pull model has equivalent rules to ensure that a leader counts only durable entries. A voter is identified by its node
id and directory id, so a node with a new, empty disk is a different voter.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.ids import NodeId
from raftkafka.base.texts import phrase
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import Entry
from raftkafka.raft.roles import Candidate, Follower, Leader, Prospective
from raftkafka.simulation.invariants.memory import RaftMemory, RaftView, Voter
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("Q1", "election-safety")
def election_safety(view: RaftView, memory: RaftMemory) -> Breach | None:
    """Each epoch has at most one leader, and all followers in that epoch agree on it.

    Hazard: two controllers are active in the same epoch and write conflicting histories.
    Source: the Raft paper, 5.2.
    """
    leader = view.node_id if isinstance(view.role, Leader) else view.leader_id
    if leader is None:
        return None
    if leader == view.node_id and len(view.voters) == 1 and view.durable_vote[0] < view.epoch:
        return None  # A single voter leads at once, but sends nothing before its vote is durable. A power failure can undo that election.
    first = memory.leaders.setdefault(view.epoch, leader)
    if first == leader:
        return None
    return Breach(
        phrase("violations.two-quorum-leaders", epoch=view.epoch, first=first, leader=leader),
        str(memory.views.get(first, f"n{first}")),
        str(view),
    )


@invariant("Q2", "log-matching")
def log_matching(view: RaftView, entries: Sequence[Entry], previous_epoch: int, memory: RaftMemory) -> Breach | None:
    """If two logs have an entry with the same offset and epoch, those two entries are identical. The entries just before them also have the
    same epoch as each other.

    An entry is checked once it has been durable on any node.

    Hazard: nodes apply different metadata without noticing.
    Source: the Raft paper, 5.3.
    """
    for entry in entries:
        known, known_previous = memory.entries.setdefault((entry.offset, entry.epoch), (entry, previous_epoch))
        if known_previous != previous_epoch or (known is not entry and known != entry):
            text = phrase("violations.raft-logs-differ", offset=entry.offset, epoch=entry.epoch)
            return Breach(text, f"{known} after epoch {known_previous}", f"n{view.node_id}: {entry} after epoch {previous_epoch}")
        previous_epoch = entry.epoch
    return None


@invariant("Q3", "leader-completeness")
def leader_completeness(view: RaftView, log: RaftLog, memory: RaftMemory) -> Breach | None:
    """A new leader has every entry that was committed in an earlier epoch.

    Hazard: an acknowledged metadata change is truncated.
    Source: the Raft paper, 5.4.
    """
    end_offset = memory.committed_before(view.epoch)
    if not end_offset:
        return None
    if log.end_offset < end_offset:
        return Breach(phrase("violations.leader-log-too-short"), phrase("violations.committed-up-to", committed=end_offset), str(view))
    last = memory.committed[end_offset - 1]
    if last is not None and last.offset >= log.start_offset and log.epoch_at(last.offset) != last.epoch:
        return Breach(phrase("violations.leader-lacks-entry", offset=last.offset), f"committed {last}", str(view))
    return None


@invariant("Q5", "epoch-monotonic")
def epoch_monotonic(before: tuple[int, NodeId | None], view: RaftView) -> Breach | None:
    """A node's epoch never decreases. After a restart, the node has at least the epoch that it had made durable.

    Hazard: a node votes twice, or follows a deposed leader.
    Source: the Raft paper, 5.1.
    """
    if view.epoch >= before[0]:
        return None
    return Breach(
        phrase("violations.epoch-decreased", who=view.node_id, before=before[0], after=view.epoch),
        phrase("violations.epoch-and-vote", before=before[0], other_before=before[1]),
        str(view),
    )


@invariant("Q6", "high-watermark-monotonic")
def high_watermark_monotonic(before: RaftView, view: RaftView) -> Breach | None:
    """A node's high watermark never decreases while its process keeps running.

    Hazard: an entry is applied twice.
    Source: Kafka's RaftEventSimulationTest.
    """
    if view.high_watermark >= before.high_watermark:
        return None
    return Breach(phrase("violations.raft-watermark-decreased", who=view.node_id), str(before), str(view))


@invariant("Q7", "majority-holds-committed")
def majority_holds_committed(view: RaftView, memory: RaftMemory) -> Breach | None:
    """Every committed entry is durable on a majority of the voters.

    This refers to the voter set that committed the entry. A lost disk still counts with the entries that it had, because Raft does not
    promise to survive disk loss.

    Hazard: the majority that elects the next leader is missing committed entries.
    Source: the Raft paper, 5.3; Kafka's RaftEventSimulationTest.
    """
    if memory.has_majority:
        return None
    ends = ", ".join(f"n{voter[0]} to {memory.durable_end(voter)}" for voter in memory.voters)
    text = phrase("violations.durable-on-minority", end_offset=len(memory.committed), count=len(memory.holders))
    return Breach(text, phrase("violations.durable-logs", ends=ends), str(view))


@invariant("Q7a", "durable-log-survives")
def durable_log_survives(view: RaftView, log: RaftLog, durable: tuple[int, int]) -> Breach | None:
    """A restarted node still has every entry that was durable.

    Hazard: entries that the node acknowledged are lost.
    Source: the Raft paper, figure 2 (persistent state).
    """
    end_offset, epoch = durable
    if log.end_offset >= end_offset and (end_offset <= log.start_offset or log.epoch_at(end_offset - 1) == epoch):
        return None
    return Breach(phrase("violations.durable-log-lost", who=view.node_id), f"durable up to {end_offset}, to epoch {epoch}", str(view))


@invariant("Q7b", "files-survive-crashes")
def files_survive_crashes(view: RaftView, *, is_rejoining: bool, was_damaged: bool) -> Breach | None:
    """A restarted node finds its Raft files intact, unless a fault has damaged them.

    Hazard: a power failure makes a majority of the voters rejoin, and no leader can be elected again.
    Source: the Raft paper, figure 2 (persistent state).
    """
    if was_damaged or not is_rejoining:
        return None
    return Breach(phrase("violations.raft-files-damaged", who=view.node_id), "no damage by a fault", str(view))


@invariant("Q8", "committed-never-changes")
def committed_never_changes(view: RaftView, entries: Sequence[Entry], memory: RaftMemory) -> Breach | None:
    """All nodes commit the same entry at each offset.

    Hazard: nodes apply different metadata changes.
    Source: the Raft paper, 5.4.3 (state machine safety).
    """
    committed = memory.committed
    for entry in entries:
        if entry.offset > len(committed):
            committed.extend([None] * (entry.offset - len(committed)))  # these are in a snapshot; D15 checks the result
        if entry.offset == len(committed):
            committed.append(entry)
        elif committed[entry.offset] is None:
            committed[entry.offset] = entry
        elif committed[entry.offset] is not entry and committed[entry.offset] != entry:
            text = phrase("violations.conflicting-commit", who=view.node_id, offset=entry.offset)
            return Breach(text, str(committed[entry.offset]), str(entry))
    return None


@invariant("Q9", "snapshot-at-log-start")
def snapshot_at_log_start(view: RaftView, log: RaftLog, snapshot_end: int | None) -> Breach | None:
    """If a node's log does not start at offset 0, it starts at the offset where the node's snapshot ends. A snapshot contains only
    committed entries.

    Hazard: there is a gap that no node can fill, or an uncommitted entry becomes permanent in a snapshot.
    Source: KIP-630.
    """
    if log.start_offset > view.high_watermark or (snapshot_end is not None and snapshot_end > view.high_watermark):
        return Breach(phrase("violations.uncommitted-snapshot", who=view.node_id), f"snapshot to {snapshot_end}", str(view))
    if log.start_offset > 0 and snapshot_end != log.start_offset:
        return Breach(phrase("violations.gap-after-snapshot", who=view.node_id), f"snapshot to {snapshot_end}", str(view))
    return None


@invariant("Q10", "leader-appends-only")
def leader_appends_only(before: RaftView, view: RaftView) -> Breach | None:
    """A leader never truncates its log or replaces it with a snapshot.

    Hazard: a leader drops entries that it has already sent.
    Source: the Raft paper, figure 3 (leader append-only).
    """
    if before.role is not view.role or not isinstance(view.role, Leader) or view.log_end_offset >= before.log_end_offset:
        return None
    return Breach(phrase("violations.leader-truncated-log", who=view.node_id), str(before), str(view))


@invariant("Q11", "one-durable-vote")
def one_durable_vote(candidate: RaftView, voter: Voter, memory: RaftMemory) -> Breach | None:
    """A candidate counts a vote only if the voter has made that vote durable, and has voted for no other candidate in that epoch.

    The vote must be durable on the disk that identifies the voter.

    Hazard: a voter forgets its vote after losing power or its disk, and votes again, so one epoch has two leaders.
    Source: the Raft paper, figure 2; Kafka's QuorumState.
    """
    epoch, disk = candidate.epoch, memory.disk_of(voter)
    node_id = disk[0]
    first = memory.votes.setdefault((disk, epoch), candidate.node_id)
    if first != candidate.node_id:
        text = phrase("violations.voted-twice", node_id=node_id, first=first, other=candidate.node_id, epoch=epoch)
        return Breach(text, str(memory.views.get(node_id)), str(candidate))
    durable_epoch, durable_vote = memory.durable_votes.get(disk, (0, None))
    is_durable = durable_epoch > epoch or (durable_epoch == epoch and durable_vote == candidate.node_id)
    if is_durable or (len(candidate.voters) == 1 and node_id == candidate.node_id):
        return None
    text = phrase("violations.vote-not-durable", who=candidate.node_id, node_id=node_id, epoch=epoch)
    return Breach(text, f"n{node_id}: durable vote {(durable_epoch, durable_vote)}", str(candidate))


@invariant("Q11a", "elected-by-stable-votes")
def elected_by_durable_votes(view: RaftView, memory: RaftMemory) -> Breach | None:
    """A new leader has durable votes from a majority of its voter set.

    Hazard: a second leader is elected in the same epoch, as in Q11.
    Source: the Raft paper, 5.2.
    """
    if len(view.voters) == 1:
        return None
    votes_of = {voter[0]: memory.durable_votes.get(memory.disk_of(voter), (0, None)) for voter in view.voters}
    supporters = [node_id for node_id, vote in votes_of.items() if vote[0] > view.epoch or vote == (view.epoch, view.node_id)]
    if len(supporters) >= view.majority:
        return None
    votes = ", ".join(f"n{node_id} {vote}" for node_id, vote in votes_of.items())
    return Breach(
        phrase("violations.too-few-votes", who=view.node_id, epoch=view.epoch, supporters=supporters),
        phrase("violations.durable-votes", votes=votes),
        str(view),
    )


@invariant("Q12", "commit-own-epoch")
def commit_own_epoch(before: RaftView, view: RaftView) -> Breach | None:
    """A leader advances its high watermark only if at least one entry of its own epoch is then committed.

    Hazard: an entry from an older epoch is considered committed because a majority has it, and a later leader overwrites it.
    Source: the Raft paper, 5.4.2 and figure 8.
    """
    role = view.role
    if not isinstance(role, Leader) or before.role is not role or view.high_watermark == before.high_watermark:
        return None
    if view.high_watermark > role.start_offset:
        return None
    text = phrase("violations.committed-old-epoch", who=view.node_id, end=view.high_watermark, start=role.start_offset)
    return Breach(text, str(before), str(view))


@invariant("Q13", "vote-for-the-up-to-date")
def vote_for_the_up_to_date(voter: RaftView, memory: RaftMemory) -> Breach | None:
    """A node votes only for a candidate whose log is at least as up to date as its own.

    The candidate's log must have a higher last epoch, or the same last epoch and an end offset that is at least as high.

    Hazard: a lagging node is elected and overwrites entries that were committed without it.
    Source: the Raft paper, 5.4.1.
    """
    if voter.voted_for is None or voter.voted_for == voter.node_id:
        return None
    candidate_log = memory.candidates.get((voter.epoch, voter.voted_for))
    if candidate_log is None or candidate_log >= (voter.last_epoch, voter.log_end_offset):
        return None
    text = phrase("violations.voted-for-older-log", who=voter.node_id, other=voter.voted_for)
    return Breach(text, f"n{voter.voted_for} requested votes with last epoch {candidate_log[0]}, end offset {candidate_log[1]}", str(voter))


@invariant("Q13a", "no-votes-while-a-leader-lives")
def no_votes_while_a_leader_lives(before: RaftView, view: RaftView, now_ms: int, patience_ms: int, memory: RaftMemory) -> Breach | None:
    """A follower that has recently heard from its leader votes for no candidate, unless a leader is handing over its leadership.

    The transfer is started by the leader of the preceding epoch, which may be newer than the last leader that the follower heard from.

    Hazard: a single node that cannot reach the leader repeatedly deposes it.
    Source: the thesis, 4.2.3; KIP-996.
    """
    role = before.role
    if not isinstance(role, Follower) or view.voted_for is None or (view.epoch, view.voted_for) == (before.epoch, before.voted_for):
        return None
    silent_ms = now_ms - role.contact_ms
    if role.leader_lost or silent_ms >= patience_ms or (view.epoch - 1, view.voted_for) in memory.transfers:
        return None
    text = phrase("violations.voted-despite-leader", who=view.node_id, other=view.voted_for, leader=role.leader_id, silent_ms=silent_ms)
    return Breach(text, str(before), str(view))


@invariant("Q14", "pre-vote")
def pre_vote(before: RaftView, view: RaftView, memory: RaftMemory) -> Breach | None:
    """A node starts an election only after it has won a pre-vote, or when a leader hands the leadership over to it. A pre-vote does not
    increase the epoch.

    Hazard: an isolated node keeps increasing its epoch, and deposes a healthy leader when it reconnects.
    Source: the thesis, 9.6; KIP-996.
    """
    if isinstance(view.role, Prospective) and view.role is before.role and view.epoch != before.epoch:
        return Breach(phrase("violations.pre-vote-increased-epoch", who=view.node_id), str(before), str(view))
    opened = view.epoch > before.epoch and view.voted_for == view.node_id
    if not opened or isinstance(before.role, Prospective) or len(view.voters) == 1:
        return None
    if (before.epoch, view.node_id) in memory.transfers:
        return None
    return Breach(phrase("violations.no-pre-vote", who=view.node_id, epoch=view.epoch), str(before), str(view))


@invariant("Q15", "check-quorum")
def check_quorum(view: RaftView, heard_ms: Sequence[int], now_ms: int, timeout_ms: int) -> Breach | None:
    """A leader resigns if it has not heard from a majority within the check-quorum timeout.

    `heard_ms` holds the time of the last contact with each of the other voters.

    Hazard: requests to an isolated controller wait for commits that can never happen.
    Source: the thesis, 6.2; KRaft's check quorum.
    """
    heard = [contact_ms for contact_ms in heard_ms if now_ms - contact_ms <= timeout_ms]
    if len(heard) + (1 if view.is_voter else 0) >= view.majority:
        return None
    silent = ", ".join(f"{now_ms - contact_ms} ms" for contact_ms in heard_ms)
    return Breach(
        phrase("violations.leads-without-majority", who=view.node_id), phrase("violations.last-contact", silent=silent), str(view)
    )


@invariant("Q17", "count-what-is-there")
def match_offsets_are_durable(view: RaftView, memory: RaftMemory) -> Breach | None:
    """A leader never believes that a voter has more entries than the voter has made durable, unless that voter is already in a higher
    epoch.

    Hazard: the leader counts an entry that a power failure then removes, so a committed entry is lost.
    Source: the Raft paper, figure 2.
    """
    directory_of = dict(view.voters)
    for node_id, match_offset in view.matches:
        other = memory.views.get(node_id)
        if other is None or other.epoch > view.epoch:
            continue
        durable = memory.durable_end((node_id, directory_of.get(node_id)))
        if match_offset > durable:
            text = phrase("violations.wrong-match-offset", who=view.node_id, match_offset=match_offset, node_id=node_id, durable=durable)
            return Breach(text, str(other), str(view))
    return None


@invariant("Q18", "applied-is-committed")
def applied_is_committed(view: RaftView, applied_end: int) -> Breach | None:
    """A node applies only committed metadata.

    Hazard: a broker acts on a metadata change that is never committed.
    Source: the Raft paper, 5.3.
    """
    if applied_end <= view.high_watermark:
        return None
    return Breach(
        phrase("violations.applied-metadata", who=view.node_id, applied_end=applied_end),
        phrase("violations.committed-up-to", committed=view.high_watermark),
        str(view),
    )


@invariant("Q18a", "controller-has-caught-up")
def controller_has_caught_up(view: RaftView, image_offset: int) -> Breach | None:
    """An active controller has applied all entries that were committed before its epoch.

    Hazard: the controller works from stale state, and for example allocates the same producer ids as its predecessor.
    Source: the Raft paper, 8.
    """
    if not isinstance(view.role, Leader) or image_offset >= view.role.start_offset:
        return None
    text = phrase("violations.active-too-early", who=view.node_id, image_offset=image_offset)
    return Breach(text, phrase("violations.epoch-begins", offset=view.role.start_offset), str(view))


@invariant("Q18b", "answered-is-committed")
def broker_state_is_committed(name: str, node_id: NodeId, partition_epoch: int, committed_epoch: int) -> Breach | None:
    """The state that a broker uses for a partition, such as its ISR, is always committed in the metadata log, because the controller
    responds only after a change is committed.

    Hazard: a leader relies on an ISR that is never committed.
    Source: KIP-500; Apache Kafka's QuorumController (responses only after the commit).
    """
    if partition_epoch <= committed_epoch:
        return None
    text = phrase("violations.uncommitted-partition-epoch", name=name, node_id=node_id, partition_epoch=partition_epoch)
    return Breach(text, phrase("violations.committed-partition-epoch", committed_epoch=committed_epoch), f"n{node_id}: {partition_epoch}")


@invariant("Q19", "snapshot-install")
def snapshot_install(view: RaftView, log: RaftLog, memory: RaftMemory) -> Breach | None:
    """If a log starts after a snapshot, the node knows the correct epoch of the last entry that the snapshot covers.

    Hazard: the log consistency check accepts a conflicting entry, or rejects a matching one.
    Source: KIP-630.
    """
    start_offset = log.start_offset
    committed = memory.committed[start_offset - 1] if 0 < start_offset <= len(memory.committed) else None
    if committed is None or committed.epoch == log.start_epoch:
        return None
    return Breach(
        phrase("violations.wrong-snapshot-epoch", who=view.node_id),
        str(committed),
        phrase("violations.epoch-and-node", start_epoch=log.start_epoch, view=view),
    )


@invariant("Q20", "operations-are-atomic")
def operations_are_atomic(view: RaftView, log: RaftLog) -> Breach | None:
    """The metadata records that the controller writes for one operation are committed all together or not at all.

    The high watermark is therefore always at a batch boundary.

    Hazard: only part of an operation takes effect.
    Source: KIP-868.
    """
    end_offset = view.high_watermark
    if end_offset <= log.start_offset or log.entries(end_offset - 1, end_offset)[0].ends_batch:
        return None
    return Breach(phrase("violations.partial-commit", who=view.node_id), f"high watermark {end_offset}", str(view))


def has_requested_votes(view: RaftView) -> bool:
    """Returns whether a node has requested votes in its current epoch."""
    return isinstance(view.role, Candidate) or (isinstance(view.role, Leader) and view.voted_for == view.node_id)
