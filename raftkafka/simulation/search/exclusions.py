"""Lists everything that the search avoids, with the reason. `raftkafka sim-search --exclusions` prints it.

An exclusion is justified only if Apache Kafka would not survive the combination either, or if the combination cannot exist. A weakness
of a checker is named as such.
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs


@attrs.frozen
class Exclusion:
    """No run combines a row of `these` with a different row of `those`. A row is a workload, a condition or a kind of fault."""

    these: tuple[str, ...]
    those: tuple[str, ...]
    reason: str


_PRODUCER_STYLES = ("plain-producers", "acks-one-producers", "librdkafka-producers")

EXCLUSIONS = (
    Exclusion(
        _PRODUCER_STYLES,
        _PRODUCER_STYLES,
        "Each of these workloads configures all producers of a run, because the history checker applies one set of guarantees to a run.",
    ),
    Exclusion(
        ("transactions-v1",),
        ("transactions-v2",),
        "Both workloads configure the same transactional producers. Half of the runs of transactions-v2 mix both protocol versions.",
    ),
    Exclusion(
        ("hanging-transactions",),
        ("transactions-v1", "transactions-v2", "transformers", "transaction-upgrades", "changelog", "dying-clients"),
        "A hanging transaction needs leaders that do not verify transactions, and a very short maximum timeout. Without verification, "
        "Apache Kafka too appends a late batch of the original protocol to the next transaction.",
    ),
    Exclusion(("wide-replication",), ("two-replicas",), "Both conditions set the replication factor."),
    Exclusion(
        ("short-retention", "small-configs", "small-limits", "config-changes"),
        ("unusual-batches",),
        "Unusual batches have timestamps far in the past or the future, so a retention check deletes them and expires their producers "
        "at once or never.",
    ),
    Exclusion(
        ("slow-disks",),
        ("frequent-fsyncs", "quotas"),
        "Both of these rows set flush.messages, so each acknowledgement waits for the slow disk, and short timeouts expire for good. "
        "That is partly a weakness of the broker, which does the fsyncs of all logs and checkpoints in order. The fault slow-fsync is "
        "combined with them instead, because it ends before the progress check.",
    ),
)

REQUIREMENTS: Mapping[str, tuple[str, str]] = {
    "lose-disk": ("dynamic-quorum", "A static quorum cannot replace a voter that has lost its disk, in Apache Kafka either."),
    "fail-directory": ("several-log-dirs", "The failure of a node's only log directory is a crash, which other faults cover."),
    "minority": ("five-nodes", "This fault isolates two nodes, which are not a minority in a cluster of three."),
    "ring": ("five-nodes", "This fault lets each node reach a different majority, but in a ring of three every node reaches every other."),
}
"""Maps a kind of fault to the condition that each of its runs has, and the reason."""

UNUSED_FAULTS: Mapping[str, str] = {
    "set": "This fault changes a config that the plan's author must choose. In the search, conditions and workloads vary the configs.",
}

LIMITS: Mapping[str, str] = {
    "The loss of a record's last copy, together with other faults or workloads": (
        "Only the search `disks` risks that, with one replica, with min.insync.replicas=1, or by damage to several nodes. It has no "
        "network faults and only its own clients. The cluster search skips such a fault, because its checkers accept no lost record."
    ),
    "A second member of an ISR loses records before the first one has registered again": (
        "KIP-966 tolerates fewer such replicas than min.insync.replicas, so the controller may then elect one of them."
    ),
    "A log directory of a partition's last in-sync replica fails while another node has failed permanently": (
        "The unclean restart removes that replica from the ELR, so the partition waits for the other node, as KIP-966 specifies."
    ),
    "A voter loses its disk while another voter is being removed": "Those two may be the only voters with a committed entry.",
    "The search `log` checks a log whose truncation was undone by a power failure, if a newer segment continues it exactly": (
        "A truncation is fsynced in the background, in Apache Kafka too. The restored batches and the newer segment then look like one "
        "intact log."
    ),
    "The search `disks` checks an abort whose entry in a transaction index was lost after a power failure": (
        "After a reboot, a broker cannot know which indexes its fsynced segments had. Apache Kafka too then serves the aborted records."
    ),
    "The search `disks` damages the metadata log of a voter whose `quorum-checkpoint` a power failure has made older": (
        "This is a weakness of the broker, which leaves it to the operating system to write that file. The voter may not notice the "
        "damage, and then vote twice in an epoch or start without the topics. Apache Kafka has no such file at all."
    ),
    "The search `disks` overwrites a partition's directory and `log-bounds` in place": (
        "If the backup is from the process that was killed, no file shows the rollback. The manual states that limit."
    ),
    "The search `disks` expects the records of a directory that has lost its topic id, and is not in `log-bounds`": (
        "The directory may belong to an earlier topic with the same name, so it becomes a stray log, in Apache Kafka too."
    ),
    "The search `disks` expects producer epochs to protect a transaction whose coordinator has lost records": (
        "With the original protocol, the coordinator may end the open transaction with the marker of the previous one. It may also give "
        "out an epoch again, so that the leader takes a new batch for a retry. No broker can detect either."
    ),
    "The search `disks` expects a reassignment to keep records whose damage no broker has found": (
        "A broker finds a corrupt batch only when it reads it, so a reassignment can remove the last intact replica before that, in "
        "Apache Kafka too."
    ),
    "The search `disks` expects the records at the offsets of an uncommitted tail that the damage has mixed with later records": (
        "A follower compares only the end of its log with the leader's, in Apache Kafka too. It then serves that tail whenever it leads."
    ),
    "The search `disks` cuts the power during a reassignment, on a compacted topic or before a log diverges": (
        "This is a weakness of its checker, which could not tell which losses the power failure explains."
    ),
    "unclean.leader.election.enable=true": (
        "With this setting, one fault can lose acknowledged records by design. The profile canary shows that the checkers notice that."
    ),
    "A producer of the original transaction protocol keeps its epoch after an EndTxn request without a response": (
        "If that request arrives late, it ends the producer's next transaction, and no broker can detect that. The profile late-commit "
        "shows this."
    ),
    "A replica is down for longer than delete.retention.ms": (
        "Compaction may remove a tombstone or a transaction marker before the replica has fetched it. The replica then differs from the "
        "others, in Apache Kafka too."
    ),
    "A run adds or removes nodes, and also checks that a majority of the nodes recovers while the others still have faults": (
        "Adding or removing a node needs that node, which may not be in this majority."
    ),
    "A reassignment leaves fewer replicas than min.insync.replicas": "One fault would then lose acknowledged records by design.",
    "A reassignment gives a replica to a broker that is being decommissioned": (
        "The reassignment would never finish, in Apache Kafka either."
    ),
}
"""What no run contains, whatever its rows are, and the reason."""


def is_excluded(one: str, other: str) -> bool:
    """Returns whether no run may combine these two rows. It also considers the conditions that they require."""
    return any(_are_listed(first, second) for first in _with_requirement(one) for second in _with_requirement(other))


def describe_exclusions() -> list[tuple[str, str]]:
    """Returns everything that the search avoids, as pairs of a description and a reason."""
    rows = [(_describe(exclusion), exclusion.reason) for exclusion in EXCLUSIONS]
    rows += [(f"{kind} without {condition}", reason) for kind, (condition, reason) in REQUIREMENTS.items()]
    rows += [(f"The fault named `{kind}`", reason) for kind, reason in UNUSED_FAULTS.items()]
    rows += LIMITS.items()
    return rows


def _with_requirement(name: str) -> tuple[str, ...]:
    if name not in REQUIREMENTS:
        return (name,)
    condition, _ = REQUIREMENTS[name]
    return name, condition


def _are_listed(one: str, other: str) -> bool:
    if one == other:
        return False
    return any((one in each.these and other in each.those) or (other in each.these and one in each.those) for each in EXCLUSIONS)


def _describe(exclusion: Exclusion) -> str:
    if exclusion.these == exclusion.those:
        return f"Two of {', '.join(exclusion.these)}"
    groups = (exclusion.these, exclusion.those)
    return " with ".join(group[0] if len(group) == 1 else f"({' or '.join(group)})" for group in groups)
