"""Decides whether a setting of a remedy would change anything for a client. `libraries.toml` lists the defaults."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

Traits = Mapping[str, Collection[str]]
"""The values that the requests of some clients showed for each of `traits.TRAIT_ORDER`."""

_SWITCHES = (
    (r"acks.*(all|-1)", "acks", "all"),
    (r"idempoten(ce|t)\W+true|DisableIdempotentWrite", "idempotence", "on"),
    (r"read_?committed|readUncommitted: false", "isolation level", "read_committed"),
    (r"instance.?id", "static membership", "on"),
    (r"exactly_once_v2|transaction-id-prefix|TransactionalID", "transactions", "on"),
)
"""A pattern for a setting in all libraries, the trait that reveals it, and the trait's value if the advice has been followed."""
_DURATIONS = (
    (r"session.?timeout", "session timeout"),
    (r"max.poll.interval|RebalanceTimeout", "rebalance timeout"),
    (r"^producer\.override\.request\.timeout|ProduceRequestTimeout|^timeout:", "produce timeout"),
)
_REQUEST_TIMEOUT = (r"request.timeout.ms", "produce timeout")
"""It applies to consumers too, whose requests do not reveal it."""
_DURATION = re.compile(r"(\d+)( \* time\.Second)?")


def is_in_effect(setting: str, traits: Traits) -> bool | None:
    """Returns whether all these clients already follow a piece of advice, or None if their requests do not show that."""
    for pattern, trait, value in _SWITCHES:
        if trait in traits and re.search(pattern, setting, re.IGNORECASE):
            return set(traits[trait]) == {value}
    has_consumers = "isolation level" in traits
    for pattern, trait in _DURATIONS if has_consumers else (*_DURATIONS, _REQUEST_TIMEOUT):
        if trait in traits and re.search(pattern, setting, re.IGNORECASE) and (duration := _DURATION.search(setting)):
            duration_ms = int(duration[1]) * (1000 if duration[2] else 1)
            return set(traits[trait]) == {f"{duration_ms} ms"}
    return None


def name_of(setting: str) -> str:
    """Returns a setting without its value, in the syntax of any library."""
    return re.split(r"\s*[=:(]", setting)[0]
