"""Faults, fault plans and their text format, which has one line per fault.

    1200 ms +300 kill n2                  starts at 1.2 s and lasts 0.3 s
    1500 ms +900 slow-network n1 n3 50 ms
    2000 ms +0 isolate-leader all 4
    3000 ms +0 set all min.insync.replicas=1

A fault starts at `at_ms` and is undone `duration_ms` later. Any subset of a plan is a valid plan.

Invariant: `FaultPlan.parse(str(plan)) == plan`.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Mapping

import attrs

from raftkafka.simulation.faults.settings import setting_error
from raftkafka.simulation.world import CLIENT_PORT, CONTROLLER_PORT

ALL = "all"
"""The value of `Fault.node` for a fault that affects the whole cluster."""


class FaultKind(enum.Enum):
    """The kinds of fault. `KIND_TRAITS` says which kinds take a peer or an amount."""

    KILL = "kill"
    POWER_OFF = "power-off"
    PAUSE = "pause"
    STOP = "stop"
    CUT = "cut"
    CUT_ONE_WAY = "cut-one-way"
    DROP_CONNECTIONS = "drop-connections"
    SLOW_NETWORK = "slow-network"
    SLOW_DISK = "slow-disk"
    WALL_CLOCK_JUMP = "wall-clock-jump"

    KILL_ALL = "kill-all"
    ROLLING_RESTART = "rolling-restart"
    WIPE = "wipe"
    """The process is killed and its partition logs are deleted."""
    FLIP_BIT = "flip-bit"
    """The process is killed, and a bit is flipped in the part of a log that recovery scans."""
    LOSE_DISK = "lose-disk"
    """The process is killed and its disk is replaced by an empty one. The node returns with the same node id and a new directory id."""
    KILL_MID_STEP = "kill-mid-step"
    """The process is killed between two file changes of one step; the amount selects which."""
    DAMAGE_DERIVED_FILES = "damage-derived-files"
    """The process ends, and restarts with damaged indexes, snapshots or checkpoints; the amount selects which."""
    FAIL_SYNC = "fail-sync"
    DISK_FULL = "disk-full"
    FAIL_DIRECTORY = "fail-directory"
    """One log directory fails. The amount selects the directory, and whether it later recovers or is replaced."""

    ISOLATE = "isolate"
    ISOLATE_IN = "isolate-in"
    """The node's inbound traffic from other nodes is dropped."""
    ISOLATE_OUT = "isolate-out"
    """The node's outbound traffic to other nodes is dropped."""
    ISOLATE_LEADER = "isolate-leader"
    """The current leader of a partition is isolated. The amount selects the partition."""
    ISOLATE_CONTROLLER = "isolate-controller"
    ISOLATE_CLIENT = "isolate-client"
    """The traffic of one client is held back and delivered later. The amount is its number: 4 means c4."""
    MINORITY = "minority"
    """A network partition separates two nodes from the rest."""
    RING = "ring"
    """Each node can reach only its two neighbours, so every node sees a different majority."""
    BRIDGE = "bridge"
    """Two halves of the cluster cannot reach each other, but both can reach the given node."""
    CLOG = "clog"
    """Traffic between two nodes is held back and delivered later. No connection is reset."""
    SWIZZLE_CLOG = "swizzle-clog"
    """The traffic of some nodes is held back, one node after another, and released in random order. The amount seeds the choice."""
    HEAVY_TAILS = "heavy-tails"
    """A small fraction of all messages has a very long delay."""

    CLOCK_SKEW = "clock-skew"
    """The wall clock has an offset for the duration of the fault."""
    CLOCK_RATE = "clock-rate"
    """All of a machine's clocks run too fast or too slow."""

    STALL = "stall"
    """The process gets no CPU time for about the length of a broker session, repeatedly."""
    STALL_ALL = "stall-all"
    BUSY = "busy"
    """Every process suffers many short scheduling delays."""
    SLOW_FSYNC = "slow-fsync"
    """Every fsync on every machine takes `amount` ms longer."""
    SLOW_LINKS = "slow-links"
    """The round trip between any two nodes grows by the amount."""

    REFUSE = "refuse"
    """Connections from the node to its live peer are reset, and new ones are refused. The amount is the port; 0 means every port."""
    REFUSE_IN = "refuse-in"
    """Like `REFUSE`, for connections from all other nodes to the node."""
    REFUSE_OUT = "refuse-out"
    """Like `REFUSE`, for connections from the node to all other nodes."""
    REFUSE_NODE = "refuse-node"
    """Like `REFUSE`, for connections in both directions between the node and all other nodes."""

    DROP_MESSAGE = "drop-message"
    """The next Raft message from the node to its peer is lost. The amount delays the fault by microseconds, to select one message."""
    ELECTION_TIMEOUT = "election-timeout"
    """The election timer of the node expires now. A leader has no election timer, and is not affected."""

    SET = "set"
    """A config of the cluster or of its producers changes permanently. Random plans never include this kind."""


