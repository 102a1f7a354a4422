"""The syntax of Java properties files. Brokers, tools, config providers and `meta.properties` all use this parser.

Java reads every byte as ISO-8859-1. Here a line that is valid UTF-8 is read as UTF-8, because that is what editors write.

Source: the documentation of java.util.Properties.load.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from raftkafka.base.text_files import UnreadableText, without_bom

_SIMPLE_ESCAPES = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_KEY = re.compile(r"((?:\\.|[^\\=: \t\f])*+)[ \t\f]*[=:]?[ \t\f]*", re.DOTALL)


class PropertiesError(ValueError):
    """The text is not a properties file. The message names the line and contains no value."""


def read_properties_text(path: Path | str) -> str:
    """Returns the text of a properties file. Raises `OSError` or `UnreadableText`."""
    return decode_properties(Path(path).read_bytes())


def decode_properties(data: bytes) -> str:
    """Returns the text of a properties file's bytes. Raises `UnreadableText` for a binary file."""
    lines = []
    for number, line in enumerate(without_bom(data).splitlines(keepends=True), start=1):
        if b"\0" in line:
            raise UnreadableText(f"line {number} is not text in UTF-8 (byte 0x00); save the file as UTF-8")
        try:
            lines.append(line.decode())
        except UnicodeDecodeError:
            lines.append(line.decode("latin-1"))
    return "".join(lines)


def load_properties(text: str, *, source: str) -> dict[str, str]:
    """Returns the keys and values. The last value of a key wins, and trailing whitespace is part of a value."""
    return {key: value for _, key, value in numbered_properties(text, source=source)}


def numbered_properties(text: str, *, source: str) -> Iterator[tuple[int, str, str]]:
    """Yields the line number, key and value of each entry. `source` names the file in a `PropertiesError`."""
    for number, line in _logical_lines(text):
        match = _KEY.match(line)
        assert match is not None, "the key pattern matches the empty string"
        origin = f"{source}:{number}"
        yield number, _unescape(match[1], origin), _unescape(line[match.end() :], origin)


def _logical_lines(text: str) -> Iterator[tuple[int, str]]:
    """Joins lines that end in a backslash, and skips comments and blank lines. Each result has the number of its first line."""
    parts: list[str] = []
    first_number = 0
    for number, raw in enumerate(re.split(r"\r\n|\r|\n", text), start=1):
        line = raw.lstrip(" \t\f")
        if not parts:
            if line in ("", "\\") or line[0] in "#!":
                continue
            first_number = number
        if (len(line) - len(line.rstrip("\\"))) % 2:
            parts.append(line[:-1])
            continue
        yield first_number, "".join([*parts, line])
        parts = []
    if parts:
        yield first_number, "".join(parts)


def _unescape(text: str, origin: str) -> str:
    def replace(match: re.Match[str]) -> str:
        escaped = match[1]
        if escaped == "u":
            raise PropertiesError(f"{origin}: \\u must be followed by four hexadecimal digits. Write \\\\ for a backslash.")
        return chr(int(escaped[1:], 16)) if len(escaped) > 1 else _SIMPLE_ESCAPES.get(escaped, escaped)

    if "\\" not in text:
        return text
    # Escapes are UTF-16 code units. Join surrogate pairs, and turn an unpaired one into "?" as Java does when it sends it.
    joined = _ESCAPE.sub(replace, text).encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
    return joined.encode(errors="replace").decode()
