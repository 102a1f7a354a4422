"""The kinds of fault, and the text that describes one fault. The words are those of the simulator's plans, where it has the same fault.

    KIND [TARGET [PEER]] [AMOUNT [UNIT]] [KEY=VALUE ...]

    kill leader:orders:0
    slow-network n1 n2+n3 50 ms
    inject-error all api=Fetch error=NOT_LEADER_OR_FOLLOWER times=3

Invariant: `parse_fault(str(fault)) == fault`.
"""

from __future__ import annotations

import difflib
import enum
import re
from collections.abc import Iterable, Mapping, Sequence

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.layout import ClusterError

MAX_TEXT_LENGTH = 1_000
HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS

TARGETS = (
    "n2, n1+n2, any, all, controller, leader[:TOPIC[:PARTITION]], follower[:TOPIC[:PARTITION]], group-coordinator[:GROUP], "
    "transaction-coordinator[:ID], zone[:NAME]"
)
_NODES = re.compile(r"n?[0-9]{1,9}(\+n?[0-9]{1,9})*")
_ROLE = re.compile(
    r"any|all|controller|(leader|follower)(:[A-Za-z0-9._-]+(:[0-9]{1,9})?)?|(group-coordinator|transaction-coordinator|zone)(:.+)?"
)
_INTEGER = re.compile(r"-?[0-9]{1,15}")
_OPTION = re.compile(r"[a-z]+=.*")


class InvalidFault(ClusterError):
    """A text is not a valid fault, or the cluster does not support the fault. Nothing was injected."""


class Needs(enum.Enum):
    """What a fault requires of a cluster, apart from control of its processes and of the links between its nodes."""

    FAULT_FILE = "raftkafka nodes, because the nodes inject it themselves"
    CONTROL_SOCKET = (
        "a temporary raftkafka cluster (of a chaos run or a test), because only a node's parent process can alter its responses"
    )


@attrs.frozen(kw_only=True)
class Amount:
    """The number that a kind of fault takes. One without a unit selects among choices, and is random by default."""

    unit: str
    default: int | None
    low: int
    high: int


@attrs.frozen
class Kind:
    """A kind of fault. `target` is its default target, and `duration_s` is the range of its duration in a random plan."""

    summary: str
    target: str = "any"
    duration_s: tuple[float, float] = (5.0, 15.0)
    has_peer: bool = False
    is_cluster_wide: bool = False
    amount: Amount | None = None
    options: tuple[str, ...] = ()
    needs: Needs | None = None


def _ms(default: int, high: int = 60_000) -> Amount:
    return Amount(unit="ms", default=default, low=1, high=high)


def _cluster_wide(
    summary: str, duration_s: tuple[float, float] = (5.0, 15.0), *, amount: Amount | None = None, needs: Needs | None = None
) -> Kind:
    return Kind(summary, "all", duration_s, is_cluster_wide=True, amount=amount, needs=needs)


def _on_requests(summary: str, *options: str, amount: Amount | None = None) -> Kind:
    return Kind(summary, "all", (1.0, 3.0), amount=amount, options=("api", "client", "times", "skip", *options), needs=Needs.CONTROL_SOCKET)


_SELECTOR = Amount(unit="", default=None, low=0, high=1 << 32)
_CLOCK_OFFSET = Amount(unit="ms", default=600_000, low=-YEAR_MS, high=YEAR_MS)
_FILE = Needs.FAULT_FILE

