"""Finds the records that a retry stored again.

A record is duplicated if an attempt to send it was stored but may have looked like a failure, and an equal record was stored afterwards.
Some libraries give a retry new timestamps and new batch boundaries, so records are compared one by one, by key, value and headers. If a
client also sends equal records without any failure, the timestamps must match too.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Hashable, Mapping, Sequence
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.producers.attempts import Attempts, content_hash
from jepsen_like.application.findings import Incident, cause_of_retry, described
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Send, error_name


@attrs.frozen(kw_only=True)
class Copy:
    """The record at `original_index` of a batch was stored again, at `retry_index` of the batch `retry`."""

    original_index: int
    retry: Send
    retry_index: int


@attrs.define(kw_only=True)
class CopySearch:
    """The result of a search for copies."""

    copies: dict[Send, list[Copy]] = attrs.field(factory=dict)
    """The surviving copies of the records of each batch that has any."""
    undecided: int = 0
    """The number of records whose copies cannot be told from records that were meant to be equal."""
    is_partial: bool = False
    """Whether there were too many records to compare them all."""


class _Digest(NamedTuple):
    """What is kept of a record, so that the memory in use does not grow with its size."""

    timestamp: int
    content: int


def find_copies(logs: Logs, attempts: Attempts, sends: Sequence[Send]) -> CopySearch:
    """Finds the copies of each appended attempt that the client may have seen fail. `sends` are the batches of a client for one topic."""
    # The records of an aborted transaction are sent again by design.
    appended = [send for send in sends if send.offset is not None and not send.header.is_transactional]
    doubtful = {send for send in appended if attempts.may_have_failed(send) and send not in logs.confirmed}
    if not doubtful:
        return CopySearch()
    compared = _batches_to_compare(appended, doubtful)
    digests = {send: _digests(send) for send in compared}
    sends_equal_records = _sends_equal_records(digests, doubtful)
    candidates = _Candidates(attempts, is_exact=sends_equal_records)
    for send in compared:
        if logs.truncated_by(send) is None:
            candidates.add(send, digests[send])
    search = CopySearch(is_partial=len(compared) < len(appended))
    for original in compared:
        if original not in doubtful:
            continue
        copies = candidates.take_copies(original, digests[original])
        if sends_equal_records and not _is_certain(digests[original], copies):
            if not original.is_acknowledged and logs.truncated_by(original) is None:
                search.undecided += original.header.record_count
        elif copies:
            search.copies[original] = copies
    return search


def duplicate_incident(seen: Observations, original: Send, copies: Sequence[Copy]) -> Incident:
    """Returns the incident for a batch whose records were stored again. The first copy is its example."""
    if original.responded_s is None:
        failure = "the response was lost"
    elif original.error:
        failure = f"responded with {error_name(original.error)}"
    else:
        failure = "the client did not wait for the response"
    copy = copies[0]
    node_id = original.connection.broker.node_id
    record = original.records()[copy.original_index]
    first_offset = (original.offset or 0) + copy.original_index
    second_offset = (copy.retry.offset or 0) + copy.retry_index
    is_idempotent = original.header.producer_id >= 0
    return Incident(
        kind=kinds.RESENT if is_idempotent else kinds.DUPLICATED,
        client=original.client,
        fault=cause_of_retry(seen.faults, original.at_s, copy.retry.at_s, node_id=node_id),
        at_s=copy.retry.at_s,
        count=len(copies),
        sent_s=original.at_s,
        example=f"At {seen.when(original.at_s)}, node {node_id} stored offset {first_offset} of {original.partition}{described([record])}, "
        f"but {failure}. At {seen.when(copy.retry.at_s)}, the same record was stored at offset {second_offset} of {copy.retry.partition}.",
    )


class _Candidates:
    """The stored records that may be copies. Each one is matched with at most one earlier attempt.

    If `is_exact`, a copy must also have the partition and the timestamp of its original.
    """

    def __init__(self, attempts: Attempts, *, is_exact: bool) -> None:
        self._attempts = attempts
        self._is_exact = is_exact
        self._unmatched: defaultdict[Hashable, dict[Send, list[int]]] = defaultdict(dict)
        """For each fingerprint, the indexes of its records in each batch."""

    def add(self, send: Send, digests: Sequence[_Digest]) -> None:
        # The lowest index is added last, so that it is taken first.
        for index in reversed(range(len(digests))):
            indexes_by_batch = self._unmatched[self._fingerprint(send, digests[index])]
            indexes_by_batch.setdefault(send, []).append(index)

    def take_copies(self, original: Send, digests: Sequence[_Digest]) -> list[Copy]:
        """Returns the earliest unmatched copy of each record of a batch, and marks these copies as matched."""
        copies = []
        for original_index, digest in enumerate(digests):
            for retry, indexes in self._unmatched[self._fingerprint(original, digest)].items():
                if indexes and self._attempts.may_be_retry(first=original, second=retry):
                    copies.append(Copy(original_index=original_index, retry=retry, retry_index=indexes.pop()))
                    break
        return copies

    def _fingerprint(self, send: Send, digest: _Digest) -> Hashable:
        return (send.partition, digest) if self._is_exact else digest.content


def _digests(send: Send) -> list[_Digest]:
    return [_Digest(timestamp=record.timestamp, content=content_hash(record)) for record in send.records()]


def _batches_to_compare(appended: Sequence[Send], doubtful: Collection[Send]) -> list[Send]:
    """Returns the batches to compare, in order of time. Above the limit, they are those that follow a doubtful batch soonest."""
    doubtful_times = sorted(send.at_s for send in doubtful)

    def distance_s(send: Send) -> float:
        """Returns the time since the last doubtful batch, or until the first one."""
        index = max(0, bisect_right(doubtful_times, send.at_s) - 1)
        return abs(send.at_s - doubtful_times[index])

    chosen = []
    record_count = 0
    for send in sorted(appended, key=distance_s):
        if record_count >= thresholds.MAX_COMPARED_RECORDS:
            break
        chosen.append(send)
        record_count += send.header.record_count
    return sorted(chosen, key=lambda send: send.at_s)


def _sends_equal_records(digests: Mapping[Send, Sequence[_Digest]], doubtful: Collection[Send]) -> bool:
    """Whether the client sends equal records deliberately: within one batch, or in batches that did not fail."""
    successful_contents: set[int] = set()
    for send, batch_digests in digests.items():
        contents = {digest.content for digest in batch_digests}
        if len(contents) < len(batch_digests):
            return True
        if send not in doubtful:
            if contents & successful_contents:
                return True
            successful_contents |= contents
    return False


def _is_certain(digests: Sequence[_Digest], copies: Sequence[Copy]) -> bool:
    """Whether copies prove a retry, although the client sends equal records.

    Equal records of the same millisecond can be spread over two batches. A whole batch that spans several milliseconds cannot recur.
    """
    timestamps = {digest.timestamp for digest in digests}
    return len(copies) == len(digests) and len(timestamps) > 1
