"""Config definitions (type, default, allowed values and update mode), value parsing, and suggestions for misspelled names.

Invariants
- Values are stored and sent as text. The code that uses a value converts it with `parse_value`.
- Every default that deliberately differs from Apache Kafka's is in `OUR_DEFAULTS`. docs/reference/configuration.md gives the reasons.

Sources: `config_table` (Apache Kafka 4.3.1); KIP-226 (dynamic broker configs). The error messages match Apache Kafka's, because its tools
print them.
"""

from __future__ import annotations

import difflib
import enum
import re
from collections.abc import Iterable, Mapping

import attrs

from raftkafka.metadata.config_table import BROKER_ROWS, TOPIC_ROWS, BrokerRow, TopicRow
from raftkafka.metadata.own_config_table import OWN_ROWS
from raftkafka.metadata.resource_config_table import CLIENT_METRICS_ROWS, DYNAMIC_ONLY_ROWS, GROUP_ROWS

ConfigValue = bool | int | float | str | tuple[str, ...]

OUR_DEFAULTS: Mapping[str, str] = {
    "broker.heartbeat.interval.ms": "100",
    "broker.session.timeout.ms": "1000",
    "controller.quorum.election.timeout.ms": "400",
    "controller.quorum.fetch.timeout.ms": "800",
    "controller.quorum.retry.backoff.ms": "100",
    "group.coordinator.rebalance.protocols": "classic,consumer",
    "leader.imbalance.check.interval.seconds": "10",
    "listeners": "PLAINTEXT://127.0.0.1:9092",
    "log.dir": "/tmp/raftkafka-logs",
    "metadata.log.max.record.bytes.between.snapshots": "4194304",
    "offsets.topic.segment.bytes": "1048576",
    "replica.fetch.backoff.ms": "50",
}
"""The broker configs whose defaults differ from Apache Kafka's. docs/reference/configuration.md gives the reasons."""


class ConfigType(enum.IntEnum):
    """The type of a config value. The number is the `config_type` in DescribeConfigs."""

    UNKNOWN = 0
    BOOLEAN = 1
    STRING = 2
    INT = 3
    SHORT = 4
    LONG = 5
    DOUBLE = 6
    LIST = 7
    CLASS = 8
    PASSWORD = 9


class DynamicMode(enum.Enum):
    """Whether a broker config can be changed at runtime, and at which level (KIP-226)."""

    READ_ONLY = "read-only"
    PER_BROKER = "per-broker"
    CLUSTER_WIDE = "cluster-wide"


@attrs.frozen(kw_only=True)
class ConfigDef:
    """The definition of one config. `broker_synonyms` are the broker configs that a topic config falls back to, in order.

    A `default` of None means that the config has no default.
    """

    name: str
    type: ConfigType
    default: str | None
    allowed: str = ""
    mode: DynamicMode = DynamicMode.READ_ONLY
    internal: bool = False
    broker_synonyms: tuple[str, ...] = ()

    @property
    def sensitive(self) -> bool:
        """Whether the value is a secret that must never be shown."""
        return self.type is ConfigType.PASSWORD


class InvalidValue(ValueError):
    """A config value is invalid. The message is a complete sentence that names the config and the value."""


def _broker_defs(rows: Iterable[BrokerRow]) -> dict[str, ConfigDef]:
    defs = {}
    for marked_name, default, type_name, mode, allowed in rows:
        name = marked_name.lstrip("~")
        defs[name] = ConfigDef(
            name=name,
            type=ConfigType[type_name],
            default=OUR_DEFAULTS.get(name, default),
            allowed=allowed,
            mode=DynamicMode(mode),
            internal=marked_name.startswith("~"),
        )
    return defs


