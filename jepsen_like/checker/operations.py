"""Indexes a history for the checks. Each operation appears once, with its start, its completion, its writes and its reads.

Invariants
- Nothing is guessed. An operation that never completed is `info`, with no known offsets and no end time.
- Each value of a key has one writer. A history with two cannot be checked, and raises `HistoryError`.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import attrs

from jepsen_like.history import NEMESIS, History, HistoryError, Op, OpType, Process

NEVER_NS = sys.maxsize


@attrs.define(eq=False)
class Completion:
    """A client operation. `index` is that of its completion line. If it never completed, `index` is `invoke_index` and `end_ns` is
    NEVER_NS.
    """

    index: int
    invoke_index: int
    invoke_ns: int
    end_ns: int
    type: OpType
    process: Process
    f: str
    value: Any
    sends: list[tuple[str, int | None, int]] = attrs.field(factory=list)
    """The key, the offset if known, and the value of each send."""
    reads: dict[str, list[Any]] = attrs.field(factory=dict)
    """The [offset, value] pairs of each key, in the order in which they were received."""
    rebalanced: frozenset[str] = frozenset()
    """The keys that were rebalanced during the operation. Their order within it is not checked."""
    resent: list[tuple[str, int]] = attrs.field(factory=list)
    """A (key, value) pair for each time that a value was retried because no response arrived."""
    consumed: dict[str, dict[str, int]] = attrs.field(factory=dict)
    """The offsets that this transaction commits, by group and key."""
    producer: int | None = None
    """The pipelined producer that this send belongs to."""
    leaders: list[tuple[str, int, int]] = attrs.field(factory=list)
    """The key, the node id and the leader epoch of each acknowledgement whose origin is known."""

    @property
    def known(self) -> bool:
        """Whether the operation may have taken effect, which means that it is ok or info."""
        return self.type is not OpType.FAIL

    @property
    def ok(self) -> bool:
        return self.type is OpType.OK

    @property
    def operations(self) -> tuple[int, ...]:
        """The indexes of the operation's lines in the history."""
        return (self.invoke_index,) if self.index == self.invoke_index else (self.invoke_index, self.index)


def completions_of(history: History) -> list[Completion]:
    """Returns all client operations in order of completion. Those that never completed come last."""
    begun: dict[Process, Op] = {}
    done: list[Completion] = []
    for op in history.operations:
        if op.process == NEMESIS:
            continue
        if op.type is OpType.INVOKE:
            if op.process in begun:
                raise HistoryError(
                    f"operation {op.index}: process {op.process} begins an operation while its operation {begun[op.process].index} is open"
                )
            begun[op.process] = op
            continue
        invoked = begun.pop(op.process, None)
        if invoked is None or invoked.f != op.f:
            raise HistoryError(f"operation {op.index}: process {op.process} ends a {op.f} that it did not begin")
        done.append(_completion(invoked, op))
    for invoked in begun.values():
        done.append(_completion(invoked, None))
    return done


def _completion(invoked: Op, ended: Op | None) -> Completion:
    completion = Completion(
        index=invoked.index if ended is None else ended.index,
        invoke_index=invoked.index,
        invoke_ns=invoked.time_ns,
        end_ns=NEVER_NS if ended is None else ended.time_ns,
        type=OpType.INFO if ended is None else ended.type,
        process=invoked.process,
        f=invoked.f,
        value=invoked.value if ended is None or ended.value is None else ended.value,
    )
    if completion.f in ("send", "poll", "txn", "probe"):
        for micro in completion.value or ():
            kind = micro[0]
            if kind == "send":
                result = micro[2]
                completion.sends.append((micro[1], None, result) if isinstance(result, int) else (micro[1], result[0], result[1]))
            elif kind == "resent":
                completion.resent.append((micro[1], micro[2]))
            elif kind == "producer":
                completion.producer = micro[1]
            elif kind == "leader":
                completion.leaders.append((micro[1], micro[2], micro[3]))
            elif kind == "offsets":
                completion.consumed.setdefault(micro[1], {}).update(micro[2])
            elif kind == "poll":
                if len(micro) > 1:
                    for key, records in micro[1].items():
                        if key in completion.reads:
                            completion.reads[key] = [*completion.reads[key], *records]
                        elif records:
                            completion.reads[key] = records
            else:
                completion.rebalanced |= frozenset(micro[1])
    return completion


class Deletion(NamedTuple):
    """A DeleteRecords operation. Records before `offset` may be gone from index `begun` on, and are gone everywhere from `confirmed` on."""

    begun: int
    confirmed: float
    offset: int
    first_fault: float = math.inf
    """The first index from `begun` on at which a fault is active. From then on, even a confirmed deletion may be undone."""


