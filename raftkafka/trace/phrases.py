"""Turns the events that nodes report into a category, a log name, and a sentence with epochs and offsets.

The lessons' `see` instructions, `viewer/why.js` and `viewer/ko.js` match these sentences by their text. Change them together.
"""

from __future__ import annotations

import enum
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.trace.replica_states import QUORUM


class Category(enum.Enum):
    """The category of an event, which is a column of the event log."""

    FAULT = "fault"
    MACHINE = "machine"
    ELECTION = "election"
    LEADER = "leader"
    ISR = "isr"
    HIGH_WATERMARK = "hw"
    LOG = "log"
    BROKER = "broker"
    TOPIC = "topic"
    GROUP = "group"
    CLIENT = "client"
    RAFT = "raft"
    CONTROL = "control"
    MESSAGE = "message"
    VIOLATION = "VIOLATION"
    NODE = "node"


@attrs.frozen
class Description:
    """The description of an event. `where` is a partition, the quorum, or empty."""

    what: Category
    where: str
    text: str


Fields = Mapping[str, Any]

_QUORUM_PHRASES: Mapping[str, str] = {
    "started": "starts with epoch {epoch}, log {start_offset}..{end_offset}",
    "prospective": "starts a pre-vote in epoch {epoch}",
    "candidate": "starts an election in epoch {epoch}",
    "pre-vote-granted": "grants a pre-vote to n{to} in epoch {epoch}",
    "vote-granted": "votes for n{to} in epoch {epoch}",
    "vote-rejected": "rejects the vote request of n{to} in epoch {epoch}: {reason}",
    "became-leader": "LEADS the quorum in epoch {epoch} from offset {start_offset}",
    "following": "follows n{leader} in epoch {epoch}",
    "metadata-leader": "n{leader} leads the quorum in epoch {epoch}",
    "resigned": "resigns in epoch {epoch}: {reason}",
    "epoch-increased": "epoch {was} → {epoch}: {reason}",
    "leader-timed-out": "times out waiting for leader n{leader} in epoch {epoch}",
    "leader-down": "detects that leader n{leader} of epoch {epoch} is down",
    "round-undecided": "is not elected in epoch {epoch}: no majority in time",
    "round-lost": "is not elected in epoch {epoch}: it lost the {round}",
    "pre-vote-withdrawn": "withdraws in favour of n{for_node} in epoch {epoch}",
    "timeout-now-received": "receives TimeoutNow from n{by} in epoch {epoch}",
    "transferring-leadership": "transfers the leadership of epoch {epoch} to n{target}",
    "voters": "voter set is now {voters}",
    "observer-joined": "n{node} joins as an observer, log ends at {end_offset}",
    "observer-removed": "n{node} is no longer an observer",
    "voter-directory-mismatch": "n{node} has a different directory id and does not count as a voter",
}
_QUORUM_LOG_PHRASES: Mapping[str, str] = {
    "log-truncated": "truncates its log from {was} to {end_offset}, last epoch {last_epoch}",
    "snapshot-saved": "saves a snapshot up to {end_offset}, epoch {epoch}",
    "snapshot-sending": "sends n{to} a snapshot up to {end_offset}",
    "snapshot-installed": "installs a snapshot up to {end_offset}, epoch {epoch}",
    "next-offset-lowered": "resends entries to n{replica} from offset {to}",
}
_BROKER_PHRASES: Mapping[str, str] = {
    "registered": "is registered with broker epoch {broker_epoch}",
    "unfenced": "is unfenced, broker epoch {broker_epoch}",
    "fenced": "is FENCED, broker epoch {broker_epoch}",
    "broker-registered": "controller registers n{node}, clean restart {clean_restart}",
    "broker-unfenced": "controller unfences n{node}",
    "broker-fenced": "controller FENCES n{node}: {why}",
    "broker-shutting-down": "controller allows n{node} to shut down",
    "broker-unregistered": "controller unregisters n{node}",
    "features-changed": "controller updates the feature levels",
    "controller-active": "is the active controller in epoch {epoch}, metadata offset {offset}",
    "controller-resigned": "is no longer the active controller, epoch {epoch}",
    "registration-rejected": "registration is rejected: {error} {message}",
    "heartbeat-rejected": "heartbeat is rejected: {error}",
    "controlled-shutdown-began": "begins a controlled shutdown, broker epoch {broker_epoch}",
    "cluster-bootstrapped": "controller bootstraps the cluster",
}
_LEADER_PHRASES: Mapping[str, str] = {
    "became-leader": "LEADS in epoch {leader_epoch} from offset {start_offset}, hw {high_watermark}, isr {isr}",
    "became-follower": "follows n{leader} in epoch {leader_epoch}, log ends at {log_end_offset}",
    "leader-elected": "controller elects n{leader}",
    "leader-moved": "controller moves leadership n{source} → n{target}, epoch {leader_epoch}: {why}",
    "balance-stuck": "controller cannot balance the load: {why}",
    "partition-offline": "has no leader",
    "replica-removed": "removes its replica",
}
_ISR_PHRASES: Mapping[str, str] = {
    "isr-proposed": "proposes isr {isr} → {proposed}, epoch {leader_epoch}",
    "isr-changed": "isr is now {isr}",
    "isr-change-rejected": "isr change to {proposed} is rejected: {error}",
    "isr-shrunk": "controller shrinks isr {old_isr} → {isr}, elr {elr}",
    "isr-expanded": "controller expands isr {old_isr} → {isr}, elr {elr}",
}
_TOPIC_PHRASES: Mapping[str, str] = {
    "topic-created": "controller creates {topic}: {partitions} partitions, {replication_factor} replicas",
    "topic-deleted": "controller deletes {topic}",
    "partitions-created": "controller expands {topic} to {count} partitions",
    "reassignment-started": "controller moves replicas {old_replicas} → {replicas}: adds {adding}, will remove {removing}",
    "reassignment-completed": "controller completes the reassignment: {replicas}",
    "replica-moving": "controller moves a replica n{source} → n{target} at {rate} bytes/s: {why}",
    "replica-move-throttle-raised": "controller raises the throttle of its move to n{target} from {was} to {rate} bytes/s",
    "replica-move-ended": "controller completes its replica move to n{target}",
    "replica-move-cancelled": "controller cancels its replica move: {why}",
    "replicas-changed": "controller changes replicas {old_replicas} → {replicas}",
    "config-changed": "controller changes {name} of {resource}",
}
_LOG_KINDS = ("log-", "stray-log", "torn-tail", "fetched-records", "files-", "checkpoint-", "directory-")
_GROUP_KINDS = ("group-", "coordinator-")

