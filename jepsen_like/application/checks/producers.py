"""Finds records that were lost after an acknowledgement, records that a retry stored again, and topics with too few replicas.

A record is duplicated if an attempt to send it was stored but may have looked like a failure, and an equal record was stored afterwards.
Some libraries give a retry new timestamps and new batch boundaries, so records are compared one by one, by key, value and headers. If a
client also sends equal records without any failure, the timestamps must match too.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, cause_of_leader_change, cause_of_retry, counted, described, fault_during
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Connection, Leadership, Observations, Partition, Send, error_name, grouped

MAX_COMPARED_RECORDS = 300_000
"""The limit per client id and topic, which bounds the time of the analysis. The records that follow a failure soonest are compared."""
IN_FLIGHT_S = 1.0
"""A client that gives up on a connection may have missed the responses to its requests of this last period."""


@attrs.frozen(kw_only=True)
class ProducerResult:
    """The incidents of all producers, and for each client id what the check could not decide."""

    incidents: list[Incident]
    notes: Mapping[str, list[str]]


def check_producers(seen: Observations, logs: Logs) -> ProducerResult:
    """Checks every batch that a client sent."""
    last_request_s = {each.connection: each.at_s for each in seen.requests}
    incidents: list[Incident] = []
    notes: dict[str, list[str]] = {}
    # Transactional batches are not searched for retries, because the records of an aborted transaction are sent again by design.
    streams = grouped(seen.sends, lambda each: (each.client, each.partition.topic, seen.process_of(each.client, each.at_s)))
    for (client, topic, _), sends in streams.items():
        truncated = {each: by for each in sends if (by := logs.truncated_by(each)) is not None}
        retries = _find_retries(seen, logs, [each for each in sends if not each.header.is_transactional], truncated, last_request_s)
        incidents += _lost(seen, logs, sends, truncated, retries.copies)
        incidents += _discarded(seen, logs, sends, last_request_s)
        incidents += (_duplicate(seen, first, copy) for first, copy in retries.copies.items() if first not in truncated)
        if retries.undecided:
            notes.setdefault(client, []).append(
                f"It sends equal records to {topic}, so {counted(retries.undecided, 'record')} could not be checked for duplicates."
            )
        if retries.is_partial:
            notes.setdefault(client, []).append(f"Only {MAX_COMPARED_RECORDS:,} of its records in {topic} were searched for duplicates.")
    return ProducerResult(incidents=incidents, notes=notes)


def check_replicas(seen: Observations, *, usual: int) -> Iterator[Incident]:
    """Finds the application's topics with fewer replicas than is `usual` in this cluster. A fault may remove a replica for a while."""
    used = {each.partition.topic for each in seen.sends} | {each.partition.topic for each in seen.positions}
    for topic, leaderships in grouped(seen.leaderships, lambda each: each.partition.topic).items():
        replicas = max(each.replicas for each in leaderships)
        if topic in used and replicas < min(usual, 3):
            kind = kinds.SINGLE_REPLICA if replicas == 1 else kinds.TWO_REPLICAS
            yield Incident(kind=kind, client=None, fault=None, example=f"Topic {topic} has a replication factor of {replicas}.")


# Retries


class _Digest(NamedTuple):
    """What is kept of a record, so that the memory in use does not grow with its size."""

    timestamp: int
    content: int


@attrs.frozen(kw_only=True)
class _Copy:
    """The later copies of a batch's records: how many there are, and the first of them."""

    count: int
    send: Send
    index: int
    """The position of that record in the earlier batch."""
    second_offset: int


@attrs.define(kw_only=True)
class _Retries:
    copies: dict[Send, _Copy] = attrs.field(factory=dict)
    undecided: int = 0
    is_partial: bool = False


