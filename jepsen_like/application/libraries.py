"""Recognizes a client's library and framework, and gives advice in their own setting names.

`libraries.toml` has the facts by which each is recognized, and `advice.toml` has the remedies. The tests in tests/advice run every remedy
in its real library.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Collection, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.application.advised_settings import Traits, is_in_effect, name_of
from jepsen_like.application.observations import Observations
from raftkafka.protocol.api_keys import ApiKey

INSTANCE_PLACEHOLDER = "<instance>"
_INSTANCE_HINT = f"replace {INSTANCE_PLACEHOLDER} with a name that differs between instances and stays the same after a restart"
_ALREADY_IN_EFFECT = "The brokers saw that the settings for this are already in effect, so look for the cause in the application's code."
_SEARCHED_LOG_BYTES = 1 << 20
"""A framework names itself while it starts, so the beginning of a log is enough."""


@attrs.frozen(kw_only=True)
class Advice:
    """A remedy for one library. `settings` holds the settings for each place, such as the producer, and `text` has code in backticks."""

    settings: Mapping[str, Sequence[str]]
    text: str
    defaults: Sequence[str] = ()
    """The names of further settings that must have their default values."""

    @property
    def has_code(self) -> bool:
        return "`" in self.text


def _read_table(name: str) -> dict[str, Any]:
    return tomllib.loads(Path(__file__).with_name(name).read_text(encoding="utf-8"))


def _read_advice() -> dict[str, dict[str, Advice]]:
    remedies: dict[str, dict[str, Advice]] = {}
    for remedy, entries in _read_table("advice.toml").items():
        remedies[remedy] = {}
        for library, entry in entries.items():
            settings = {place: values for place, values in entry.items() if place != "text"}
            remedies[remedy][library] = Advice(settings=settings, text=entry.get("text", ""))
    return remedies


_FACTS = _read_table("libraries.toml")
_LIBRARY_FACTS: Mapping[str, Any] = _FACTS["libraries"]
_FRAMEWORK_FACTS: Mapping[str, Any] = _FACTS["frameworks"]

LIBRARIES: Mapping[str, str] = {library: facts["name"] for library, facts in {**_LIBRARY_FACTS, **_FRAMEWORK_FACTS}.items()}
"""The display name for the id of each library and framework."""
REMEDIES: Mapping[str, Mapping[str, Advice]] = _read_advice()
"""The advice by remedy and library id."""
DEFAULTS: Mapping[str, Sequence[str]] = _FACTS["defaults"]


def settings_for(remedy: str, traits: Mapping[str, Traits] | None = None) -> Mapping[str, str]:
    """Returns one line of advice for each library id. The empty remedy stands for advice that needs no settings.

    `traits` has what the brokers saw of the clients of some libraries. The lines for those have only what would change something.
    """
    if not remedy:
        return {}
    return {library: _line_of(library, _advice_for(remedy, library, traits)) for library in REMEDIES[remedy]}


def lines_for(
    remedy: str, libraries: Iterable[str], *, wrapper: str | None, traits: Mapping[str, Traits] | None = None
) -> list[tuple[str, str]]:
    """Returns a remedy for people, as labelled lines. It names only what the user can change.

    The brokers see a library, but not who calls it. The settings that go with a call can do harm without it, so they count as code too.
    """
    lines = []
    for library in libraries:
        if library not in REMEDIES.get(remedy, {}):
            continue
        advice = _advice_for(remedy, library, traits)
        if wrapper is not None and advice.has_code:
            lines.append((wrapper, "It calls the Kafka client for you, so look for the setting with which it gives this guarantee."))
        elif advice.has_code and library in _LIBRARY_FACTS:
            lines.append((LIBRARIES[library], f"If your own code calls this library: {_line_of(library, advice)}"))
        else:
            lines.append((LIBRARIES[library], _line_of(library, advice) or _ALREADY_IN_EFFECT))
    return list(dict.fromkeys(lines))


def wrapper_of(command: str, log_paths: Iterable[Path]) -> str | None:
    """Returns the name of the program that calls the client library for the user, if the command or the logs show one."""
    texts = [command, *(_beginning_of(path).decode(errors="replace") for path in log_paths)]
    for name, pattern in _FACTS["wrappers"].items():
        if any(re.search(pattern, text) for text in texts):
            return str(name)
    return None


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
        return _matching_libraries("software_names", software_names)
    if by_client_id := _matching_libraries("default_client_ids", [client_id]):
        return by_client_id
    return tuple(library for library in _LIBRARY_FACTS if _may_send_without_name(library, versions))


def framework_of(seen: Observations, client: str) -> str | None:
    """Returns the id of the framework that configures a Java client, or None if the application seems to do that itself."""
    if "java" not in libraries_of(seen, client):
        return None
    instance = seen.identity(client).instance
    same_instance = [other for other in seen.traits if seen.identity(other).instance == instance]
    for framework, facts in _FRAMEWORK_FACTS.items():
        witnesses = same_instance if facts.get("owns_instance") else [client]
        if framework in seen.logged_frameworks or any(_shows_framework(seen, witness, facts) for witness in witnesses):
            return framework
    return None


def frameworks_in_logs(paths: Iterable[Path]) -> set[str]:
    """Returns the ids of the frameworks that the application's logs mention."""
    found = set()
    for path in paths:
        beginning = _beginning_of(path)
        for framework, facts in _FRAMEWORK_FACTS.items():
            if any(marker.encode() in beginning for marker in facts.get("log_markers", ())):
                found.add(framework)
    return found


