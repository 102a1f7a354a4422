"""Parses --add-config, --add-config-file and --delete-config.

`k1=v1,k2=[v1,v2],k3=` sets three keys, the last one to an empty value. Square brackets enclose a value that contains commas.
"""

from __future__ import annotations

import re

import attrs

from raftkafka.tools.command_line.options import Options
from raftkafka.tools.command_line.properties_file import read_properties
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import JavaError

_KEY = re.compile(r"[$a-zA-Z0-9._-]*", re.ASCII)


@attrs.frozen(kw_only=True)
class Change:
    """The configs to set and the keys to delete."""

    added: dict[str, str]
    deleted: tuple[str, ...]


def change_of(options: Options) -> Change:
    """Returns the change that the options request. Raises `ToolError` for an invalid pair or key."""
    added: dict[str, str] = {}
    path = options.text("add-config-file")
    if path is not None:
        added.update(_file(path))
    text = options.text("add-config")
    if text is not None:
        added.update(parse_pairs(text))
    for key in added:
        if not _KEY.fullmatch(key):
            raise ToolError(f"Invalid character found for config key: {key}")
    return Change(added=added, deleted=tuple(key.strip() for key in options.texts("delete-config")))


def parse_pairs(text: str) -> dict[str, str]:
    """Parses the value of --add-config."""
    pairs = _split_outside_brackets(text, ",")
    while pairs and not pairs[-1]:
        pairs.pop()
    settings = {}
    for pair in pairs:
        parts = _split_outside_brackets(pair, "=")
        if len(parts) != 2:
            raise ToolError(
                'requirement failed: Invalid entity config: all configs to be added must be in the format "key=val" or  '
                '"key=[val1,val2]" to group values which contain commas.'
            )
        settings[parts[0].strip()] = re.sub(r"[\[\]]", "", parts[1]).strip()
    return settings


def _split_outside_brackets(text: str, separator: str) -> list[str]:
    """Splits as kafka-configs does: a separator is inside brackets if the next bracket after it is a closing one."""
    parts, end, is_inside = [], len(text), False
    for index in reversed(range(len(text))):
        if text[index] in "[]":
            is_inside = text[index] == "]"
        elif text[index] == separator and not is_inside:
            parts.append(text[index + 1 : end])
            end = index
    return [text[:end], *reversed(parts)]


def _file(path: str) -> dict[str, str]:
    try:
        return read_properties(path)
    except ToolError as error:
        if "no such file" in str(error):
            raise JavaError("java.nio.file.NoSuchFileException", path) from None
        raise
