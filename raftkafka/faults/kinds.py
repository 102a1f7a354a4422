"""The table of all kinds of fault. Each runtime registers its action for a kind beside the implementation, with `Actions.register`."""

from __future__ import annotations

import difflib
import enum
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import TypeVar

import attrs

A = TypeVar("A")

ALL = "all"
"""The target of a fault that affects the whole cluster."""
HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS


class InvalidFault(ValueError):
    """A text is not a valid fault or plan, or the cluster does not support it. Nothing was injected."""


class Runtime(enum.Enum):
    """Where a fault is injected. A runtime rejects a kind that it lacks, and never replaces it by an approximation."""

    SIMULATOR = "in the simulator"
    REAL = "on real processes"
    APPLICATION = "with `raftkafka chaos --run`"
    """Real processes, together with a user's application."""


class Needs(enum.Enum):
    """What a fault requires of a real cluster, apart from control of its processes and of the links between its nodes."""

    FAULT_FILE = "raftkafka nodes, because the nodes inject it themselves"
    CONTROL_SOCKET = (
        "a temporary raftkafka cluster (of a chaos run or a test), because only a node's parent process can alter its responses"
    )


class Exit(enum.Enum):
    """How a fault ends, or may end, the process of a node."""

    GRACEFUL = enum.auto()
    UNCLEAN = enum.auto()


@attrs.frozen
class Amount:
    """The number that a kind takes. The simulator's random plans pick one of `choices`. Real processes accept `low` to `high`.

    An amount without a unit selects something, such as a partition. By default it is random on real processes, and 0 in the simulator.
    """

    unit: str
    default: int | None
    choices: tuple[int, ...]
    low: int = 0
    high: int = 1 << 32


@attrs.frozen
class Kind:
    """A kind of fault. `target` is its default target, and `duration_s` is the range of its duration in a random chaos run."""

    summary: str
    target: str = "any"
    duration_s: tuple[float, float] = (5.0, 15.0)
    only: Runtime | None = None
    has_peer: bool = False
    is_cluster_wide: bool = False
    amount: Amount | None = None
    options: tuple[str, ...] = ()
    has_setting: bool = False
    needs: Needs | None = None
    min_nodes: int = 1
    """The smallest cluster for which the simulator's random plans choose this kind."""
    is_lasting: bool = False
    """Whether the fault matters only if it lasts for seconds. The simulator's random plans then avoid very short durations."""
    roles: tuple[str, ...] = ()
    """The targets that the simulator's random plans choose besides a machine. Only a kind that has some accepts a role there."""
    section: str = ""
    """The title of its part of the table. The table fills this in."""

    # The effects of the fault. Other modules read these fields, and keep no lists of names.
    exit: Exit | None = None
    is_node_state: bool = False
    """Whether it only keeps its nodes down or paused, so that it ends when they are started or resumed."""
    only_stalls: bool = False
    """Whether it only keeps processes from running for a while."""
    needs_detection: bool = False
    """Whether it causes a failover only if it lasts until the cluster has detected it."""
    isolates_node: bool = False
    """Whether a node returns with its old state, and may have been replaced as a leader without knowing it."""
    moves_leaders: bool = False
    """Whether it moves partition leaders or replicas with admin requests, while every node stays healthy."""
    loses_records: bool = False
    """Whether a replica may be missing records afterwards that it has acknowledged."""
    breaks_files: bool = False
    """Whether it corrupts files or makes writes fail, so that a correct broker may take a log offline. A crash never does."""
    has_random_links: bool = False
    """Whether it chooses its links at random even with a fixed target."""
    refuses_connections: bool = False
    holds_messages: bool = False
    disrupts_clients: bool = False
    """Whether it affects every client of its nodes, in a way that the nodes cannot record."""
    excuses_exits: bool = False
    """Whether a correct client may give up in it, because its topic is unusable for longer than some libraries retry."""
    stays_until_healed: bool = False
    """Whether its effect on real processes outlasts its duration."""

    @property
    def harms_disk(self) -> bool:
        """Whether a broker may be unable to prove afterwards that its logs are complete."""
        return self.loses_records or self.breaks_files

    @property
    def is_graceful(self) -> bool:
        """Whether the cluster hands over its work in an orderly way, so that nothing fails."""
        return self.exit is Exit.GRACEFUL or self.moves_leaders

    @property
    def alters_responses(self) -> bool:
        """Whether it only changes the responses to some requests."""
        return self.needs is Needs.CONTROL_SOCKET and self.targets_clients

    @property
    def targets_clients(self) -> bool:
        """Whether it happens between clients and brokers."""
        return self.section == _BETWEEN_CLIENTS_AND_BROKERS

    @property
    def is_network_fault(self) -> bool:
        """Whether it drops, delays or resets the traffic of links."""
        return self.section == _BETWEEN_NODES or (self.targets_clients and not self.alters_responses)


