"""Checks the invariants in `raft` whenever the state of a Raft node changes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.ids import NodeId
from raftkafka.broker.components import Components
from raftkafka.raft.driver import RaftDriver
from raftkafka.raft.log import RaftLog
from raftkafka.raft.messages import Entry, EntryKind
from raftkafka.raft.roles import Candidate, Leader
from raftkafka.raft.voters import VoterSet
from raftkafka.simulation.invariants import raft, voters
from raftkafka.simulation.invariants.memory import RaftMemory, RaftView, Voter

AWAKE_MS = 1_000
"""Q15 applies only after a process has been running for this long, because a leader that was paused needs time to notice."""
PAUSE_MS = 400
"""A process that has handled no event for this long is assumed to have been paused."""


class RaftChecker:
    """Checks the Raft node of one process. All checkers share `memory`. A simulation of Raft alone has no `components`."""

    def __init__(self, memory: RaftMemory, driver: RaftDriver, components: Components | None = None) -> None:
        self._memory = memory
        self._driver = driver
        self._components = components
        self._state = driver.state
        self._store = driver.store
        self._view: RaftView | None = None
        self._checked: tuple[int, int] = (0, 0)
        self._voters: VoterSet | None = None
        self._voters_view: tuple[Voter, ...] = ()
        self._image_offset = -1
        self._steps = -1
        self._awake_since_ms = self._seen_ms = 0
        self._check_quorum_ms = 0
        self._heard_ms: dict[NodeId, int] = {}
        self._was_rejoining = False

    def check(self, now_ms: int) -> None:
        """Checks the node after it has processed an event."""
        if now_ms - self._seen_ms > PAUSE_MS:
            self._awake_since_ms = now_ms
        self._seen_ms = now_ms
        if self._driver.steps == self._steps:
            return
        self._steps = self._driver.steps
        state, store = self._state, self._store
        log, role, history = state.log, state.role, state.history
        voter_set = history.current
        if voter_set is not self._voters:
            self._voters, self._voters_view = voter_set, voters_view(voter_set)
        fields = (
            state.node_id,
            state.epoch,
            state.voted_for,
            state.leader_id,
            role,
            log.start_offset,
            log.end_offset,
            log.last_epoch,
            state.high_watermark,
            store.durable_end_offset,
            store.durable_vote,
            tuple([(r.node_id, r.match_offset) for r in role.replicas.values() if r.is_voter]) if type(role) is Leader else (),
            state.directory_id,
            self._voters_view,
            history.last_change,
        )
        view = before = self._view
        # Most steps change nothing, and a plain tuple is cheaper to build.
        if view is None or fields != view or self._was_rejoining != state.is_rejoining:
            view = self._view = RaftView(*fields)
            self._changed(before, view, now_ms)
        self._was_rejoining = state.is_rejoining
        if type(role) is Leader:
            self._leads(role, view, now_ms)
        elif type(role) is Candidate:
            self._check_votes(role, view)
        if self._components is not None:
            self._check_metadata(self._components, view)

    def _check_metadata(self, components: Components, view: RaftView) -> None:
        image_offset = components.services.image.offset
        controller = components.controller
        if type(view.role) is Leader and controller is not None and controller.active:
            raft.controller_has_caught_up(view, image_offset)
        if image_offset != self._image_offset:
            self._image_offset = image_offset
            raft.applied_is_committed(view, image_offset + 1)

    def ended(self) -> None:
        """Discards the node's view after its process has exited."""
        if self._view is not None:
            self._memory.views.pop(self._view.node_id, None)

    def _changed(self, before: RaftView | None, view: RaftView, now_ms: int) -> None:
        memory, node_id = self._memory, view.node_id
        log = self._state.log
        if before is None:
            self._check_restart(view, log)
        memory.views[node_id] = view
        if not self._state.is_rejoining:  # Until it has rejoined, a node counts with what it had promised, like a lost disk.
            memory.durable_votes[view.disk] = view.durable_vote
            self._note_durable(view, log)
        raft.election_safety(view, memory)
        self._check_log(view, log)
        snapshot = self._state.snapshot
        raft.snapshot_at_log_start(view, log, snapshot.end_offset if snapshot is not None else None)
        if view.high_watermark != (before.high_watermark if before is not None else -1):
            self._committed(before, view, log)
        if view.log_start_offset != (before.log_start_offset if before is not None else -1):
            raft.snapshot_install(view, log, memory)
        if raft.has_requested_votes(view):
            # A candidate that exits before its vote is durable has sent no request, and may stand in the same epoch with a longer log.
            if before is not None and before.epoch != view.epoch:
                memory.candidates.pop((view.epoch, node_id), None)
            memory.candidates.setdefault((view.epoch, node_id), (view.last_epoch, view.log_end_offset))
        if type(view.role) is Leader and (before is None or before.role is not view.role):
            raft.leader_completeness(view, log, memory)
            raft.elected_by_durable_votes(view, memory)
            voters.leader_is_a_voter(view)
        if before is not None and type(before.role) is Leader and before.role is not view.role:
            self._note_transfer(before.role, before.epoch)
            if not view.is_voter:
                self._note_successor(before.role, before.epoch)
        if before is not None:
            voters.changes_wait_for_commit(before, view)
            is_nominal_vote = self._was_rejoining and not self._state.is_rejoining  # It is for a leader that is elected already.
            if (view.epoch, view.voted_for) != (before.epoch, before.voted_for) and not is_nominal_vote:
                raft.vote_for_the_up_to_date(view, memory)
            raft.epoch_monotonic((before.epoch, before.voted_for), view)
            raft.high_watermark_monotonic(before, view)
            raft.leader_appends_only(before, view)
            raft.pre_vote(before, view, memory)
            if not is_nominal_vote:
                raft.no_votes_while_a_leader_lives(before, view, now_ms, self._state.config.election_timeout_min_ms, memory)
        if view.matches:
            raft.match_offsets_are_durable(view, memory)

    def _check_restart(self, view: RaftView, log: RaftLog) -> None:
        memory = self._memory
        memory.directories[view.node_id] = view.directory_id
        raft.files_survive_crashes(view, is_rejoining=self._state.is_rejoining, was_damaged=view.node_id in memory.damaged)
        if self._state.is_rejoining:
            return
        durable = memory.durable.get(view.disk)
        if durable is not None and not self._was_truncated(view, log):
            raft.durable_log_survives(view, log, durable)
        known = memory.durable_votes.get(view.disk)
        if known is not None:
            raft.epoch_monotonic(known, view)

    def _was_truncated(self, view: RaftView, log: RaftLog) -> bool:
        """Whether a restarted log ends exactly where the entry of a later epoch conflicts with the one that this node had.

        A follower truncates there. If its disk fills up before it has appended the new entries, it exits in the middle of that step, and
        the checker does not see the truncation. Q7 still checks that no committed entry is lost.
        """
        offset, written = log.end_offset, self._memory.written_epochs
        own = written.get(view.disk, {})
        if offset not in own or (offset > log.start_offset and own.get(offset - 1) != log.epoch_at(offset - 1)):
            return False
        return any(other.get(offset, -1) > own[offset] and other.get(offset - 1) == own.get(offset - 1) for other in written.values())

    def _note_durable(self, view: RaftView, log: RaftLog) -> None:
        """Updates the durable end offset. An entry stays durable until it is truncated."""
        memory, disk = self._memory, view.disk
        synced_end = view.durable_end_offset
        end_offset, epoch = memory.durable.get(disk, (0, 0))
        epochs = memory.written_epochs.setdefault(disk, {})
        still_there = end_offset <= log.end_offset and (end_offset <= log.start_offset or log.epoch_at(end_offset - 1) == epoch)
        kept = end_offset if still_there else _kept_end(epochs, log, min(end_offset, log.end_offset))
        if synced_end < log.start_offset and kept <= log.start_offset:  # a snapshot has replaced a log that is still on disk
            end_offset = _committed_end(epochs, memory.committed, max(synced_end, min(end_offset, log.start_offset)))
            memory.durable[disk] = (end_offset, epochs.get(end_offset - 1, epoch))
            return
        epochs.update((offset, log.epoch_at(offset)) for offset in range(max(kept, log.start_offset) - 1, log.end_offset))
        if not still_there or synced_end > end_offset:
            end_offset = max(synced_end, kept)
            memory.durable[disk] = (end_offset, log.epoch_at(end_offset - 1) if end_offset > log.start_offset else log.start_epoch)
            if not still_there:
                raft.majority_holds_committed(view, memory)

    def _check_log(self, view: RaftView, log: RaftLog) -> None:
        """Checks the entries that have become durable since the last call."""
        end_offset = min(self._memory.durable.get(view.disk, (0, 0))[0], log.end_offset)
        checked_end, checked_epoch = self._checked
        is_unchanged = log.start_offset < checked_end <= end_offset and log.epoch_at(checked_end - 1) == checked_epoch
        start_offset = checked_end if is_unchanged else log.start_offset
        if start_offset < end_offset:
            self._checked = (end_offset, log.epoch_at(end_offset - 1))
            entries = log.entries(start_offset, end_offset)
            raft.log_matching(view, entries, log.epoch_at(start_offset - 1), self._memory)
            if view.last_change >= start_offset:
                self._check_voters(view, entries)

    def _check_voters(self, view: RaftView, entries: Sequence[Entry]) -> None:
        """Checks the voter set changes among newly durable entries."""
        history = self._state.history
        for entry in entries:
            if entry.kind is EntryKind.VOTERS:
                before, after = voters_view(history.at(entry.offset)), voters_view(history.at(entry.offset + 1))
                voters.one_voter_at_a_time(view.node_id, entry.offset, before, after)

    def _committed(self, before: RaftView | None, view: RaftView, log: RaftLog) -> None:
        memory = self._memory
        if view.high_watermark > len(memory.committed):
            memory.committed_from.setdefault(view.epoch, len(memory.committed))
        start_offset = max(log.start_offset, before.high_watermark if before is not None else 0)
        if start_offset < view.high_watermark:
            raft.committed_never_changes(view, log.entries(start_offset, view.high_watermark), memory)
        committed = memory.committed
        committed.extend([None] * (view.high_watermark - len(committed)))  # a snapshot may already have replaced them
        if type(view.role) is Leader and view.high_watermark == len(committed):
            memory.voters = view.voters
            # The leader may have committed with the former voters, and then appended a change of the voters in the same step.
            if before is not None and view.last_change >= max(before.log_end_offset, view.high_watermark) and not memory.has_majority:
                memory.voters = before.voters
        raft.operations_are_atomic(view, log)
        if before is not None:
            raft.commit_own_epoch(before, view)
        raft.majority_holds_committed(view, memory)

    def _leads(self, role: Leader, view: RaftView, now_ms: int) -> None:
        self._note_transfer(role, view.epoch)
        # The timeout adapts, and the leader applies a shorter one only at its next heartbeat.
        self._check_quorum_ms = max(self._check_quorum_ms, self._state.check_quorum_timeout_ms)
        # The leader discards a voter's last contact when that voter loses its state, but resigns only at its next heartbeat.
        for replica in role.replicas.values():
            if replica.is_voter:
                self._heard_ms[replica.node_id] = replica.contact_ms
        if now_ms - self._awake_since_ms > AWAKE_MS:
            timeout_ms = self._check_quorum_ms + AWAKE_MS
            heard_ms = [contact_ms for node_id, contact_ms in self._heard_ms.items() if node_id in self._state.voters]
            raft.check_quorum(view, heard_ms, now_ms, timeout_ms)

    def _note_transfer(self, role: Leader, epoch: int) -> None:
        if role.transfer is not None and role.transfer.timeout_now_sent:
            self._memory.transfers.add((epoch, role.transfer.target))

    def _note_successor(self, role: Leader, epoch: int) -> None:
        """Records the successor of a leader that resigns after its removal: the most up-to-date voter (thesis 4.2.2)."""
        able = [replica for replica in role.replicas.values() if replica.is_voter]
        if able:
            successor = max(able, key=lambda each: (each.match_offset, each.contact_ms, -each.node_id))
            self._memory.transfers.add((epoch, successor.node_id))

    def _check_votes(self, role: Candidate, view: RaftView) -> None:
        directory_of = dict(view.voters)
        for voter, granted in role.votes.items():
            if granted and voter != view.node_id:
                raft.one_durable_vote(view, (NodeId(voter), directory_of.get(voter)), self._memory)


def voters_view(voter_set: VoterSet) -> tuple[Voter, ...]:
    """Converts a voter set to the form that invariants use."""
    return tuple((node_id, voter_set[node_id].directory_id) for node_id in sorted(voter_set))


def _kept_end(epochs: Mapping[int, int], log: RaftLog, end_offset: int) -> int:
    """Returns how much of the durable log survived a truncation below `end_offset`. A matching epoch implies that all earlier entries
    match.
    """
    while end_offset > log.start_offset and epochs.get(end_offset - 1) != log.epoch_at(end_offset - 1):
        end_offset -= 1
    return end_offset


def _committed_end(epochs: Mapping[int, int], committed: Sequence[Entry | None], end_offset: int) -> int:
    """Returns the offset up to which a log that a snapshot has replaced matched the committed entries."""
    while end_offset > 0 and (entry := committed[end_offset - 1]) is not None and epochs.get(end_offset - 1, entry.epoch) != entry.epoch:
        end_offset -= 1
    return end_offset