@attrs.frozen(kw_only=True)
class KindTraits:
    """The parameters of a fault kind. Random plans pick from `amounts`, and `min_nodes` is the minimum cluster size."""

    has_peer: bool = False
    is_cluster_wide: bool = False
    amounts: tuple[int, ...] = ()
    unit: str = ""
    min_nodes: int = 1
    has_setting: bool = False
    is_lasting: bool = False
    """Whether the fault matters only if it lasts for seconds. Random plans then avoid very short durations."""


_SELECTORS = tuple(range(1, 1_000))
_STALLS_MS = (700, 850, 950, 1_050, 1_200, 1_600, 2_500, 3_200)
"""Stall lengths close to the default broker session timeout (1 s) and to the one that most profiles use (3 s)."""
_PORTS = (0, CLIENT_PORT, CONTROLLER_PORT, CONTROLLER_PORT)

KIND_TRAITS: Mapping[FaultKind, KindTraits] = {
    FaultKind.KILL: KindTraits(),
    FaultKind.POWER_OFF: KindTraits(),
    FaultKind.PAUSE: KindTraits(),
    FaultKind.STOP: KindTraits(),
    FaultKind.CUT: KindTraits(has_peer=True, min_nodes=2),
    FaultKind.CUT_ONE_WAY: KindTraits(has_peer=True, min_nodes=2),
    FaultKind.DROP_CONNECTIONS: KindTraits(has_peer=True, min_nodes=2),
    FaultKind.SLOW_NETWORK: KindTraits(has_peer=True, amounts=(5, 50, 500), unit="ms", min_nodes=2),
    FaultKind.SLOW_DISK: KindTraits(amounts=(20, 200, 1_000), unit="ms"),
    FaultKind.WALL_CLOCK_JUMP: KindTraits(amounts=(-600_000, -5_000, 5_000, 600_000), unit="ms"),
    FaultKind.KILL_ALL: KindTraits(is_cluster_wide=True),
    FaultKind.ROLLING_RESTART: KindTraits(is_cluster_wide=True, amounts=(200, 1_000, 3_000), unit="ms"),
    FaultKind.WIPE: KindTraits(min_nodes=3),
    FaultKind.FLIP_BIT: KindTraits(amounts=_SELECTORS, min_nodes=3),
    FaultKind.LOSE_DISK: KindTraits(min_nodes=3),
    FaultKind.KILL_MID_STEP: KindTraits(amounts=_SELECTORS),
    FaultKind.DAMAGE_DERIVED_FILES: KindTraits(amounts=_SELECTORS),
    FaultKind.FAIL_SYNC: KindTraits(),
    FaultKind.DISK_FULL: KindTraits(amounts=(0, 1_000, 20_000), unit="bytes"),
    FaultKind.FAIL_DIRECTORY: KindTraits(amounts=_SELECTORS),
    FaultKind.ISOLATE: KindTraits(min_nodes=2),
    FaultKind.ISOLATE_IN: KindTraits(min_nodes=2),
    FaultKind.ISOLATE_OUT: KindTraits(min_nodes=2),
    FaultKind.ISOLATE_LEADER: KindTraits(is_cluster_wide=True, amounts=_SELECTORS, min_nodes=2),
    FaultKind.ISOLATE_CONTROLLER: KindTraits(is_cluster_wide=True, min_nodes=2),
    FaultKind.ISOLATE_CLIENT: KindTraits(is_cluster_wide=True, amounts=_SELECTORS),
    FaultKind.MINORITY: KindTraits(has_peer=True, min_nodes=5),
    FaultKind.RING: KindTraits(is_cluster_wide=True, amounts=_SELECTORS, min_nodes=4),
    FaultKind.BRIDGE: KindTraits(min_nodes=3),
    FaultKind.CLOG: KindTraits(has_peer=True, min_nodes=2),
    FaultKind.SWIZZLE_CLOG: KindTraits(is_cluster_wide=True, amounts=_SELECTORS, min_nodes=2),
    FaultKind.HEAVY_TAILS: KindTraits(is_cluster_wide=True, amounts=(20, 200, 2_000), unit="ms"),
    FaultKind.CLOCK_SKEW: KindTraits(amounts=(-5_000, -300, 300, 5_000), unit="ms"),
    FaultKind.CLOCK_RATE: KindTraits(amounts=(-100_000, -1_000, 1_000, 100_000), unit="ppm"),
    FaultKind.STALL: KindTraits(amounts=_STALLS_MS, unit="ms"),
    FaultKind.STALL_ALL: KindTraits(is_cluster_wide=True, amounts=_STALLS_MS, unit="ms"),
    FaultKind.BUSY: KindTraits(is_cluster_wide=True, amounts=(20, 50, 150), unit="ms", is_lasting=True),
    FaultKind.SLOW_FSYNC: KindTraits(is_cluster_wide=True, amounts=(100, 250, 500), unit="ms", is_lasting=True),
    FaultKind.SLOW_LINKS: KindTraits(is_cluster_wide=True, amounts=(100, 260, 500), unit="ms", min_nodes=2, is_lasting=True),
    FaultKind.REFUSE: KindTraits(has_peer=True, amounts=_PORTS, min_nodes=2, is_lasting=True),
    FaultKind.REFUSE_IN: KindTraits(amounts=_PORTS, min_nodes=2, is_lasting=True),
    FaultKind.REFUSE_OUT: KindTraits(amounts=_PORTS, min_nodes=2, is_lasting=True),
    FaultKind.REFUSE_NODE: KindTraits(amounts=_PORTS, min_nodes=2, is_lasting=True),
    FaultKind.DROP_MESSAGE: KindTraits(has_peer=True, amounts=_SELECTORS, min_nodes=2),
    FaultKind.ELECTION_TIMEOUT: KindTraits(),
    FaultKind.SET: KindTraits(is_cluster_wide=True, has_setting=True),
}

