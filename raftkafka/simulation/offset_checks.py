"""Checks a history for stale reads of committed offsets. Each partition's committed offset is treated as a register.

A read must not return a value that was overwritten before the read started. The value of commit W is stale if another commit started after
W completed, and itself completed before the read. A commit without a response counts as complete once a read has returned its offset,
unless another commit of the same offset explains that read.

Hazard: the group reprocesses or skips records (invariants C2 and T11).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

import attrs

from jepsen_like.history import History, Op, OpType
from raftkafka.base.texts import phrase

NEVER = 1 << 62


@attrs.define(eq=False, kw_only=True)
class _Write:
    """An offset commit. `end` is the time when it was acknowledged or first read, or `NEVER` if neither happened."""

    offset: int
    begin: int
    end: int = NEVER


@attrs.frozen(kw_only=True)
class _Read:
    offset: int
    begin: int
    end: int


def stale_offsets(history: History) -> list[str]:
    """Returns a message for each read that returned a stale committed offset."""
    writes, reads = _by_partition(history.operations)
    return [problem for key in sorted(reads) for problem in _stale(key, writes.get(key, []), reads[key])]


def _stale(key: str, writes: list[_Write], reads: list[_Read]) -> Iterator[str]:
    for read in sorted(reads, key=lambda each: each.begin):
        candidates = [write for write in writes if write.offset == read.offset and write.begin < read.end]
        newest_complete = max((write.begin for write in writes if write.end < read.begin), default=-1)
        possible = [write for write in candidates if write.end >= newest_complete]
        if candidates and not possible:
            newer = max((write for write in writes if write.end < read.begin), key=lambda each: each.begin)
            yield phrase("violations.stale-offset-read", key=key, offset=read.offset, newer=newer.offset, end=read.end)
        if len(possible) == 1:
            possible[0].end = min(possible[0].end, read.end)


def _by_partition(operations: Iterable[Op]) -> tuple[dict[str, list[_Write]], dict[str, list[_Read]]]:
    """Returns the commits that may have taken effect and the successful reads, by partition. Operation indexes serve as times."""
    writes: dict[str, list[_Write]] = defaultdict(list)
    reads: dict[str, list[_Read]] = defaultdict(list)
    begun: dict[int | str, Op] = {}
    for op in operations:
        if op.f not in ("commit", "committed"):
            continue
        if op.type is OpType.INVOKE:
            begun[op.process] = op
            continue
        began = begun.pop(op.process, None)
        if began is None or op.type is OpType.FAIL:
            continue
        for key, offset in op.value.items():
            if op.f == "committed":
                reads[key].append(_Read(offset=offset, begin=began.index, end=op.index))
            else:
                writes[key].append(_Write(offset=offset, begin=began.index, end=op.index if op.type is OpType.OK else NEVER))
    for began in begun.values():
        for key, offset in began.value.items():
            writes[key].append(_Write(offset=offset, begin=began.index))
    return writes, reads
