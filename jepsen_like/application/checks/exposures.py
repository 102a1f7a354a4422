"""Finds the moments at which an input was committed although the brokers had not acknowledged its output yet.

A crash at such a moment loses the input, unless the application has stored it somewhere else. Only a crash can tell which is the case.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence

import attrs

from jepsen_like.application.observations import Commit, End, Observations, Partition
from jepsen_like.application.outputs.expectation import Expectation
from jepsen_like.application.outputs.topics import SentRecord, TopicReader


@attrs.frozen(kw_only=True)
class Exposure:
    """An instance had committed an input from `committed_s` on, and its output was acknowledged only at `acknowledged_s`, if ever."""

    record_id: str
    instance: int
    committed_s: float
    acknowledged_s: float


def find_exposures(
    seen: Observations, ids: Iterable[str], *, inputs: TopicReader, outputs: TopicReader, expectation: Expectation
) -> Iterator[Exposure]:
    """Yields the exposures of these ids. A commit in a transaction exposes nothing, because it takes effect together with the output."""
    commits = _advancing_commits(seen)
    for record_id in ids:
        appended = [record for record in inputs.sent(record_id) if record.send.offset is not None]
        commit = _final_commit(commits, appended[0]) if appended else None
        if commit is None:
            continue
        acknowledged_s = _acknowledged_s(outputs.sent(record_id), expectation)
        if commit.at_s < acknowledged_s:
            instance = seen.identity(commit.client).instance
            yield Exposure(record_id=record_id, instance=instance, committed_s=commit.at_s, acknowledged_s=acknowledged_s)


def was_hit_by_crash(seen: Observations, exposure: Exposure) -> bool:
    """Whether the run killed the instance while the input was exposed."""
    for process in seen.processes:
        is_same_process = process.instance == exposure.instance and process.at_s <= exposure.committed_s <= process.until_s
        if is_same_process:
            return process.end is End.KILLED and process.until_s < exposure.acknowledged_s
    return False


def _advancing_commits(seen: Observations) -> dict[Partition, dict[str, list[Commit]]]:
    """Returns the accepted plain commits that raised an offset, by partition and group. Each list is in order of offset and of time."""
    advancing: dict[Partition, dict[str, list[Commit]]] = {}
    for commit in seen.commits:
        if commit.is_accepted and not commit.is_transactional:
            earlier = advancing.setdefault(commit.partition, {}).setdefault(commit.group, [])
            if not earlier or commit.offset > earlier[-1].offset:
                earlier.append(commit)
    return advancing


def _final_commit(commits: dict[Partition, dict[str, list[Commit]]], record: SentRecord) -> Commit | None:
    """Returns the commit after which no group would read a record again. Until then, a group may still owe its output."""
    covering = []
    for of_group in commits.get(record.send.partition, {}).values():
        index = bisect_right(of_group, record.offset, key=lambda commit: commit.offset)
        if index == len(of_group):
            return None
        covering.append(of_group[index])
    return max(covering, key=lambda commit: commit.at_s, default=None)


def _acknowledged_s(attempts: Sequence[SentRecord], expectation: Expectation) -> float:
    """Returns when the brokers had acknowledged all the output of an input. A record with acks=0 counts from its arrival."""
    succeeded = [record for record in attempts if not record.send.has_failed]
    succeeded.sort(key=lambda record: record.send.responded_s or record.send.at_s)
    appearances = []
    for record in succeeded:
        appearances.append(record.as_appearance())
        if expectation.is_met_by(appearances):
            return record.send.responded_s or record.send.at_s
    return math.inf
