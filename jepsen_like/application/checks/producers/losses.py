"""Finds the records that a producer took for stored, but that are not in the log."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from jepsen_like.application import kinds
from jepsen_like.application.checks.producers.attempts import Attempts, content_hash
from jepsen_like.application.checks.producers.duplicates import Copy
from jepsen_like.application.findings import Incident, cause_of_leader_change, cause_of_retry, described, fault_before
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Leadership, Observations, Send
from raftkafka.storage.record_batch import Record

_KINDS_BY_ACKS = {0: kinds.LOST_WITH_ACKS_0, 1: kinds.LOST_WITH_ACKS_1}


def lost_records(seen: Observations, logs: Logs, sends: Sequence[Send], copies: Mapping[Send, Sequence[Copy]]) -> Iterator[Incident]:
    """Finds the batches that a new leader truncated after they had succeeded, and those with acks=0 that a broker rejected."""
    for send in sends:
        # A record that a retry has stored again is not lost.
        count = send.header.record_count - len(copies.get(send, ()))
        new_leader = logs.truncated_by(send)
        looked_successful = send.is_acknowledged or send in logs.confirmed or not send.acks
        if new_leader is not None and count and looked_successful:
            yield _truncated(seen, logs, send, new_leader, count)
        elif not send.acks and send.offset is None:
            yield Incident(
                kind=kinds.LOST_WITH_ACKS_0,
                client=send.client,
                fault=fault_before(seen.faults, send.at_s),
                at_s=send.at_s,
                count=count,
                sent_s=send.at_s,
                example=f"At {seen.when(send.at_s)}, node {send.connection.broker.node_id} rejected a batch for "
                f"{send.partition}{described(send.records())}.",
            )


def discarded_records(seen: Observations, logs: Logs, attempts: Attempts, sends: Sequence[Send]) -> Iterator[Incident]:
    """Finds the new records that a broker discarded as a retry, because they reused a sequence number.

    Such a record is lost, unless another attempt to send it was stored.
    """
    discarded = [send for send in sends if send in logs.discarded]
    if not discarded:
        return
    stored_in = _batches_with_equal_records(logs, sends, discarded)
    for send in discarded:
        original = logs.discarded[send]
        lost = []
        for record in send.records():
            others = stored_in[content_hash(record)]
            if not any(_had_reason_to_repeat(logs, attempts, discarded=send, stored=other) for other in others):
                lost.append(record)
        if lost:
            yield _sequence_reused(seen, logs, send, original, lost)


def _truncated(seen: Observations, logs: Logs, send: Send, new_leader: Leadership, count: int) -> Incident:
    node_id = send.connection.broker.node_id
    acknowledged_attempt = logs.confirmed.get(send, send)
    acknowledged_s = acknowledged_attempt.responded_s or send.at_s
    verb = "acknowledged" if send.acks else "appended"
    return Incident(
        kind=_KINDS_BY_ACKS.get(send.acks, kinds.LOST_WITH_ACKS_ALL),
        client=send.client,
        fault=cause_of_leader_change(seen.faults, new_leader.at_s, old_leader=node_id),
        at_s=new_leader.at_s,
        sent_s=send.at_s,
        count=count,
        example=f"At {seen.when(acknowledged_s)}, node {node_id} {verb} offset {send.offset} of "
        f"{send.partition}{described(send.records())} in leader epoch {send.leader_epoch}. "
        f"At {seen.when(new_leader.at_s)}, node {new_leader.broker.node_id} became the leader without it.",
    )


def _batches_with_equal_records(logs: Logs, sends: Sequence[Send], discarded: Sequence[Send]) -> dict[int, list[Send]]:
    """Returns, for the content of each discarded record, the stored batches that have an equal record."""
    stored_in: dict[int, list[Send]] = {}
    for send in discarded:
        for content in _contents(send):
            stored_in[content] = []
    for send in sends:
        if logs.is_stored(send):
            for content in _contents(send) & stored_in.keys():
                stored_in[content].append(send)
    return stored_in


def _contents(send: Send) -> set[int]:
    return {content_hash(record) for record in send.records()}


def _had_reason_to_repeat(logs: Logs, attempts: Attempts, *, discarded: Send, stored: Send) -> bool:
    """Whether equal records in two batches are attempts to send the same record: after an abort, or after a failure of the earlier one."""
    if logs.is_aborted(logs.discarded[discarded]):
        return True
    earlier = stored if stored.at_s < discarded.at_s else discarded
    return attempts.may_have_failed(earlier)


def _sequence_reused(seen: Observations, logs: Logs, send: Send, original: Send, lost: Sequence[Record]) -> Incident:
    is_aborted = logs.is_aborted(original)
    offset = f"the aborted offset {original.offset}" if is_aborted else f"offset {original.offset}"
    return Incident(
        kind=kinds.SEQUENCE_REUSED_AFTER_ABORT if is_aborted else kinds.SEQUENCE_REUSED,
        client=send.client,
        fault=cause_of_retry(seen.faults, original.at_s, send.at_s, node_id=original.connection.broker.node_id),
        at_s=send.at_s,
        count=len(lost),
        sent_s=send.at_s,
        example=f"At {seen.when(send.at_s)}, it sent a record for {send.partition}{described(lost)} with the sequence number of "
        f"{offset}{described(original.records())}. "
        f"Node {send.connection.broker.node_id} acknowledged it as a retry, and did not store it.",
    )
