"""Decides whether a run has tested anything, because the absence of findings alone proves nothing.

A fault has tested a client if it affected the client, and the client moved records before it, during it and after it.
"""

from __future__ import annotations

import math
import statistics
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence

import attrs

from jepsen_like.application.findings import AFTER_RECOVERY_S, counted
from jepsen_like.application.observations import NORMAL_CODES, Commit, Delivery, End, FaultSpan, Observations, Process, Request, grouped
from raftkafka.faults.kinds import KINDS
from raftkafka.protocol.api_keys import ApiKey

BEFORE_S = 10.0
"""A client that moved no record for this long before a fault was idle."""
SLOWER_S = 0.02
"""A response was delayed if it took this much longer than twice the usual time."""
DATA_KEYS = frozenset({ApiKey.PRODUCE, ApiKey.FETCH, ApiKey.SHARE_FETCH})
_TIMED_KEYS = frozenset({ApiKey.PRODUCE, ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT, ApiKey.END_TXN, ApiKey.HEARTBEAT})


@attrs.frozen(kw_only=True)
class Evidence:
    """What a run has tested. `tested` names the clients for each fault, and `doubt` says why the run cannot pass, if it cannot."""

    tested: Mapping[FaultSpan, Sequence[str]]
    untested: Sequence[str]
    doubt: str | None


def moved_times(seen: Observations) -> dict[str, list[float]]:
    """Returns when each client produced or fetched records successfully, in order. A client that never did is missing."""
    times = [(each.client, each.responded_s or each.at_s) for each in seen.sends if not each.has_failed]
    times += [(each.client, each.at_s) for each in seen.deliveries]
    return {client: sorted(at_s for _, at_s in own) for client, own in grouped(times, lambda each: each[0]).items()}


def evidence_of(seen: Observations, *, needs_faults: bool) -> Evidence:
    """Finds the clients that each fault has tested."""
    moved = moved_times(seen)
    requests = grouped(seen.requests, lambda each: each.client)
    usual_s = _usual_latencies(seen)
    affected = {fault: [each for each in moved if _is_affected(seen, fault, each, requests[each], usual_s)] for fault in seen.faults}
    tested = {fault: [each for each in clients if _spans(moved[each], fault)] for fault, clients in affected.items()}
    return Evidence(tested=tested, untested=list(_untested(seen, moved, tested)), doubt=_doubt(seen, moved, affected, tested, needs_faults))


def _doubt(
    seen: Observations,
    moved: Mapping[str, Sequence[float]],
    affected: Mapping[FaultSpan, Sequence[str]],
    tested: Mapping[FaultSpan, Sequence[str]],
    needs_faults: bool,
) -> str | None:
    if not any(each.api_key in DATA_KEYS for each in seen.requests) and not seen.member_events:
        return "No client produced or fetched records. The application must connect to KAFKA_BOOTSTRAP_SERVERS; see application.log."
    if not moved and seen.sends:
        return "The brokers accepted none of the application's records. The error responses of its clients may say why."
    consumes = seen.member_events or any(each.api_key in (ApiKey.FETCH, ApiKey.SHARE_FETCH) for each in seen.requests)
    if not moved or (consumes and not seen.deliveries):
        return "The application's consumers received no record. Name the topic that they read with --input-topic, and the run feeds it."
    if not needs_faults or any(tested.values()):
        return None
    if not seen.faults and seen.skipped_faults:
        return f"No fault was injected, because each one was skipped. The first was {seen.skipped_faults[0]}"
    last_s = max(times[-1] for times in moved.values())
    if not seen.faults or last_s < seen.faults[0].at_s:
        return "The application stopped producing and fetching before the first fault. Let it work until it gets SIGTERM."
    if not any(affected.values()):
        return "No fault affected a client of the application. Aim the faults at its partitions, or use the default faults."
    return "No client moved records before, during and after a fault that affected it. Let the application work steadily until SIGTERM."