def _find_retries(
    seen: Observations, logs: Logs, sends: Sequence[Send], truncated: Mapping[Send, Leadership], last_request_s: Mapping[Connection, float]
) -> _Retries:
    """Finds, for each stored attempt that the client may have seen fail, the surviving copies of its records."""
    stored = [each for each in sends if each.offset is not None]
    doubtful = {each: None for each in stored if _may_have_failed(seen, each, last_request_s) and each not in logs.confirmed}
    if not doubtful:
        return _Retries()
    compared = _closest(stored, list(doubtful))
    records_of = {each: _digests(each) for each in compared}
    failed = [each for each in compared if each in doubtful]
    repeats = _has_equal_records([records_of[each] for each in compared if each not in doubtful], [records_of[each] for each in failed])
    found = _Retries(is_partial=len(compared) < len(stored))
    # For each fingerprint, the indexes of the records in each batch that have not been matched with an earlier attempt
    unmatched: dict[object, dict[Send, list[int]]] = {}
    for send in (each for each in compared if each not in truncated):
        for index, record in reversed(list(enumerate(records_of[send]))):
            unmatched.setdefault(_fingerprint(send.partition, record, exact=repeats), {}).setdefault(send, []).append(index)
    for first in failed:
        matches: list[tuple[int, Send, int]] = []
        for index, record in enumerate(records_of[first]):
            candidates = unmatched.get(_fingerprint(first.partition, record, exact=repeats), {})
            retry = next((each for each, indexes in candidates.items() if indexes and _may_retry(first, each, last_request_s)), None)
            if retry is not None:
                matches.append((index, retry, candidates[retry].pop()))
        if repeats and not _is_certain(records_of[first], matches):
            found.undecided += first.header.record_count if not first.is_acknowledged and first not in truncated else 0
        elif matches:
            index, second, second_index = matches[0]
            found.copies[first] = _Copy(
                count=len(matches),
                send=second,
                index=index,
                second_offset=(second.offset or 0) + second_index,
            )
    return found


def _may_have_failed(seen: Observations, send: Send, last_request_s: Mapping[Connection, float]) -> bool:
    """An acknowledgement may have come too late, or never have arrived, if the client stopped using the connection during a fault."""
    if not send.acks:
        return False
    if send.responded_s is None or send.error:
        return True
    last_s = last_request_s.get(send.connection, send.at_s)
    return last_s <= send.responded_s + IN_FLIGHT_S and fault_during(seen.faults, send.at_s, send.responded_s) is not None


def _may_retry(first: Send, second: Send, last_request_s: Mapping[Connection, float]) -> bool:
    """A client retries after an error response, or after it has given up on the connection."""
    if second.at_s <= first.at_s:
        return False
    if first.error and first.responded_s is not None and second.at_s >= first.responded_s:
        return True
    return second.connection != first.connection and last_request_s.get(first.connection, first.at_s) <= second.at_s + IN_FLIGHT_S


def _closest(stored: Sequence[Send], doubtful: Sequence[Send]) -> list[Send]:
    """Returns the batches to compare, in order of time. Above the limit, they are those that follow a doubtful batch soonest."""
    times = [each.at_s for each in doubtful]

    def distance_s(send: Send) -> float:
        return abs(send.at_s - times[max(0, bisect_right(times, send.at_s) - 1)])

    chosen, count = [], 0
    for send in sorted(stored, key=distance_s):
        if count >= MAX_COMPARED_RECORDS:
            break
        chosen.append(send)
        count += send.header.record_count
    return sorted(chosen, key=lambda each: each.at_s)


def _has_equal_records(certain: Sequence[Sequence[_Digest]], doubtful: Sequence[Sequence[_Digest]]) -> bool:
    """Whether the client sends equal records deliberately: in batches that did not fail, or within one batch."""
    return any(
        max(Counter(each.content for each in records).values(), default=0) > 1
        for records in ([each for batch in certain for each in batch], *doubtful)
    )


def _is_certain(records: Sequence[_Digest], matches: Sequence[object]) -> bool:
    """Equal records of the same millisecond can be spread over two batches. A whole batch that spans several milliseconds cannot recur."""
    return len(matches) == len(records) and len({each.timestamp for each in records}) > 1


def _digests(send: Send) -> list[_Digest]:
    return [_Digest(each.timestamp, hash((each.key, each.value, tuple(each.headers)))) for each in send.records()]


def _fingerprint(partition: Partition, record: _Digest, *, exact: bool) -> object:
    return (partition, record) if exact else record.content


# Incidents


