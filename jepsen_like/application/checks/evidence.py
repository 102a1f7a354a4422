"""Decides whether a run has tested anything, because the absence of findings alone proves nothing.

A fault has tested a client if it hit the client (see `effects`), and the application worked again afterwards.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.activity import has_begun
from jepsen_like.application.checks.effects import Effects, has_outlived
from jepsen_like.application.checks.stalls import Stall
from jepsen_like.application.observations import FaultSpan, Observations
from jepsen_like.application.thresholds import AFTER_RECOVERY_S
from raftkafka.protocol.api_keys import ApiKey

NO_SURVIVOR = "No client moved records before, during and after a fault that affected it. Let the application work steadily until SIGTERM."


@attrs.frozen(kw_only=True)
class Evidence:
    """What a run has tested. `tested` names the clients for each fault, and `doubt` says why the run cannot pass, if it cannot."""

    tested: Mapping[FaultSpan, Sequence[str]]
    doubt: str | None


def evidence_of(seen: Observations, stalls: Sequence[Stall], *, needs_faults: bool) -> Evidence:
    """Finds the clients that each fault has tested."""
    effects = Effects(seen)
    hit = {}
    tested = {}
    for fault in seen.faults:
        stalled = clients_stalled_by(fault, stalls)
        hit[fault] = effects.clients_hit_by(fault, stalled=stalled)
        tested[fault] = [client for client in hit[fault] if _worked_through(effects, client, fault, has_stalled=client in stalled)]
    doubt = why_no_records(seen, effects.moved) or _why_instances_are_out_of_reach(seen)
    if doubt is None and needs_faults and not any(tested.values()):
        doubt = _why_no_fault_counts(seen, effects.moved, was_any_client_hit=any(hit.values()))
    return Evidence(tested=tested, doubt=doubt)


def clients_stalled_by(fault: FaultSpan, stalls: Sequence[Stall]) -> set[str]:
    """Returns the clients that had to find a new leader because of a fault.

    A client that waits for a leader throughout a fault sends no request that could show the fault's effect. It may also be in a backoff
    when the cluster has recovered.
    """
    return {stall.client for stall in stalls if stall.fault == fault and stall.began_s < fault.until_s}


def why_no_records(seen: Observations, moved: Mapping[str, Sequence[float]]) -> str | None:
    """Returns why the application has done no work that a fault could have disturbed, or None if it has."""
    if not has_begun(seen):
        return "No client produced or fetched records. The application must connect to KAFKA_BOOTSTRAP_SERVERS; see application.log."
    if not moved and seen.sends:
        return "The brokers accepted none of the application's records. The error responses of its clients may say why."
    has_fetched = any(request.api_key in (ApiKey.FETCH, ApiKey.SHARE_FETCH) for request in seen.requests)
    has_idle_consumers = (has_fetched or bool(seen.member_events)) and not seen.deliveries
    if not moved or has_idle_consumers:
        return "The application's consumers received no record. Name the topic that they read with --input-topic, and the run feeds it."
    return None


def _worked_through(effects: Effects, client: str, fault: FaultSpan, *, has_stalled: bool) -> bool:
    if fault.instance is not None or fault.is_confirmed:
        # A new process may have new client ids, and another instance may have taken over the work.
        return any(effects.has_moved(other, fault.until_s, math.inf) for other in effects.moved)
    has_moved_during = effects.has_moved(client, fault.at_s, fault.until_s + AFTER_RECOVERY_S)
    return (has_moved_during or has_stalled) and effects.moved[client][-1] > fault.until_s


def _why_instances_are_out_of_reach(seen: Observations) -> str | None:
    for fault in seen.faults:
        if fault.instance is not None and has_outlived(seen, fault):
            return (
                f"At {seen.when(fault.at_s)}, the run tried to {fault.text}, but the instance kept sending requests. If the application "
                "runs in a container or under a daemon, name it with --container, or give --kill-command and --pause-command. "
                "--no-crash omits these faults."
            )
    return None


def _why_no_fault_counts(seen: Observations, moved: Mapping[str, Sequence[float]], *, was_any_client_hit: bool) -> str:
    if not seen.faults and seen.skipped_faults:
        return f"No fault was injected, because each one was skipped. The first was {seen.skipped_faults[0]}"
    last_move_s = max(times[-1] for times in moved.values())
    if not seen.faults or last_move_s < seen.faults[0].at_s:
        return "The application stopped producing and fetching before the first fault. Let it work until it gets SIGTERM."
    if not was_any_client_hit:
        return (
            "No fault affected a client that was working before, and so none was tested. Aim the faults at the application's partitions, "
            "or use the default faults."
        )
    return NO_SURVIVOR