def _ms(default: int, *choices: int, high: int = 60_000) -> Amount:
    return Amount("ms", default, choices, low=1, high=high)


def _clock_offset(*choices: int) -> Amount:
    return Amount("ms", 600_000, choices, low=-YEAR_MS, high=YEAR_MS)


def _on_requests(summary: str, *options: str, amount: Amount | None = None) -> Kind:
    return Kind(
        summary,
        ALL,
        (1, 3),
        _REAL,
        amount=amount,
        options=("api", "client", "topic", "times", "skip", *options),
        needs=Needs.CONTROL_SOCKET,
    )


def _with_titles(sections: Mapping[str, Mapping[str, Kind]]) -> dict[str, dict[str, Kind]]:
    """Returns the table with the field `section` filled in."""
    return {title: {name: attrs.evolve(kind, section=title) for name, kind in kinds.items()} for title, kinds in sections.items()}


_BETWEEN_NODES = "Between nodes"
_BETWEEN_CLIENTS_AND_BROKERS = "Between clients and brokers"
_SIMULATOR, _REAL, _FILE = Runtime.SIMULATOR, Runtime.REAL, Needs.FAULT_FILE
_SELECTOR = Amount("", None, tuple(range(1, 1_000)))
_CLIENT = Amount("", None, tuple(range(2, 10)))
"""The number of a simulated client. The first one only creates the topics."""
_PORT = Amount("", None, (0, 9092, 19092, 19092))
"""The client port or the controller port of a simulated node. 0 means both."""
_STALL = _ms(700, 700, 850, 950, 1_050, 1_200, 1_600, 2_500, 3_200)
"""The choices are close to the default broker session timeout (1 s) and to the one that most profiles use (3 s)."""
_LEADER_ROLES = (ALL, ALL, "leader", "group-coordinator", "transaction-coordinator", "leader:__share_group_state")
"""`all` is more frequent, because it is sure to include the partitions that the clients use at that moment."""
_RELEASE_DELAY = Amount("ms", 0, (0, 2, 20, 100, 400))
"""The time from the event that a hold waits for to the release of its messages."""

_cluster_wide = partial(Kind, target=ALL, is_cluster_wide=True)
_on_link = partial(Kind, has_peer=True, min_nodes=2)
_on_partitions = partial(Kind, target="leader", min_nodes=2, roles=_LEADER_ROLES, moves_leaders=True)
_on_instance = partial(Kind, only=Runtime.APPLICATION, duration_s=(0.5, 2), options=("at",))
_holding = partial(Kind, only=_SIMULATOR, amount=_RELEASE_DELAY, options=("message", "until", "reset"), holds_messages=True)
_refusal = partial(Kind, only=_SIMULATOR, amount=_PORT, min_nodes=2, is_lasting=True, refuses_connections=True)
_crash = partial(Kind, exit=Exit.UNCLEAN)
_isolation = partial(Kind, min_nodes=2, needs_detection=True, isolates_node=True)
_offline = partial(Kind, target="leader", duration_s=(3, 8), only=_REAL, exit=Exit.GRACEFUL, disrupts_clients=True, excuses_exits=True)
_on_metadata = partial(Kind, duration_s=(3, 6), only=_REAL, needs=Needs.CONTROL_SOCKET, disrupts_clients=True)
_on_clients = partial(Kind, only=_REAL, needs=_FILE, disrupts_clients=True)

