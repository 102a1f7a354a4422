"""Reads TOML files that users write: profiles, labs and the options of `raftkafka chaos`.

Invariant: code may walk and print the result recursively, because its depth and the size of its numbers are limited.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path
from typing import Any

from raftkafka.base.text_files import UnreadableText, decode_text

MAX_BYTES = 16 << 20
MAX_DEPTH = 100
MAX_INTEGER_BITS = 1_000
"""A much larger integer can be neither printed nor converted to a float."""

_TOO_DEEP = f"its keys or brackets are nested too deeply (the limit is {MAX_DEPTH} levels)"
_TOO_LARGE = "it contains an integer that is too large"
_KEY_PART = r"""(?:[A-Za-z0-9_-]++|"(?:[^"\\\n]|\\.)*+"|'[^'\n]*+')"""
_LONG_KEY = re.compile(rf"(?:^|[\[{{,])[ \t]*+(?:{_KEY_PART}[ \t]*+\.[ \t]*+){{{10 * MAX_DEPTH}}}", re.MULTILINE)
"""Such a key is rejected before parsing, because tomllib's time and memory grow with the square of a key's depth."""


class InvalidToml(ValueError):
    """A file is not TOML, or exceeds a limit. The message gives the reason, but not the file's name."""


def read_toml_file(path: Path, *, max_bytes: int = MAX_BYTES) -> dict[str, Any]:
    """Returns the table in a file, which may have any encoding that `read_text_file` accepts. Raises `OSError` or `InvalidToml`."""
    with path.open("rb") as file:
        data = file.read(max_bytes + 1)
    if len(data) > max_bytes:
        raise InvalidToml(f"it is larger than the limit of {max_bytes >> 20} MiB")
    try:
        table = _parse(decode_text(data, comment_marks="#"))
    except (UnreadableText, tomllib.TOMLDecodeError) as error:
        raise InvalidToml(str(error)) from None
    _check_limits(table, depth=0)
    return table


def _parse(text: str) -> dict[str, Any]:
    if _LONG_KEY.search(text):
        raise InvalidToml(_TOO_DEEP)
    try:
        return tomllib.loads(text)
    except RecursionError:
        raise InvalidToml(_TOO_DEEP) from None
    except tomllib.TOMLDecodeError:
        raise
    except ValueError:  # Python refuses to convert more than 4,300 digits.
        raise InvalidToml(_TOO_LARGE) from None


def _check_limits(value: object, *, depth: int) -> None:
    if depth > MAX_DEPTH:
        raise InvalidToml(_TOO_DEEP)
    if isinstance(value, int) and value.bit_length() > MAX_INTEGER_BITS:
        raise InvalidToml(_TOO_LARGE)
    if isinstance(value, dict | list):
        for each in value.values() if isinstance(value, dict) else value:
            _check_limits(each, depth=depth + 1)
