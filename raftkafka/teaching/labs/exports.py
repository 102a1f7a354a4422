"""Lists the files in a folder or a zip of submissions, including those in nested zips.

Invariants
- Nothing is unpacked to disk, so a name in a zip cannot lead to another file.
- Every file is listed, or else the folder or the zip that holds it is listed with the reason.
"""

from __future__ import annotations

import functools
import io
import os
import re
import struct
import unicodedata
import zipfile
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import IO

import attrs

from raftkafka.base.texts import phrase

MAX_FILE_BYTES = 100_000
MAX_ZIP_DEPTH = 3
MAX_ZIP_FILES = 20_000
MAX_ZIP_BYTES = 100_000_000
"""These limits apply to each zip in the lecturer's folder or zip, together with the zips that it contains."""
TEXT_NAME = re.compile(r"\.(?:pyw?|txt|plan)(?![a-z])|^[^.]*$", re.IGNORECASE)
"""The names of the files that may hold a solution. No others are read."""
_TOOL_FOLDERS = ("site-packages", "node_modules")
_READ_ERRORS = (OSError, ValueError, EOFError, RuntimeError, zipfile.BadZipFile, zlib.error, struct.error)
_UTF8_FLAG, _ENCRYPTED_FLAG = 0x800, 0x1

Opener = Callable[[], IO[bytes]]


@attrs.frozen(kw_only=True)
class Entry:
    """A file or a folder. `parts` is its path below the lecturer's folder, in which a zip counts as a folder."""

    parts: tuple[str, ...]
    is_folder: bool = False
    is_hidden: bool = False
    """Whether a tool made it, as with `__MACOSX` and `.git`. The files in such a folder are not listed."""
    data: bytes | None = None
    """The content of a file with a `TEXT_NAME`, up to one byte more than `MAX_FILE_BYTES`."""
    problem: str | None = None
    """A `Phrase` that says why it cannot be read."""


@attrs.define
class _Allowance:
    """What may still be read from a zip and the zips in it."""

    files: int
    size: int


def list_entries(root: Path) -> list[Entry]:
    """Returns what a folder or a zip contains, sorted by path. If `root` itself cannot be read, its entry has no `parts`."""
    entries = _folder(root, ()) if root.is_dir() else _zip(functools.partial(_open_file, root), (), None, depth=0)
    return sorted(dict.fromkeys(entries), key=lambda entry: entry.parts)


def decode_name(raw: bytes) -> str | None:
    """Decodes UTF-8, or the code page in which Korean Windows saves zips and CSV files. Returns None for other encodings."""
    try:
        return unicodedata.normalize("NFC", raw.decode())  # macOS stores a Korean syllable as its separate letters.
    except UnicodeDecodeError:
        text = raw.decode("cp949", errors="replace")
        # An accented letter of another code page often decodes as a single syllable.
        return text if "\N{REPLACEMENT CHARACTER}" not in text and re.search("[가-힣]{2}", text) else None


def _folder(folder: Path, parts: tuple[str, ...]) -> Iterator[Entry]:
    try:
        children = list(os.scandir(folder))
    except OSError as error:
        yield Entry(parts=parts, problem=_reason(error))
        return
    if parts:
        yield Entry(parts=parts, is_folder=True)
    for child in children:
        place = (*parts, decode_name(os.fsencode(child.name)) or child.name)
        if _is_hidden(place[-1]):
            yield Entry(parts=place, is_hidden=True)
        elif not os.path.isdir(child):
            yield from _file(functools.partial(_open_file, Path(child)), place, None, depth=0)
        elif parts and child.is_symlink():  # It could lead in a circle, or to another student's folder.
            yield Entry(parts=place, problem=phrase("labs.is-link"))
        else:
            yield from _folder(Path(child), place)


def _file(open_it: Opener, parts: tuple[str, ...], allowance: _Allowance | None, *, depth: int) -> Iterator[Entry]:
    if parts[-1].lower().endswith(".zip"):
        yield from _zip(open_it, parts, allowance or _Allowance(MAX_ZIP_FILES, MAX_ZIP_BYTES), depth=depth + 1)
        return
    try:
        yield Entry(parts=parts, data=_read(open_it, MAX_FILE_BYTES + 1, allowance) if TEXT_NAME.search(parts[-1]) else None)
    except _READ_ERRORS as error:
        yield Entry(parts=parts, problem=_reason(error))


def _zip(open_it: Opener, parts: tuple[str, ...], allowance: _Allowance | None, *, depth: int) -> Iterator[Entry]:
    try:
        if depth > MAX_ZIP_DEPTH:
            raise ValueError(phrase("labs.zip-too-deep", limit=MAX_ZIP_DEPTH))
        # Seeking in a compressed file is slow, so an inner zip is read into memory.
        file = open_it() if allowance is None else io.BytesIO(_read(open_it, allowance.size + 1, allowance))
        with file, zipfile.ZipFile(file) as archive:
            members = archive.infolist()
            if allowance is not None:
                if len(members) > allowance.files:
                    raise ValueError(phrase("labs.zip-too-many", limit=MAX_ZIP_FILES))
                allowance.files -= len(members)
            if parts:
                yield Entry(parts=parts, is_folder=True)
            for member in members:
                yield from _member(archive, member, parts, allowance, depth=depth)
    except _READ_ERRORS as error:
        yield Entry(parts=parts, problem=_reason(error))


def _member(
    archive: zipfile.ZipFile, member: zipfile.ZipInfo, parts: tuple[str, ...], allowance: _Allowance | None, *, depth: int
) -> Iterator[Entry]:
    raw = member.orig_filename.encode("utf-8" if member.flag_bits & _UTF8_FLAG else "cp437")
    name = (decode_name(raw) or member.filename).replace("\\", "/")
    names = [each for each in name.split("/") if each not in ("", ".", "..")] or ["?"]
    hidden = next((index for index, each in enumerate(names) if _is_hidden(each)), None)
    if hidden is not None:
        yield Entry(parts=(*parts, *names[: hidden + 1]), is_hidden=True)
    elif not name.endswith("/"):
        yield from _file(functools.partial(_open_member, archive, member), (*parts, *names), allowance, depth=depth)
    elif name.strip("./"):
        yield Entry(parts=(*parts, *names), is_folder=True)


def _open_file(path: Path) -> IO[bytes]:
    if not path.is_file():  # Opening a named pipe would block.
        raise ValueError(phrase("labs.not-a-file"))
    return path.open("rb")


def _open_member(archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> IO[bytes]:
    # For the other methods, `zipfile` puts no limit on how much it decompresses at once.
    if member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) or member.flag_bits & _ENCRYPTED_FLAG:
        raise ValueError(phrase("labs.zip-unsupported"))
    return archive.open(member)


def _read(open_it: Opener, size: int, allowance: _Allowance | None) -> bytes:
    with open_it() as file:
        data = file.read(size if allowance is None else min(size, allowance.size + 1))
    if allowance is not None:
        is_too_much, allowance.size = len(data) > allowance.size, max(0, allowance.size - len(data))
        if is_too_much:
            raise ValueError(phrase("labs.zip-too-large", megabytes=MAX_ZIP_BYTES // 10**6))
    return data


def _reason(error: Exception) -> str:
    return error.args[0] if len(error.args) == 1 and isinstance(error.args[0], str) else str(error) or type(error).__name__


def _is_hidden(name: str) -> bool:
    return name.startswith((".", "__")) or name in _TOOL_FOLDERS