_TABLE = {
    "Processes": {
        "kill": _crash(
            "crash a node with SIGKILL, and restart it later",
            duration_s=(4, 10),
            is_node_state=True,
            needs_detection=True,
            disrupts_clients=True,
        ),
        "kill-with-lag": _crash(
            "stop a node's replication for this long and then crash it, so that its last acks=1 records are truncated",
            "leader",
            (2, 6),
            only=_REAL,
            amount=_ms(300),
            options=("topic", "client"),
            needs_detection=True,
            disrupts_clients=True,
        ),
        "kill-undetected": _crash(
            "crash a node that the others replace only after its session timeout, as on Apache Kafka; until then they send clients to it",
            "leader",
            (4, 10),
            only=_REAL,
            options=("api", "topic", "client"),
            needs_detection=True,
            disrupts_clients=True,
        ),
        "kill-all": _cluster_wide(
            "crash all nodes at once; the page cache survives", duration_s=(1, 3), exit=Exit.UNCLEAN, disrupts_clients=True
        ),
        "kill-all-staggered": _cluster_wide(
            "crash all nodes at once, and restart them one by one in random order",
            only=_SIMULATOR,
            amount=_SELECTOR,
            is_lasting=True,
            exit=Exit.UNCLEAN,
        ),
        "kill-mid-step": _crash("crash a node between two file changes of one step", only=_SIMULATOR, amount=_SELECTOR),
        "power-off": _crash("crash a node and lose what it has not fsynced", only=_SIMULATOR, loses_records=True),
        "stop": Kind(
            "shut a node down gracefully, and restart it later",
            duration_s=(1, 6),
            exit=Exit.GRACEFUL,
            is_node_state=True,
            disrupts_clients=True,
        ),
        "rolling-restart": _cluster_wide(
            "restart every node gracefully; each is down for this long, and recovers before the next one stops",
            duration_s=(1, 3),
            amount=Amount("ms", 500, (200, 1_000, 3_000), high=HOUR_MS),
            exit=Exit.GRACEFUL,
            disrupts_clients=True,
        ),
        "pause": Kind(
            "pause a node with SIGSTOP, and resume it later",
            duration_s=(3, 15),
            is_node_state=True,
            only_stalls=True,
            needs_detection=True,
            isolates_node=True,
            disrupts_clients=True,
        ),
        "stall": Kind("pause a node again and again for this long", amount=_STALL, only_stalls=True),
        "stall-all": _cluster_wide("pause all nodes together again and again for this long", amount=_STALL, only_stalls=True),
        "busy": _cluster_wide(
            "deschedule every node often for about this long",
            only=_SIMULATOR,
            amount=_ms(50, 20, 50, 150),
            is_lasting=True,
            only_stalls=True,
        ),
        "set": _cluster_wide("change a config of the cluster or of its producers permanently", only=_SIMULATOR, has_setting=True),
    },
    "Leadership": {
        "elect-leader": _on_partitions("elect another in-sync replica, or the peer, as the leader", duration_s=(2, 6), has_peer=True),
        "flap-leader": _on_partitions(
            "elect another leader again and again, at this interval",
            duration_s=(3, 8),
            amount=_ms(300, 30, 100, 300, 1_000),
            is_lasting=True,
        ),
        "reassign": _on_partitions("move a partition off its leader, and later back", duration_s=(2, 6)),
        "reassign-follower": Kind(
            "move a follower's replica off its broker, and later back", "follower", (2, 6), only=_REAL, moves_leaders=True
        ),
        "offline-partition": _offline("leave a partition without a leader, while the other brokers respond"),
        "offline-topic": _offline("leave all partitions of a topic without a leader, while the other brokers respond"),
        "unclean-election": _crash(
            "stop a follower for this long, then crash the leader and elect that follower, so that acknowledged records are lost",
            "leader",
            (5, 8),
            only=_REAL,
            amount=_ms(2_000, high=HOUR_MS),
            loses_records=True,
        ),
        "truncate-and-regrow": _crash(
            "an unclean election, after which consumers can fetch only when the log has grown past its former end",
            "leader",
            (15, 20),
            only=_REAL,
            amount=_ms(2_000, high=HOUR_MS),
            needs=Needs.CONTROL_SOCKET,
            loses_records=True,
            excuses_exits=True,
        ),
        "election-timeout": Kind("let the Raft election timer of a node expire now; a leader has none", only=_SIMULATOR),
    },
    "Metadata and addresses": {
        "stale-metadata": _on_metadata(
            "elect new leaders, and send the clients to a broker that still names the old ones",
            "follower",
            amount=_ms(1_000),
            moves_leaders=True,
        ),
        "incomplete-metadata": _on_metadata(
            "send the clients to a broker that responds as if topics did not exist", options=("topic",), excuses_exits=True
        ),
        "change-port": Kind(
            "restart a broker gracefully on other ports, with its id and its leaderships, and later on its own ports again",
            "leader",
            (8, 15),
            only=_REAL,
            exit=Exit.GRACEFUL,
            disrupts_clients=True,
        ),
    },
    "Disks and clocks": {
        "wipe": _crash(
            "crash a node and delete its partition logs, if other in-sync replicas have the records",
            "any",
            (1, 5),
            min_nodes=3,
            needs_detection=True,
            loses_records=True,
            disrupts_clients=True,
        ),
        "lose-disk": _crash(
            "crash a node and replace its disk, so that it returns with a new directory id",
            only=_SIMULATOR,
            min_nodes=3,
            loses_records=True,
        ),
        "flip-bit": _crash(
            "crash a node and flip a bit in a log that recovery scans",
            only=_SIMULATOR,
            amount=_SELECTOR,
            min_nodes=3,
            loses_records=True,
            breaks_files=True,
        ),
        "damage-derived-files": _crash(
            "restart a node with damaged indexes, snapshots or checkpoints", only=_SIMULATOR, amount=_SELECTOR, breaks_files=True
        ),
        "damage-replica": Kind(
            "remove, shorten or corrupt a file of a replica, on a running or a stopped node", only=_SIMULATOR, amount=_SELECTOR, min_nodes=3
        ),
        "fail-directory": Kind(
            "fail a log directory, which later recovers or is replaced",
            only=_SIMULATOR,
            amount=_SELECTOR,
            exit=Exit.UNCLEAN,
            breaks_files=True,
        ),
        "fail-sync": Kind("make every fsync of a node fail", only=_SIMULATOR, exit=Exit.UNCLEAN, loses_records=True, breaks_files=True),
        "slow-disk": Kind(
            "make every append and fsync of a node this much slower", amount=_ms(50, 20, 200, 1_000, high=2_000), needs=_FILE
        ),
        "slow-fsync": _cluster_wide(
            "make every fsync of all nodes this much slower",
            amount=_ms(250, 100, 250, 500, high=10_000),
            needs=_FILE,
            is_lasting=True,
            only_stalls=True,
        ),
        "disk-full": Kind(
            "leave a node this much free space; it exits when a write fails, and is restarted later",
            duration_s=(3, 8),
            amount=Amount("bytes", 0, (0, 1_000, 20_000), high=1 << 40),
            needs=_FILE,
            exit=Exit.UNCLEAN,
            needs_detection=True,
            breaks_files=True,
        ),
        "clock-skew": Kind(
            "shift a node's wall clock, and later shift it back", amount=_clock_offset(-5_000, -300, 300, 5_000), needs=_FILE
        ),
        "wall-clock-jump": Kind(
            "shift a node's wall clock until the cluster is healed",
            duration_s=(2, 4),
            amount=_clock_offset(-600_000, -5_000, 5_000, 600_000),
            needs=_FILE,
            stays_until_healed=True,
        ),
        "clock-rate": Kind(
            "make a node's clocks run fast or slow", only=_SIMULATOR, amount=Amount("ppm", 100_000, (-100_000, -1_000, 1_000, 100_000))
        ),
    },
    _BETWEEN_NODES: {
        "isolate": _isolation("isolate a node from all other nodes"),
        "isolate-in": _isolation("drop a node's inbound traffic from other nodes"),
        "isolate-out": _isolation("drop a node's outbound traffic to other nodes"),
        "isolate-leader": _cluster_wide(
            "isolate a partition leader", amount=_SELECTOR, min_nodes=2, needs_detection=True, isolates_node=True, has_random_links=True
        ),
        "isolate-controller": _cluster_wide("isolate the active controller", min_nodes=2, needs_detection=True, isolates_node=True),
        "cut": _on_link("drop the traffic between a node and its peer", needs_detection=True),
        "cut-one-way": _on_link("drop the traffic from a node to its peer", needs_detection=True),
        "one-way": Kind(
            "drop the outbound or the inbound traffic of a node, on some or all of its links",
            only=_REAL,
            needs_detection=True,
            has_random_links=True,
        ),
        "minority": Kind(
            "isolate a node and its peer from the other nodes", has_peer=True, min_nodes=5, needs_detection=True, has_random_links=True
        ),
        "halves": _cluster_wide(
            "isolate the largest possible minority from the majority", only=_REAL, needs_detection=True, has_random_links=True
        ),
        "bridge": Kind("split the other nodes into two halves that reach only this node", min_nodes=3, needs_detection=True),
        "ring": _cluster_wide(
            "let every node reach a different majority", amount=_SELECTOR, min_nodes=4, needs_detection=True, has_random_links=True
        ),
        "partition": _cluster_wide(
            "one of isolate, isolate-leader, bridge, one-way, ring and halves, chosen at random",
            only=_REAL,
            needs_detection=True,
            has_random_links=True,
        ),
        "slow-network": _on_link("delay the traffic from a node to its peer", amount=_ms(100, 5, 50, 500, high=HOUR_MS)),
        "slow-links": _cluster_wide(
            "add this much to the round trip between any two nodes", amount=_ms(100, 100, 260, 500), min_nodes=2, is_lasting=True
        ),
        "delay": Kind("delay each link of a node by a random time up to this long", only=_REAL, amount=_ms(300)),
        "heavy-tails": _cluster_wide("delay a few of all messages for very long", only=_SIMULATOR, amount=_ms(200, 20, 200, 2_000)),
        "clog": _on_link("hold back the traffic between a node and its peer, and deliver it later", only=_SIMULATOR),
        "swizzle-clog": _cluster_wide("clog some nodes, and release them in random order", only=_SIMULATOR, amount=_SELECTOR, min_nodes=2),
        "drop-connections": _on_link("reset the connections between a node and its peer", duration_s=(1, 2), needs=_FILE),
        "drop-message": _on_link("lose the next Raft message to the peer after this many microseconds", only=_SIMULATOR, amount=_SELECTOR),
        "refuse": _refusal("reset and refuse the connections from a node to its live peer", has_peer=True),
        "refuse-in": _refusal("reset and refuse the connections from all other nodes to a node"),
        "refuse-out": _refusal("reset and refuse the connections from a node to all other nodes"),
        "refuse-node": _refusal("reset and refuse the connections between a node and all other nodes"),
    },
    "Late messages": {
        "hold-inbound": _holding("hold back a message on its way to a node, and deliver it this long after an event"),
        "hold-outbound": _holding("hold back a message that a node has sent, and deliver it this long after an event"),
    },
    _BETWEEN_CLIENTS_AND_BROKERS: {
        "isolate-client": _cluster_wide("hold back the traffic of one client; the amount 4 means c4", only=_SIMULATOR, amount=_CLIENT),
        "isolate-clients": _on_clients("drop the traffic between a broker and all clients", "leader", (3, 8)),
        "delay-clients": _on_clients("delay everything that a broker sends to clients", "leader", amount=_ms(300)),
        "drop-client-connections": _on_clients("reset all client connections of a broker", ALL, (1, 2)),
        "drop-response": _on_requests("execute requests, and close the connection instead of responding", "execute", "reset"),
        "delay-responses": _on_requests("delay the responses to requests", amount=_ms(500, high=HOUR_MS)),
        "inject-error": _on_requests("reject requests with an error code", "error", "execute"),
    },
    "Instances of an application (with --run)": {
        "kill-instance": _on_instance("crash an instance with SIGKILL, and restart it later"),
        "kill-instance-in-outage": _on_instance(
            "reject an instance's writes for this long, and then crash it", options=("topic",), amount=_ms(15_000, high=HOUR_MS)
        ),
        "restart-instance": _on_instance("stop an instance with SIGTERM, and restart it later", options=()),
        "expire-offsets": _on_instance("crash an idle instance, and restart it as if its offsets and its input had expired", options=()),
        "pause-instance": _on_instance("pause an instance until it has lost its partitions, and resume it later"),
    },
}
SECTIONS: Mapping[str, Mapping[str, Kind]] = _with_titles(_TABLE)
KINDS: Mapping[str, Kind] = {name: kind for section in SECTIONS.values() for name, kind in section.items()}
ALIASES = {"rolling": "rolling-restart"}
MOMENTS = {
    "fetch": "while it processes fetched records",
    "output": "after its output, and before its commit",
    "commit": "just after a commit",
    "transaction": "in the middle of a transaction",
    "rebalance": "during a rebalance",
    "handler": "inside its handler",
    "unacknowledged": "between a commit and the acknowledgement of its output",
}
"""The values of the option `at`, which aims a fault at a step of an instance's work."""
RELEASE_EVENTS = {
    "leader-change": "the node has gained or lost the leadership of a partition or of the quorum",
    "leader-return": "the node has lost a leadership and regained it",
    "controller-change": "a controller has become active",
    "isr-change": "the controller has accepted an ISR change from a leader",
    "unfencing": "the controller has unfenced the node",
    "restart": "a new process of the node has registered",
    "disconnect": "the sender has closed the connection, for example after a request timeout",
}
"""The values of the option `until`, which names the event after which held messages are released."""


