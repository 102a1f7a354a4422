"""Checks that a group's committed offset behaves like a register for each key: a read returns the latest commit.

group-offset-lost: the coordinator returns an old offset, although a newer one was acknowledged or read. An offset is old if all its commits
completed before the newer operation began. So an offset can go back only if a client commits the lower one again.
group-offset-invented: the coordinator returns an offset that was never committed, or whose commits all failed.

Source: docs/chaos/checker.md. All `commit` and `committed` operations belong to one group.
"""

from __future__ import annotations

import bisect
import itertools
from collections.abc import Iterator

import attrs

from jepsen_like.checker.operations import NEVER_NS, Completion, HistoryIndex
from jepsen_like.checker.values import Anomaly


@attrs.define(eq=False)
class _Register:
    """The commits and reads of one key, in order of completion."""

    commits: list[tuple[int | None, Completion]] = attrs.field(factory=list)
    reads: list[tuple[int | None, Completion]] = attrs.field(factory=list)


def group_offset_anomalies(indexed: HistoryIndex) -> Iterator[Anomaly]:
    """Yields the offset reads that violate the register semantics."""
    registers: dict[str, _Register] = {}
    for each in indexed.completions:
        if each.f == "commit" and each.known:
            for key, offset in (each.value or {}).items():
                registers.setdefault(key, _Register()).commits.append((offset, each))
        elif each.f == "committed" and each.ok:
            for key, offset in (each.value or {}).items():
                registers.setdefault(key, _Register()).reads.append((offset, each))
    for key, register in sorted(registers.items()):
        yield from _check_register(key, register)


def _check_register(key: str, register: _Register) -> Iterator[Anomaly]:
    acknowledged = [(offset, each) for offset, each in register.commits if each.ok]
    certain = sorted([*acknowledged, *register.reads], key=lambda event: event[1].index)
    ends = [each.index for _, each in certain]
    latest = _latest_of_two_offsets(certain)
    commits: dict[int | None, list[Completion]] = {}
    for offset, each in register.commits:
        commits.setdefault(offset, []).append(each)
    spans = {offset: _spans(found) for offset, found in commits.items()}
    for offset, read in register.reads:
        last_end = -1 if offset is None else _last_end(spans.get(offset), read.index)
        if last_end is None:
            text = f"the coordinator returned offset {offset} for {key}, which was never committed"
            yield Anomaly(kind="group-offset-invented", key=key, text=text, operations=read.operations)
            continue
        before = bisect.bisect_left(ends, read.invoke_index)
        for begun, other, witness in latest[before - 1] if before else ():
            if other != offset and begun > last_end:
                text = f"offset {other} of {key} was committed for the group, but the coordinator later returned {offset}"
                yield Anomaly(kind="group-offset-lost", key=key, text=text, operations=(witness.index, *read.operations))
                break


def _latest_of_two_offsets(certain: list[tuple[int | None, Completion]]) -> list[list[tuple[int, int | None, Completion]]]:
    """Returns, for each prefix of the events, the event that began last, and the last to begin among those with a different offset."""
    result: list[list[tuple[int, int | None, Completion]]] = []
    best: list[tuple[int, int | None, Completion]] = []
    for offset, each in certain:
        by_offset: dict[int | None, tuple[int, int | None, Completion]] = {}
        for candidate in (*best, (each.invoke_index, offset, each)):
            known = by_offset.get(candidate[1])
            if known is None or candidate[0] > known[0]:
                by_offset[candidate[1]] = candidate
        best = sorted(by_offset.values(), key=lambda candidate: -candidate[0])[:2]
        result.append(best)
    return result


def _spans(commits: list[Completion]) -> tuple[list[int], list[int]]:
    """Returns the sorted starts of an offset's commits, and the running maximum of their completions."""
    commits = sorted(commits, key=lambda each: each.invoke_index)
    ends = [each.index if each.ok else NEVER_NS for each in commits]
    return [each.invoke_index for each in commits], list(itertools.accumulate(ends, max))


def _last_end(spans: tuple[list[int], list[int]] | None, index: int) -> int | None:
    """Returns the latest completion among the commits that began before this history index, or None if there are none."""
    if spans is None:
        return None
    place = bisect.bisect_left(spans[0], index)
    return spans[1][place - 1] if place else None
