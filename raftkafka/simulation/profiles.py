"""Simulation profiles, which define everything about a run except its seed. They are loaded from `configs/simulation/NAME.toml`.

For swarm testing, `choices` lists settings and their possible values, and each seed picks one value per setting (`drawn`). Each pick
depends only on the seed and the setting's name, so adding or removing a choice does not affect the others.

A file in a future format would declare `format = 2`.
"""

from __future__ import annotations

import difflib
import functools
import os
import random
import typing
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.data_files import CONFIGS
from raftkafka.base.formats import NewerFormat, require_known_format
from raftkafka.base.former_names import current_path
from raftkafka.base.toml_files import InvalidToml, read_toml_file
from raftkafka.faults.kinds import InvalidFault, Runtime, kind_named
from raftkafka.simulation.faults.draw import GENERAL_KINDS, FaultSettings
from raftkafka.simulation.network import NetworkSettings
from raftkafka.simulation.preload import PreloadSettings
from raftkafka.simulation.search.swarm import draw_swarm
from raftkafka.simulation.workload.settings import WorkloadSettings

DEFAULT = "default"
"""The profile that is used if none is specified."""
SEARCH = "search"
"""The profile of the general search."""
DIRECTORY = CONFIGS / "simulation"
SUFFIX = ".toml"
ALL_KINDS = "all"
PROPERTIES = "properties"
LIMITS = "limits"
_VALUE_TYPES = {PROPERTIES: str, LIMITS: int}
"""The type of the values in each table that may have any keys."""
FORMAT = 1
MIXED = "+mixed"
"""A suffix for profile names that adds clients of every kind."""
MIXED_DURATION_MS = 5_000
MAX_NAME_LENGTH = 2_000


class ProfileError(ValueError):
    """The profile does not exist, or its file is invalid."""


@attrs.frozen(kw_only=True)
class Profile:
    """The parameters of a run. `properties` apply to every node, and the cluster must recover within `liveness_ms` after the faults end."""

    name: str = DEFAULT
    description: str = ""
    node_count: int = 3
    spare_count: int = 0
    """The number of spare machines that may be added to the cluster."""
    slowness: int = 1
    """A multiplier for the estimated CPU time of nodes. It makes small state as slow to process as large state."""
    fsync_ms: int = 0
    """How long every fsync takes on every machine, from the first start to the end of the run."""
    default_timeouts: bool = False
    """Whether the nodes use the product's default timeouts for sessions and elections instead of `cluster.LONG_TIMEOUTS`."""
    checks_timing: bool = False
    """Whether F1 to F5 apply. They assume that only the plan's faults disturb the nodes, so avoid heavy tails, scaling and `core_share`."""
    checks_settling: bool = False
    """Whether G1 to G3 apply. They assume that all safety rules are enabled, and that no election is unclean."""
    dynamic_quorum: bool = False
    """Whether the initial voters are formatted with --initial-controllers (KIP-853) instead of being listed in controller.quorum.voters."""
    waits_for_brokers: bool = False
    """Whether the topics are created only when every broker is unfenced, so that each partition starts with its preferred leader."""
    duration_ms: int = 20_000
    network: NetworkSettings = attrs.field(factory=NetworkSettings)
    faults: FaultSettings = attrs.field(factory=FaultSettings)
    past: PreloadSettings = attrs.field(factory=PreloadSettings)
    """The data to preload before the clients start."""
    workload: WorkloadSettings = attrs.field(factory=WorkloadSettings)
    properties: Mapping[str, str] = attrs.field(factory=dict)
    limits: Mapping[str, int] = attrs.field(factory=dict)
    """Replaces internal limits of the broker, by the names in `limits.SMALL_LIMITS`."""
    choices: Mapping[str, tuple[Any, ...]] = attrs.field(factory=dict)
    """Maps setting paths, such as `workload.partitions` or `properties.replica.lag.time.max.ms`, to the values that a seed picks from."""
    liveness_ms: int = 60_000
    core_share: float = 0.0
    """The fraction of runs in which only a majority of the nodes is healed at first, and must make progress alone."""
    rest_ms: int = 0
    """The time without load-based moves that is required at the end of a run. A value of 0 disables this check (B5)."""
    must_fail: bool = False
    """Marks a negative control, which breaks guarantees deliberately. If none of its runs fails, the checks are too weak."""
    is_search: bool = False
    """Whether each seed takes its workloads, conditions and kinds of fault from the tables of `simulation.search`."""

    def drawn(self, seed: int) -> Profile:
        """Returns the profile with one value picked for each of its `choices`, and for a search with the settings of the seed's swarm."""
        profile: Profile = self
        if self.is_search:
            for path, value in draw_swarm(seed).settings.items():
                profile = _with(profile, path, value)
        for path, values in self.choices.items():
            profile = _with(profile, path, random.Random(f"{seed}/choice/{path}").choice(values))
        return attrs.evolve(profile, choices={}, is_search=False)


def profile_names() -> list[str]:
    """Returns the names of the built-in profiles, starting with the default."""
    return sorted((path.stem for path in DIRECTORY.glob(f"*{SUFFIX}")), key=lambda name: (name != DEFAULT, name))


