"""A table of each broker's share of the cluster before and after scaling."""

from __future__ import annotations

from raftkafka.base.tables import table
from raftkafka.cluster.elastic.progress import bytes_text
from raftkafka.cluster.view import ClusterView


def shares_table(before: ClusterView, after: ClusterView) -> str:
    """Returns a row of replicas, leaderships and bytes for each broker in either view. An arrow marks a change."""
    rows = [["NODE", "REPLICAS", "LEADERS", "SIZE", "VOTER"]]
    for node_id in sorted({*before.fenced, *after.fenced}):
        was, now = _share(before, node_id), _share(after, node_id)
        rows.append([str(node_id), *(old if old == new else f"{old} -> {new}" for old, new in zip(was, now, strict=True))])
    return table(rows)


def _share(view: ClusterView, node_id: int) -> tuple[str, ...]:
    if node_id not in view.fenced:
        return ("-", "-", "-", "-")
    held = view.on(node_id)
    led = [partition for partition in held if partition.leader_id == node_id]
    votes = "yes" if node_id in view.quorum.voters else "no"
    return str(len(held)), str(len(led)), bytes_text(sum(partition.size for partition in held)), votes
