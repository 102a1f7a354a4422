"""Selects the observations that a run in progress still needs, so that its work does not grow with its length.

They are the baseline from before the faults, everything since a time, and the latest state at that time. No verdict comes from a window:
the catch-up and the final analysis read the capture files again.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Protocol, TypeVar

import attrs

from jepsen_like.application.logs import Outcome, Outcomes
from jepsen_like.application.observations import Commit, Leadership, Marker, Observations, Send, grouped


class _Event(Protocol):
    @property
    def at_s(self) -> float: ...


E = TypeVar("E", bound=_Event)

EVENT_LISTS = (
    "requests",
    "deliveries",
    "lookups",
    "member_events",
    "positions",
    "rejections",
    "inputs",
    "sends",
    "commits",
    "markers",
    "leaderships",
)
"""The attributes of `Observations` that a window narrows."""


@attrs.frozen(kw_only=True)
class Window:
    """The events between `baseline_end_s` and `since_s` are *old*."""

    baseline_end_s: float
    since_s: float

    def apply_to(self, seen: Observations) -> None:
        """Removes the old events, except those that show the latest state. It replaces the lists, and changes none of them."""
        item_count = seen.item_count
        outcomes = Outcomes(seen)
        seen.requests = self._with_latest(seen.requests, lambda request: (request.client, request.api_key))
        seen.deliveries = self._with_latest(seen.deliveries, lambda delivery: (delivery.client, delivery.partition))
        seen.lookups = self._with_latest(seen.lookups, lambda lookup: (lookup.client, lookup.partition, lookup.group))
        seen.member_events = self._with_latest(seen.member_events, lambda event: (event.client, event.group))
        seen.positions = self._with_latest(seen.positions, lambda position: (position.client, position.partition))
        seen.rejections = self._with(seen.rejections, ())
        seen.inputs = self._batches(seen.inputs, outcomes)
        seen.sends = self._batches(seen.sends, outcomes)
        seen.commits = self._commits(seen.commits, outcomes)
        seen.markers = self._markers(seen, outcomes)
        seen.leaderships = self._leaderships(seen.leaderships, outcomes)
        connections = {request.connection for request in seen.requests}
        seen.last_request_s = {each: at_s for each, at_s in seen.last_request_s.items() if each in connections}
        seen.closed_s = {each: at_s for each, at_s in seen.closed_s.items() if at_s >= self.since_s or each in connections}
        seen.forgotten_count += item_count - seen.item_count
        seen.complete_since_s = self.since_s

    def _batches(self, sends: Sequence[Send], outcomes: Outcomes) -> list[Send]:
        """Keeps the open transactions, and each producer's last attempt and last appended batch in each partition."""

        def stream_of(send: Send) -> Hashable:
            return send.client, send.partition, send.header.producer_id if send.header.is_transactional else None

        old = self._old(sends)
        appended = [send for send in old if send.offset is not None]
        undecided = [send for send in appended if outcomes.outcome_of(send) is Outcome.UNDECIDED]
        return self._with(sends, [*_latest(old, stream_of), *_latest(appended, stream_of), *undecided])

    def _commits(self, commits: Sequence[Commit], outcomes: Outcomes) -> list[Commit]:
        """Keeps the last accepted commits, and those that set the current offsets. A timer may repeat an offset for a hung consumer."""

        def is_aborted(commit: Commit) -> bool:
            marker = outcomes.marker_of_commit(commit)
            return marker is not None and not marker.is_commit

        accepted = [commit for commit in self._old(commits) if commit.is_accepted]
        needed = _latest(accepted, lambda commit: (commit.group, commit.partition, commit.producer_id))
        effective = [commit for commit in accepted if not is_aborted(commit)]
        for own in grouped(effective, lambda commit: (commit.group, commit.partition)).values():
            needed += [next(commit for commit in own if commit.offset == own[-1].offset), own[-1]]
        return self._with(commits, needed)

    def _markers(self, seen: Observations, outcomes: Outcomes) -> list[Marker]:
        """Keeps the markers that have decided the remaining batches and commits, and the last one of each producer."""
        deciding = [*map(outcomes.marker_of, (*seen.inputs, *seen.sends)), *map(outcomes.marker_of_commit, seen.commits)]
        latest = _latest(self._old(seen.markers), lambda marker: marker.producer_id)
        return self._with(seen.markers, [*filter(None, deciding), *latest])

    def _leaderships(self, leaderships: Sequence[Leadership], outcomes: Outcomes) -> list[Leadership]:
        """Keeps the leaderships that reach into the window, and the first and the latest of each partition."""
        needed = [leadership for leadership in leaderships if leadership.until_s >= self.since_s]
        for of_partition in outcomes.leaderships.values():
            needed += of_partition[:1] + of_partition[-1:]
        return self._with(leaderships, needed)

    def _with_latest(self, events: Sequence[E], key: Callable[[E], Hashable]) -> list[E]:
        return self._with(events, _latest(self._old(events), key))

    def _with(self, events: Sequence[E], needed: Iterable[E]) -> list[E]:
        """Returns the events that are needed or not old, in their order."""
        needed_ids = set(map(id, needed))
        return [event for event in events if not self._is_old(event) or id(event) in needed_ids]

    def _old(self, events: Sequence[E]) -> list[E]:
        return [event for event in events if self._is_old(event)]

    def _is_old(self, event: _Event) -> bool:
        return self.baseline_end_s <= event.at_s < self.since_s


def snapshot_of(seen: Observations) -> Observations:
    """Returns a copy to which no event is added, for use in another thread. A response may still complete one of its requests."""
    snapshot = Observations(**{name: copy.copy(value) for name, value in attrs.asdict(seen, recurse=False).items()})
    snapshot.versions = copy.deepcopy(seen.versions)
    snapshot.traits = copy.deepcopy(seen.traits)
    snapshot.processes = [copy.copy(process) for process in seen.processes]
    return snapshot


def _latest(events: Iterable[E], key: Callable[[E], Hashable]) -> list[E]:
    return list({key(event): event for event in events}.values())
