"""One running fault. Its action runs in a thread of its own, and is written as straight-line code:

    @ACTIONS.register("pause")
    def pause(fault: ActiveFault) -> None:
        target = fault.target()
        fault.impose(f"pause {target.text}", target, Conditions(paused=frozenset(target.nodes)))

When the action returns or raises an exception, the injector releases the conditions that it holds. Those are recorded in
the journal automatically. Before an action changes a topic, it must pass the original state to `will_undo`.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from random import Random
from typing import TYPE_CHECKING, Protocol, TypeVar

import attrs

from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.faults.interference import Interference
from raftkafka.cluster.faults.journal import Entry, Journal, RecordedFault, Undo
from raftkafka.cluster.faults.roles import NodeRoles
from raftkafka.cluster.faults.targets import Target, find_target
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.kinds import ALL, KINDS, Actions
from raftkafka.faults.parser import Fault, target_of

if TYPE_CHECKING:
    from raftkafka.client.cluster import ClusterClient
    from raftkafka.cluster.view import ClusterView

T = TypeVar("T")

POLL_S = 0.1
STEP_TIMEOUT_S = 90.0
"""A step may include a node's start, so it gets as long as a cluster's start. Apache Kafka needs a minute for that on a busy machine."""

ACTIONS: Actions[Callable[[ActiveFault], None]] = Actions()


@attrs.define(kw_only=True, eq=False)
class FaultRecord:
    """What a fault did, and when. The times are Unix times."""

    number: int
    kind: str
    text: str = ""
    nodes: tuple[int, ...] = ()
    partitions: tuple[tuple[str, int], ...] = ()
    instance: int | None = None
    """The instance of an application that it affects."""
    resolved: tuple[Fault, ...] = ()
    """The faults that repeat this one without its random choices."""
    deviation: str = ""
    """How it differed from its announcement. `text` is then corrected too."""
    missed: str = ""
    """The step of an instance's work that it was aimed at in vain."""
    shortfall: str = ""
    """Why it has not tested what it is meant to test, as a clause."""
    cluster_roles: tuple[NodeRoles, ...] = ()
    """The roles of all nodes just before the fault, if the injector records them."""
    is_preparation: bool = False
    """Whether it only gave the nodes their roles for the next fault."""
    interferences: tuple[Interference, ...] = ()
    began_s: float = 0.0
    due_s: float | None = None
    """When the fault was told to end."""
    ended_s: float | None = None
    """When the fault was removed."""
    recovered_s: float | None = None
    """When its nodes served again and were back in every ISR. The record does not change after that."""

    @property
    def roles(self) -> tuple[NodeRoles, ...]:
        """The roles of the nodes that the fault singles out. A fault that only moves leaders does not affect their other roles."""
        if len(self.nodes) >= len(self.cluster_roles) or KINDS[self.kind].moves_leaders:
            return ()
        return tuple(node for node in self.cluster_roles if node.node_id in self.nodes)

    @property
    def has_missed_requests(self) -> bool:
        """Whether it was to alter responses, but no request is known to have matched."""
        return KINDS[self.kind].alters_responses and all(each.last_match_s is None for each in self.interferences)

    @property
    def text_with_roles(self) -> str:
        return "; ".join([self.text, *(f"node {node.node_id} was {node.text}" for node in self.roles)])

    @property
    def beginning(self) -> str:
        """The log line for the start of the fault."""
        return f"{self.kind}: {self.text_with_roles}"

    @property
    def outcome(self) -> str:
        """The log line for the end of the fault."""
        deviation = f"; it happened {self.deviation}" if self.deviation else ""
        deviation += f"; {self.shortfall}" if self.shortfall else ""
        if self.ended_s is None or self.recovered_s is None:
            return f"{self.kind}: removed; recovery was not observed{deviation}"
        return f"{self.kind}: over; recovered {self.recovered_s - self.ended_s:.1f} s after it was removed{deviation}"


class Host(Protocol):
    """The part of the injector that an active fault uses."""

    @property
    def nodes(self) -> Nodes: ...

    @property
    def journal(self) -> Journal | None: ...

    def hold(self, fault: ActiveFault, conditions: Conditions) -> None: ...

    def announced(self, fault: ActiveFault) -> None: ...

    @property
    def faults(self) -> list[ActiveFault]: ...

    def responsive_nodes(self) -> list[NodeLayout]: ...

    def view(self) -> ClusterView: ...

    def are_serving(self, node_ids: Sequence[int]) -> bool: ...


