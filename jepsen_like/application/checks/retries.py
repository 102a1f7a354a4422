"""Follows the records of failed attempts. It finds those that were never sent again, and those that a later record overtook.

Records are compared by key and value, because a retry may have new timestamps, headers and batch boundaries. Transactional batches are
left to `transactions`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, cause_of_retry, described
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, Observations, Process, Send, error_name, grouped

RETRY_S = 3.0
"""A producer that can write to a partition again has sent its retries within this time."""


def check_dropped(seen: Observations, logs: Logs, *, except_topics: Collection[str]) -> Iterator[Incident]:
    """Finds the records whose only attempts failed. A value that is stored in any topic, such as one for dead letters, is not lost."""
    plain = [each for each in seen.sends if not each.header.is_transactional and each.partition.topic not in except_topics]
    failed: dict[tuple[int, int], tuple[Send, int]] = {}
    for (_, _, process), sends in _streams(seen, plain).items():
        until_s = _settled_until(process, sends)
        for send in sends:
            if send.has_failed and not logs.is_stored(send) and send.at_s < until_s:
                for index, record in enumerate(send.records()):
                    failed[hash(record.key), hash(record.value)] = (send, index)
    by_value = grouped(failed, lambda each: each[1])
    # A retry that was acknowledged and then truncated is another finding.
    for send in (each for each in seen.sends if failed and (each.is_acknowledged or logs.is_stored(each))):
        for record in send.records():
            for key in by_value.get(hash(record.value), ()):
                if key in failed and (key[0] == hash(record.key) or failed[key][0].partition.topic != send.partition.topic):
                    del failed[key]
    for send, lost in grouped(failed.values(), lambda each: each[0]).items():
        yield Incident(
            kind=kinds.REJECTED_AND_DROPPED,
            client=send.client,
            fault=cause_of_retry(seen.faults, send.at_s, send.at_s, node_id=send.connection.broker.node_id),
            count=len(lost),
            example=f"At {seen.when(send.at_s)}, it sent a record for {send.partition}{described(send.records()[lost[0][1] :])}, "
            f"and {_failure(send)}. No later attempt has that record.",
        )


@attrs.define
class _Waiting:
    """A record that waits for its retry, and the first batch that has overtaken it."""

    attempt: Send
    overtaken_by: Send | None = None


def check_order(seen: Observations, logs: Logs) -> Iterator[Incident]:
    """Finds the records that were stored after a record of the same key which the producer sent later."""
    for sends in _streams(seen, [each for each in seen.sends if not each.header.is_transactional]).values():
        waiting: dict[int, dict[int, _Waiting]] = {}
        for send in sends:
            is_stored = logs.is_stored(send)
            if not (waiting if is_stored else send.has_failed):
                continue
            for record in (each for each in send.records() if each.key is not None):
                key, value = hash(record.key), hash(record.value)
                if not is_stored:
                    waiting.setdefault(key, {}).setdefault(value, _Waiting(send))
                    continue
                own = waiting.get(key, {})
                for each_value, each in own.items():
                    if each_value == value:
                        break
                    each.overtaken_by = each.overtaken_by or send
                retried = own.pop(value, None)
                if not own:
                    waiting.pop(key, None)
                if retried is not None and retried.overtaken_by is not None:
                    first = retried.attempt
                    yield Incident(
                        kind=kinds.REORDERED_BY_RETRY,
                        client=send.client,
                        fault=cause_of_retry(seen.faults, first.at_s, send.at_s, node_id=first.connection.broker.node_id),
                        example=f"At {seen.when(first.at_s)}, it sent a record for {send.partition}{described([record])}, and "
                        f"{_failure(first)}. A later record of that key was stored at {seen.when(retried.overtaken_by.at_s)}, and the "
                        f"retry only at {seen.when(send.at_s)}.",
                    )


def _streams(seen: Observations, sends: Sequence[Send]) -> dict[tuple[object, object, Process], list[Send]]:
    return grouped(sends, lambda each: (each.client, each.partition, seen.process_of(each.client, each.at_s)))


def _settled_until(process: Process, sends: Sequence[Send]) -> float:
    """Returns the time before which the producer had the chance to retry. A process that is killed takes its queue with it."""
    if process.end is not End.KILLED:
        return process.until_s
    return max((each.at_s for each in sends if each.is_acknowledged and each.at_s < process.until_s - RETRY_S), default=process.at_s)


def _failure(send: Send) -> str:
    node = f"node {send.connection.broker.node_id}"
    return f"{node} responded with {error_name(send.error)}" if send.error else f"{node} did not respond"
