"""The text that describes one fault.

    KIND [TARGET [PEER]] [AMOUNT [UNIT]] [KEY=VALUE ...]

    kill leader:orders:0
    slow-network n1 n2+n3 50 ms
    inject-error all api=Fetch error=NOT_LEADER_OR_FOLLOWER times=3
    hold-inbound n2 20 ms message=WriteTxnMarkersRequest until=leader-return

Invariant: `parse_fault(str(fault)) == fault`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.faults.kinds import ALL, KINDS, MOMENTS, RELEASE_EVENTS, InvalidFault, Kind, Runtime, kind_named, kinds_of, suggestion

MAX_TEXT_LENGTH = 1_000
MAX_NODE_ID = 25
"""A bare number up to this one may be meant as a node, because a local cluster can have that many."""
POSSIBLE_NODE_IDS = range(1, MAX_NODE_ID + 1)

TARGETS = (
    "n2, n1+n2, any, all, controller, leader[:TOPIC[:PARTITION]], follower[:TOPIC[:PARTITION]], group-coordinator[:GROUP], "
    "transaction-coordinator[:ID], zone[:NAME]"
)
ZONES = ("a", "b", "c")
"""Brokers without a `broker.rack` are assigned to these zones in turn."""
COORDINATOR_TOPICS = {"group-coordinator": "__consumer_offsets", "transaction-coordinator": "__transaction_state"}
CLIENT_LINK_KINDS = ("cut", "cut-one-way", "clog", "slow-network", "drop-connections")
"""The faults of a link for which the simulator also accepts a client at either end."""
_NODES = re.compile(r"n?[0-9]{1,9}(\+n?[0-9]{1,9})*")
_ROLE = re.compile(
    r"any|all|controller|(leader|follower)(:[A-Za-z0-9._-]+(:[0-9]{1,9})?)?|(group-coordinator|transaction-coordinator|zone)(:.+)?"
)
_TOPIC = re.compile(r"[A-Za-z0-9._-]{1,249}")
_INSTANCE = re.compile(r"any|i[1-9][0-9]{0,8}")
_INTEGER = re.compile(r"[-+]?[0-9](_?[0-9]){0,99}")
_OPTION = re.compile(r"[a-z]+=.*")


class InvalidTarget(InvalidFault):
    """The target or the peer of a fault is invalid."""


@attrs.frozen(kw_only=True)
class Requests:
    """Which client requests a fault affects, and how. `server.fault_injection.FaultRule` explains the fields."""

    api: str = "Produce"
    client: str | None = None
    topic: str | None = None
    times: int | None = None
    skip: int = 0
    error: str | None = None
    execute: bool | None = None
    """Whether the broker executes the request. By default it does so for a dropped response, but not for an injected error."""
    reset: bool = False
    """Whether the connection of a dropped response ends with a TCP reset."""
    at: str | None = None
    """For a fault of an application's instance, which of its requests to wait for: one of `MOMENTS`."""

    def __attrs_post_init__(self) -> None:
        if self.topic is not None and not _TOPIC.fullmatch(self.topic):
            raise InvalidFault(f"{self.topic[:200]!r} is not a valid topic name.")
        if self.topic is not None and self.api.lower() not in ("produce", "fetch"):
            raise InvalidFault(f"the option topic works only with the APIs Produce and Fetch, not with {self.api}.")


@attrs.frozen(kw_only=True)
class HoldOptions:
    """Which messages a hold takes, and what releases them."""

    message: str | None = None
    """One of `message_types.MESSAGE_TYPES`. For one of `PROTOCOLS`, or by default, the simulator picks a type in recent use."""
    until: str | None = None
    """One of `RELEASE_EVENTS`. If that event does not happen, or none is named, the end of the fault releases the messages."""
    reset: bool = False
    """Whether the sender's connection is reset at once, so that the sender gives up without waiting for its timeout."""


