"""Sorts the commits, fetches and offset lookups by group and partition.

A Fetch request does not name a group. So a group's *readers* are the client ids that joined it or read its offsets, and the group has
fetched what any of them has fetched. Where that is ambiguous, the checks report too little rather than too much.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

import attrs

from jepsen_like.application.logs import Offsets
from jepsen_like.application.observations import Commit, Delivery, Lookup, MemberEvent, Observations, Partition, Position, grouped


@attrs.frozen(kw_only=True)
class GroupHistory:
    """What one group did in one partition."""

    group: str
    partition: Partition
    commits: Sequence[Commit]
    positions: Sequence[Position]
    deliveries: Sequence[Delivery]
    resumes: Sequence[Lookup]
    """The committed offsets that its readers got from OffsetFetch."""
    listed: Sequence[Lookup]
    """The offsets that its readers got from ListOffsets."""
    log: Offsets
    """The offsets of the partition that hold records."""
    self_assigned: frozenset[str]
    """The clients that fetch the partition without being a member of any group."""
    is_ambiguous: bool
    """Whether a client that fetches for this group also reads the partition for another one."""


def group_histories(seen: Observations) -> list[GroupHistory]:
    """Returns the history of each group in each partition for which it has committed or looked up an offset."""
    members = _clients_by_group(seen.member_events)
    all_members = {event.client for event in seen.member_events}
    commits = grouped((commit for commit in seen.commits if not commit.error), lambda commit: commit.partition)
    positions = grouped(seen.positions, lambda position: position.partition)
    deliveries = grouped(seen.deliveries, lambda delivery: delivery.partition)
    lookups = grouped(seen.lookups, lambda lookup: lookup.partition)
    sends = grouped((*seen.inputs, *seen.sends), lambda send: send.partition)
    histories = []
    for partition in sorted({*commits, *positions}):
        fetchers = {position.client for position in positions[partition]}
        offset_users = _clients_by_group([*commits[partition], *lookups[partition]])
        log = Offsets(sends[partition])
        for group in sorted(offset_users):
            readers = offset_users[group] | members[group]
            users_of_other_groups = [clients for other, clients in offset_users.items() if other != group]
            history = GroupHistory(
                group=group,
                partition=partition,
                commits=[commit for commit in commits[partition] if commit.group == group],
                positions=[position for position in positions[partition] if position.client in readers],
                deliveries=[delivery for delivery in deliveries[partition] if delivery.client in readers],
                resumes=[lookup for lookup in lookups[partition] if lookup.group == group],
                listed=[lookup for lookup in lookups[partition] if lookup.group is None and lookup.client in readers],
                log=log,
                self_assigned=frozenset(fetchers - all_members),
                is_ambiguous=any(clients & readers & fetchers for clients in users_of_other_groups),
            )
            histories.append(history)
    return histories


def _clients_by_group(events: Iterable[Commit | Lookup | MemberEvent]) -> defaultdict[str, set[str]]:
    clients: defaultdict[str, set[str]] = defaultdict(set)
    for event in events:
        if event.group is not None:
            clients[event.group].add(event.client)
    return clients
