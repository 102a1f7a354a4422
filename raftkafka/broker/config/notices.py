"""The notices that a node logs at startup about keys that are set but have no effect."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import combinations

from raftkafka.broker.config.properties import PropertyEntry
from raftkafka.config.broker import KAFKA_SESSION_TIMEOUT_MS
from raftkafka.config.ignored import ignored_reason

_ALTERNATIVES = (
    ("controller.quorum.voters", "controller.quorum.bootstrap.servers"),
    ("log.dirs", "log.dir"),
    ("log.retention.ms", "log.retention.minutes", "log.retention.hours"),
    ("log.roll.ms", "log.roll.hours"),
    ("log.roll.jitter.ms", "log.roll.jitter.hours"),
)
"""Keys for the same setting. As in Apache Kafka, the first one that is set wins, wherever the others are set."""

_CONTROLLER_KEYS = (
    "auto.leader.rebalance.enable",
    "controller.quota.window.",
    "delete.topic.enable",
    "leader.imbalance.",
    "leader.rebalance.",
    "min.insync.replicas",
    "unclean.leader.election.enable",
)
_LIMITS_ON_A_BROKER: Mapping[str, tuple[str, ...]] = {
    "accepted but ignored, because only the controllers' value counts": _CONTROLLER_KEYS,
    f"used only up to {KAFKA_SESSION_TIMEOUT_MS}, and only if the controllers do not set it": ("broker.session.timeout.ms",),
}
"""The keys, or their prefixes, that have a limited effect or none on a node that is not a controller."""


def controller_key_notices(keys: Iterable[str]) -> list[str]:
    """Returns the notices for a node that is only a broker, about the keys that belong on the controllers."""
    keys = sorted(keys)
    grouped = {limit: [key for key in keys if key.startswith(prefixes)] for limit, prefixes in _LIMITS_ON_A_BROKER.items()}
    return [f"{limit}: {', '.join(names)}" for limit, names in grouped.items() if names]


def no_effect_notices(keys: Iterable[str], reason_of: Callable[[str], str | None] = ignored_reason) -> list[str]:
    """Returns one notice per reason. Each lists the keys that are set but ignored for that reason."""
    grouped: dict[str, list[str]] = {}
    for key in sorted(keys):
        if reason := reason_of(key):
            grouped.setdefault(reason, []).append(key)
    return [f"accepted but ignored, because {reason}: {', '.join(names)}" for reason, names in grouped.items()]


def shadowed_notices(entries: Mapping[str, PropertyEntry]) -> list[str]:
    """Returns a notice for each entry that loses to another key for the same setting."""
    return [
        f"{loser.origin}: {loser.key} is ignored, because {winner.key} is set at {winner.origin}."
        for winner, loser in shadowed_entries(entries)
    ]


def shadowed_entries(entries: Mapping[str, PropertyEntry]) -> Iterator[tuple[PropertyEntry, PropertyEntry]]:
    """Yields the winner and the loser of each pair of entries for the same setting."""
    for keys in _ALTERNATIVES:
        yield from combinations([entries[key] for key in keys if key in entries and entries[key].value], 2)