@attrs.frozen(kw_only=True)
class Fault:
    """One fault. An empty `peer` means all other nodes, or any other node where the kind needs only one."""

    kind: str
    target: str
    peer: str = ""
    amount: int | None = None
    requests: Requests = Requests()
    hold: HoldOptions = HoldOptions()
    setting: str = ""
    """The `key=value` of a `set` fault."""
    notices: tuple[str, ...] = attrs.field(default=(), eq=False)
    """What the author should know about how the text was read."""

    def __str__(self) -> str:
        kind = KINDS[self.kind]
        amount = [] if self.amount is None or kind.amount is None else [str(self.amount), kind.amount.unit]
        options = [*option_words(self.requests), *option_words(self.hold)]
        return " ".join(filter(None, [self.kind, self.target, self.peer, *amount, *options, self.setting]))

    @property
    def named_nodes(self) -> tuple[int, ...]:
        """The nodes that the target and the peer name by their ids."""
        return (*node_ids_in(self.target), *node_ids_in(self.peer))


def parse_fault(text: str, runtime: Runtime = Runtime.REAL, *, node_ids: Collection[int] = POSSIBLE_NODE_IDS) -> Fault:
    """Parses one fault, and fills in the default target and amount. Raises `InvalidFault`.

    A bare number that could be either an amount or one of `node_ids` is rejected.
    """
    if runtime is not Runtime.SIMULATOR and len(text) > MAX_TEXT_LENGTH:
        raise InvalidFault(f"a fault may have at most {MAX_TEXT_LENGTH} characters, but this one has {len(text)}.")
    if not text.strip():
        raise InvalidFault(f"no fault is named. The faults are: {', '.join(kinds_of(runtime))}.")
    first, *words = text.split()
    name = kind_named(first, runtime)
    try:
        return _parse_arguments(name, words, runtime, node_ids)
    except InvalidFault as error:
        raise type(error)(f"{text.strip()!r}: {error}") from None


def option_words(options: Requests | HoldOptions) -> list[str]:
    """Returns `KEY=VALUE` for each option that differs from its default."""
    given = attrs.asdict(options, filter=lambda field, value: value != field.default)
    return [f"{key}={str(value).lower() if isinstance(value, bool) else value}" for key, value in given.items()]


def node_ids_in(target: str) -> tuple[int, ...]:
    """Returns the ids in a target such as `n1+n2`, or none if the target names a role."""
    return tuple(dict.fromkeys(int(each.lstrip("n")) for each in target.split("+"))) if _NODES.fullmatch(target) else ()


def is_client(target: str) -> bool:
    """Returns whether a target names a simulated client, such as `c2`."""
    return re.fullmatch(r"c[0-9]{1,9}", target) is not None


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


def _parse_arguments(name: str, words: list[str], runtime: Runtime, node_ids: Collection[int]) -> Fault:
    kind = KINDS[name]
    setting = words.pop() if kind.has_setting and words and "=" in words[-1] else ""
    rest = [word for word in words if not _OPTION.fullmatch(word)]
    notices = _bare_number_notices(rest, kind, node_ids)
    amount = _take_amount(rest, kind, runtime)
    checked = _checked_instance if kind.only is Runtime.APPLICATION else _checked_target
    takes_clients = runtime is Runtime.SIMULATOR and name in CLIENT_LINK_KINDS
    targets = [word if takes_clients and is_client(word) else checked(word) for word in rest[: 1 + kind.has_peer]]
    if len(rest) > len(targets):
        raise InvalidFault(f"unexpected text {' '.join(rest[len(targets) :])!r}.")
    target, peer = [*(targets or [kind.target]), ""][:2]
    if kind.is_cluster_wide and target != ALL:
        raise InvalidFault(f"the target of {name} must be all.")
    if both := set(node_ids_in(target)) & set(node_ids_in(peer)):
        if runtime is not Runtime.SIMULATOR or kind.roles:
            raise InvalidTarget(f"node {min(both)} is on both sides.")
        notices.append(f"node {min(both)} is on both sides, so this fault affects no link between two nodes.")
    pairs = [word for word in words if _OPTION.fullmatch(word)]
    options = _checked_options(name, pairs)
    notices += _replaced_option_notices(pairs, options)
    fault = Fault(kind=name, target=target, peer=peer, amount=amount, setting=setting, notices=tuple(notices))
    if kind.holds_messages:
        return attrs.evolve(fault, hold=_parse_hold_options(options))
    return attrs.evolve(fault, requests=_parse_request_options(options))


