"""Writes each node's `faults.json`, from which the node injects network, disk and clock faults (`raftkafka.server.faults`).

Invariant: a change touches only the entries that differ between the old and the new conditions. The faults of other commands, and
entries that the user wrote, stay in force.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.faults.conditions import CLIENTS, Conditions, Link
from raftkafka.cluster.layout import NodeLayout, read_state


def update_fault_file(node: NodeLayout, before: Conditions, after: Conditions) -> bool:
    """Applies a change of conditions to a node's file. Returns whether the change concerns this node, which must then reload it."""
    old, new = _entries(before, node.node_id), _entries(after, node.node_id)
    if old == new:
        return False
    try:
        entries = _changed(read_state(node.faults_path), old, new)
    except (FileNotFoundError, ValueError, TypeError, AttributeError):
        entries = _changed({}, old, new)
    if entries:
        node.faults_path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(node.faults_path, json.dumps(entries) + "\n")
    else:
        node.faults_path.unlink(missing_ok=True)
    return True


def _entries(conditions: Conditions, node_id: int) -> dict[str, Any]:
    """Returns every key of the file for one node. A set or a dictionary is keyed by peer, and None means that the key is absent."""

    def to_peers(values: Mapping[Link, int]) -> dict[str, int]:
        return {str(peer): value for (own, peer), value in sorted(values.items()) if own == node_id and peer != CLIENTS}

    return {
        "cut_to": {peer for own, peer in conditions.cuts if own == node_id and peer != CLIENTS},
        "cut_from": {peer for peer, own in conditions.cuts if own == node_id and peer != CLIENTS},
        "delay_to_ms": to_peers(conditions.delays_ms),
        "resets": to_peers(conditions.resets),
        "cut_clients": (node_id, CLIENTS) in conditions.cuts or None,
        "delay_to_clients_ms": conditions.delays_ms.get((node_id, CLIENTS)),
        "client_resets": conditions.resets.get((node_id, CLIENTS)),
        "append_delay_ms": conditions.append_delays_ms.get(node_id),
        "fsync_delay_ms": conditions.fsync_delays_ms.get(node_id),
        "free_bytes": conditions.free_bytes.get(node_id),
        "clock_offset_ms": conditions.clock_offsets_ms.get(node_id),
    }


def _changed(stored: Mapping[str, Any], old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    entries = dict(stored)
    for key, value in new.items():
        if isinstance(value, set):
            entries[key] = sorted({*map(int, entries.get(key, ()))} - old[key] | value)
        elif isinstance(value, dict):
            entries[key] = {peer: each for peer, each in entries.get(key, {}).items() if peer not in old[key]} | value
        elif value != old[key]:
            entries[key] = value
    return {key: value for key, value in entries.items() if value not in (None, [], {})}
