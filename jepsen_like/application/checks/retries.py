"""Follows the records of failed attempts. It finds those that were never sent again, and those that a later record overtook.

Records are compared by key and value, because a retry may have new timestamps, headers and batch boundaries. Transactional batches are
left to `transactions`.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.findings import Incident, cause_of_retry, described
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, Observations, Partition, Process, Send, error_name, grouped
from raftkafka.storage.record_batch import Record


class _Stream(NamedTuple):
    """The batches that a client in one process sends to one partition."""

    client: str
    partition: Partition
    process: Process


class Content(NamedTuple):
    """Identifies a record by hashes, so that the memory in use does not grow with its size."""

    key_hash: int
    value_hash: int


@attrs.frozen(kw_only=True)
class _FailedRecord:
    """A record at position `index` of a batch that was not stored."""

    send: Send
    index: int


def check_dropped(seen: Observations, logs: Logs, *, except_topics: Collection[str]) -> Iterator[Incident]:
    """Finds the records whose only attempts failed. A value that is stored in any topic, such as one for dead letters, is not lost."""
    failed = _failed_records(seen, logs, except_topics)
    if not failed:
        return
    sent_again = _sent_again(seen, logs, failed)
    dropped = [record for content, record in failed.items() if content not in sent_again]
    for send, records in grouped(dropped, lambda record: record.send).items():
        first_record = send.records()[records[0].index]
        yield Incident(
            kind=kinds.REJECTED_AND_DROPPED,
            client=send.client,
            fault=cause_of_retry(seen.faults, send.at_s, send.at_s, node_id=send.connection.broker.node_id),
            at_s=send.responded_s or send.at_s + thresholds.REQUEST_GAP_S,
            count=len(records),
            example=f"At {seen.when(send.at_s)}, it sent a record for {send.partition}{described([first_record])}, "
            f"and {_failure(send)}. No later attempt has that record.",
        )


def check_order(seen: Observations, logs: Logs) -> Iterator[Incident]:
    """Finds the records that were stored after a record of the same key which the producer sent later."""
    for sends in _plain_streams(seen).values():
        awaited = _AwaitedRetries()
        for send in sends:
            if not logs.is_stored(send):
                if send.has_failed:
                    awaited.add(send)
                continue
            awaited.remember(send)
            if not awaited.is_empty:  # Decoding is slow, and most batches follow no failure.
                for record in send.records():
                    retry = awaited.note_stored(record, send)
                    if retry is not None and retry.overtaken_by is not None:
                        yield _reordered(seen, record, failed=retry.attempt, overtaking=retry.overtaken_by, retry=send)


def _plain_streams(seen: Observations) -> dict[_Stream, list[Send]]:
    """Returns the batches outside transactions, by stream."""
    plain = [send for send in seen.sends if not send.header.is_transactional]
    return grouped(plain, lambda send: _Stream(send.client, send.partition, seen.process_of(send.client, send.at_s)))


def content_of(record: Record) -> Content:
    """Returns what every retry of a record keeps."""
    return Content(key_hash=hash(record.key), value_hash=hash(record.value))


def _failure(send: Send) -> str:
    """Returns a clause on how an attempt failed."""
    node = f"node {send.connection.broker.node_id}"
    return f"{node} responded with {error_name(send.error)}" if send.error else f"{node} did not respond"


# Dropped records


def _failed_records(seen: Observations, logs: Logs, except_topics: Collection[str]) -> dict[Content, _FailedRecord]:
    """Returns the last failed attempt of each record that its producer had the time to retry."""
    failed = {}
    for stream, sends in _plain_streams(seen).items():
        if stream.partition.topic in except_topics:
            continue
        until_s = _could_retry_until_s(stream.process, sends)
        for send in sends:
            if send.has_failed and not logs.is_stored(send) and send.at_s < until_s:
                for index, record in enumerate(send.records()):
                    failed[content_of(record)] = _FailedRecord(send=send, index=index)
    return failed


def _could_retry_until_s(process: Process, sends: Sequence[Send]) -> float:
    """Returns the time before which the producer had the chance to retry.

    A process that is killed takes its queue with it, and so does one that gives up in a long outage.
    """
    if process.end is not End.KILLED and not process.may_fail:
        return process.until_s
    latest_s = process.until_s - thresholds.RETRY_S
    success_times = [send.at_s for send in sends if send.is_acknowledged and send.at_s < latest_s]
    return max(success_times, default=process.at_s)


def _sent_again(seen: Observations, logs: Logs, failed: dict[Content, _FailedRecord]) -> set[Content]:
    """Returns the failed records that another attempt has delivered. In another topic, they may have another key."""
    by_value = grouped(failed, lambda content: content.value_hash)
    sent_again = set()
    # A retry that was acknowledged and then truncated is another finding.
    successes = [send for send in seen.sends if send.is_acknowledged or logs.is_stored(send)]
    for send in successes:
        for record in send.records():
            for content in by_value.get(hash(record.value), ()):
                is_other_topic = failed[content].send.partition.topic != send.partition.topic
                if is_other_topic or content.key_hash == hash(record.key):
                    sent_again.add(content)
    return sent_again


# Order


@attrs.define(kw_only=True)
class _AwaitedRetry:
    """The first failed attempt of a record, and the first batch that has overtaken it."""

    attempt: Send
    overtaken_by: Send | None = None


class _AwaitedRetries:
    """The records of one stream that have failed and are not stored yet. Records without a key have no order, and are left out."""

    def __init__(self) -> None:
        self._by_key: dict[int, dict[int, _AwaitedRetry]] = {}
        """By the hashes of the key and the value."""
        self._in_order: defaultdict[int, deque[_AwaitedRetry]] = defaultdict(deque)
        """The records of each key that nothing has overtaken yet, in the order of their first attempts."""
        self._stored_sequences: set[object] = set()
        self._stored_without_response: set[Content] = set()

    @property
    def is_empty(self) -> bool:
        return not self._by_key

    def remember(self, stored: Send) -> None:
        """Remembers a stored batch. Its records have their place in the log, even if the producer retries them and those retries fail."""
        if stored.header.producer_id >= 0:
            self._stored_sequences.add(stored.sequence)
        elif stored.has_failed:
            self._stored_without_response.update(map(content_of, stored.records()))

    def add(self, failed: Send) -> None:
        """Begins to wait for the records of a failed batch, unless an earlier attempt has stored them."""
        if failed.sequence in self._stored_sequences:
            return
        for record in failed.records():
            if record.key is not None and content_of(record) not in self._stored_without_response:
                by_value = self._by_key.setdefault(hash(record.key), {})
                if hash(record.value) not in by_value:
                    awaited = _AwaitedRetry(attempt=failed)
                    by_value[hash(record.value)] = awaited
                    self._in_order[hash(record.key)].append(awaited)

    def note_stored(self, record: Record, send: Send) -> _AwaitedRetry | None:
        """Notes that a stored record has overtaken the earlier ones of its key. Returns its own failed attempt, if it had one."""
        key_hash, value_hash = content_of(record)
        if record.key is None or key_hash not in self._by_key:
            return None
        by_value = self._by_key[key_hash]
        in_order = self._in_order[key_hash]
        if value_hash not in by_value or by_value[value_hash].overtaken_by is None:
            while in_order and (earlier := in_order.popleft()) is not by_value.get(value_hash):
                earlier.overtaken_by = send
        own = by_value.pop(value_hash, None)
        if not by_value:
            del self._by_key[key_hash]
        return own


def _reordered(seen: Observations, record: Record, *, failed: Send, overtaking: Send, retry: Send) -> Incident:
    return Incident(
        kind=kinds.REORDERED_BY_RETRY,
        client=retry.client,
        fault=cause_of_retry(seen.faults, failed.at_s, retry.at_s, node_id=failed.connection.broker.node_id),
        at_s=retry.at_s,
        example=f"At {seen.when(failed.at_s)}, it sent a record for {retry.partition}{described([record])}, and {_failure(failed)}. "
        f"A later record of that key was stored at {seen.when(overtaking.at_s)}, and the retry only at {seen.when(retry.at_s)}.",
    )
