"""Says what the application must do while its input is paused. Further input would wake a client that is stuck."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application.activity import HEARTBEAT_KEYS, of_instance, since
from jepsen_like.application.checks.resumption import Activity
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.observations import MemberAction, Observations, grouped
from jepsen_like.application.thresholds import SILENT_MEMBER_S, SLOW_NOTICE_S, STUCK_S


@attrs.frozen(kw_only=True)
class Pause:
    """A pause of the input, in which the application had finished its work at `idle_s`."""

    idle_s: float
    is_output_due: bool
    """Whether the application has just shown that it needs no further input to write its output."""
    members: frozenset[int]
    """The instances that were members of a group."""


def member_instances(seen: Observations, now_s: float) -> frozenset[int]:
    """Returns the instances that are members of a group."""
    latest = {event.member: event for event in since(seen.member_events, now_s - SILENT_MEMBER_S)}
    return frozenset(event.connection.instance for event in latest.values() if event.action is not MemberAction.LEAVE)


def activities_in_pause(
    seen: Observations, pause: Pause, inputs: Sequence[FedInput], output_s: Mapping[str, float | None], *, since_s: float, now_s: float
) -> Iterator[Activity]:
    """Yields when each member had a heartbeat accepted, and when the last inputs had reached the output."""
    heartbeats = [request for request in since(seen.requests, since_s) if request.api_key in HEARTBEAT_KEYS]
    accepted = [request for request in heartbeats if request.responded_s is not None and not request.error]
    for instance in sorted(pause.members):
        times_s = (request.at_s for request in of_instance(seen, instance, accepted))
        yield Activity(f"send the heartbeats of instance {instance}", next(times_s, math.inf))
    if pause.is_output_due:
        # The fault may have delayed the run's own producer too. An input that stays rejected needs no output.
        may_be_accepted = now_s < since_s + SLOW_NOTICE_S
        last = [fed for fed in inputs if fed.sent_s >= pause.idle_s and (fed.accepted_s is not None or may_be_accepted)]
        done_s = max((output_s.get(fed.id) or math.inf for fed in last), default=since_s)
        # The application has finished with an input that it committed long ago. The check of the output reports that as a loss.
        if done_s < math.inf or now_s < _committed_s(seen, pause) + STUCK_S:
            yield Activity("write the output of the last inputs before a pause", done_s, is_output=True)


def _committed_s(seen: Observations, pause: Pause) -> float:
    """Returns when the application had committed all records of the pause that it reads, or infinity if it has not."""
    sends = [send for send in (*since(seen.inputs, pause.idle_s), *since(seen.sends, pause.idle_s)) if send.is_acknowledged]
    end_offsets = {send.partition: send.offset + send.header.record_count for send in sends if send.offset is not None}
    plain_commits = [commit for commit in seen.commits if commit.is_accepted and not commit.is_transactional]
    times_s = []
    for (_, partition), commits in grouped(plain_commits, lambda commit: (commit.group, commit.partition)).items():
        if partition in end_offsets:
            times_s.append(next((commit.at_s for commit in commits if commit.offset >= end_offsets[partition]), math.inf))
    return max(times_s, default=math.inf)
