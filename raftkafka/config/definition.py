"""The definition of a config, and `declare`, which attaches one to an attribute of a class.

The name of a config is the name of its attribute with `.` for `_`, so `replica_lag_time_max_ms` is `replica.lag.time.max.ms`.
"""

from __future__ import annotations

import enum
from typing import TypeVar

import attrs

ConfigValue = bool | int | float | str | tuple[str, ...]
Default = TypeVar("Default", bound=ConfigValue | None)

INT_MAX = 2**31 - 1
LONG_MAX = 2**63 - 1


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


BOOLEAN = ConfigType.BOOLEAN
STRING = ConfigType.STRING
LIST = ConfigType.LIST
CLASS = ConfigType.CLASS
PASSWORD = ConfigType.PASSWORD
SHORT = ConfigType.SHORT
INT = ConfigType.INT
LONG = ConfigType.LONG
DOUBLE = ConfigType.DOUBLE
PER_BROKER, CLUSTER_WIDE = DynamicMode.PER_BROKER, DynamicMode.CLUSTER_WIDE


def as_text(value: ConfigValue | None) -> str | None:
    """Formats a value as Apache Kafka does in a properties file and in DescribeConfigs."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, tuple):
        return ",".join(value)
    if isinstance(value, float):
        return str(value).replace("e+", "E")
    return None if value is None else str(value)


@attrs.frozen
class ConfigDef:
    """The definition of one config."""

    name: str
    type: ConfigType
    default: str | None = attrs.field(converter=as_text)
    """None if the config has no default."""
    allowed: str = ""
    """The valid values, in the notation of Kafka's documentation: `[1,...]`, `[0,...,100]` or `[compact, delete]`."""
    doc: str | None = None
    """The sentence that DescribeConfigs returns. A config without an effect has none."""
    mode: DynamicMode = DynamicMode.READ_ONLY
    inherits: tuple[str, ...] = ()
    """The broker configs that a topic or group config falls back to, in order of precedence."""
    kafka_default: str | None = attrs.field(default=None, converter=as_text)
    """Apache Kafka's default, if ours deliberately differs. docs/reference/configuration.md gives the reasons."""
    own: bool = False
    """Whether only raftkafka has this config. DescribeConfigs then omits it unless it is set or requested, to match Apache Kafka."""
    internal: bool = False
    """Whether lists of configs omit this one, as in Apache Kafka."""

    @property
    def sensitive(self) -> bool:
        """Whether the value is a secret that must never be shown."""
        return self.type is PASSWORD


def declare(
    config_type: ConfigType,
    default: Default,
    allowed: str = "",
    *,
    doc: str,
    mode: DynamicMode = DynamicMode.READ_ONLY,
    inherits: tuple[str, ...] = (),
    kafka_default: Default | None = None,
    own: bool = False,
    internal: bool = False,
) -> Default:
    """Declares an attribute of an attrs class as a config. `ConfigDef` explains the arguments."""
    definition = ConfigDef("", config_type, default, allowed, doc, mode, inherits, kafka_default, own, internal=internal)
    return attrs.field(default=default, metadata={ConfigDef: definition})


def attribute_of(name: str) -> str:
    """Returns the name of the attribute that holds a config."""
    return name.replace(".", "_")


def declared_in(config_class: type[attrs.AttrsInstance]) -> dict[str, ConfigDef]:
    """Returns the configs that a class declares, by name."""
    fields = {field.name.replace("_", "."): field for field in attrs.fields(config_class) if ConfigDef in field.metadata}
    return {name: attrs.evolve(field.metadata[ConfigDef], name=name) for name, field in fields.items()}


def broker_default_for(kind: str, config: ConfigDef, name: str, mode: DynamicMode, allowed: str | None = None) -> ConfigDef:
    """Defines the broker config that supplies the default of a topic or group config. `kind` is "topic" or "group"."""
    doc = config.doc and f"The default for the {kind} config {config.name}: {config.doc[0].lower()}{config.doc[1:]}"
    return ConfigDef(name, config.type, config.default, allowed or config.allowed, doc, mode)
