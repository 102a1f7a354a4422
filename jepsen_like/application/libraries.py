"""Recognizes a client's library, and gives advice in that library's own words. `libraries.toml` has the facts about each library."""

from __future__ import annotations

import tomllib
from collections.abc import Collection, Mapping
from fnmatch import fnmatchcase
from pathlib import Path

from jepsen_like.application.observations import Observations
from raftkafka.protocol.api_keys import ApiKey

_FACTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

LIBRARIES: Mapping[str, str] = {library: facts["name"] for library, facts in _FACTS["libraries"].items()}
"""The display name for each library id."""
REMEDIES: Mapping[str, Mapping[str, str]] = _FACTS["remedies"]


def libraries_of(seen: Observations, client: str) -> tuple[str, ...]:
    """Returns the ids of the libraries that a client of a run may be using."""
    names_with_versions = seen.traits.get(client, {}).get("library", ())
    software_names = {text.rpartition(" ")[0] for text in names_with_versions}
    return recognize(seen.identity(client).client_id, software_names, seen.versions.get(client, {}))


def recognize(client_id: str, software_names: Collection[str], versions: Mapping[int, Collection[int]]) -> tuple[str, ...]:
    """Returns the ids of the libraries that a client may be using, or nothing if its library is unknown.

    `software_names` are from the client's ApiVersions requests, and `versions` holds its request versions for each API key.
    """
    if software_names:
        return _matching("software_names", software_names)
    return _matching("default_client_ids", [client_id]) or tuple(each for each in LIBRARIES if _may_send_without_name(each, versions))


def settings_for(remedy: str) -> Mapping[str, str]:
    """Returns one line of settings for each library id. The empty remedy stands for advice that needs no settings."""
    return REMEDIES[remedy] if remedy else {}


def _matching(key: str, texts: Collection[str]) -> tuple[str, ...]:
    return tuple(
        library
        for library, facts in _FACTS["libraries"].items()
        if any(fnmatchcase(text, pattern) for text in texts for pattern in facts.get(key, ()))
    )


def _may_send_without_name(library: str, versions: Mapping[int, Collection[int]]) -> bool:
    expected = _FACTS["libraries"][library].get("lowest_versions")
    if expected is None:
        return False
    return all(min(seen) in possible for api, possible in expected.items() if (seen := versions.get(ApiKey[api])))
