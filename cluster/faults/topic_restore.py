"""Gives topics the replicas and configs that they had before a fault. A fault that ends and `cluster heal` both use this."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection
from typing import TYPE_CHECKING, Protocol, TypeVar

from raftkafka.base.ids import TopicPartition
from raftkafka.cluster.faults.active_fault import POLL_S, STEP_TIMEOUT_S
from raftkafka.cluster.faults.journal import OriginalConfig, OriginalReplicas, Undo
from raftkafka.cluster.layout import ClusterError

if TYPE_CHECKING:
    from raftkafka.client.cluster import ClusterClient
    from raftkafka.cluster.view import ClusterView, PartitionView

T = TypeVar("T")


class Admin(Protocol):
    """Access to a running cluster. Both methods raise `ClusterError` if it does not respond."""

    def view(self) -> ClusterView: ...

    def admin(self, work: Callable[[ClusterClient], Awaitable[T]]) -> T: ...


def restore_topics(cluster: Admin, undo: Undo) -> None:
    """Restores the configs, and starts the reassignments that restore the replicas. It skips the topics that have been deleted.

    It retries, because there may be no controller for a while, and raises `ClusterError` if that takes too long or ACLs hide a topic.
    """
    from raftkafka.cluster.security.visibility import VISIBILITY_ADVICE

    deadline = time.monotonic() + STEP_TIMEOUT_S
    while undo.changes_topics:
        try:
            is_complete = _restore_once(cluster, undo)
        except ClusterError:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_S)
        else:
            if not is_complete:
                raise ClusterError(f"ACLs hide a changed topic from the cluster commands. {VISIBILITY_ADVICE}")
            return


def await_reassignments(cluster: Admin, undo: Undo, *, halted: frozenset[int], timeout_s: float) -> list[TopicPartition]:
    """Waits for the reassignments that `restore_topics` has started, and returns the partitions whose reassignment is still pending.

    It does not wait if one of them needs a node that is `halted`.
    """
    from raftkafka.tools.reassign_partitions.cluster_state import partition_reassignments

    deadline = time.monotonic() + timeout_s
    restored = {(original.topic_id, original.partition) for original in undo.replicas}
    while restored:
        ongoing = cluster.admin(partition_reassignments)
        pending = [each for each in cluster.view().partitions if each.id in ongoing and (each.topic_id.hex(), each.partition) in restored]
        is_blocked = any(halted.issuperset(each.awaited) or halted.intersection(ongoing[each.id].adding) for each in pending)
        if not pending or is_blocked or time.monotonic() > deadline:
            return [each.id for each in pending]
        time.sleep(POLL_S)
    return []


def _restore_once(cluster: Admin, undo: Undo) -> bool:
    """Restores the visible topics. Returns false if ACLs hide another one, which must not be taken for deleted."""
    from raftkafka.cluster import leadership
    from raftkafka.cluster.security.visibility import hides_any

    view = cluster.view()
    if view.quorum.leader_id < 0:  # Such a view may be stale, and lack a topic that exists.
        raise ClusterError("there is no active controller.")
    partitions = {(each.topic_id.hex(), each.partition): each for each in view.partitions}
    for config in undo.configs:
        if (config.topic_id, 0) in partitions:
            _restore_config(cluster, config)
    replicas = {
        original.id: _on_existing_brokers(original, now, brokers=view.fenced)
        for original in undo.replicas
        if (now := partitions.get((original.topic_id, original.partition))) is not None
    }
    if replicas:
        cluster.admin(lambda client: leadership.assign_and_elect(client, replicas))
    changed = {each.topic for each in undo.configs} | {each.topic for each in undo.replicas}
    return not (view.may_hide_topics and cluster.admin(lambda client: hides_any(client.send, changed)))


def _restore_config(cluster: Admin, config: OriginalConfig) -> None:
    """Restores a config, unless the user has given it a third value in the meantime."""
    from raftkafka.cluster import leadership

    current = cluster.admin(lambda client: leadership.own_topic_config(client, config.topic, config.key))
    # The original value is set again too, because the broker that reported it may not have seen the fault's change yet.
    if current in (config.injected, config.value):
        cluster.admin(lambda client: leadership.set_topic_config(client, config.topic, config.key, config.value))


def _on_existing_brokers(original: OriginalReplicas, now: PartitionView, *, brokers: Collection[int]) -> list[int]:
    """Returns the original replicas, with other brokers in place of those that have been removed from the cluster."""
    candidates = dict.fromkeys([*original.replicas, *now.replicas, *sorted(brokers)])
    return [node_id for node_id in candidates if node_id in brokers][: len(original.replicas)]