def _bare_number_notices(words: Sequence[str], kind: Kind, node_ids: Collection[int]) -> list[str]:
    """Checks a small number that stands where a node could. It is the amount if no node can be meant, and is rejected otherwise."""
    if kind.amount is None or not words or len(words) > 1 + kind.has_peer or not re.fullmatch(r"[0-9]{1,9}", words[-1]):
        return []
    value, unit = int(words[-1]), kind.amount.unit
    if value not in POSSIBLE_NODE_IDS:
        return []
    if kind.is_cluster_wide:
        return [] if unit else [f"{value} is read as the amount and not as a node, because the target of this fault is always {ALL}."]
    if not unit:
        return []
    is_target = any(value in node_ids_in(word) for word in words[:-1])
    if value in node_ids and not is_target:
        raise InvalidFault(f"{value} could be a node or an amount. Write '{value} {unit}' for the amount, or 'n{value}' for the target.")
    return [f"{value} is read as {value} {unit}, because it cannot be a node here."]


def _take_amount(words: list[str], kind: Kind, runtime: Runtime) -> int | None:
    """Removes the amount and its unit from the end of `words`, and returns it. The unit is optional."""
    amount = kind.amount
    if amount is None:
        return None
    if len(words) > 1 and words[-1] == amount.unit and _INTEGER.fullmatch(words[-2]):
        words[-2:] = [words[-2] + amount.unit]
    if not words or not _INTEGER.fullmatch(words[-1].removesuffix(amount.unit)):
        return amount.default
    value = int(words.pop().removesuffix(amount.unit))
    if runtime is not Runtime.SIMULATOR and not amount.low <= value <= amount.high:
        raise InvalidFault(f"the amount must be between {amount.low} and {f'{amount.high} {amount.unit}'.strip()}.")
    return value


def _checked_target(word: str) -> str:
    if node_ids := node_ids_in(word):
        return target_of(node_ids)
    if not _ROLE.fullmatch(word):
        raise InvalidTarget(f"{word!r} is not a node name or a role. The targets are: {TARGETS}.")
    return word


def _checked_instance(word: str) -> str:
    if not _INSTANCE.fullmatch(word):
        raise InvalidTarget(f"{word!r} is not an instance. Write any, or a number such as i2.")
    return word


def _checked_options(name: str, words: Sequence[str]) -> dict[str, str]:
    options = dict(word.split("=", 1) for word in words)
    allowed = KINDS[name].options
    for key in options:
        if key not in allowed:
            hint = f" Its options are: {', '.join(allowed)}." if allowed else ""
            raise InvalidFault(f"{name} has no option {key}.{hint}")
    return options


def _replaced_option_notices(pairs: Sequence[str], options: Mapping[str, str]) -> list[str]:
    notices = []
    for pair in dict.fromkeys(pairs):
        key, _, value = pair.partition("=")
        if value != options[key]:
            notices.append(f"{pair!r} has no effect, because the later {f'{key}={options[key]}'!r} replaces it.")
    return notices


def _parse_hold_options(options: Mapping[str, str]) -> HoldOptions:
    from raftkafka.faults.message_types import message_type_named  # It loads the protocols, which most commands do not need.

    if "until" in options and options["until"] not in RELEASE_EVENTS:
        raise InvalidFault(f"until must be one of: {', '.join(RELEASE_EVENTS)}. {suggestion(options['until'], RELEASE_EVENTS)}".strip())
    if "message" in options:
        options = {**options, "message": message_type_named(options["message"])}
    return HoldOptions(**_converted(options))


def _parse_request_options(options: Mapping[str, str]) -> Requests:
    if "api" in options:
        api_key_of(options["api"])
    if "error" in options:
        error_code_of(options["error"])
    if "at" in options and options["at"] not in MOMENTS:
        raise InvalidFault(f"at must be one of: {', '.join(MOMENTS)}.")
    return Requests(**_converted(options))


def _converted(options: Mapping[str, str]) -> dict[str, Any]:
    """Converts the counts and the flags. The other options stay texts."""
    values: dict[str, Any] = dict(options)
    for key in ("times", "skip"):
        if key in options:
            if not re.fullmatch(r"[0-9]{1,15}", options[key]):
                raise InvalidFault(f"{key} must be a number of requests, not {options[key]!r}.")
            values[key] = int(options[key])
    for key in ("execute", "reset"):
        if key in options:
            if options[key] not in ("true", "false"):
                raise InvalidFault(f"{key} must be true or false.")
            values[key] = options[key] == "true"
    return values