DATA_LOSS_KINDS = (FaultKind.POWER_OFF, FaultKind.WIPE, FaultKind.LOSE_DISK, FaultKind.FLIP_BIT, FaultKind.FAIL_SYNC)
"""Faults after which a replica may be missing records that it acknowledged."""

REFUSALS = (FaultKind.REFUSE, FaultKind.REFUSE_IN, FaultKind.REFUSE_OUT, FaultKind.REFUSE_NODE)
"""Faults that refuse connections to a live process."""

SPECIAL_KINDS = (
    FaultKind.KILL_MID_STEP,
    FaultKind.DAMAGE_DERIVED_FILES,
    FaultKind.FAIL_DIRECTORY,
    FaultKind.LOSE_DISK,
    FaultKind.DROP_MESSAGE,
    FaultKind.ELECTION_TIMEOUT,
    FaultKind.ISOLATE_CLIENT,
    FaultKind.SET,
)
"""Faults that `kinds = "all"` excludes, because they need specially configured nodes or an explicit plan."""

UNCLEAN_SHUTDOWN_KINDS = (
    FaultKind.KILL,
    FaultKind.KILL_MID_STEP,
    FaultKind.DAMAGE_DERIVED_FILES,
    FaultKind.KILL_ALL,
    FaultKind.DISK_FULL,
    FaultKind.FAIL_DIRECTORY,
    *DATA_LOSS_KINDS,
)
"""Faults that end a process without a clean shutdown."""


class UnknownFault(ValueError):
    """A text is not a valid fault."""