def _defs_with_synonyms(rows: Iterable[TopicRow]) -> dict[str, ConfigDef]:
    defs = {}
    for marked_name, default, type_name, synonyms, allowed in rows:
        name = marked_name.lstrip("~")
        defs[name] = ConfigDef(
            name=name,
            type=ConfigType[type_name],
            default=default,
            allowed=allowed,
            internal=marked_name.startswith("~"),
            broker_synonyms=tuple(synonyms.split()),
        )
    return defs


OWN_DEFS: Mapping[str, ConfigDef] = _broker_defs(OWN_ROWS)
"""The broker configs that raftkafka has and Apache Kafka does not."""
BROKER_DEFS: Mapping[str, ConfigDef] = {**_broker_defs(BROKER_ROWS), **OWN_DEFS}
TOPIC_DEFS: Mapping[str, ConfigDef] = _defs_with_synonyms(TOPIC_ROWS)
GROUP_DEFS: Mapping[str, ConfigDef] = _defs_with_synonyms(GROUP_ROWS)
CLIENT_METRICS_DEFS: Mapping[str, ConfigDef] = _defs_with_synonyms(CLIENT_METRICS_ROWS)
DYNAMIC_ONLY_DEFS: Mapping[str, ConfigDef] = _broker_defs(DYNAMIC_ONLY_ROWS)
"""The broker configs that can only be set dynamically, and not in a properties file."""

LISTENER_PREFIX = "listener.name."


def dynamic_broker_def(name: str) -> ConfigDef | None:
    """Returns the definition of a dynamic broker config, or None if it is unknown. Ignores a `listener.name.<listener>.` prefix."""
    if name.startswith(LISTENER_PREFIX):
        name = name.removeprefix(LISTENER_PREFIX).partition(".")[2]
    return BROKER_DEFS.get(name) or DYNAMIC_ONLY_DEFS.get(name)


