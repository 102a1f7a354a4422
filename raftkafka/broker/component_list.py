"""The protocol between a node and its components. `BrokerNode._list_components` has one `Component` entry for each of them.

The node derives three things from that list: the calls of `tick`, its next deadline, and one round of `process_pending`. To add a
component, add one entry.

Invariant: the order of the list and of the stages determines the order of a node's effects, and therefore every simulator run.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple, Protocol

import attrs

from raftkafka.broker.effects import NodeEffect


class Stage(enum.IntEnum):
    """The position of a component in one round of `process_pending`. Components of the same stage run in list order."""

    METADATA = enum.auto()
    """Serves control messages and applies committed metadata, so that the later stages see the newest metadata image."""
    REQUESTS = enum.auto()
    """Releases client requests that were waiting."""
    COORDINATORS = enum.auto()
    """Sends the requests of the coordinators, and delivers the local ones."""
    STORAGE = enum.auto()
    """Collects the writes that the earlier stages caused."""
    REPORTS = enum.auto()
    """Reports log directory changes to the controller, and collects the events of the coordinators."""
    MEMBERSHIP = enum.auto()
    """Collects the events of the controller and the broker lifecycle. The lifecycle may halt the node, so it runs last."""


class Timers(NamedTuple):
    """The timer hooks of a component. Both hooks must be given, so that an omission is a visible `None`."""

    tick: Callable[..., object] | None
    """Runs the timers that are due. It takes `now_ms`, and also `wall_ms` if `uses_wall_clock` is set."""
    next_deadline_ms: Callable[[], int] | None
    uses_wall_clock: bool = False


class _HasTimers(Protocol):
    def tick(self, now_ms: int, /) -> None: ...

    def next_deadline_ms(self) -> int: ...


class _HasWallClockTimers(Protocol):
    def tick(self, now_ms: int, wall_ms: int, /) -> None: ...

    def next_deadline_ms(self) -> int: ...


NO_TIMERS = Timers(tick=None, next_deadline_ms=None)


def timers_of(component: _HasTimers | None) -> Timers:
    """Returns the timer hooks of a component. `None` stands for a component that the roles of this node do not include."""
    return NO_TIMERS if component is None else Timers(component.tick, component.next_deadline_ms)


def wall_clock_timers_of(component: _HasWallClockTimers | None) -> Timers:
    """Like `timers_of`, for a component whose `tick` also takes the wall-clock time."""
    return NO_TIMERS if component is None else Timers(component.tick, component.next_deadline_ms, uses_wall_clock=True)


@attrs.frozen
class Component:
    """The hooks through which the node drives one component. They are bound methods, so that the list adds no calls of its own."""

    timers: Timers = NO_TIMERS
    process_pending: Callable[[int], bool | None] | None = None
    """Passes the component's outputs on. It takes `now_ms`, and returns true if the node must run another round."""
    drain: Callable[[], Iterable[NodeEffect]] | None = None
    """Returns outputs that go straight to the runtime."""
    stage: Stage = Stage.REPORTS


class ComponentList:
    """The hooks of all components, each kind in the order in which the node calls it."""

    def __init__(self, components: Collection[Component]) -> None:
        timers = [component.timers for component in components]
        self.ticks = tuple((each.tick, each.uses_wall_clock) for each in timers if each.tick is not None)
        self.deadlines = tuple(each.next_deadline_ms for each in timers if each.next_deadline_ms is not None)
        by_stage = sorted(components, key=lambda component: component.stage)
        self.round = tuple((each.process_pending, each.drain) for each in by_stage if each.process_pending or each.drain)
