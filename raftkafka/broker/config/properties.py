"""A broker's config entries from `server.properties`, environment variables and overrides, each with the place where it was set.

Source: the environment mapping of the apache/kafka image (`.` to `_`, `_` to `__`, `-` to `___`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import attrs

from raftkafka.base.java_properties import PropertiesError as PropertiesError
from raftkafka.base.java_properties import numbered_properties
from raftkafka.base.java_text import trim_value

BITNAMI_PREFIX = "KAFKA_CFG_"


@attrs.frozen
class PropertyEntry:
    """One key and its value; `origin` says where it was set, to name it in an error."""

    key: str
    value: str
    origin: str


def parse_properties(text: str, *, source: str, notices: list[str] | None = None) -> list[PropertyEntry]:
    """Returns the entries of a properties file in order, including duplicates. `source` names the file in errors and in `notices`."""
    entries = []
    for number, key, value in numbered_properties(text, source=source):
        origin = f"{source}:{number}"
        if key.strip():
            entries.append(PropertyEntry(key.strip(), trim_value(key, value), origin))
        elif notices is not None:
            notices.append(f"{origin}: this line has no key, and is ignored. Begin it with # if it is a comment.")
    return entries


def parse_override(text: str) -> PropertyEntry:
    """Parses the value of `--override key=value`."""
    key, equals, value = text.partition("=")
    if not equals or not key.strip():
        raise PropertiesError(f"--override {text}: write it as --override key=value.")
    return PropertyEntry(key.strip(), value.strip(), "--override")


def environment_key(variable: str) -> str:
    """Returns the property key of a `KAFKA_...` variable. For example, KAFKA_LOG_DIRS and KAFKA_CFG_LOG_DIRS become log.dirs."""
    name = variable.removeprefix(BITNAMI_PREFIX).removeprefix("KAFKA_").lower()
    marks = {"___": "-", "__": "_", "_": "."}
    return re.sub("_{1,3}", lambda match: marks[match[0]], name)


def environment_entries(environ: Mapping[str, str]) -> list[PropertyEntry]:
    """Returns an entry for every `KAFKA_...` variable, with Bitnami's first so that they lose. Not all of them are broker configs."""
    return [
        PropertyEntry(environment_key(variable), value.strip(), f"${variable}")
        for variable, value in sorted(environ.items(), key=lambda item: (not item[0].startswith(BITNAMI_PREFIX), item[0]))
        if variable.startswith("KAFKA_")
    ]


def split_paths(text: str) -> tuple[str, ...]:
    """Splits `log.dirs` into paths.

    Unlike Apache Kafka, this allows a comma in a path if a backslash precedes it. A backslash at the end of a path must be escaped. Any
    other backslash is literal.
    """
    paths = [""]
    for part, backslashes, end in re.findall(r"([^\\,]*)(\\*)(,|$|)", text):
        before_comma = end == ","
        paths[-1] += part + (backslashes[: len(backslashes) // 2] if before_comma else backslashes)
        if before_comma and len(backslashes) % 2:
            paths[-1] += ","
        elif before_comma:
            paths.append("")
    return tuple(path.strip() for path in paths if path.strip())


def path_value(path: str) -> str:
    """Escapes a path for use as the value of `log.dirs` in a properties file."""
    listed = re.sub(r"(?<!\\)(\\*+),", lambda match: match[1] * 2 + "\\,", path)
    for character, escape in (("\\", "\\\\"), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t"), ("\f", "\\f")):
        listed = listed.replace(character, escape)
    return listed
