"""Summarizes an entry of the metadata log as the decisions that it holds. The viewer has a text for each kind of decision."""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice

from raftkafka.base.ids import NO_NODE
from raftkafka.metadata import records
from raftkafka.raft.messages import Entry, EntryKind

MAX_DECISIONS = 4

Decision = dict[str, str]
"""The `kind` of a decision, and the values for its text."""


def decisions_in(entry: Entry, topic_name: Callable[[bytes], str]) -> list[Decision]:
    """Returns the first decisions of an entry. If it has more, the last one has the kind `more`."""
    if entry.kind is not EntryKind.DATA:
        return [{"kind": "term" if entry.kind is EntryKind.LEADER_CHANGE else "voters"}]
    first = list(islice(records.read_batch(entry.data), MAX_DECISIONS + 1))
    # No node knows the name of a new topic before this entry is committed.
    new_names: dict[bytes, str] = {each.topic_id: each.name for each in first if isinstance(each, records.TopicRecord)}
    found = [_decision(each, lambda topic_id: new_names.get(topic_id) or topic_name(topic_id)) for each in first]
    return found if len(found) <= MAX_DECISIONS else [*found[:MAX_DECISIONS], {"kind": "more"}]


def _decision(record: records.Record, topic_name: Callable[[bytes], str]) -> Decision:
    match record:
        case records.RegisterBrokerRecord():
            return {"kind": "register", "node": f"n{record.node_id}"}
        case records.BrokerRegistrationChangeRecord(fenced=bool()):
            return {"kind": "fence" if record.fenced else "unfence", "node": f"n{record.node_id}"}
        case records.TopicRecord():
            return {"kind": "topic", "name": record.name}
        case records.ConfigRecord():
            return {"kind": "config", "name": record.name}
        case records.PartitionRecord() | records.PartitionChangeRecord():
            name = f"{topic_name(record.topic_id)}-{record.partition}"
            if record.leader == NO_NODE:
                return {"kind": "leaderless", "name": name}
            if record.leader != records.NO_LEADER_CHANGE:
                return {"kind": "leader", "name": name, "node": f"n{record.leader}"}
            if record.isr:
                return {"kind": "isr", "name": name, "nodes": ", ".join(f"n{each}" for each in sorted(record.isr))}
    return {"kind": "other", "name": type(record).__name__}
