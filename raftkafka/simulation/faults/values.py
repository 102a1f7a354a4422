"""The simulator's faults and fault plans. Unlike a fault for real processes, each has an amount, and most must name their machines.

    1200 ms +300 kill n2                  starts at 1.2 s and lasts 0.3 s
    1500 ms +900 slow-network n1 n3 50 ms
    2000 ms +0 isolate-leader all 4
    2500 ms +800 flap-leader leader:orders:0 100 ms
    3000 ms +0 set all min.insync.replicas=1

A fault starts at `at_ms` and is undone `duration_ms` later. Any subset of a plan is a valid plan.

Invariant: `FaultPlan.parse(str(plan)) == plan`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import attrs

from raftkafka.base.texts import joined, named
from raftkafka.faults.kinds import ALL, KINDS, Actions, InvalidFault, Runtime
from raftkafka.faults.parser import HoldOptions, InvalidTarget, is_client, node_ids_in, option_words, parse_fault
from raftkafka.faults.plan_format import parse_plan_lines, split_fault_line
from raftkafka.simulation.faults.settings import setting_error
from raftkafka.simulation.world import World

Undo = Callable[[], None]

ACTIONS: Actions[Callable[[World, Fault], Undo]] = Actions()
"""Each action starts a fault, and returns a function that ends it."""


def skipped() -> None:
    """Does nothing. An action returns this function if it has not injected its fault, so that the fault does not count as tested."""


@attrs.frozen(kw_only=True)
class Fault:
    """One fault, which starts at `at_ms` and lasts for `duration_ms`.

    `node` is the affected machine. `peer` is the second one, if any, or `all` for every other machine. For a fault that moves leaders, each
    may be any target, such as `group-coordinator`.
    """

    at_ms: int
    duration_ms: int
    kind: str
    node: str
    peer: str = ""
    amount: int = 0
    setting: str = ""
    """The `key=value` of a `set` fault."""
    hold: HoldOptions = attrs.field(factory=HoldOptions)
    notices: tuple[str, ...] = attrs.field(default=(), eq=False, repr=False)
    """What the author should know about how the line was read."""

    @property
    def end_ms(self) -> int:
        return self.at_ms + self.duration_ms

    @property
    def machines(self) -> tuple[str, ...]:
        """The names of the affected machines. It is empty for a fault of the whole cluster, or one that names only roles or clients."""
        if KINDS[self.kind].moves_leaders:
            return tuple(f"n{node_id}" for target in (self.node, self.peer) for node_id in node_ids_in(target))
        return tuple(name for name in (self.node, self.peer) if name and name != ALL and not is_client(name))

    @property
    def location(self) -> str:
        """The machine under which a trace shows the fault, or `all`."""
        return self.node if self.node in self.machines else ALL

    def links(self, machines: Iterable[str]) -> list[tuple[str, str]]:
        """Returns the pairs of the node and its peer, or of the node and every other one of `machines` if the peer is `all`."""
        peers = [name for name in machines if name != self.node] if self.peer == ALL else [self.peer]
        return [(self.node, peer) for peer in peers]

    def __str__(self) -> str:
        amount = KINDS[self.kind].amount
        amount_words = [str(self.amount), amount.unit] if amount and (self.amount or amount.default) else []
        arguments = [self.node, self.peer, *amount_words, *option_words(self.hold), self.setting]
        what = joined(" ", filter(None, [named(f"faults.{self.kind}", self.kind), *arguments]))
        return named("events.named.fault", f"{self.at_ms} ms +{self.duration_ms} {what}", at=self.at_ms, lasts=self.duration_ms, what=what)

    @classmethod
    def parse(cls, line: str) -> Fault:
        """Parses the output of `str`, or raises `InvalidFault`."""
        at_ms, duration_ms, text = split_fault_line(line)
        fault = parse_fault(text, Runtime.SIMULATOR)
        kind = KINDS[fault.kind]
        needs_machines = not kind.is_cluster_wide and not kind.roles
        if needs_machines and kind.has_peer and not fault.peer:
            raise InvalidFault(f"{text!r}: {fault.kind} needs a second machine.")
        single_machines = [fault.target] if fault.peer in ("", ALL) else [fault.target, fault.peer]
        if needs_machines and any(len(node_ids_in(target)) != 1 and not is_client(target) for target in single_machines):
            raise InvalidTarget(f"{text!r}: in the simulator, each target of {fault.kind} must be one machine, such as n2.")
        if kind.has_setting and (reason := setting_error(fault.setting)):
            raise InvalidFault(f"{text!r}: {reason}")
        return cls(
            at_ms=at_ms,
            duration_ms=duration_ms,
            kind=fault.kind,
            node=fault.target,
            peer=fault.peer,
            amount=fault.amount or 0,
            setting=fault.setting,
            hold=fault.hold,
            notices=fault.notices,
        )


@attrs.frozen
class FaultPlan:
    """A list of faults, sorted by start time."""

    faults: tuple[Fault, ...] = ()

    def __str__(self) -> str:
        return "".join(f"{fault}\n" for fault in self.faults)

    @classmethod
    def of(cls, faults: Iterable[Fault]) -> FaultPlan:
        """Returns the plan of faults that are in any order."""
        return cls(tuple(sorted(faults, key=lambda fault: fault.at_ms)))

    @classmethod
    def parse(cls, text: str) -> FaultPlan:
        """Parses a plan that has only faults. Raises `InvalidFault` with the line number."""
        lines = parse_plan_lines(text, Fault.parse)
        if lines.keyword_lines:
            raise InvalidFault(f"line {lines.keyword_lines[0].number}: expected a fault.")
        return cls.of(lines.faults)

    def with_fault(self, index: int, fault: Fault) -> FaultPlan:
        """Returns a copy of the plan with another fault at `index`."""
        return FaultPlan((*self.faults[:index], fault, *self.faults[index + 1 :]))

    def without(self, index: int) -> FaultPlan:
        """Returns a copy of the plan without the fault at `index`, for shrinking."""
        return FaultPlan(self.faults[:index] + self.faults[index + 1 :])
