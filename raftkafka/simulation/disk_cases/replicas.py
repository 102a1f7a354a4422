"""Follows what the replicas have on their disks and how they were stopped, to tell which losses a cluster cannot avoid.

A power failure has three consequences that are the same in Apache Kafka, and that the check therefore accepts:
- A replica truncates the data that was not fsynced at the first offset that it cannot read.
- If the last leader has lost such data and no other replica is eligible, it is elected without a comparison of the logs.
- A replica cannot notice that a transaction index of its fsynced data has lost an entry, or has a corrupt one.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from itertools import pairwise

from raftkafka.simulation.disk_cases.cases import TOPIC, TOPICS, TRANSACTION_STATE, Case, Shutdown
from raftkafka.simulation.disk_cases.ledger import Logs, readable_ids
from raftkafka.simulation.disk_cases.runtime import Runtime
from raftkafka.simulation.disk_cases.stored_logs import Abort, Batch, BatchId, StoredLog, read_log, recovery_point, stored_high_watermark


class Replicas:
    """The replicas of both topics of a case."""

    def __init__(self, case: Case, runtime: Runtime, topic_ids: Mapping[str, bytes]) -> None:
        self.after_damage: Mapping[str, Logs] = {topic: dict.fromkeys(case.node_ids, StoredLog()) for topic in TOPICS}
        """The logs after the last change to the disks, by topic."""
        self.uncommitted: set[BatchId] = set()
        """The batches that only an isolated leader has appended. `read` omits them, so a diverged replica counts as a stale one."""
        self.buried_tail_offset: int | None = None
        """The offset of the first of them, if the damage has mixed some with later batches. A follower compares only its log's end."""
        self._case = case
        self._topic_ids = topic_ids
        self._runtime = runtime
        self._stop_order: dict[int, int] = {}
        """The number of the step at which each stopped node was stopped."""
        self._stop_count = 0
        self._stale: set[int] = set()
        self._damaged: set[int] = set()
        self._with_apparent_hole: set[int] = set()
        """The nodes that may report a hole although their files have every batch from their start on."""
        self._ineligible: set[int] = set()
        """The nodes whose process has exited with min.insync.replicas=1. Each may have left the ISR to a node without power."""
        self._recovery_points: dict[int, dict[str, int]] = {}
        """The end of the fsynced data by topic, for each node that is down after a power failure."""
        self._ever_stored: dict[str, set[BatchId]] = {topic: set() for topic in TOPICS}
        self._deleted: set[BatchId] = set()
        """The batches that every replica knows to be deleted. Damage to them does not count."""
        self._has_given_up_records = False
        self._coordinator_used_partial_state = False
        """Whether the transaction coordinator has written while it lacked records. Its new records then override those that come back."""
        self._originals: dict[str, dict[BatchId, Batch]] = {topic: {} for topic in TOPICS}
        """Each batch as it was first read, by topic. Its checksum does not show that its leader epoch is corrupt."""
        self._power_loss_offsets: dict[str, int] = {}
        self._first_power_loss_offsets: dict[str, int] = {}
        self._unnoticed_aborts: dict[int, set[Abort]] = {node_id: set() for node_id in case.node_ids}
        self._doubtful_aborts: set[Abort] = set()
        """The aborts that a replica may not find, because one of its index entries was damaged after a power failure."""

    def read(self, topic: str) -> Logs:
        """Returns what is readable on each replica, without what it must truncate after a power failure."""
        return {node_id: self._read(node_id, topic) for node_id in self._case.node_ids}

    def read_as_stored(self) -> Logs:
        """Returns the topic's logs with every batch whose records are intact, even if its leader epoch is corrupt."""
        return {node_id: read_log(self._runtime.files(node_id), TOPIC, self._topic_ids[TOPIC]) for node_id in self._case.node_ids}

    def without_new_batches(self, log: StoredLog) -> StoredLog:
        """Returns a replica of the topic without what was written since the last damage, such as the marker of a transaction's timeout."""
        return log.without(log.ids - self._ever_stored[TOPIC] - self._deleted)

    def note_write(self) -> None:
        self._stale.update(self._stop_order)

    def note_deletion(self, end_offset: int) -> None:
        """Takes note that every replica has deleted the topic's records below an offset."""
        self._deleted.update(each for each in self._ever_stored[TOPIC] | readable_ids(self.read(TOPIC)) if each[0] < end_offset)
        self._ever_stored[TOPIC] -= self._deleted

    def note_restoration(self) -> None:
        """Takes note that an operator has restored a stray log or old segments. The deleted batches in them are served again."""
        self._ever_stored[TOPIC] |= self._deleted
        self._deleted.clear()

    def note_stop(self, node_ids: Collection[int], shutdown: Shutdown) -> None:
        if shutdown is not Shutdown.POWER_FAILURE and self._case.min_isr == 1:
            self._ineligible.update(node_ids)
        self._stop_count += 1
        self._stop_order |= {node_id: self._stop_count for node_id in node_ids if node_id not in self._stop_order}

    def note_start(self, node_ids: Collection[int]) -> None:
        for node_id in node_ids:
            self._stop_order.pop(node_id, None)
            self._recovery_points.pop(node_id, None)
            self._stale.discard(node_id)
            self._ineligible.discard(node_id)

    def note_power_failure(self, node_ids: Collection[int]) -> None:
        for node_id in set(node_ids).intersection(self._case.replicas):
            self._recovery_points[node_id] = {topic: recovery_point(self._runtime.files(node_id), topic) for topic in TOPICS}

    def note_damage(self, node_id: int) -> None:
        self._damaged.add(node_id)
        points = self._recovery_points.get(node_id, {})
        for topic in points:
            points[topic] = min(points[topic], recovery_point(self._runtime.files(node_id), topic))

    def note_index_damage(self, node_id: int) -> None:
        """Takes note of damage to a transaction index. A corrupt last stable offset in one entry also hides the later entries."""
        if node_id in self._recovery_points:
            self._doubtful_aborts.update(*(log.aborted for log in self.read(TOPIC).values()))

    def note_change(self, *, before: Mapping[str, Logs], after: Mapping[str, Logs]) -> None:
        """Takes note of a change to the disks, given the logs by topic."""
        for node_id, aborts in self._unnoticed_aborts.items():
            fsynced_end_offset = self._recovery_points.get(node_id, {}).get(TOPIC, 0) if node_id in self._damaged else 0
            aborts.update(each for each in before[TOPIC][node_id].aborted if each.marker_offset < fsynced_end_offset)
            aborts.difference_update(after[TOPIC][node_id].aborted)
        for node_id in self._case.node_ids if self.uncommitted else ():
            ids = read_log(self._runtime.files(node_id), TOPIC, self._topic_ids[TOPIC]).ids
            writes_past_them = node_id in self._damaged and self._runtime.is_running(node_id)
            tail_offset, _ = min(self.uncommitted)
            has_later_history = any(base_offset >= tail_offset for base_offset, _ in ids - self.uncommitted)
            if ids & self.uncommitted and (has_later_history or writes_past_them):
                self.buried_tail_offset = tail_offset
        for node_id, log in after[TOPIC].items():
            if self._leaves_apparent_hole(node_id, before=before[TOPIC][node_id], after=log):
                self._with_apparent_hole.add(node_id)
            if log.start_offset < before[TOPIC][node_id].start_offset:
                self.note_restoration()
        has_new_state = bool(readable_ids(before[TRANSACTION_STATE]) - self._ever_stored[TRANSACTION_STATE])
        self._coordinator_used_partial_state |= has_new_state and self.may_have_lost_records(TRANSACTION_STATE)
        self.after_damage = after
        for topic in TOPICS:
            self._ever_stored[topic] |= readable_ids(before[topic]) - self._deleted
            if unprotected := list(filter(self._may_lead_without_comparison, self._recovery_points)):
                self._power_loss_offsets[topic] = min(self._truncation_offset(node_id, topic) for node_id in unprotected)
                self._first_power_loss_offsets.setdefault(topic, self._power_loss_offsets[topic])
            elif self._recovery_points:
                self._power_loss_offsets.pop(topic, None)

    def note_unnoticed_loss(self) -> None:
        """Takes note that the cluster has continued without some records, so that they stay lost if their files come back."""
        self._has_given_up_records = True
        self._coordinator_used_partial_state |= self.may_have_lost_records(TRANSACTION_STATE)

    def note_undo(self) -> None:
        """Takes note that the files are again as a power failure had left them, if there was one."""
        for topic, offset in self._first_power_loss_offsets.items():
            self._power_loss_offsets[topic] = min(offset, self._power_loss_offsets.get(topic, offset))

    def power_loss_offset(self, topic: str = TOPIC) -> int | None:
        """Returns the offset from which a power failure may have lost records although another replica has them, if there is one."""
        return self._power_loss_offsets.get(topic)

    def unnoticed_aborts(self) -> set[int]:
        """Returns the offsets of the abort markers whose index entries a replica has lost after a power failure, or may not find."""
        return {abort.marker_offset for aborts in (*self._unnoticed_aborts.values(), self._doubtful_aborts) for abort in aborts}

    def intact(self, topic: str) -> list[int]:
        """Returns the nodes that the damage has left with the end of a topic's log, and with every batch from their own start on."""
        stored = self._ever_stored[topic]

        def is_intact(node_id: int, log: StoredLog) -> bool:
            lacking = [base_offset for base_offset, _ in stored - log.ids if base_offset >= log.start_offset]
            if topic == TOPIC and node_id in self._with_apparent_hole:
                return False
            return max(stored, default=None) in log.ids and (node_id not in self._damaged or not lacking)

        return [node_id for node_id, log in self.after_damage[topic].items() if is_intact(node_id, log)]

    def proves_its_history(self, node_id: int, topic: str) -> bool:
        """Returns whether a replica's stored high watermark shows that the uncommitted batches of another one were never committed."""
        if topic != TOPIC or not self.uncommitted:
            return True
        first_offset, _ = min(self.uncommitted)
        return stored_high_watermark(self._runtime.files(node_id), topic) > first_offset

    def lacking_bytes(self, node_id: int) -> int:
        """Returns the size of the batches that a replica may have to fetch. A running leader can still send those of a removed file."""
        present = self._read(node_id, TOPIC).ids
        return sum(batch.size_bytes for batch in self._originals[TOPIC].values() if batch.id not in present)

    def keep_only(self, node_ids: Collection[int]) -> None:
        """Takes the replicas on all other nodes for lost."""
        self.after_damage = {
            topic: {node_id: log if node_id in node_ids else StoredLog() for node_id, log in logs.items()}
            for topic, logs in self.after_damage.items()
        }

    def note_recovery(self) -> None:
        """Forgets the batches that the cluster has given up, because new ones reuse their offsets. The remaining ones are committed."""
        self._has_given_up_records = self.may_have_lost_records(TOPIC)
        self.uncommitted.clear()
        logs = self.read(TOPIC)
        # A replica may have a corrupt batch that no read has found, and that the cleaners of the others have removed.
        with_corruption = {node_id for node_id, log in logs.items() if log.has_unreadable_bytes and not log.accepted_loss}
        self._with_apparent_hole = with_corruption if self._case.is_compacted else set()
        self._ever_stored[TOPIC] = readable_ids(logs) - self._deleted

    def may_have_lost_records(self, topic: str) -> bool:
        """Returns whether a batch is missing from every replica, or a power failure may have lost one."""
        stored = self._ever_stored[topic]
        logs = self.after_damage[topic]
        missing_everywhere = stored - readable_ids(logs)
        if missing_everywhere:
            return True
        if topic == TOPIC and self._has_given_up_records:
            return True
        if topic == TRANSACTION_STATE and self._coordinator_used_partial_state:
            return True
        # A replica whose log starts later is not damaged, so it may lead. Its coordinator then lacks the oldest records.
        if topic == TRANSACTION_STATE and any(log.start_offset for log in logs.values()):
            return True
        loss_offset = self.power_loss_offset(topic)
        return loss_offset is not None and any(base_offset >= loss_offset for base_offset, _ in stored)

    def _leaves_apparent_hole(self, node_id: int, *, before: StoredLog, after: StoredLog) -> bool:
        """Returns whether a broker may report a hole after a change, even if no record is missing from its files in the end.

        It cannot know that a lost batch was empty, that a loss was once accepted, that a gap is from a compaction, or that the batches
        after a gap were never committed. And a running broker keeps a removed file open.
        """
        remaining_offsets = {each.base_offset for each in after.batches}
        lost = [each for each in before.batches if each.base_offset >= after.start_offset and each.base_offset not in remaining_offsets]
        has_lost_consent = bool(before.accepted_loss) and after.accepted_loss != before.accepted_loss
        has_unexplained_gaps = before.may_have_gaps and not after.may_have_gaps and bool(after.batches)
        stored = self._read_intact_batches(node_id, TOPIC).batches
        has_detached_tail = any(each.id in self.uncommitted and last.end_offset < each.base_offset for last, each in pairwise(stored))
        has_lost_unseen_batch = any(each.is_empty or self._runtime.is_running(node_id) for each in lost)
        return has_lost_consent or has_unexplained_gaps or has_detached_tail or has_lost_unseen_batch

    def _read(self, node_id: int, topic: str) -> StoredLog:
        log = self._read_intact_batches(node_id, topic).without(self.uncommitted)
        if node_id not in self._recovery_points:
            return log
        may_belong_to_earlier_topic = not log.has_topic_id and self._recovery_points[node_id][topic] == 0
        return log.before(0 if may_belong_to_earlier_topic else self._truncation_offset(node_id, topic))

    def _read_intact_batches(self, node_id: int, topic: str) -> StoredLog:
        log = read_log(self._runtime.files(node_id), topic, self._topic_ids[topic])
        originals = self._originals[topic]
        return log.without({each.id for each in log.batches if originals.setdefault(each.id, each).leader_epoch != each.leader_epoch})

    def _truncation_offset(self, node_id: int, topic: str) -> int:
        return self._read_intact_batches(node_id, topic).first_gap(self._recovery_points[node_id][topic])

    def _may_lead_without_comparison(self, node_id: int) -> bool:
        """Returns whether a replica without power was in sync, and no intact replica has stayed in sync for as long."""

        def stays_eligible(other: int) -> bool:
            outlasts = other not in self._stop_order or self._stop_order[other] >= self._stop_order[node_id]
            return outlasts and other not in (*self._damaged, *self._recovery_points, *self._ineligible)

        return node_id not in self._stale and not any(map(stays_eligible, self._case.replicas))
