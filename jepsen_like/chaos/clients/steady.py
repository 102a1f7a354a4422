"""The checker options and the record counts of a steady load: pipelined producers and transactions, read by all three kinds of group.

The clients use librdkafka's default timeouts, as applications do. `load` starts them.
"""

from __future__ import annotations

from collections.abc import Mapping

from jepsen_like.chaos.clients.worker import WorkloadSettings
from jepsen_like.chaos.clients.workload import FINAL_GROUP
from jepsen_like.checker.group_reads import group_reads
from jepsen_like.checker.operations import index_history
from jepsen_like.checker.version_orders import version_orders
from jepsen_like.history import History

DEFAULT_RECORD_LOCK_MS = 30_000


def history_options(settings: WorkloadSettings) -> Mapping[str, object]:
    """Returns what the checker needs to know about this load."""
    return {"subscribe": True, "shared": settings.keys, "held_ms": DEFAULT_RECORD_LOCK_MS}


def record_counts(history: History) -> list[str]:
    """Returns sentences for the report: how many records were written, lost and duplicated, and what each group has read."""
    indexed = index_history(history)
    groups = group_reads(indexed)
    final = groups.pop(FINAL_GROUP, None)
    if final is None:
        return ["The log was not read back, so lost and duplicated records were not counted."]
    transactions = [each for each in indexed.completions if each.f == "txn" and each.ok and each.sends]
    duplicated = sum(len(order.repeated) for order in version_orders(indexed).values())
    return [
        f"Records: {sum(map(len, indexed.committed.values()))} committed"
        f" ({sum(len(each.sends) for each in transactions)} in {len(transactions)} transactions),"
        f" {len(final.missed(indexed))} lost, {duplicated} duplicated.",
        *(
            f"Group {name}: {len(group.counts)} records read, {len(group.missed(indexed))} missed, {group.redelivered} redelivered."
            for name, group in sorted(groups.items())
        ),
    ]