class ActiveFault:
    """A fault from its start until its recovery."""

    def __init__(self, host: Host, spec: Fault, *, number: int, rng: Random) -> None:
        self.spec = spec
        self.kind = KINDS[spec.kind]
        self.rng = rng
        self.nodes = host.nodes
        self.record = FaultRecord(number=number, kind=spec.kind)
        self.began_monotonic_s = 0.0
        self.conditions = Conditions()
        self.lasting = Conditions()
        """The conditions that stay in force after the fault has ended, until the cluster is healed."""
        self.undo = Undo()
        """What undoes all changes that the fault has made so far."""
        self.entry: Entry | None = None
        """Its place in the journal, from just before its first change."""
        self.error: BaseException | None = None
        self.in_effect = threading.Event()
        self.ending = threading.Event()
        self.cancelled = threading.Event()
        """Set together with `ending` if the action should skip the steps that it has not begun."""
        self.is_healed = False
        """Whether `cluster heal` has cancelled the fault. The wait for its recovery then still takes place."""
        self.released = threading.Event()
        self.view = host.view
        self.responsive_nodes = host.responsive_nodes
        self.are_serving = host.are_serving
        self._host = host

    @property
    def amount(self) -> int:
        assert self.spec.amount is not None, f"{self.spec.kind} has no default amount"
        return self.spec.amount

    def target(self) -> Target:
        """Resolves the fault's target. Each call makes a new random choice."""
        return find_target(self, self.spec.target)

    def others(self, node_ids: Sequence[int]) -> list[int]:
        """Returns the cluster's nodes except these."""
        return [node_id for node_id in self.nodes.node_ids if node_id not in node_ids]

    def affected_by_others(self) -> set[int]:
        """Returns the nodes that other faults may have taken out of service, and that have not recovered yet."""
        harmful = [
            each for each in self.other_faults() if each.conditions.hinders_recovery or each.released.is_set() or each.kind.loses_records
        ]
        return {node_id for each in harmful for node_id in each.record.nodes}

    def other_faults(self) -> list[ActiveFault]:
        """Returns the cluster's other faults that are not over."""
        return [each for each in self._host.faults if each is not self]

    def announce(self, text: str, target: Target, *more_nodes: int) -> None:
        """Records the start of the fault. Call it before the first effect, so that every effect is attributed to this fault."""
        self.record.text = text
        self.record.nodes = tuple(dict.fromkeys([*target.nodes, *more_nodes]))
        self.record.partitions = tuple((each.topic, each.partition) for each in target.partitions)
        self.record.resolved = self.record.resolved or (_resolved(self.spec, target),)
        self.record.began_s, self.began_monotonic_s = time.time(), time.monotonic()
        self._host.announced(self)

    def hold(self, conditions: Conditions) -> None:
        """Replaces the conditions that this fault holds in force."""
        undo = attrs.evolve(
            self.undo,
            resume=self.undo.resume | conditions.paused,
            start=self.undo.start | conditions.down,
            restart=self.undo.restart | set(conditions.free_bytes),
            move_back=self.undo.move_back | set(conditions.moved_listeners),
        )
        # Rules need no record, because they exist only in nodes that exit together with this process.
        if undo != self.undo or (self.entry is None and attrs.evolve(conditions, rules={}) != Conditions()):
            self.will_undo(undo)
        self._host.hold(self, conditions)

    def will_undo(self, undo: Undo) -> None:
        """Records how to undo the changes that the fault has made or is about to make. Raises `ClusterError` if it cannot."""
        journal = self._host.journal
        if journal is not None:
            self.entry = self.entry or journal.new_entry()
            journal.write(self.entry, kind=self.spec.kind, text=self.record.text or str(self.spec), undo=undo)
        self.undo = undo

    @contextlib.contextmanager
    def other_records(self) -> Iterator[list[RecordedFault]]:
        """Yields the other faults in the journal, of any process. No other fault can be recorded during the block."""
        journal = self._host.journal
        if journal is None:
            yield []
            return
        with journal.locked():
            yield [fault for fault in journal.faults() if self.entry is None or fault.path != self.entry.path]

    def wait(self, seconds: float | None = None) -> bool:
        """Reports that the fault is in effect, and waits for this long or until the fault must end. Returns whether it continues."""
        self.in_effect.set()
        return not self.ending.wait(seconds)

    def impose(self, text: str, target: Target, conditions: Conditions) -> None:
        """Announces the fault, and holds these conditions until it must end."""
        self.announce(text, target)
        self.hold(conditions)
        self.wait()

    def wait_until(self, condition: Callable[[], bool], *, what: str) -> None:
        """Waits for one step of the action to complete. Raises `ClusterError` on timeout, or if the fault is cancelled."""
        deadline = time.monotonic() + STEP_TIMEOUT_S
        while not condition():
            if time.monotonic() > deadline or self.cancelled.wait(POLL_S):
                raise ClusterError(f"gave up waiting for {what}.")

    def admin(self, work: Callable[[ClusterClient], Awaitable[T]]) -> T:
        """Runs `work` with an admin client. It prefers the nodes that no other fault affects."""
        from raftkafka.cluster.faults import queries

        affected = self.affected_by_others()
        return queries.with_admin_client(sorted(self.responsive_nodes(), key=lambda node: node.node_id in affected), work)


def _resolved(spec: Fault, target: Target) -> Fault:
    """A leader or a follower stays a role in its partition, because another run may place the replicas on other nodes."""
    role = spec.target.partition(":")[0]
    if spec.target == ALL or not target.nodes:
        return spec
    if target.coordinated:
        return attrs.evolve(spec, target=f"{role}:{target.coordinated}") if re.fullmatch(r"[^\s#=]+", target.coordinated) else spec
    if len(target.partitions) == 1 and role in ("any", "leader", "follower"):
        partition = target.partitions[0]
        return attrs.evolve(spec, target=f"{'follower' if role == 'follower' else 'leader'}:{partition.topic}:{partition.partition}")
    return spec if role in ("controller", "leader") else attrs.evolve(spec, target=target_of(target.nodes))