SECTIONS: Mapping[str, Mapping[str, Kind]] = {
    "Processes": {
        "kill": Kind("crash a node with SIGKILL, and restart it later", duration_s=(4.0, 10.0)),
        "kill-with-lag": Kind(
            "stop a node's replication for this long and then crash it, so that its last acks=1 records are truncated",
            "leader",
            (2.0, 6.0),
            amount=_ms(300),
        ),
        "kill-all": _cluster_wide("crash all nodes at once; the page cache survives", (1.0, 3.0)),
        "stop": Kind("shut a node down gracefully, and restart it later", duration_s=(1.0, 6.0)),
        "rolling-restart": _cluster_wide(
            "restart every node gracefully; each is down for this long, and recovers before the next one stops", (1.0, 3.0), amount=_ms(500)
        ),
        "pause": Kind("pause a node with SIGSTOP, and resume it later", duration_s=(3.0, 15.0)),
        "stall": Kind("pause a node again and again for this long", amount=_ms(700)),
        "stall-all": _cluster_wide("pause all nodes together again and again for this long", amount=_ms(700)),
    },
    "Leadership": {
        "elect-leader": Kind("elect another in-sync replica, or the peer, as the leader", "leader", (2.0, 6.0), has_peer=True),
        "flap-leader": Kind("elect another leader again and again, at this interval", "leader", (3.0, 8.0), amount=_ms(300)),
        "reassign": Kind("move a partition off its leader, and later back", "leader", (2.0, 6.0)),
        "unclean-election": Kind(
            "let a follower miss the records of this long, crash the leader and elect that follower, which loses acknowledged records",
            "leader",
            (5.0, 8.0),
            amount=_ms(2_000, HOUR_MS),
        ),
    },
    "Disks and clocks": {
        "wipe": Kind("crash a node and delete its partition logs, if other in-sync replicas have the records", duration_s=(1.0, 5.0)),
        "slow-disk": Kind("make every append and fsync of a node this much slower", amount=_ms(50, 2_000), needs=_FILE),
        "slow-fsync": _cluster_wide("make every fsync of all nodes this much slower", amount=_ms(250, 10_000), needs=_FILE),
        "disk-full": Kind(
            "leave a node this much free space; it exits when a write fails, and is restarted later",
            duration_s=(3.0, 8.0),
            amount=Amount(unit="bytes", default=0, low=0, high=1 << 40),
            needs=_FILE,
        ),
        "clock-skew": Kind("shift a node's wall clock, and later shift it back", amount=_CLOCK_OFFSET, needs=_FILE),
        "wall-clock-jump": Kind(
            "shift a node's wall clock until the cluster is healed", duration_s=(2.0, 4.0), amount=_CLOCK_OFFSET, needs=_FILE
        ),
    },
    "Between nodes": {
        "isolate": Kind("isolate a node from all other nodes"),
        "isolate-in": Kind("drop a node's inbound traffic from other nodes"),
        "isolate-out": Kind("drop a node's outbound traffic to other nodes"),
        "isolate-leader": _cluster_wide("isolate a partition leader", amount=_SELECTOR),
        "isolate-controller": _cluster_wide("isolate the active controller"),
        "cut": Kind("drop the traffic between a node and its peer", has_peer=True),
        "cut-one-way": Kind("drop the traffic from a node to its peer", has_peer=True),
        "one-way": Kind("drop the outbound or the inbound traffic of a node, on some or all of its links"),
        "minority": Kind("isolate a node and its peer from the other nodes", has_peer=True),
        "halves": _cluster_wide("isolate the largest possible minority from the majority"),
        "bridge": Kind("split the other nodes into two halves that reach only this node"),
        "ring": _cluster_wide("let every node reach a different majority", amount=_SELECTOR),
        "partition": _cluster_wide("one of isolate, isolate-leader, bridge, one-way, ring and halves, chosen at random"),
        "slow-network": Kind("delay the traffic from a node to its peer", has_peer=True, amount=_ms(100)),
        "slow-links": _cluster_wide("add this much to the round trip between any two nodes", amount=_ms(100)),
        "delay": Kind("delay each link of a node by a random time up to this long", amount=_ms(300)),
        "drop-connections": Kind("reset the connections between a node and its peer", duration_s=(1.0, 2.0), has_peer=True, needs=_FILE),
    },
    "Between clients and brokers": {
        "isolate-clients": Kind("drop the traffic between a broker and all clients", "leader", (3.0, 8.0), needs=_FILE),
        "delay-clients": Kind("delay everything that a broker sends to clients", "leader", amount=_ms(300), needs=_FILE),
        "drop-client-connections": Kind("reset all client connections of a broker", "all", (1.0, 2.0), needs=_FILE),
        "drop-response": _on_requests("execute requests, and close the connection instead of responding", "execute"),
        "delay-responses": _on_requests("delay the responses to requests", amount=_ms(500, HOUR_MS)),
        "inject-error": _on_requests("reject requests with an error code", "error", "execute"),
    },
}
KINDS: Mapping[str, Kind] = {name: kind for section in SECTIONS.values() for name, kind in section.items()}
NETWORK_PARTITIONS = (
    *("isolate", "isolate-in", "isolate-out", "isolate-leader", "isolate-controller", "cut", "cut-one-way", "one-way", "minority"),
    *("halves", "bridge", "ring", "partition"),
)
ALIASES = {"rolling": "rolling-restart"}