def _untested(seen: Observations, moved: Mapping[str, Sequence[float]], tested: Mapping[FaultSpan, Sequence[str]]) -> Iterator[str]:
    if not seen.faults:
        yield "Any fault, because none was injected."
    yield from (f"A fault that was skipped: {each}" for each in seen.skipped_faults)
    yield from (f"A fault of an instance {each.missed}, because that moment did not come in time." for each in seen.faults if each.missed)
    if seen.commits and not any(_was_stopped_with_uncommitted_records(seen, each) for each in seen.processes):
        yield "A graceful shutdown with uncommitted records, because no instance had fetched between its last commit and SIGTERM."
    users = {each.client for each in seen.requests if each.api_key in DATA_KEYS} | {each.client for each in seen.member_events}
    yield from (f"Client {client}, which moved no record." for client in sorted(users - moved.keys()))
    covered = {client for clients in tested.values() for client in clients}
    yield from (f"Client {client} under faults, because none affected its work." for client in sorted(moved.keys() - covered) if tested)
    if idle := sum(not clients for clients in tested.values()):
        yield f"{counted(idle, 'fault')} that affected no client, or that no affected client worked through."
    read = {each.partition.topic for each in seen.deliveries}
    for topic in sorted({each.partition.topic for each in seen.positions} - read):
        yield f"Reading topic {topic}, from which no record was fetched."


def _was_stopped_with_uncommitted_records(seen: Observations, process: Process) -> bool:
    def last_s(events: Iterable[Commit | Delivery]) -> float:
        before = (each for each in events if process.at_s < each.at_s < process.until_s)
        return max((each.at_s for each in before if seen.identity(each.client).instance == process.instance), default=-math.inf)

    return process.end is End.STOPPED and last_s(seen.deliveries) > last_s(seen.commits)


def _spans(moved_s: Sequence[float], fault: FaultSpan) -> bool:
    def has_any(begin_s: float, end_s: float) -> bool:
        return bisect_left(moved_s, begin_s) < bisect_right(moved_s, end_s)

    is_before, is_during = has_any(fault.at_s - BEFORE_S, fault.at_s), has_any(fault.at_s, fault.until_s + AFTER_RECOVERY_S)
    return is_before and is_during and moved_s[-1] > fault.until_s


def _usual_latencies(seen: Observations) -> dict[tuple[str, int], float]:
    """Returns the median latency of each client and API before the first fault."""
    first_s = seen.faults[0].at_s if seen.faults else seen.end_s
    early = grouped((each for each in seen.requests if each.at_s < first_s and each.responded_s), lambda each: (each.client, each.api_key))
    return {key: statistics.median((each.responded_s or 0) - each.at_s for each in own) for key, own in early.items()}


def _is_affected(
    seen: Observations, fault: FaultSpan, client: str, requests: Sequence[Request], usual_s: Mapping[tuple[str, int], float]
) -> bool:
    if fault.instance is not None:
        return seen.identity(client).instance == fault.instance
    begin, end = (bisect_left(requests, at_s, key=lambda each: each.at_s) for at_s in (fault.at_s - 1, fault.until_s))
    used = [each for each in requests[begin:end] if each.api_key in DATA_KEYS | _TIMED_KEYS]
    if KINDS[fault.kind].disrupts_clients and any(each.connection.broker.node_id in fault.nodes for each in used):
        return True
    during = [each for each in used if each.at_s >= fault.at_s]
    unacknowledged = "0" in seen.traits.get(client, {}).get("acks", ())
    if any(each.error not in NORMAL_CODES for each in during):
        return True
    if any(each.responded_s is None and not unacknowledged and each.at_s < seen.end_s - 1 for each in during):
        return True
    if unacknowledged and any(seen.closed_s.get(each.connection, seen.end_s) < min(fault.until_s, seen.end_s) for each in during):
        return True
    # A busy machine delays single responses too, so a delay counts only if it is long, or if it affects most requests to a node.
    for (key, _), own in grouped(during, lambda each: (each.api_key, each.connection.broker.node_id)).items():
        if key in _TIMED_KEYS and (client, key) in usual_s:
            delays_s = [each.responded_s - each.at_s - 2 * usual_s[client, key] for each in own if each.responded_s]
            if delays_s and (statistics.median(delays_s) > SLOWER_S or max(delays_s) > 1):
                return True
    return False
