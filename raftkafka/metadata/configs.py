"""The dynamic configs in the metadata image, by resource.

This module only stores the values that were set. `config_layers` and `config_resolver` apply precedence and defaults.

Sources: KIP-226 (dynamic broker configs), KIP-339 (IncrementalAlterConfigs).
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from types import MappingProxyType
from typing import Generic, TypeVar

import attrs

Resource = TypeVar("Resource")
Value = TypeVar("Value")

_NONE: Mapping[str, str] = MappingProxyType({})


class ResourceType(enum.IntEnum):
    """Kafka's config resource types. The BROKER resource with an empty name holds the cluster-wide defaults."""

    UNKNOWN = 0
    TOPIC = 2
    BROKER = 4
    BROKER_LOGGER = 8
    CLIENT_METRICS = 16
    GROUP = 32


CLUSTER_DEFAULT = ""
"""The resource name of the cluster-wide broker defaults."""

ConfigResource = tuple[int, str]
"""A resource type and a resource name."""


@attrs.frozen(kw_only=True)
class ConfigsImage:
    """The dynamic configs, by resource type and name."""

    by_resource: Mapping[ConfigResource, Mapping[str, str]] = attrs.field(factory=dict)

    def get(self, resource_type: int, name: str) -> Mapping[str, str]:
        """Returns the dynamic configs of a resource, which may be empty."""
        return self.by_resource.get((int(resource_type), name), _NONE)


class NamedValuesReplay(Generic[Resource, Value]):
    """Replays config records or quota records onto copies of the affected resources. Resources without values are omitted."""

    __slots__ = ("_base", "touched")

    def __init__(self, base: Mapping[Resource, Mapping[str, Value]]) -> None:
        self._base = base
        self.touched: dict[Resource, dict[str, Value]] = {}

    def set(self, resource: Resource, name: str, value: Value | None) -> None:
        """Sets one value of a resource, or removes it if `value` is None."""
        if resource not in self.touched:
            self.touched[resource] = dict(self._base.get(resource, {}))
        if value is None:
            self.touched[resource].pop(name, None)
        else:
            self.touched[resource][name] = value

    def remove_resource(self, resource: Resource) -> None:
        """Removes all values of a deleted resource."""
        if resource in self.touched or resource in self._base:
            self.touched[resource] = {}

    def finish(self) -> Mapping[Resource, Mapping[str, Value]]:
        """Returns the new values of all resources."""
        by_resource = dict(self._base)
        for resource, values in self.touched.items():
            if values:
                by_resource[resource] = values
            else:
                by_resource.pop(resource, None)
        return by_resource
