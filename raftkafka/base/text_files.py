"""Reads text files that users write, such as plans, offset lists and profiles.

The reader accepts a byte-order mark (Notepad, PowerShell 5), UTF-16 with a byte-order mark (`>` in PowerShell 5), any line endings, and
comments in any encoding. Any other text that is not UTF-8 is rejected with its line number, because the code page cannot be detected from
the bytes and a wrong guess would silently change a value.
"""

from __future__ import annotations

import codecs
import json
from pathlib import Path
from typing import Any


class UnreadableText(ValueError):
    """The bytes cannot be decoded as text. The message names the line where possible."""


def read_text_file(path: Path | str, *, comment_marks: str = "") -> str:
    r"""Returns the text of a file, with every line ending converted to `\\n`. Raises `OSError` or `UnreadableText`.

    A line that begins with one of `comment_marks` may contain any bytes.
    """
    return decode_text(Path(path).read_bytes(), comment_marks=comment_marks)


def decode_text(data: bytes, *, comment_marks: str = "") -> str:
    """Decodes bytes in the same way as `read_text_file`."""
    data = without_bom(data)
    try:
        text = data.decode()
    except UnicodeDecodeError:
        text = _decode_lines(data, comment_marks)
    return text.replace("\r\n", "\n").replace("\r", "\n")


def without_bom(data: bytes) -> bytes:
    """Removes a byte-order mark. If the mark indicates UTF-16, also converts the text to UTF-8."""
    if not data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return data.removeprefix(codecs.BOM_UTF8)
    try:
        return data.decode("utf-16").encode()
    except UnicodeDecodeError:
        raise UnreadableText("it has a UTF-16 byte-order mark but is not valid UTF-16") from None


def parse_json(text: str) -> Any:
    """Parses JSON. Raises `ValueError` if it is invalid or nested too deeply."""
    try:
        return json.loads(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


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
