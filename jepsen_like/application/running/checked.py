"""Remembers how far the checks of a run in progress have got, so that they read only the events since then."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import attrs

from jepsen_like.application.activity import between
from jepsen_like.application.observations import Observations, Partition, Send
from jepsen_like.application.thresholds import IN_FLIGHT_S
from jepsen_like.application.window import EVENT_LISTS, Window


@attrs.frozen(kw_only=True)
class Checked:
    """The checks have finished with the events before `until_s`. Of those, `state` has only the ones that show the latest state."""

    until_s: float = -math.inf
    state: Observations = attrs.field(factory=Observations)

    def with_new_events(self, seen: Observations, *, also_since_s: float = math.inf) -> Observations:
        """Returns the state and the unchecked events. The comparison of an older input may need those since `also_since_s` again."""
        since_s = min(self.until_s, also_since_s)
        events: dict[str, Any] = {}
        for name in EVENT_LISTS:
            events[name] = _before(getattr(self.state, name), since_s) + between(getattr(seen, name), since_s, math.inf)
        return attrs.evolve(seen, complete_since_s=max(self.until_s, seen.complete_since_s), **events)

    def advanced(self, new: Observations, *, settled_s: float, at_least_s: float) -> Checked:
        """Returns what is checked after a look at the result of `with_new_events`. No fault was in effect at `settled_s`."""
        unchecked_sends = between(new.sends, self.until_s, math.inf)
        decided_s = min(settled_s, _oldest_open_attempt_s(unchecked_sends)) - IN_FLIGHT_S
        until_s = max(self.until_s, at_least_s, decided_s)
        state = attrs.evolve(new)
        Window(baseline_end_s=-math.inf, since_s=until_s).apply_to(state)
        return Checked(until_s=until_s, state=state)


def _before(events: Sequence[Any], end_s: float) -> list[Any]:
    return [event for event in events if event.at_s < end_s]


def _oldest_open_attempt_s(sends: Sequence[Send]) -> float:
    """Returns the time of the first batch that its producer may still retry, or infinity. Only a later success ends that."""
    failed_s: dict[tuple[str, Partition], float] = {}
    for send in sends:
        if send.has_failed:
            failed_s.setdefault((send.client, send.partition), send.at_s)
        else:
            failed_s.pop((send.client, send.partition), None)
    return min(failed_s.values(), default=math.inf)