_TABLES: tuple[tuple[Category, Mapping[str, str]], ...] = (
    (Category.LEADER, _LEADER_PHRASES),
    (Category.ISR, _ISR_PHRASES),
    (Category.TOPIC, _TOPIC_PHRASES),
    (Category.BROKER, _BROKER_PHRASES),
)

REPEATED = ("metadata-leader",)
"""Event kinds that are omitted because another line has the same information."""


def phrase(observed: ObservedEvent) -> Description | None:
    """Returns the description of an event, or None if another line has the same information."""
    kind, fields = observed.kind, observed.fields
    if kind in REPEATED:
        return None
    where = str(fields["partition"]) if "partition" in fields else ""
    if "partition" not in fields and kind in _QUORUM_PHRASES:
        return Description(Category.ELECTION, QUORUM, _fill(_QUORUM_PHRASES[kind], fields))
    if not where and kind in _QUORUM_LOG_PHRASES:
        return Description(Category.LOG, QUORUM, _fill(_QUORUM_LOG_PHRASES[kind], fields))
    for what, phrases in _TABLES:
        if kind in phrases:
            return Description(what, where, _fill(phrases[kind], fields))
    if kind.startswith(_GROUP_KINDS):
        return _group(kind, fields, where)
    rest = " ".join(f"{name} {_value(value)}" for name, value in fields.items() if name != "partition")
    return Description(Category.LOG if kind.startswith(_LOG_KINDS) else Category.NODE, where, f"{kind.replace('-', ' ')}: {rest}")


def _group(kind: str, fields: Fields, where: str) -> Description:
    """Describes a group or coordinator event. Coordinators identify a partition of `__consumer_offsets` by its number only."""
    rest = " ".join(f"{name} {_value(value)}" for name, value in fields.items() if name not in ("partition", "group"))
    name = f"{fields['group']} " if "group" in fields else ""
    return Description(
        Category.GROUP, f"__consumer_offsets-{where}" if where.isdigit() else where, f"{name}{kind.replace('-', ' ')}: {rest}"
    )


def _fill(text: str, fields: Fields) -> str:
    """Substitutes the fields into a template. A missing field is shown as a question mark."""
    return text.format_map(defaultdict(lambda: "?", {name: _value(value) for name, value in fields.items()}))


def _value(value: Any) -> str:
    return ",".join(map(str, value)) or "none" if isinstance(value, list | tuple) else str(value)
