"""Gives the nodes of a cluster racks, so that replicas are spread over them and consumers can fetch from a follower (KIP-392)."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from raftkafka.cluster.layout import ClusterError

RACK_KEY = "broker.rack"
_SELECTOR_KEY = "replica.selector.class"
_NAME = re.compile(r"[A-Za-z0-9._/-]{1,100}")


def checked_racks(racks: str | Sequence[str], settings: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the names of the racks, which a string separates by commas. `settings` are the configs for all nodes.

    Raises `ClusterError`.
    """
    names = tuple(name.strip() for name in racks.split(",")) if isinstance(racks, str) else tuple(racks)
    for name in names:
        if not isinstance(name, str) or not _NAME.fullmatch(name):
            raise ClusterError(f"{str(name)[:200]!r} is not a rack name. Use up to 100 letters, digits and . _ / -, as in a,b,c.")
    if names and RACK_KEY in settings:
        raise ClusterError(f"the racks and the config {RACK_KEY} both set the racks of the nodes. Use only one of them.")
    return names


def rack_in_turn(racks: Sequence[str], number: int) -> str:
    """Returns the rack of the node or the instance with this number, which counts from 1."""
    return racks[(number - 1) % len(racks)]


def rack_settings(racks: Sequence[str], node_id: int, settings: Mapping[str, str]) -> dict[str, str]:
    """Returns the configs that put a node into its rack, apart from those that the user's `settings` have."""
    if not racks:
        return {}
    from raftkafka.config.broker import RACK_AWARE_SELECTOR  # imported late, to keep the usual startup fast

    wanted = {RACK_KEY: rack_in_turn(racks, node_id), _SELECTOR_KEY: RACK_AWARE_SELECTOR}
    return {key: value for key, value in wanted.items() if key not in settings}
