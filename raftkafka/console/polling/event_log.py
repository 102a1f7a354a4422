"""The event log of the Cluster view, with entries such as "14 leaders moved within 0.1 s". It is derived by comparing cluster snapshots.

Invariants
- An entry is a key and its values. The page turns it into a sentence in the user's language.
- An unknown state is no event. In particular, a recovery is logged only if current metadata confirms it.
- Related changes are merged into one entry. For example, leaders that move in quick succession are counted, not listed.
- A leader move is timed from a fault only if that fault hit the former leader and removed it from the ISR.
- A replica that a reassignment adds or removes has not failed, so its ISR change is no event.
- Counts leave out internal topics, which the page hides.
- A duration is only as precise as the interval between snapshots, which is about 0.1 s during a fault.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

import attrs

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.state.nodes import NodeHealth, NodeSnapshot
from raftkafka.cluster.state.partitions import is_internal
from raftkafka.cluster.state.snapshot import Snapshot

KEPT = 300
MERGE_WINDOW_MS = 1_500
"""A change is merged into the previous entry of its kind only if that entry was updated at most this long ago."""
_CAUSE_MS = 10_000
_GAP_AFTER_FAULT_S, _GAP_OTHERWISE_S = 0.1, 1.0
"""The shortest acknowledgement gap that is logged: soon after a fault or a node state change, and at any other time."""

Publish = Callable[[Sequence[Mapping[str, Any]]], None]


@attrs.define(kw_only=True)
class Entry:
    """One entry of the event log. Its `values` are updated while further changes are merged into it."""

    number: int
    at_ms: int
    key: str
    values: dict[str, Any]
    changed_ms: int

    def as_json(self) -> dict[str, Any]:
        return {"id": self.number, "at": self.at_ms, "key": self.key, **self.values}


class EventLog:
    """Compares each snapshot with the previous one, and publishes the most recent entries whenever they change."""

    def __init__(self, on_change: Publish) -> None:
        self._on_change = on_change
        self._entries: list[Entry] = []
        self._latest: dict[str, Entry] = {}
        self._count = 0
        self._before: Snapshot | None = None
        self._conditions: dict[int, str | None] = {}
        """The last known condition of each node, or None if there is none yet."""
        self._epoch = -1
        """The epoch of the last known active controller."""
        self._added_replicas: set[tuple[TopicPartition, int]] = set()
        """The replicas that a reassignment has added, and that have not joined the ISR yet."""
        self._cause_ms = 0
        self._failed_ms: dict[int, int] = {}
        """The time at which a fault last hit each node."""
        self._moves_cause_ms: int | None = None
        """The time of the fault that caused the latest leader moves, if any did."""
        self._unhealthy_since_ms: int | None = None

    @contextmanager
    def user_action(self, what: str, **values: Any) -> Iterator[None]:
        """Logs a user action when the block succeeds, with the time at which the block began. A failed action is not logged."""
        at_ms = time.time_ns() // 1_000_000
        cause_before_ms, self._cause_ms = self._cause_ms, at_ms
        failed_before_ms = dict(self._failed_ms)
        if what.startswith("cut"):  # the snapshots show when any other fault takes effect
            self._failed_ms |= {each: at_ms for key in ("from", "to") for each in values.get(key) or () if isinstance(each, int)}
        try:
            yield
        except BaseException:
            self._failed_ms = failed_before_ms
            if self._cause_ms == at_ms:
                self._cause_ms = cause_before_ms
            raise
        self._append(at_ms, f"did.{what}", {key: value for key, value in values.items() if value})
        self._entries.sort(key=lambda entry: entry.at_ms)
        self._publish()

    def reset(self) -> None:
        """Forgets the last snapshot. Call this after polling was paused, so that the changes during the pause are not logged as new."""
        self._before = None
        self._added_replicas.clear()
        self._unhealthy_since_ms = None

    def observe(self, snapshot: Snapshot) -> None:
        """Logs the changes since the previous snapshot. The log starts with the first snapshot that has current metadata."""
        if self._before is None and not snapshot.is_current:
            return
        before, self._before = self._before, snapshot
        if before is None:
            self._conditions = {node.node_id: _condition(node) for node in snapshot.nodes}
            self._epoch = snapshot.quorum.leader_epoch
            return
        previous = self._count, [dict(each.values) for each in self._latest.values()]
        self._nodes(before, snapshot)
        self._quorum(before, snapshot)
        self._partitions(before, snapshot)
        self._track_recovery(snapshot)
        if previous != (self._count, [dict(each.values) for each in self._latest.values()]):
            self._publish()

    def load(self, topic: str, gaps: Sequence[float]) -> None:
        """Logs a long acknowledgement gap of the demo producer. `gaps` has the longest gap of each partition since the previous call."""
        longest = max(gaps, default=0.0)
        at_ms = time.time_ns() // 1_000_000
        if longest < (_GAP_AFTER_FAULT_S if at_ms - self._cause_ms < _CAUSE_MS else _GAP_OTHERWISE_S):
            return
        found = self._mergeable_entry("gap", at_ms)
        if found is None or longest > found.values["seconds"]:
            self._merge_or_append(at_ms, "gap", {"partition": f"{topic}-{gaps.index(longest)}", "seconds": round(longest, 2)})
            self._publish()

    # --- comparing snapshots

    def _nodes(self, before: Snapshot, after: Snapshot) -> None:
        known, self._conditions = self._conditions, {}
        for node in after.nodes:
            old = known.get(node.node_id)
            new = self._conditions[node.node_id] = _condition(node) or old
            if node.node_id not in known:
                self._append(after.at_ms, "node.added", {"node": node.node_id})
            elif new != old:
                self._cause_ms = before.at_ms
                # The network fault that isolates or fences a node has usually been timed already.
                is_timed = new in ("isolated", "fenced") and self._recent_fault_ms(node.node_id, after) is not None
                if new == "up":
                    self._failed_ms.pop(node.node_id, None)
                elif old == "up" and not is_timed:
                    self._failed_ms[node.node_id] = before.at_ms
                self._append(after.at_ms, f"node.{new}", {"node": node.node_id})
        for node_id in known.keys() - self._conditions.keys():
            self._append(after.at_ms, "node.removed", {"node": node_id})

    def _quorum(self, before: Snapshot, after: Snapshot) -> None:
        old, new = before.quorum, after.quorum
        if new.leader_id >= 0 and (new.leader_id, new.leader_epoch) != (old.leader_id, old.leader_epoch):
            key = "quorum.back" if new.leader_epoch == self._epoch else "quorum.leader"  # Every election has a new epoch.
            self._epoch = new.leader_epoch
            self._append(after.at_ms, key, {"node": new.leader_id, "epoch": new.leader_epoch})
        elif new.leader_id < 0 <= old.leader_id:
            self._append(after.at_ms, "quorum.none", {})

    def _partitions(self, before: Snapshot, after: Snapshot) -> None:
        if after.replication.metadata is before.replication.metadata:
            return
        known = {(each.topic, each.partition): each for each in before.replication.metadata}
        offline, left, joined = 0, set(), set()
        moves: Counter[int | None] = Counter()
        added_before, self._added_replicas = self._added_replicas, set()
        for each in after.replication.metadata:
            old = known.get((each.topic, each.partition))
            if old is None:
                continue
            added = {node_id for node_id in each.replicas if node_id not in old.replicas or (each.id, node_id) in added_before}
            self._added_replicas.update((each.id, node_id) for node_id in added.difference(each.isr))
            left |= set(old.isr).intersection(each.replicas) - set(each.isr)
            joined |= set(each.isr) - set(old.isr) - added
            if is_internal(each.topic):
                continue
            offline += each.leader_id < 0 <= old.leader_id
            if each.leader_id != old.leader_id and each.leader_id >= 0:
                moves[None if old.leader_id in each.isr else self._recent_fault_ms(old.leader_id, after)] += 1
        for cause_ms, count in moves.items():
            self._leaders_moved(count, cause_ms=cause_ms, before=before, after=after)
        if offline:
            self._merge_or_append(after.at_ms, "partitions.offline", {"count": offline}, adding="count")
        for key, nodes in (("isr.left", left), ("isr.joined", joined)):
            if nodes:
                mergeable = self._mergeable_entry(key, after.at_ms)
                all_nodes = nodes | set(mergeable.values["nodes"] if mergeable is not None else ())
                self._merge_or_append(after.at_ms, key, {"nodes": sorted(all_nodes)})

    def _recent_fault_ms(self, node_id: int, snapshot: Snapshot) -> int | None:
        failed_ms = self._failed_ms.get(node_id)
        return failed_ms if failed_ms is not None and snapshot.at_ms - failed_ms < _CAUSE_MS else None

    def _leaders_moved(self, count: int, *, cause_ms: int | None, before: Snapshot, after: Snapshot) -> None:
        """Logs leader moves. They are merged only with moves that have the same cause."""
        mergeable = self._mergeable_entry("leaders.moved", after.at_ms) if cause_ms == self._moves_cause_ms else None
        self._moves_cause_ms = cause_ms
        since_ms = before.at_ms if cause_ms is None else cause_ms
        if mergeable is not None:
            count, since_ms = count + mergeable.values["count"], mergeable.values["since"]
        values = {"count": count, "since": since_ms, "seconds": round((after.at_ms - since_ms) / 1000, 2)}
        (self._append if mergeable is None else self._merge_or_append)(after.at_ms, "leaders.moved", values)

    def _track_recovery(self, snapshot: Snapshot) -> None:
        """Logs the recovery time, from the first under-replicated partition until all partitions are fully replicated again."""
        if not snapshot.partitions:
            return
        replication = snapshot.replication
        has_failed = any(counts.under_replicated for counts in (replication.counts, replication.internal_counts))
        if has_failed and self._unhealthy_since_ms is None:
            self._unhealthy_since_ms = snapshot.at_ms
        elif replication.is_fully_replicated and self._unhealthy_since_ms is not None:
            self._append(snapshot.at_ms, "whole", {"seconds": round((snapshot.at_ms - self._unhealthy_since_ms) / 1000, 1)})
            self._unhealthy_since_ms = None

    # --- writing entries

    def _append(self, at_ms: int, key: str, values: dict[str, Any]) -> None:
        self._count += 1
        entry = Entry(number=self._count, at_ms=at_ms, key=key, values=values, changed_ms=at_ms)
        self._entries.append(entry)
        del self._entries[:-KEPT]
        self._latest[key] = entry

    def _mergeable_entry(self, key: str, at_ms: int) -> Entry | None:
        """Returns the last entry of this kind if it is recent enough to merge into."""
        last = self._latest.get(key)
        return last if last is not None and at_ms - last.changed_ms <= MERGE_WINDOW_MS else None

    def _merge_or_append(self, at_ms: int, key: str, values: dict[str, Any], *, adding: str = "") -> None:
        mergeable = self._mergeable_entry(key, at_ms)
        if mergeable is None:
            self._append(at_ms, key, values)
            return
        if adding:
            values = {**values, adding: values[adding] + mergeable.values[adding]}
        mergeable.values = values
        mergeable.changed_ms = at_ms

    def _publish(self) -> None:
        self._on_change([entry.as_json() for entry in self._entries])


def _condition(node: NodeSnapshot) -> str | None:
    """Returns up, fenced, isolated, paused or down, or None if the node's state is not known or is about to change."""
    if node.health in (NodeHealth.UP, NodeHealth.FENCED, NodeHealth.ISOLATED, NodeHealth.PAUSED, NodeHealth.DOWN):
        return node.health.value
    if node.health is NodeHealth.SILENT and node.report.process is None:
        return "down"  # The console cannot see the processes of an external cluster.
    return "fenced" if node.fenced and node.health is not NodeHealth.STARTING else None
