"""Shrinks the broker's internal limits for one run, so that a small cluster reaches the code for large and old ones.

A limit is a constant of a broker module, such as the number of logs that one step handles. `shrunk_limits` replaces the constant in every
module that has its name, and restores it afterwards. The broker knows nothing about this, so it costs nothing in production.

Invariant: a correct broker keeps all its guarantees with every value in `SMALL_LIMITS`. tests/simulation/test_limits.py fails if a broker
module has a constant that is neither listed here nor excused there.
"""

from __future__ import annotations

import functools
import importlib
import pkgutil
import random
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import ModuleType

import attrs

from raftkafka.raft.config import RaftConfig

BROKER_PACKAGES = (
    "base",
    "broker",
    "controller",
    "coordinator",
    "decisions",
    "group",
    "metadata",
    "raft",
    "replication",
    "share",
    "storage",
    "transaction",
)
CLIENT_MODULES = ("raftkafka.simulation.workload.consumers.fetch_session", "raftkafka.simulation.workload.share.member")
"""The simulated clients that must agree with the broker on a limit."""

UNCHANGED = 0
"""The value that leaves a limit as it is."""

_FEW = (1, 2, 3)
_SOME_BYTES = (100, 400)

SMALL_LIMITS: Mapping[str, tuple[int, ...]] = {
    # The cooperative scheduler. With these values, every task is interrupted by other events after each step.
    "BUDGET_US": (1, 200),
    "INLINE_BUDGET_US": (1, 100),
    "STEP_US": (24, 100),
    "SEND_EVERY_US": (1,),
    "TICK_BUDGET_US": (50, 300),
    # The work of one step.
    "AT_ONCE": _FEW,
    "BATCHES_PER_STEP": (2, 10),
    "DELETIONS_PER_TICK": _FEW,
    "DUE_AT_ONCE": _FEW,
    "LINES_PER_STEP": _FEW,
    "LOADED_AT_ONCE": _FEW,
    "LOGS_PER_FLUSH": _FEW,
    "LOGS_PER_STEP": _FEW,
    "MAX_EXPIRED_PER_STEP": _FEW,
    "MAX_INLINE_REPLAY_BYTES": (1, 100),
    "MAX_PENDING_WRITES": (1,),
    "MAX_PREFERRED_ELECTIONS": _FEW,
    "MAX_REPLICAS_PER_REQUEST": _FEW,
    "MAX_REPORTED": _FEW,
    "MAX_ROLES_AT_ONCE": (1, 2),
    "MEMBERS_AT_ONCE": (1,),
    "RECORDS_PER_STEP": _FEW,
    "RESPONSES_PER_STEP": (1,),
    "ROLES_PER_STEP": _FEW,
    "SEGMENTS_PER_STEP": _FEW,
    "SWAPPED_PARTITIONS": _FEW,
    "TARGETS_AT_ONCE": _FEW,
    # The sizes of chunks and batches.
    "BLOCK_SIZE": _FEW,
    "CHUNK_BYTES": (400, 2_000),
    "INDEX_INTERVALS": (4, 400),
    "INDEX_WRITTEN_BYTES": _SOME_BYTES,
    "LOAD_CHUNK_BYTES": _SOME_BYTES,
    "MAX_BATCH_BYTES": _SOME_BYTES,
    "COPY_CHUNK_BYTES": _SOME_BYTES,
    "MIN_COLUMN_RECORDS": (2, 3),
    "READ_BYTES": _SOME_BYTES,
    "READ_CHUNK_BYTES": _SOME_BYTES,
    "SYNC_EVERY_BYTES": _SOME_BYTES,
    "WRITE_CHUNK_BYTES": _SOME_BYTES,
    "_ABORTED_PER_BLOCK": _FEW,
    "_CHUNK_SIZE": _FEW,
    "_WALK_CHUNK_BYTES": _SOME_BYTES,
    # Caches and tables.
    "EVICTION_AGE_MS": (20, 300),
    "FORGET_AFTER_MS": (500,),
    "KEY_OVERHEAD_BYTES": (20_000_000,),  # The cleaner's offset map is then full after a few keys.
    "KNOWN_BOUNDARIES": _FEW,
    "KNOWN_PARTITIONS": _FEW,
    "MAX_CACHED_TOPICS": (1,),
    "MAX_CLIENTS": _FEW,
    "MAX_ENTRIES_BETWEEN_SNAPSHOTS": (3, 20),
    "MAX_PARTITIONS_PER_SESSION": (2, 4),
    "MAX_PRODUCERS": (1,),
    "MAX_SPARE_ENTRIES": (1,),
    "MAX_TIMED_REQUESTS": (16,),
    "MAX_TRACKED_CLIENTS": _FEW,
    "MIN_CACHED_PARTITIONS": (1,),
    "MIN_ROWS": (1,),
    "_LEAF_SIZE": (1, 2),
    # Timeouts that are longer than a run.
    "ACKNOWLEDGEMENT_TIMEOUT_MS": (1_000,),
    "NEW_MEMBER_JOIN_TIMEOUT_MS": (20_000,),
    "REPLY_TIMEOUT_MS": (5_500,),
    # Counters that wrap around or run out.
    "LAST_CLIENT_EPOCH": (3, 10),
    "LAST_EPOCH": (2, 7),
    # The fields of `RaftConfig`.
    "max_append_bytes": (1, 200),
    "max_in_flight": (1, 2),
    "snapshot_chunk_bytes": (100, 700),
}
"""The small values of each limit, by the name of its constant."""

