"""Remembers how far the checks of a run in progress have got, so that they read only the events since then."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import attrs

from jepsen_like.application.activity import between
from jepsen_like.application.checks.retries import Content, content_of
from jepsen_like.application.logs import Outcome, Outcomes
from jepsen_like.application.observations import Observations, Send
from jepsen_like.application.thresholds import IN_FLIGHT_S
from jepsen_like.application.window import EVENT_LISTS, Window


@attrs.frozen(kw_only=True)
class Checked:
    """The checks have finished with the events before `until_s`. `state` keeps the ones among them that show the latest state."""

    until_s: float = -math.inf
    state: Observations = attrs.field(factory=Observations)

    def with_new_events(self, seen: Observations, *, also_since_s: float = math.inf) -> Observations:
        """Returns the state and the unchecked events. The comparison of an older input may need those since `also_since_s` again."""
        since_s = min(self.until_s, also_since_s)
        events: dict[str, Any] = {}
        for name in EVENT_LISTS:
            events[name] = _before(getattr(self.state, name), since_s) + between(getattr(seen, name), since_s, math.inf)
        return attrs.evolve(seen, complete_since_s=max(self.until_s, seen.complete_since_s), **events)

    @classmethod
    def after_look_at(cls, new: Observations, *, settled_s: float) -> Checked:
        """Returns what is checked after a look at the result of `with_new_events`. No fault was in effect at `settled_s`."""
        sends = between(new.sends, new.complete_since_s, math.inf)
        undecided = [*_awaiting_retry(new, sends), *_in_unfinished_transactions(new, sends)]
        decided_s = min([settled_s, *(send.at_s for send in undecided)]) - IN_FLIGHT_S
        until_s = max(new.complete_since_s, decided_s)
        state = attrs.evolve(new)
        Window(baseline_end_s=-math.inf, since_s=until_s).apply_to(state)
        return cls(until_s=until_s, state=state)


def _before(events: Sequence[Any], end_s: float) -> list[Any]:
    return [event for event in events if event.at_s < end_s]


def _awaiting_retry(seen: Observations, sends: Sequence[Send]) -> list[Send]:
    """Returns the failed batches outside transactions that have a record which a running producer may still send again.

    The successful attempt can come first, because a paused broker reads a request only when it resumes.
    """
    plain = [send for send in sends if not send.header.is_transactional]
    failed: dict[Content, Send] = {}
    for send in plain:
        if send.has_failed and _is_running(seen, send):
            for content in map(content_of, send.records()):
                failed.setdefault(content, send)
    for send in plain:
        if failed and not send.has_failed:  # Decoding is slow, and most trials leave no failure to follow.
            for content in map(content_of, send.records()):
                failed.pop(content, None)
    return list(failed.values())


def _in_unfinished_transactions(seen: Observations, sends: Sequence[Send]) -> list[Send]:
    """Returns the batches of open transactions, and each running producer's first lost batch that no commit has followed."""
    outcomes = Outcomes(seen)
    in_open = []
    lost: dict[int, Send] = {}
    for send in sends:
        if not send.header.is_transactional:
            continue
        outcome = outcomes.outcome_of(send)
        if outcome is Outcome.UNDECIDED:
            in_open.append(send)
        elif outcome is Outcome.STORED:
            lost.pop(send.header.producer_id, None)
        elif _is_running(seen, send):
            lost.setdefault(send.header.producer_id, send)
    return [*in_open, *lost.values()]


def _is_running(seen: Observations, send: Send) -> bool:
    return seen.process_of(send.client, send.at_s).end is None