@attrs.define(eq=False)
class HistoryIndex:
    """The completed operations of a history, with lookup tables by key and value."""

    options: Mapping[str, Any]
    completions: list[Completion]
    writer_of: dict[str, dict[int, Completion]]
    ok_read: dict[str, dict[int, Completion]]
    """The first ok operation that read each value, by key and value."""
    committed: dict[str, dict[int, int | None]]
    """The values of each key that must have been committed, with their offsets if the writer knows them."""
    deletions: dict[str, list[Deletion]] = attrs.field(factory=dict)
    """The deletions that may have taken effect, by key."""

    def deleted_before(self, key: str, *, operation: float = math.inf) -> int:
        """Returns the offset below which a key's records may have been removed by deletions that began before `operation`."""
        return max((each.offset for each in self.deletions.get(key, ()) if each.begun < operation), default=0)

    def may_restart(self, key: str, *, position: int, since: int, until: int) -> bool:
        """Whether a consumer at `position` may have been reset to the log start between two operations.

        A leader rejects fetches of records that it has deleted. Until the deletion is confirmed, the next leader may have a lower log start
        offset. The same holds after a fault, because a replica that is down misses the deletion, and one that crashes may forget it.
        """
        return any(
            each.begun < until and position < each.offset and (each.confirmed > since or each.first_fault < until)
            for each in self.deletions.get(key, ())
        )

    def option(self, name: str) -> bool:
        """Whether an option of the history is on."""
        return bool(self.options.get(name, False))

    def is_atomic(self, each: Completion) -> bool:
        """Whether an operation is a transaction, so that all or none of it took effect."""
        return each.f == "txn" or self.option("transactions")

    @property
    def acks_all(self) -> bool:
        """Whether an acknowledgement guarantees that all in-sync replicas have the record."""
        return str(self.options.get("acks", "all")) in ("all", "-1")


def index_history(history: History) -> HistoryIndex:
    """Builds the lookup tables that all checks share."""
    completions = completions_of(history)
    writer_of: dict[str, dict[int, Completion]] = {}
    ok_read: dict[str, dict[int, Completion]] = {}
    for each in completions:
        for key, _, value in each.sends:
            writers = writer_of.setdefault(key, {})
            if value in writers:
                first = writers[value].invoke_index
                raise HistoryError(f"value {value} of {key} is sent by operations {first} and {each.invoke_index}; values must be unique")
            writers[value] = each
        if each.ok:
            for key, records in each.reads.items():
                seen = ok_read.setdefault(key, {})
                for record in records:
                    value = record[1]
                    if value not in seen:
                        seen[value] = each
    indexed = HistoryIndex(options=history.options, completions=completions, writer_of=writer_of, ok_read=ok_read, committed={})
    faults = [op for op in history.operations if op.process == NEMESIS and op.f != "heal" and isinstance(op.value, dict)]
    for each in completions:
        if each.f == "delete" and each.known:
            for key, offset in (each.value or {}).items():
                deletion = Deletion(
                    begun=each.invoke_index,
                    confirmed=each.index if each.ok else math.inf,
                    offset=offset,
                    first_fault=_first_fault(faults, since=each.invoke_index),
                )
                indexed.deletions.setdefault(key, []).append(deletion)
    _find_committed(indexed)
    return indexed


def _first_fault(faults: Sequence[Op], *, since: int) -> float:
    """Returns the first index from `since` on at which a fault is active, or infinity. `faults` are the starts and ends of all faults."""
    earlier_phases = [op.value.get("phase") for op in faults if op.index < since]
    if earlier_phases.count("begin") > earlier_phases.count("end"):
        return since
    return next((op.index for op in faults if op.index >= since), math.inf)


def _find_committed(indexed: HistoryIndex) -> None:
    """Finds the values that must have been committed (Jepsen's mustHaveCommitted).

    A transaction is atomic, so one value that was read proves all of them. Plain sends count individually: a send with a known offset was
    acknowledged, even if another send of the same operation was not.
    """
    for each in indexed.completions:
        if not each.sends or each.type is OpType.FAIL:
            continue
        whole = each.ok
        atomic = indexed.is_atomic(each)
        if not whole and atomic:
            whole = any(value in indexed.ok_read.get(key, ()) for key, _, value in each.sends)
        for key, offset, value in each.sends:
            if whole or (not atomic and (offset is not None or value in indexed.ok_read.get(key, ()))):
                indexed.committed.setdefault(key, {})[value] = offset
