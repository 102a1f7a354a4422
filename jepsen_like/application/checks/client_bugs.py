"""Recognizes a known bug of a client library, and gives its remedy to the findings that it explains.

This is diagnosis only: it adds no finding and removes none. The bug is the hang of `send_offsets_to_transaction` in librdkafka, which
docs/reference/librdkafka.md describes. The call sends AddOffsetsToTxn to the transaction coordinator, and then TxnOffsetCommit to the group
coordinator. A producer that hangs takes the first step, and then sends no request for its transaction although the cluster is healthy.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident
from jepsen_like.application.libraries import libraries_of
from jepsen_like.application.observations import Observations, Request, grouped
from raftkafka.base.errors import RETRIABLE
from raftkafka.protocol.api_keys import ApiKey

HANG_S = 5.0
"""The two requests of one call are milliseconds apart, and librdkafka retries within a second. This duration cannot change a verdict."""
_TRANSACTION_KEYS = (ApiKey.INIT_PRODUCER_ID, ApiKey.ADD_OFFSETS_TO_TXN, ApiKey.TXN_OFFSET_COMMIT, ApiKey.END_TXN)
_SYMPTOMS = (kinds.STOPPED_WORKING, kinds.OUTPUT_STOPPED, kinds.NEVER_COMMITTED, kinds.NEVER_FETCHED, kinds.IGNORED_SIGTERM)
"""What the checks find when a thread of the application is blocked for good."""


@attrs.frozen(kw_only=True)
class Hang:
    """A call that blocked from `at_s`. It `is_final` if it lasted until the end of the run."""

    client: str
    at_s: float
    is_final: bool


def find_hangs(seen: Observations) -> Iterator[Hang]:
    """Yields the calls of `send_offsets_to_transaction` that blocked on a healthy cluster."""
    transactional = [request for request in seen.requests if request.api_key in _TRANSACTION_KEYS]
    for client, requests in grouped(transactional, lambda request: request.client).items():
        if "librdkafka" not in libraries_of(seen, client):
            continue
        next_times = [request.at_s for request in requests[1:]] + [math.inf]
        for request, next_s in zip(requests, next_times, strict=True):
            if not _leaves_call_unfinished(request):
                continue
            process = seen.process_of(client, request.at_s)
            pause_times = [paused_s for paused_s, resumed_s in process.pauses if resumed_s > request.at_s]
            until_s = min(next_s, process.until_s, seen.end_s)
            if _healthy_s(seen, request.at_s, min([until_s, *pause_times])) >= HANG_S:
                yield Hang(client=client, at_s=request.at_s, is_final=until_s >= seen.end_s)


def hang_note(seen: Observations, hang: Hang) -> str:
    """Returns what a report says about a hang in the section of its client, whether or not it caused a finding."""
    return f"At {seen.when(hang.at_s)}, a call blocked. {kinds.CLIENT_HANG_ADVICE} Set connections.max.idle.ms=2000 on the producer."


def with_remedies_for_hangs(seen: Observations, incidents: Iterable[Incident]) -> Iterator[Incident]:
    """Replaces the advice of the incidents that a hang explains. Retrying does not help an application that never gets an error."""
    blocked_instances = {seen.identity(hang.client).instance for hang in find_hangs(seen) if hang.is_final}
    for incident in incidents:
        if incident.client is None:
            is_blocked = bool(blocked_instances)
        else:
            is_blocked = seen.identity(incident.client).instance in blocked_instances
        if is_blocked and incident.kind in _SYMPTOMS:
            kind = attrs.evolve(incident.kind, advice=kinds.CLIENT_HANG_ADVICE, remedy="close-idle-connections")
            yield attrs.evolve(incident, kind=kind)
        else:
            yield incident


def _leaves_call_unfinished(request: Request) -> bool:
    """Whether librdkafka must still send a TxnOffsetCommit request before it returns to the application."""
    has_response = request.responded_s is not None
    if request.api_key == ApiKey.ADD_OFFSETS_TO_TXN:
        return has_response and not request.error
    return request.api_key == ApiKey.TXN_OFFSET_COMMIT and (not has_response or request.error in RETRIABLE)


def _healthy_s(seen: Observations, begin_s: float, end_s: float) -> float:
    """Returns the longest part of a period without a fault of the brokers. It is 0 unless such a fault began by the period's start."""
    faults = [fault for fault in seen.faults if fault.instance is None and fault.at_s < end_s]
    # The producer may send its request just before the coordinator fails.
    if not any(fault.at_s < begin_s + 1 for fault in faults):
        return 0.0
    longest_s = 0.0
    healthy_since_s = begin_s
    for fault in faults:
        longest_s = max(longest_s, fault.at_s - healthy_since_s)
        healthy_since_s = max(healthy_since_s, fault.until_s)
    return max(longest_s, end_s - healthy_since_s)
