"""Finds in a node's log the replicas that its current process has recreated, repaired or found incomplete.

The metadata does not record that, and such a replica is usually in sync again before anyone asks for the status.
"""

from __future__ import annotations

import re

from raftkafka.base import log_files
from raftkafka.cluster.hints import listed, short_path
from raftkafka.cluster.layout import NodeLayout

_TAIL_BYTES = 10 * 1024 * 1024
"""The size at which a node rotates its log. Older events are not reported."""
_FIRST_EVENT = b"] started epoch="
"""Each process logs this once, before it opens its partition logs."""
_EVENTS = {
    "incomplete or recreated": re.compile(rb"\] log-incomplete topic=(\S+) partition=(\d+)"),
    "repaired from another replica": re.compile(rb"\] log-truncated partition=(\S+)-(\d+) .* reason=damaged\b(?!-)"),
    "partly set aside as a stray log": re.compile(rb"\] records-set-aside directory=.*/(\S+)-(\d+)'? new_name="),
    "set aside as a stray log": re.compile(rb"\] log-marked-stray directory=.*/(\S+)-(\d+)'? new_name="),
}


def damaged_replicas_report(node: NodeLayout) -> str:
    """Returns one line with the replicas that a running node has found damaged since it started, or an empty string."""
    try:
        tail = log_files.read_tail(node.log_path, _TAIL_BYTES)
    except OSError:
        return ""
    current_run = tail.rpartition(_FIRST_EVENT)[2]
    findings = []
    for finding, pattern in _EVENTS.items():
        found = {(topic.decode(errors="replace"), int(index)) for topic, index in pattern.findall(current_run)}
        partitions = sorted(found, key=lambda partition: (partition[0].startswith("__"), partition))  # Internal topics come last.
        if partitions:
            findings.append(f"{finding}: {listed([f'{topic}-{index}' for topic, index in partitions])}")
    if not findings:
        return ""
    return f"node {node.node_id}, replicas since its start: {'; '.join(findings)}. See {short_path(node.log_path)}"
