"""Reads and overrides profile settings by dotted path, such as `workload.partitions`, so that a run can be saved as changes to a profile.

An overridden setting is removed from `Profile.choices`, so the seed no longer picks it.

A node property is addressed by its key, as in `properties.broker.session.timeout.ms`, and a limit by its name, as in
`limits.LOGS_PER_STEP`.

Invariant: `with_settings(before, changed_settings(before, after)) == after` if the two differ only in numbers, booleans and properties.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.simulation.profiles import LIMITS, PROPERTIES, Profile

Value = int | float | str
"""A number, a boolean, or the text of a property."""


class UnknownSetting(Exception):
    """A profile has no numeric setting at this path, or the value is impossible."""


def setting(profile: Profile, path: str) -> object:
    """Returns the value at a path, or None if there is none."""
    value: object = profile
    for name in path.split("."):
        value = getattr(value, name, None)
    return value


def with_settings(profile: Profile, changes: Mapping[str, Value]) -> Profile:
    """Returns the profile with these settings overridden. Raises `UnknownSetting`."""
    for path, value in changes.items():
        part, _, key = path.partition(".")
        if part == PROPERTIES and key:
            profile = attrs.evolve(profile, properties={**profile.properties, key: str(value)})
        elif part == LIMITS and key:
            if type(value) is not int or value < 0:
                raise UnknownSetting(f"{path} must be a whole number that is not negative")
            profile = attrs.evolve(profile, limits={**profile.limits, key: value})
        else:
            profile = _changed(profile, path.split("."), _number_like(setting(profile, path), value, path))
        if path in profile.choices:
            profile = attrs.evolve(profile, choices={each: values for each, values in profile.choices.items() if each != path})
    if profile.node_count < 1:
        raise UnknownSetting("node_count must be at least 1")
    return profile


def changed_settings(before: Profile, after: Profile) -> dict[str, Value]:
    """Returns the numbers, booleans and properties of `after` that differ from `before`, by path."""
    values = _values(before, "")
    return {
        path: value
        for path, value in _values(after, "").items()
        if values.get(path) != value or (path in before.choices and path not in after.choices)
    }


def _number_like(before: object, value: Value, path: str) -> int | float:
    if isinstance(value, int) and type(before) is type(value):
        return value
    if type(before) is float and type(value) in (int, float):
        return float(value)
    if type(before) is bool:
        raise UnknownSetting(f"{path} must be true or false")
    raise UnknownSetting(f"the profile has no {'numeric' if type(before) is float else 'integer'} setting {path}")


def _changed(part: Any, names: list[str], value: Value) -> Any:
    name, *rest = names
    return attrs.evolve(part, **{name: _changed(getattr(part, name), rest, value) if rest else value})


def _values(part: Any, prefix: str) -> dict[str, Value]:
    found: dict[str, Value] = {}
    for field in attrs.fields(type(part)):
        value = getattr(part, field.name)
        if attrs.has(type(value)):
            found.update(_values(value, f"{prefix}{field.name}."))
        elif field.name in (PROPERTIES, LIMITS) and not prefix:
            found.update({f"{field.name}.{key}": each for key, each in value.items()})
        elif type(value) in (int, float, bool):
            found[prefix + field.name] = value
    return found