def kinds_of(runtime: Runtime) -> dict[str, Kind]:
    """Returns the kinds that a runtime supports."""
    included = (None, runtime, Runtime.REAL if runtime is Runtime.APPLICATION else None)
    return {name: kind for name, kind in KINDS.items() if kind.only in included}


def kind_named(word: str, runtime: Runtime) -> str:
    """Returns the name of a kind, given that name or an alias. Raises `InvalidFault` with a suggestion."""
    name, supported = ALIASES.get(word.lower(), word.lower()), kinds_of(runtime)
    if name in supported:
        return name
    listed = f"The faults {runtime.value} are: {', '.join(supported)}."
    if name in KINDS and (only := KINDS[name].only):
        raise InvalidFault(f"{name} works only {only.value}. {listed}")
    raise InvalidFault(f"there is no fault {word!r}. {suggestion(name, supported)}{listed}")


def suggestion(word: str, names: Iterable[str]) -> str:
    """Returns a hint that names the closest match, or an empty string."""
    near = difflib.get_close_matches(word, list(names), n=1, cutoff=0.5)
    return f"Did you mean {near[0]}? " if near else ""


class Actions(dict[str, A]):
    """The functions with which one runtime injects faults, by the name of the kind."""

    def register(self, *names: str) -> Callable[[A], A]:
        """Returns a decorator that makes a function the action of these kinds."""

        def decorate(action: A) -> A:
            self.update(dict.fromkeys(names, action))
            return action

        return decorate
