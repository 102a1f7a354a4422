"""Finds repeated rebalances, and group members that vanished.

A group that grows or shrinks must rebalance. So a rebalance counts only if it replaces a member, or if it changes no member at all.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from itertools import pairwise

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.findings import Incident, fault_during, without_coincidences
from jepsen_like.application.observations import MemberAction, MemberEvent, Observations, grouped

MIN_REBALANCES = 3
SECOND_ROUND_S = 5.0
"""A cooperative rebalance takes two generations, and the second follows within about one heartbeat interval."""
EXIT_S = 3.0
"""A member that disconnects this shortly before the application exits is part of that exit."""


@attrs.define(kw_only=True, eq=False)
class _Membership:
    """A member from its first accepted request to its last."""

    first: MemberEvent
    last: MemberEvent


def check_members(seen: Observations) -> list[Incident]:
    """Checks the members of every group."""
    incidents: list[Incident] = []
    for events in _by_group(seen).values():
        memberships = _memberships(events)
        needless = [*_replacements(seen, memberships), *_unchanged_generations(seen, events)]
        incidents += without_coincidences(needless) if len(needless) >= MIN_REBALANCES else ()
        incidents += _vanished(seen, memberships)
    return incidents


def rebalance_times(seen: Observations) -> dict[str, list[float]]:
    """Returns for each group when a member joined it or entered a new generation."""
    times: dict[str, list[float]] = {}
    generations: dict[tuple[str, str], int] = {}
    for each in seen.member_events:
        if each.action is not MemberAction.LEAVE and generations.get((each.group, each.member)) != each.generation:
            times.setdefault(each.group, []).append(each.at_s)
        generations[each.group, each.member] = each.generation
    return times


def _by_group(seen: Observations) -> dict[str, list[MemberEvent]]:
    return grouped((each for each in seen.member_events if each.at_s <= seen.end_s), lambda each: each.group)


def _memberships(events: Sequence[MemberEvent]) -> list[_Membership]:
    current: dict[str, _Membership] = {}
    memberships = []
    for each in events:
        if each.action is MemberAction.JOIN:
            current[each.member] = _Membership(first=each, last=each)
            memberships.append(current[each.member])
        elif each.member in current and current[each.member].last.action is not MemberAction.LEAVE:
            current[each.member].last = each
    return memberships


def _replacements(seen: Observations, memberships: Sequence[_Membership]) -> Iterator[Incident]:
    """Pairs each join with a member that was never heard from again. A static member that returns causes no rebalance."""
    ended = sorted(memberships, key=lambda each: each.last.at_s)
    for new in memberships:
        old = next((each for each in ended if each.last.at_s < new.first.at_s and _has_ended(seen, each, new)), None)
        if old is None or new.first.is_static:
            continue
        ended.remove(old)
        if seen.has_instance_fault(old.last.at_s, new.first.at_s):
            continue
        how = "left" if old.last.action is MemberAction.LEAVE else "was last heard from"
        yield Incident(
            kind=kinds.REBALANCES,
            client=new.first.client,
            fault=fault_during(seen.faults, old.last.at_s, new.first.at_s),
            example=f"A member of group {new.first.group} {how} at {seen.when(old.last.at_s)}, and joined again or was replaced "
            f"at {seen.when(new.first.at_s)}.",
        )


def _has_ended(seen: Observations, old: _Membership, new: _Membership) -> bool:
    """Near the end of the run, a silent member may only be waiting for its next heartbeat."""
    return old.last.action is MemberAction.LEAVE or old.last.member == new.first.member or seen.end_s - old.last.at_s > 2 * SECOND_ROUND_S


def _unchanged_generations(seen: Observations, events: Sequence[MemberEvent]) -> Iterator[Incident]:
    generations = grouped(
        (each for each in events if each.is_classic and each.action is not MemberAction.LEAVE), lambda each: each.generation
    )
    changed_s = -math.inf
    for before, after in pairwise([[], *generations.values()]):
        first = after[0]
        if {each.member for each in before} != {each.member for each in after}:
            changed_s = first.at_s
        elif first.at_s - changed_s > SECOND_ROUND_S and not seen.has_instance_fault(before[-1].at_s, first.at_s):
            yield Incident(
                kind=kinds.REBALANCES,
                client=first.client,
                fault=fault_during(seen.faults, before[-1].at_s, first.at_s),
                example=f"At {seen.when(first.at_s)}, group {first.group} began generation {first.generation} with the same members.",
            )


def _vanished(seen: Observations, memberships: Sequence[_Membership]) -> Iterator[Incident]:
    """Finds members whose connection closed for good although their last request had succeeded.

    A member that a fault disconnects comes back and sends another request, even if its session has expired by then.
    """
    for membership in memberships:
        last = membership.last
        closed_s = seen.closed_s.get(last.connection, math.inf)
        if last.action is MemberAction.LEAVE or membership.first.is_static or closed_s > seen.end_s - EXIT_S:
            continue
        if seen.has_instance_fault(last.at_s, closed_s) or seen.process_of(last.client, last.at_s).until_s < closed_s + EXIT_S:
            continue
        fault = fault_during(seen.faults, closed_s, closed_s)
        if fault is not None and any(each.client == last.client and each.at_s > closed_s + 1 for each in reversed(seen.requests)):
            continue
        yield Incident(
            kind=kinds.MEMBER_VANISHED,
            client=last.client,
            fault=fault,
            example=f"At {seen.when(closed_s)}, member {last.member} of group {last.group} closed its connection and never returned.",
        )