def load_profile(name_or_path: str) -> Profile:
    """Loads a profile by name or from a file path. Raises `ProfileError`."""
    if len(name_or_path) > MAX_NAME_LENGTH:
        raise ProfileError(f"the name of a profile may have at most {MAX_NAME_LENGTH} characters")
    if name_or_path.endswith(MIXED):
        return _mixed(load_profile(name_or_path.removesuffix(MIXED)))
    path = current_path(Path(name_or_path) if name_or_path.endswith(SUFFIX) else DIRECTORY / f"{name_or_path}{SUFFIX}")
    if not os.path.isfile(path):  # `Path.is_file` raises an error for a name that is too long.
        raise ProfileError(f"there is no profile {name_or_path!r}; {_nearest(name_or_path, profile_names())}")
    try:
        return profile_from(path.stem, read_toml_file(path))
    except (OSError, InvalidToml, ProfileError, InvalidFault) as error:
        raise ProfileError(f"{path}: {error}") from None


def _mixed(profile: Profile) -> Profile:
    """Returns the profile with transactional producers, a consumer group that uses both protocols, and a share group added.

    These clients rely on committed records never being lost, so min.insync.replicas and the time between power failures are raised as
    needed. The run is shortened because the extra clients make it slow.
    """
    transactions, *groups = (load_profile(name) for name in ("transactions", "consumer-groups", "share-groups"))
    workload = profile.workload
    if not workload.transactional_writers:
        workload = attrs.evolve(workload, transactional_writers=1, transaction_interval_ms=500)
    workload = attrs.evolve(
        workload,
        topics=workload.topics or 1,
        share_members=workload.share_members or 2,
        group_members=workload.group_members or 2,
        consumer_protocol_share=workload.consumer_protocol_share or 0.5,
        min_insync_replicas=max(workload.min_insync_replicas, transactions.workload.min_insync_replicas),
    )
    distance_ms = max(profile.faults.power_off_distance_ms, transactions.faults.power_off_distance_ms)
    properties = {key: value for each in (transactions, *groups) for key, value in each.properties.items() if not key.startswith("log.")}
    return attrs.evolve(
        profile,
        name=profile.name + MIXED,
        duration_ms=min(profile.duration_ms, MIXED_DURATION_MS),
        faults=attrs.evolve(profile.faults, power_off_distance_ms=distance_ms),
        workload=workload,
        properties={**properties, **profile.properties},
        choices={path: values for path, values in profile.choices.items() if path != "workload.group_members"},
    )


def profile_from(name: str, values: Mapping[str, Any]) -> Profile:
    """Builds a profile from parsed TOML. Every key must be known and have the right type."""
    try:
        require_known_format("it", values.get("format", FORMAT), newest=FORMAT)
    except (NewerFormat, ValueError) as error:
        raise ProfileError(str(error)) from None
    if "name" in values:
        raise ProfileError("remove the key 'name': a profile is named after its file")
    settings = {key: value for key, value in values.items() if key != "format"}
    profile: Profile = attrs.evolve(_read(Profile(), settings, ""), name=name)
    if profile.node_count < 1:
        raise ProfileError("node_count must be at least 1")
    for path, choice in profile.choices.items():
        if not choice:
            raise ProfileError(f"choices.{path} needs at least one value")
        for value in choice:
            _with(profile, path, value)
    return profile


def _with(part: Any, path: str, value: Any) -> Any:
    """Returns a copy of `part` with the value at `path` replaced. Raises `ProfileError` for an unknown path or a wrong type."""
    name, _, rest = path.partition(".")
    if name in _VALUE_TYPES and rest:
        return attrs.evolve(part, **{name: {**getattr(part, name), rest: _typed(value, _VALUE_TYPES[name], path)}})
    if name not in _fields(part):
        raise ProfileError(f"there is no setting {path!r}; {_nearest(name, _fields(part))}")
    before = getattr(part, name)
    return attrs.evolve(part, **{name: _with(before, rest, value) if rest else _value(before, value, _fields(part)[name], path)})


def _read(part: Any, values: Mapping[str, Any], prefix: str) -> Any:
    changes: dict[str, Any] = {}
    for name, value in values.items():
        if name not in _fields(part):
            raise ProfileError(f"there is no setting {prefix + name!r}; {_nearest(name, _fields(part))}")
        changes[name] = _value(getattr(part, name), value, _fields(part)[name], prefix + name)
    return attrs.evolve(part, **changes)


def _value(before: Any, value: Any, of_type: Any, path: str) -> Any:
    if attrs.has(type(before)):
        return _read(before, _typed(value, dict, path), f"{path}.")
    if path in _VALUE_TYPES:
        return {key: _typed(each, _VALUE_TYPES[path], f"{path}.{key}") for key, each in _typed(value, dict, path).items()}
    if path == "choices":
        return {key: tuple(_typed(each, list, f"{path}.{key}")) for key, each in _typed(value, dict, path).items()}
    if isinstance(before, tuple):
        if value == ALL_KINDS:
            return GENERAL_KINDS
        return tuple(kind_named(_typed(each, str, path), Runtime.SIMULATOR) for each in _typed(value, list, path))
    return _typed(value, of_type, path)


def _typed(value: Any, of_type: Any, path: str) -> Any:
    if of_type is float and type(value) is int:
        return float(value)
    if type(value) is not of_type:
        raise ProfileError(f"{path} is {value!r}, but must be of type {'string' if of_type is str else of_type.__name__}")
    return value


def _fields(part: Any) -> dict[str, Any]:
    settings_class: type = type(part)
    return _field_types(settings_class)


@functools.cache
def _field_types(settings_class: type) -> dict[str, Any]:
    """Returns the type of each field. Evaluating the annotations is slow, and loading all profiles needs them thousands of times."""
    return typing.get_type_hints(settings_class)


def _nearest(name: str, names: Iterable[str]) -> str:
    known = list(names)
    nearest = difflib.get_close_matches(name, known, n=1)
    return f"did you mean {nearest[0]!r}?" if nearest else f"valid names are {', '.join(known)}"