def _lost(
    seen: Observations, logs: Logs, sends: Sequence[Send], truncated: Mapping[Send, Leadership], copies: Mapping[Send, _Copy]
) -> Iterator[Incident]:
    for send in sends:
        count = send.header.record_count - (copies[send].count if send in copies else 0)
        leader = truncated.get(send)
        node = f"node {send.connection.broker.node_id}"
        if leader is not None and count and (send.is_acknowledged or send in logs.confirmed or not send.acks):
            acknowledged_s = logs.confirmed.get(send, send).responded_s or send.at_s
            by_acks = {0: kinds.LOST_WITH_ACKS_0, 1: kinds.LOST_WITH_ACKS_1}
            yield Incident(
                kind=by_acks.get(send.acks, kinds.LOST_WITH_ACKS_ALL),
                client=send.client,
                fault=cause_of_leader_change(seen.faults, leader.at_s, old_leader=send.connection.broker.node_id),
                count=count,
                example=f"At {seen.when(acknowledged_s)}, {node} {'acknowledged' if send.acks else 'appended'} offset "
                f"{send.offset} of {send.partition}{described(send.records())} in leader epoch {send.leader_epoch}. "
                f"At {seen.when(leader.at_s)}, node {leader.broker.node_id} became the leader without it.",
            )
        elif not send.acks and send.offset is None:
            yield Incident(
                kind=kinds.LOST_WITH_ACKS_0,
                client=send.client,
                fault=fault_during(seen.faults, send.at_s, send.at_s),
                count=count,
                example=f"At {seen.when(send.at_s)}, {node} rejected a batch for {send.partition}{described(send.records())}.",
            )


def _discarded(seen: Observations, logs: Logs, sends: Sequence[Send], last_request_s: Mapping[Connection, float]) -> Iterator[Incident]:
    """A record that reused a sequence number is lost, unless another attempt to send it was stored."""
    discarded = {send: [each.content for each in _digests(send)] for send in sends if send in logs.discarded}
    copies: dict[int, list[Send]] = {content: [] for contents in discarded.values() for content in contents}
    for send in (each for each in sends if discarded and logs.is_stored(each)):
        for content in copies.keys() & (each.content for each in _digests(send)):
            copies[content].append(send)
    for send, contents in discarded.items():
        original = logs.discarded[send]
        is_aborted = logs.is_aborted(original)
        # An equal record is another attempt only if the client had a reason to send it again.
        lost = [
            record
            for record, content in zip(send.records(), contents, strict=True)
            if not any(
                is_aborted or _may_have_failed(seen, each if each.at_s < send.at_s else send, last_request_s) for each in copies[content]
            )
        ]
        if lost:
            yield Incident(
                kind=kinds.SEQUENCE_REUSED_AFTER_ABORT if is_aborted else kinds.SEQUENCE_REUSED,
                client=send.client,
                fault=cause_of_retry(seen.faults, original.at_s, send.at_s, node_id=original.connection.broker.node_id),
                count=len(lost),
                example=f"At {seen.when(send.at_s)}, it sent a record for {send.partition}{described(lost)} with the sequence number of "
                f"{'the aborted ' if is_aborted else ''}offset {original.offset}{described(original.records())}. "
                f"Node {send.connection.broker.node_id} acknowledged it as a retry, and did not store it.",
            )


def _duplicate(seen: Observations, first: Send, copy: _Copy) -> Incident:
    if first.responded_s is None:
        failure = "the response was lost"
    else:
        failure = f"responded with {error_name(first.error)}" if first.error else "the client did not wait for the response"
    return Incident(
        kind=kinds.DUPLICATED if first.header.producer_id < 0 else kinds.RESENT,
        client=first.client,
        fault=cause_of_retry(seen.faults, first.at_s, copy.send.at_s, node_id=first.connection.broker.node_id),
        count=copy.count,
        example=f"At {seen.when(first.at_s)}, node {first.connection.broker.node_id} stored offset {(first.offset or 0) + copy.index} of "
        f"{first.partition}{described(first.records()[copy.index :])}, but {failure}. At {seen.when(copy.send.at_s)}, the same record "
        f"was stored at offset {copy.second_offset} of {copy.send.partition}.",
    )