def _beginning_of(log_path: Path) -> bytes:
    with log_path.open("rb") as log:
        return log.read(_SEARCHED_LOG_BYTES)


def _advice_for(remedy: str, library: str, traits: Mapping[str, Traits] | None) -> Advice:
    advice = REMEDIES[remedy][library]
    if traits is None or library not in traits:
        return advice
    changes: dict[str, list[str]] = {}
    defaults = []
    for place, settings in advice.settings.items():
        changes[place] = []
        for setting in settings:
            is_followed = is_in_effect(setting, traits[library])
            if is_followed is None and setting in DEFAULTS[library]:
                defaults.append(name_of(setting))
            elif not is_followed:
                changes[place].append(setting)
    return Advice(settings=changes, text=advice.text, defaults=defaults)


def _line_of(library: str, advice: Advice) -> str:
    wordings = dict(_FACTS["places"])
    if len(advice.settings) == 1:
        # The finding already says whether it concerns a producer or a consumer.
        wordings |= {"producer": "%s", "consumer": "%s"}
    wordings |= _LIBRARY_FACTS.get(library, {}).get("places", {})
    parts = [wordings[place] % ", ".join(settings) for place, settings in advice.settings.items() if settings]
    if any(INSTANCE_PLACEHOLDER in part for part in parts):
        parts.append(_INSTANCE_HINT)
    if advice.text:
        parts.append(advice.text.replace("`", ""))
    if advice.defaults:
        parts.append(f"if you have overridden {' or '.join(advice.defaults)}, remove that override")
    return "; ".join(parts)


def _matching_libraries(fact: str, texts: Collection[str]) -> tuple[str, ...]:
    """Returns the libraries that have a pattern for one of the texts under the key `fact`."""
    matching = []
    for library, facts in _LIBRARY_FACTS.items():
        if any(_matches(text, facts.get(fact, ())) for text in texts):
            matching.append(library)
    return tuple(matching)


def _may_send_without_name(library: str, versions: Mapping[int, Collection[int]]) -> bool:
    """Whether the library connects without a software name, and the request versions fit it."""
    lowest_versions = _LIBRARY_FACTS[library].get("lowest_versions")
    if lowest_versions is None:
        return False
    for api, possible in lowest_versions.items():
        used = versions.get(ApiKey[api])
        if used and min(used) not in possible:
            return False
    return True


def _shows_framework(seen: Observations, client: str, facts: Mapping[str, Any]) -> bool:
    """Whether a client has an id or an assignor that only the framework uses."""
    if _matches(seen.identity(client).client_id, facts.get("client_ids", ())):
        return True
    offered = ",".join(seen.traits.get(client, {}).get("assignor", ())).split(",")
    return any(assignor in offered for assignor in facts.get("assignors", ()))


def _matches(text: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(text, pattern) for pattern in patterns)