DEPENDENT_LIMITS: Mapping[str, tuple[str, int]] = {"MARKER_EPOCH": ("LAST_CLIENT_EPOCH", 1), "LAST_SESSION_EPOCH": ("LAST_EPOCH", 0)}
"""The constants that must follow a limit, each with that limit and the difference to it."""

SHRUNK_SHARES = (0.0, 0.3, 0.8)
"""The fraction of the limits that `draw_limits` shrinks. Each call picks one."""


def draw_limits(seed: str) -> dict[str, int]:
    """Returns small values for a random subset of the limits. Adding a limit to the table does not change the values of the others."""
    share = random.Random(f"{seed}/limits").choice(SHRUNK_SHARES)
    rngs = {name: random.Random(f"{seed}/{name}") for name in (SMALL_LIMITS if share else ())}
    return {name: rng.choice(SMALL_LIMITS[name]) for name, rng in rngs.items() if rng.random() < share}


@contextmanager
def shrunk_limits(limits: Mapping[str, int]) -> Iterator[None]:
    """Replaces these limits for the duration of the context. The state is global, so a process can run only one simulation at a time.

    A name that no module has is ignored, so that a saved plan still runs after a constant was removed.
    """
    values = {name: value for name, value in limits.items() if value != UNCHANGED}
    values |= {name: values[limit] + difference for name, (limit, difference) in DEPENDENT_LIMITS.items() if limit in values}
    replacements: dict[str, object] = dict(values)
    if raft_fields := {name: value for name, value in values.items() if name in attrs.fields_dict(RaftConfig)}:
        replacements["RaftConfig"] = functools.partial(RaftConfig, **raft_fields)  # type: ignore[arg-type]
    originals = [(module, name, getattr(module, name)) for name in replacements for module in modules_with(name)]
    try:
        for module, name, _ in originals:
            setattr(module, name, replacements[name])
        yield
    finally:
        for module, name, original in originals:
            setattr(module, name, original)


@functools.cache
def modules_with(name: str) -> tuple[ModuleType, ...]:
    """Returns the modules that define or import this name."""
    modules = (*broker_modules(), *map(importlib.import_module, CLIENT_MODULES))
    return tuple(module for module in modules if name in vars(module))


@functools.cache
def broker_modules() -> tuple[ModuleType, ...]:
    """Imports and returns all modules of the broker. One that was first imported during a run would keep that run's limits forever."""
    packages = [importlib.import_module(f"raftkafka.{name}") for name in BROKER_PACKAGES]
    names = [found.name for package in packages for found in pkgutil.walk_packages(package.__path__, f"{package.__name__}.")]
    return tuple(map(importlib.import_module, names))
