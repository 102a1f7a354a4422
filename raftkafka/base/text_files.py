"""Text files as people save them, read in one place: settings, plans, offsets, profiles.

Taken for what they mean: a byte-order mark (Notepad, PowerShell 5), UTF-16 with its mark (`>` in PowerShell 5), the line ends of any
system, and comments in any encoding, where the format has comments. Everything else that is not UTF-8 is refused with the number of its
line: a code page cannot be told from the bytes, and a guess would be a wrong setting.
"""

from __future__ import annotations

import codecs
import json
from pathlib import Path
from typing import Any


class UnreadableText(ValueError):
    """The bytes are no text that can be read; the message names the line."""


def read_text_file(path: Path | str, *, comment_marks: str = "") -> str:
    """The text of a file, with `\\n` for every line end. Raises `OSError` or `UnreadableText`.

    A line that begins with one of `comment_marks` may have any bytes.
    """
    return decode_text(Path(path).read_bytes(), comment_marks=comment_marks)


def decode_text(data: bytes, *, comment_marks: str = "") -> str:
    """As `read_text_file`, for bytes that were read already."""
    data = without_bom(data)
    try:
        text = data.decode()
    except UnicodeDecodeError:
        text = _decode_lines(data, comment_marks)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def without_bom(data: bytes) -> bytes:
    """The text without its byte-order mark, in UTF-8 where that says that it is in UTF-16; else the bytes stay as they are."""
    if not data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return data.removeprefix(codecs.BOM_UTF8)
    try:
        return data.decode("utf-16").encode()
    except UnicodeDecodeError:
        raise UnreadableText("it begins like a text in UTF-16, and is none") from None


def parse_json(text: str) -> Any:
    """The value of a JSON text; `ValueError` also when it is nested too deeply to be read."""
    try:
        return json.loads(text)
    except RecursionError:
        raise ValueError("it has too many brackets in each other") from None


def _decode_lines(data: bytes, comment_marks: str) -> str:
    lines = []
    for number, line in enumerate(data.splitlines(keepends=True), start=1):
        try:
            lines.append(line.decode())
        except UnicodeDecodeError as error:
            text = line.decode(errors="replace")
            if not comment_marks or not text.lstrip().startswith(tuple(comment_marks)):
                byte = line[error.start]
                raise UnreadableText(f"line {number} is not text in UTF-8 (byte 0x{byte:02x}); save the file as UTF-8") from None
            lines.append(text)
    return "".join(lines)