def kind_named(name: str) -> FaultKind:
    """Returns the fault kind with this name, or raises `UnknownFault` with a suggestion."""
    try:
        return FaultKind(name)
    except ValueError:
        names = [kind.value for kind in FaultKind]
        nearest = difflib.get_close_matches(name, names, n=1)
        hint = f"did you mean {nearest[0]!r}?" if nearest else f"valid names are {', '.join(names)}"
        raise UnknownFault(f"there is no fault {name!r}; {hint}") from None


@attrs.frozen(kw_only=True)
class Fault:
    """One fault, which starts at `at_ms` and lasts for `duration_ms`. `node` is the affected machine, and `peer` is the
    second one, if any.
    """

    at_ms: int
    duration_ms: int
    kind: FaultKind
    node: str
    peer: str = ""
    amount: int = 0
    setting: str = ""
    """The `key=value` of a `set` fault."""

    @property
    def end_ms(self) -> int:
        return self.at_ms + self.duration_ms

    @property
    def machines(self) -> tuple[str, ...]:
        """The names of the affected machines. It is empty for a fault of the whole cluster."""
        return tuple(name for name in (self.node, self.peer) if name and name != ALL)

    def __str__(self) -> str:
        peer = f" {self.peer}" if self.peer else ""
        unit = KIND_TRAITS[self.kind].unit
        amount = f" {self.amount}{' ' if unit else ''}{unit}" if self.amount else ""
        return (
            f"{self.at_ms} ms +{self.duration_ms} {self.kind.value} {self.node}{peer}{amount}{f' {self.setting}' if self.setting else ''}"
        )

    @classmethod
    def parse(cls, line: str) -> Fault:
        """Parses the output of `str`, or raises `UnknownFault`."""
        match line.split():
            case [at, "ms", duration, name, node, *rest] if duration.startswith("+"):
                pass
            case _:
                raise UnknownFault(f"{line.strip()!r} is not a valid fault; expected a line like '1200 ms +300 kill n2'")
        kind = kind_named(name)
        traits = KIND_TRAITS[kind]
        peer = rest.pop(0) if traits.has_peer and rest else ""
        amount = _parse_int(rest.pop(0)) if rest and traits.amounts else 0
        setting = rest.pop(0) if traits.has_setting and rest else ""
        if rest and rest[0] == traits.unit:
            rest.pop(0)
        if rest:
            raise UnknownFault(f"{line.strip()!r}: unexpected text {' '.join(rest)!r}")
        if traits.has_peer and not peer:
            raise UnknownFault(f"{line.strip()!r}: {kind.value} needs a second machine")
        if traits.is_cluster_wide != (node == ALL):
            raise UnknownFault(f"{line.strip()!r}: the target of {kind.value} must be {ALL if traits.is_cluster_wide else 'one machine'}")
        if traits.has_setting and (reason := setting_error(setting)):
            raise UnknownFault(f"{line.strip()!r}: {reason}")
        return cls(at_ms=_parse_int(at), duration_ms=_parse_int(duration), kind=kind, node=node, peer=peer, amount=amount, setting=setting)


@attrs.frozen
class FaultPlan:
    """A list of faults, sorted by start time."""

    faults: tuple[Fault, ...] = ()

    def __str__(self) -> str:
        return "".join(f"{fault}\n" for fault in self.faults)

    @classmethod
    def parse(cls, text: str) -> FaultPlan:
        """Parses one fault per line, ignoring `#` comments. Raises `UnknownFault` with the line number."""
        faults: list[Fault] = []
        for number, line in enumerate(text.split("\n"), start=1):
            words = line.partition("#")[0].strip()
            if words:
                try:
                    faults.append(Fault.parse(words))
                except UnknownFault as error:
                    raise UnknownFault(f"line {number}: {error}") from None
        return cls(tuple(sorted(faults, key=lambda fault: fault.at_ms)))

    def without(self, index: int) -> FaultPlan:
        """Returns a copy of the plan without the fault at `index`, for shrinking."""
        return FaultPlan(self.faults[:index] + self.faults[index + 1 :])


def _parse_int(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise UnknownFault(f"{text!r} is not an integer") from None