SIMULATOR_ONLY = (
    *("power-off", "flip-bit", "lose-disk", "kill-mid-step", "damage-derived-files", "fail-sync", "fail-directory", "clog"),
    *("swizzle-clog", "heavy-tails", "clock-rate", "busy", "refuse", "refuse-in", "refuse-out", "refuse-node", "set"),
    *("drop-message", "election-timeout"),
)
"""The simulator's faults that real processes do not support. They are rejected, and never replaced by an approximation."""


@attrs.frozen(kw_only=True)
class Requests:
    """Which client requests a fault affects, and how. `server.fault_injection.FaultRule` explains the fields."""

    api: str = "Produce"
    client: str | None = None
    times: int | None = None
    skip: int = 0
    error: str | None = None
    execute: bool | None = None
    """Whether the broker executes the request. By default it does so for a dropped response, but not for an injected error."""


@attrs.frozen(kw_only=True)
class Fault:
    """One fault. An empty `peer` means all other nodes, or any other node where the kind needs only one."""

    kind: str
    target: str
    peer: str = ""
    amount: int | None = None
    requests: Requests = Requests()

    def __str__(self) -> str:
        kind = KINDS[self.kind]
        amount = [] if self.amount is None or kind.amount is None else [str(self.amount), kind.amount.unit]
        given = attrs.asdict(self.requests, filter=lambda field, value: value != field.default)
        options = [f"{key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in given.items()]
        return " ".join(filter(None, [self.kind, self.target, self.peer, *amount, *options]))

    @property
    def named_nodes(self) -> tuple[int, ...]:
        """The nodes that the target and the peer name by their ids."""
        return (*node_ids_in(self.target), *node_ids_in(self.peer))


def parse_fault(text: str) -> Fault:
    """Parses one fault, and fills in the default target and amount. Raises `InvalidFault`."""
    if len(text) > MAX_TEXT_LENGTH:
        raise InvalidFault(f"a fault may have at most {MAX_TEXT_LENGTH} characters, but this one has {len(text)}.")
    if not text.strip():
        raise InvalidFault(f"no fault is named. The faults are: {', '.join(KINDS)}.")
    first, *words = text.split()
    name = kind_named(first)
    try:
        return _parse_arguments(name, words)
    except InvalidFault as error:
        raise InvalidFault(f"{text.strip()!r}: {error}") from None


def kind_named(word: str) -> str:
    """Returns the name of a kind, given that name or an alias. Raises `InvalidFault` with a suggestion."""
    name = ALIASES.get(word.lower(), word.lower())
    if name in SIMULATOR_ONLY:
        raise InvalidFault(f"{name} works only in the simulator. Real processes support {', '.join(KINDS)}.")
    if name not in KINDS:
        raise InvalidFault(f"there is no fault {word!r}. {suggestion(name, KINDS)}The faults are: {', '.join(KINDS)}.")
    return name


def suggestion(word: str, names: Iterable[str]) -> str:
    """Returns a hint that names the closest match, or an empty string."""
    near = difflib.get_close_matches(word, list(names), n=1, cutoff=0.5)
    return f"Did you mean {near[0]}? " if near else ""


def node_ids_in(target: str) -> tuple[int, ...]:
    """Returns the ids in a target such as `n1+n2`, or none if the target names a role."""
    return tuple(dict.fromkeys(int(each.lstrip("n")) for each in target.split("+"))) if _NODES.fullmatch(target) else ()


def target_of(node_ids: Iterable[int]) -> str:
    """Returns the target that names these nodes."""
    return "+".join(f"n{node_id}" for node_id in node_ids)


def api_key_of(name: str) -> int:
    """Returns the key of the API with this name. Raises `InvalidFault`."""
    from raftkafka.protocol.registry import APIS

    for api in APIS.values():
        if api.name.lower() == name.lower():
            return api.key
    raise InvalidFault(f"there is no API {name!r}. The APIs are: {', '.join(api.name for api in APIS.values())}.")


def error_code_of(name: str | int) -> ErrorCode:
    """Returns the error code with this name or number. Raises `InvalidFault`."""
    try:
        code = ErrorCode[name] if isinstance(name, str) else ErrorCode(name)
    except (KeyError, ValueError):
        raise InvalidFault(f"there is no error {name!r}. Pass the name of a Kafka error code, such as NOT_LEADER_OR_FOLLOWER.") from None
    if code is ErrorCode.NONE:
        raise InvalidFault("NONE is not an error: it would report success for a request that was not executed.")
    return code


def _parse_arguments(name: str, words: Sequence[str]) -> Fault:
    kind = KINDS[name]
    rest = [word for word in words if not _OPTION.fullmatch(word)]
    amount = None if kind.amount is None else _take_amount(rest, kind.amount)
    targets = [_checked_target(word) for word in rest[: 1 + kind.has_peer]]
    if len(rest) > len(targets):
        raise InvalidFault(f"unexpected text {' '.join(rest[len(targets) :])!r}.")
    target, peer = [*(targets or [kind.target]), ""][:2]
    if kind.is_cluster_wide and target != "all":
        raise InvalidFault(f"the target of {name} must be all.")
    if both := set(node_ids_in(target)) & set(node_ids_in(peer)):
        raise InvalidFault(f"node {min(both)} is on both sides.")
    requests = _parse_options(name, [word for word in words if _OPTION.fullmatch(word)])
    return Fault(kind=name, target=target, peer=peer, amount=amount, requests=requests)


def _take_amount(words: list[str], amount: Amount) -> int | None:
    """Removes the amount and its unit from the end of `words`, and returns it. A number directly after the kind is an amount too."""
    if amount.unit and words and words[-1].endswith(amount.unit) and _INTEGER.fullmatch(words[-1].removesuffix(amount.unit)):
        words[-1] = words[-1].removesuffix(amount.unit)
    elif len(words) > 1 and words[-1] == amount.unit and _INTEGER.fullmatch(words[-2]):
        words.pop()
    if not words or not _INTEGER.fullmatch(words[-1]):
        return amount.default
    value = int(words.pop())
    if not amount.low <= value <= amount.high:
        raise InvalidFault(f"the amount must be between {amount.low} and {f'{amount.high} {amount.unit}'.strip()}.")
    return value


def _checked_target(word: str) -> str:
    if node_ids := node_ids_in(word):
        return target_of(node_ids)
    if not _ROLE.fullmatch(word):
        raise InvalidFault(f"{word!r} is not a node name or a role. The targets are: {TARGETS}.")
    return word


def _parse_options(name: str, words: Sequence[str]) -> Requests:
    options = dict(word.split("=", 1) for word in words)
    allowed = KINDS[name].options
    for key in options:
        if key not in allowed:
            raise InvalidFault(f"{name} has no option {key}.{f' Its options are: {_listed(allowed)}.' if allowed else ''}")
    if "api" in options:
        api_key_of(options["api"])
    if "error" in options:
        error_code_of(options["error"])
    if options.get("execute", "true") not in ("true", "false"):
        raise InvalidFault("execute must be true or false.")
    return Requests(
        api=options.get("api", Requests().api),
        client=options.get("client"),
        times=_count(options, "times"),
        skip=_count(options, "skip") or 0,
        error=options.get("error"),
        execute=options["execute"] == "true" if "execute" in options else None,
    )


def _count(options: Mapping[str, str], key: str) -> int | None:
    if key in options and (not _INTEGER.fullmatch(options[key]) or int(options[key]) < 0):
        raise InvalidFault(f"{key} must be a number of requests, not {options[key]!r}.")
    return int(options[key]) if key in options else None


def _listed(names: Iterable[str]) -> str:
    return ", ".join(names)