BROKER_KEY_FALLBACKS: Mapping[str, tuple[str, ...]] = {
    "log.roll.ms": ("log.roll.ms", "log.roll.hours"),
    "log.roll.jitter.ms": ("log.roll.jitter.ms", "log.roll.jitter.hours"),
    "log.flush.interval.ms": ("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
    "log.retention.ms": ("log.retention.ms", "log.retention.minutes", "log.retention.hours"),
}
"""The broker configs that fall back to other configs, usually with coarser units, in order of precedence."""

_THROTTLED_REPLICAS = "[partitionId]"
_MS_PER_UNIT = {".hours": 3_600_000, ".minutes": 60_000}
_INTEGER_RANGES = {
    ConfigType.SHORT: (-(2**15), 2**15 - 1),
    ConfigType.INT: (-(2**31), 2**31 - 1),
    ConfigType.LONG: (-(2**63), 2**63 - 1),
}


def parse_value(definition: ConfigDef, text: str) -> ConfigValue:
    """Returns the typed value of `text`. Raises `InvalidValue` if it has the wrong type or is not allowed."""
    value = _parse_type(definition, text.strip())
    reason = _why_invalid(definition, value, text.strip())
    if reason:
        raise _invalid(definition, _format_for_error(definition, value, text), reason)
    return value


def canonical_text(definition: ConfigDef | None, text: str) -> str:
    """Returns the text to store for a value: without surrounding whitespace and, for a list, without empty or duplicate items."""
    if definition is not None and definition.type is ConfigType.LIST:
        return ",".join(dict.fromkeys(item.strip() for item in text.split(",") if item.strip()))
    return text.strip()


def value_in_ms(definition: ConfigDef, value: int) -> int:
    """Converts a duration to milliseconds from the unit in the config's name. Negative hours or minutes (no limit) become -1."""
    for suffix, unit_ms in _MS_PER_UNIT.items():
        if definition.name.endswith(suffix):
            return -1 if value < 0 else value * unit_ms
    return value


def nearest_names(name: str, known: Iterable[str], *, limit: int = 1, likeness: float = 0.75) -> list[str]:
    """Returns the known names that are most similar to `name`, best first. `likeness` is the minimum similarity, where 1.0 is identical."""
    return difflib.get_close_matches(name, list(known), n=limit, cutoff=likeness)


def _invalid(definition: ConfigDef, text: str, reason: str) -> InvalidValue:
    shown = "[hidden]" if definition.sensitive else text
    return InvalidValue(f"Invalid value {shown} for configuration {definition.name}: {reason}")


def _format_for_error(definition: ConfigDef, value: ConfigValue, text: str) -> str:
    """Formats a parsed value as Apache Kafka does in its error messages."""
    if isinstance(value, tuple) and definition.allowed.startswith(_THROTTLED_REPLICAS):
        return f"[{', '.join(value)}]"
    return str(value) if isinstance(value, float) else text


def _parse_type(definition: ConfigDef, text: str) -> ConfigValue:
    match definition.type:
        case ConfigType.BOOLEAN:
            if text.lower() not in ("true", "false"):
                raise _invalid(definition, text, "Expected value to be either true or false")
            return text.lower() == "true"
        case ConfigType.INT | ConfigType.SHORT | ConfigType.LONG:
            low, high = _INTEGER_RANGES[definition.type]
            if not re.fullmatch(r"[+-]?[0-9]{1,20}", text) or not low <= int(text) <= high:
                raise _invalid(definition, text, f"Not a number of type {definition.type.name}")
            return int(text)
        case ConfigType.DOUBLE:
            if not re.fullmatch(r"[+-]?([0-9]++\.?[0-9]*+|\.[0-9]+)([eE][+-]?[0-9]+)?", text):
                raise _invalid(definition, text, "Not a number of type DOUBLE")
            return float(text)
        case ConfigType.LIST:
            return tuple(item.strip() for item in text.split(",")) if text else ()
        case ConfigType.STRING | ConfigType.CLASS | ConfigType.PASSWORD | ConfigType.UNKNOWN:
            return text


def _why_invalid(definition: ConfigDef, value: ConfigValue, text: str) -> str:
    """Returns the reason why `value` is not allowed, or "" if it is. `allowed` uses the notation of `config_table`."""
    allowed = definition.allowed
    if not allowed or allowed == "non-null string":
        return ""
    if allowed.startswith("non-empty"):
        return "" if text else "must not be empty"
    if allowed.startswith(_THROTTLED_REPLICAS):
        return _throttle_error(definition.name, text)
    if isinstance(value, bool):
        return ""
    if isinstance(value, int | float):
        return _range_error(allowed, value)
    return _choice_error(allowed, value if isinstance(value, tuple) else (text,))


def _range_error(allowed: str, value: float) -> str:
    bounds, _, exception = allowed.partition(" or ")
    if exception and value == int(exception):
        return ""
    parts = bounds.strip("[]").split(",")
    low, high = float(parts[0]), float(parts[-1]) if parts[-1] != "..." else None
    if exception and not (low <= value and (high is None or value <= high)):
        return f"Value must be between {parts[0]} and {parts[-1]} or equal to {exception}"
    if value < low:
        return f"Value must be at least {parts[0]}"
    if high is not None and value > high:
        return f"Value must be no more than {parts[-1]}"
    return ""


def _choice_error(allowed: str, items: tuple[str, ...]) -> str:
    folded = allowed.startswith("(case insensitive)")
    choices = [choice.strip() for choice in allowed.removeprefix("(case insensitive)").strip(" []").split(",")]
    known = {choice.lower() for choice in choices} if folded else set(choices)
    for item in items:
        if (item.lower() if folded else item) not in known:
            return f"String must be one of: {', '.join(choices)}"
    return ""


def _throttle_error(name: str, text: str) -> str:
    if text in ("", "*") or re.fullmatch(r"([0-9]+:[0-9]+)(,[0-9]+:[0-9]+)*", text):
        return ""
    wanted = "the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
    return f"{name} must be {wanted}"
