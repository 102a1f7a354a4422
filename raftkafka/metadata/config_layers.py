"""Config precedence, and the DescribeConfigs entries that show where each value comes from.

Invariants
- A topic override has the highest precedence. After it, each broker synonym is looked up in turn: first in this broker's dynamic configs,
  then in the cluster-wide dynamic defaults, then in the static configs (server.properties). The default comes last.
- A sensitive value is never returned. It is described as None.

Sources: KIP-226. The order and trimming of synonyms match the output of kafka-configs in Apache Kafka 4.3.1.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping

import attrs

from raftkafka.config.definition import ConfigDef, ConfigType, DynamicMode
from raftkafka.metadata.config_defs import (
    BROKER_DEFS,
    BROKER_KEY_FALLBACKS,
    CLIENT_METRICS_DEFS,
    DYNAMIC_ONLY_DEFS,
    GROUP_DEFS,
    TOPIC_DEFS,
    dynamic_broker_def,
    value_in_ms,
)


class ConfigSource(enum.IntEnum):
    """Where a value was set. The number is the `config_source` in DescribeConfigs."""

    UNKNOWN = 0
    DYNAMIC_TOPIC_CONFIG = 1
    DYNAMIC_BROKER_CONFIG = 2
    DYNAMIC_DEFAULT_BROKER_CONFIG = 3
    STATIC_BROKER_CONFIG = 4
    DEFAULT_CONFIG = 5
    DYNAMIC_BROKER_LOGGER_CONFIG = 6
    CLIENT_METRICS_CONFIG = 7
    GROUP_CONFIG = 8


@attrs.frozen
class ConfigSynonym:
    """One value of a config, or of a config that it falls back to, with its source."""

    name: str
    value: str | None
    source: ConfigSource


@attrs.frozen(kw_only=True)
class DescribedConfig:
    """One entry in a DescribeConfigs response. `synonyms` are in order of precedence, so the first one is in effect."""

    name: str
    value: str | None
    type: ConfigType
    source: ConfigSource
    read_only: bool
    sensitive: bool
    synonyms: tuple[ConfigSynonym, ...]


@attrs.frozen(kw_only=True)
class BrokerLayers:
    """A broker's configs by layer: its own `dynamic` configs, the `cluster`-wide dynamic defaults, and its `static` properties file."""

    dynamic: Mapping[str, str] = attrs.field(factory=dict)
    cluster: Mapping[str, str] = attrs.field(factory=dict)
    static: Mapping[str, str] = attrs.field(factory=dict)

    def by_precedence(self) -> tuple[tuple[Mapping[str, str], ConfigSource], ...]:
        """Returns the layers with their sources, highest precedence first."""
        return (
            (self.dynamic, ConfigSource.DYNAMIC_BROKER_CONFIG),
            (self.cluster, ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
            (self.static, ConfigSource.STATIC_BROKER_CONFIG),
        )

    def lookup(self, name: str) -> str | None:
        """Returns a broker config's value from the first layer that sets it, or None if none does."""
        for layer, _ in self.by_precedence():
            if name in layer:
                return layer[name]
        return None


def effective_topic_value(name: str, overrides: Mapping[str, str], layers: BrokerLayers) -> str | None:
    """Returns the effective value of a topic config. Durations inherited in hours or minutes are converted to milliseconds."""
    if name in overrides:
        return overrides[name]
    definition = TOPIC_DEFS[name]
    for synonym in definition.inherits:
        value = layers.lookup(synonym)
        if value is not None:
            return value_for_topics(definition, synonym, value)
    return definition.default


def effective_broker_value(name: str, layers: BrokerLayers) -> str | None:
    """Returns the value or the default of a broker config, without following its fallbacks."""
    value = layers.lookup(name)
    return BROKER_DEFS[name].default if value is None else value


def describe_topic(
    overrides: Mapping[str, str], layers: BrokerLayers, *, names: Collection[str] | None = None
) -> tuple[DescribedConfig, ...]:
    """Describes all topic configs or the requested ones, sorted by name. As in Apache Kafka, unknown names are omitted."""
    return tuple(
        _describe_topic_key(definition, overrides, layers)
        for name, definition in sorted(TOPIC_DEFS.items())
        if (name in names if names else not definition.internal or name in overrides)
    )


def describe_broker(layers: BrokerLayers, *, names: Collection[str] | None = None) -> tuple[DescribedConfig, ...]:
    """Describes all broker configs or the requested ones, and any other configs that are set dynamically, sorted by name.

    Configs that only raftkafka has appear only if they are set or requested.
    """
    described = [
        _describe_broker_key(definition, layers)
        for name, definition in BROKER_DEFS.items()
        if (name in names if names else not definition.internal and (not definition.own or layers.lookup(name) is not None))
    ]
    for layer, source in layers.by_precedence()[:2]:
        for name, value in layer.items():
            of_another_broker = source is ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG and (
                name in DYNAMIC_ONLY_DEFS or name in layers.dynamic
            )
            if name not in BROKER_DEFS and not of_another_broker and (not names or name in names):
                described.append(_describe_as_set(name, value, source))
    return tuple(sorted(described, key=lambda each: each.name))


def describe_cluster_defaults(cluster: Mapping[str, str], *, names: Collection[str] | None = None) -> tuple[DescribedConfig, ...]:
    """Describes the cluster-wide dynamic defaults that are set (the BROKER resource with an empty name)."""
    return tuple(
        _describe_as_set(name, value, ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG)
        for name, value in sorted(cluster.items())
        if not names or name in names
    )


def describe_group(
    overrides: Mapping[str, str], layers: BrokerLayers, *, names: Collection[str] | None = None
) -> tuple[DescribedConfig, ...]:
    """Describes all configs of a group or the requested ones, sorted by name. The group does not have to exist."""
    described = []
    for name, definition in sorted(GROUP_DEFS.items()):
        if names and name not in names:
            continue
        if definition.inherits:
            synonyms = _broker_synonyms(definition.inherits[0], layers)
        else:
            synonyms = (ConfigSynonym(name, definition.default, ConfigSource.DEFAULT_CONFIG),)
        if name in overrides:
            synonyms = (ConfigSynonym(name, overrides[name], ConfigSource.GROUP_CONFIG), *synonyms)
        described.append(_describe(definition, synonyms, value=synonyms[0].value if synonyms else definition.default))
    return tuple(described)


def describe_client_metrics(overrides: Mapping[str, str], *, names: Collection[str] | None = None) -> tuple[DescribedConfig, ...]:
    """Describes all configs of a client metrics subscription or the requested ones, sorted by name."""
    described = []
    for name, definition in sorted(CLIENT_METRICS_DEFS.items()):
        if names and name not in names:
            continue
        own = (ConfigSynonym(name, overrides[name], ConfigSource.CLIENT_METRICS_CONFIG),) if name in overrides else ()
        described.append(_describe(definition, own, value=overrides.get(name, definition.default)))
    return tuple(described)


def _describe(definition: ConfigDef, synonyms: tuple[ConfigSynonym, ...], *, value: str | None, read_only: bool = False) -> DescribedConfig:
    """Describes a config whose source is its first synonym, or its default if it has no synonyms."""
    return DescribedConfig(
        name=definition.name,
        value=value,
        type=definition.type,
        source=synonyms[0].source if synonyms else ConfigSource.DEFAULT_CONFIG,
        read_only=read_only,
        sensitive=definition.sensitive,
        synonyms=synonyms,
    )


def _describe_as_set(name: str, value: str, source: ConfigSource) -> DescribedConfig:
    """Describes a config using only the layer in which it is set.

    An unknown config may be a secret, so it is treated as sensitive. Unknown and listener-prefixed configs are reported as read-only.
    """
    definition = dynamic_broker_def(name)
    sensitive = definition is None or definition.sensitive
    shown = None if sensitive else value
    return DescribedConfig(
        name=name,
        value=shown,
        type=definition.type if definition is not None else ConfigType.UNKNOWN,
        source=source,
        read_only=definition is None or definition.name != name,
        sensitive=sensitive,
        synonyms=(ConfigSynonym(name, shown, source),),
    )


def _describe_topic_key(definition: ConfigDef, overrides: Mapping[str, str], layers: BrokerLayers) -> DescribedConfig:
    synonyms: tuple[ConfigSynonym, ...] = ()
    if definition.inherits:
        synonyms = _broker_synonyms(definition.inherits[0], layers)
    if definition.name in overrides:
        own = ConfigSynonym(definition.name, overrides[definition.name], ConfigSource.DYNAMIC_TOPIC_CONFIG)
        synonyms = (own, *synonyms)
    return _describe(definition, synonyms, value=effective_topic_value(definition.name, overrides, layers))


def _describe_broker_key(definition: ConfigDef, layers: BrokerLayers) -> DescribedConfig:
    synonyms = _broker_synonyms(definition.name, layers)
    value = None if definition.sensitive else effective_broker_value(definition.name, layers)
    return _describe(definition, synonyms, value=value, read_only=definition.mode is DynamicMode.READ_ONLY)


def _broker_synonyms(name: str, layers: BrokerLayers) -> tuple[ConfigSynonym, ...]:
    """Returns all values of a broker config and its fallbacks. As in Apache Kafka, entries before the first one with `name` are dropped."""
    names = BROKER_KEY_FALLBACKS.get(name, (name,))
    found: list[ConfigSynonym] = []
    for layer, source in layers.by_precedence():
        found.extend(ConfigSynonym(key, _shown(key, layer[key]), source) for key in names if key in layer)
    for key in names:
        default = BROKER_DEFS[key].default
        if default is not None:
            found.append(ConfigSynonym(key, _shown(key, default), ConfigSource.DEFAULT_CONFIG))
    while found and found[0].name != name:
        found.pop(0)
    return tuple(found)


def _shown(name: str, value: str) -> str | None:
    return None if BROKER_DEFS[name].sensitive else value


def value_for_topics(definition: ConfigDef, synonym: str, value: str) -> str:
    """Converts a broker config's value for the topic config that inherits it: into milliseconds, and to -1 for unlimited retention."""
    if definition.name.endswith(".ms") and synonym.endswith((".hours", ".minutes")):
        return str(value_in_ms(BROKER_DEFS[synonym], int(value)))
    if definition.name == "retention.ms" and int(value) < 0:
        return "-1"
    return value
