"""Judges how long the application needed to resume all its work after each trial."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.activity import between
from jepsen_like.application.findings import Incident, fault_during
from jepsen_like.application.observations import FaultSpan, Observations, error_name, grouped
from jepsen_like.application.thresholds import SLOW_NOTICE_S, STUCK_S
from raftkafka.base.errors import RETRIABLE
from raftkafka.cluster.faults.targets import nodes_text
from raftkafka.protocol.registry import APIS


@attrs.frozen(kw_only=True)
class Recovery:
    """One wait for the application, which began at `since_s`, when every partition had a leader again."""

    fault_s: float
    """When the fault began."""
    absent_nodes: tuple[int, ...]
    """The nodes that stayed down or paused during the wait."""
    since_s: float
    took_s: float
    usual_s: float
    """How much of that time the application may need anyway, because it works on timers or was blocked by an open transaction."""
    has_resumed: bool
    slowest_activity: str
    """The part of the work that resumed last or never, such as "fetch orders-1"."""
    follows_failover: bool = True
    """Whether a leader or a coordinator had changed. The application's own restart may take long without a warning."""
    has_users_limit: bool = False
    """Whether `--max-outage` limited the wait."""
    is_in_pause: bool = False
    """Whether the input was paused."""
    is_fault_held: bool = False
    """Whether the fault stayed in effect until a stall's wait had ended."""
    after_return_s: float | None = None
    """If the application did not resume while the fault lasted, how long it needed after its end. Infinity means not soon."""
    return_took_s: float = 0.0
    """The time between the two waits, in which the fault ended. The application may have resumed at any moment of it."""


def longest_recoveries_s(seen: Observations, recoveries: Sequence[Recovery]) -> dict[FaultSpan, float]:
    """Returns the longest wait for each fault after which the application has always resumed."""
    longest = {}
    for fault, waits in grouped(recoveries, lambda recovery: _fault_of(seen, recovery)).items():
        if fault is not None and all(wait.has_resumed for wait in waits):
            longest[fault] = max(wait.took_s for wait in waits)
    return longest


def check_recoveries(seen: Observations, recoveries: Sequence[Recovery]) -> Iterator[Incident]:
    """Yields the recoveries that were slow, and those that did not happen."""
    for recovery in recoveries:
        if not recovery.has_resumed:
            kind = kinds.OUTAGE if recovery.has_users_limit else kinds.NO_RECOVERY
            outcome = f"did not {recovery.slowest_activity} within {recovery.took_s:.0f} s"
        elif recovery.follows_failover and recovery.took_s > SLOW_NOTICE_S + recovery.usual_s:
            kind = kinds.SLOW_RECOVERY
            outcome = f"needed {recovery.took_s:.1f} s to {recovery.slowest_activity}"
        else:
            continue
        state = f"every partition had a leader without {nodes_text(recovery.absent_nodes)}"
        if not recovery.absent_nodes:
            state = "the cluster was healthy again"
        example = f"At {seen.when(recovery.since_s)}, {state}. From then on, the application {outcome}."
        ended_s = recovery.since_s + recovery.took_s
        if not recovery.has_resumed:
            example += _abandoned_requests_text(seen, recovery.fault_s, ended_s)
        if recovery.after_return_s is not None:
            end = f"{nodes_text(recovery.absent_nodes)} had returned" if recovery.absent_nodes else "the fault had ended"
            if recovery.is_in_pause:
                end = f"{end} and the input had continued" if recovery.is_fault_held else "the input had continued"
            if recovery.after_return_s == math.inf:
                example += f" The application was still stalled {SLOW_NOTICE_S:.0f} s after {end}."
            elif recovery.return_took_s > SLOW_NOTICE_S:
                example += (
                    f" The application worked again when {end}, but that took {recovery.return_took_s:.0f} s, so it may not be the reason."
                )
            else:
                example += f" The application resumed as soon as {end}, after {recovery.after_return_s:.1f} s."
        yield Incident(kind=kind, client=None, fault=_fault_of(seen, recovery), at_s=ended_s, example=example)


def _abandoned_requests_text(seen: Observations, begin_s: float, end_s: float) -> str:
    """Returns a sentence for each API whose last request of a client in a period got a retriable error long before the end."""
    latest = {(request.client, request.api_key): request for request in between(seen.requests, begin_s, end_s)}
    abandoned = {each.api_key: each for each in latest.values() if each.error in RETRIABLE and each.at_s < end_s - STUCK_S}
    return "".join(
        f" At {seen.when(request.at_s)}, the {APIS[request.api_key].name} request of {request.client} got the retriable error "
        f"{error_name(request.error)}, and no retry reached a broker."
        for request in abandoned.values()
    )


def _fault_of(seen: Observations, recovery: Recovery) -> FaultSpan | None:
    return fault_during(seen.faults, recovery.fault_s, recovery.fault_s)
