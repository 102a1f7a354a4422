"""two-leaders: two nodes acknowledged writes to one partition in the same leader epoch.

Replicas find where their logs diverge by comparing leader epochs. With two leaders in one epoch they can diverge without noticing.

Source: KIP-101; election safety in the Raft paper, figure 3.
"""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.checker.operations import Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly


def acknowledging_nodes(indexed: HistoryIndex) -> dict[tuple[str, int], dict[int, Completion]]:
    """Returns the first write that each node acknowledged, by key and leader epoch, and then by node id."""
    found: dict[tuple[str, int], dict[int, Completion]] = {}
    for each in indexed.completions:
        for key, node_id, epoch in each.leaders:
            found.setdefault((key, epoch), {}).setdefault(node_id, each)
    return found


def two_leaders(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Yields an anomaly for each key and leader epoch in which several nodes acknowledged a write."""
    for (key, epoch), writes in acknowledging_nodes(indexed).items():
        if len(writes) > 1:
            text = f"nodes {' and '.join(map(str, writes))} acknowledged writes to {key} in leader epoch {epoch}"
            yield Anomaly(kind="two-leaders", key=key, text=text, operations=tuple(each.index for each in writes.values()))
