"""Finds the ids of inputs in bytes of any format, such as JSON, Protobuf or a line of `psql`.

The search takes two steps, so that its time does not depend on the number of ids. A regular expression finds the places that have the
shape of an id. The bytes at each such place are then looked up in a dictionary.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

MIN_ID_LENGTH = 6
"""A shorter id could match other text."""
VALID_ID = re.compile(rf"[A-Za-z0-9][A-Za-z0-9._:-]{{{MIN_ID_LENGTH - 1},199}}")
"""JSON or SQL could escape other characters."""
_MAX_SHAPE_LENGTH = 24
"""This includes all four hyphens of a UUID. A longer shape would exclude hardly any more places."""
_RANDOM_ID = re.compile(rb"[0-9a-f-]{24,}")
"""A UUID or a long hexadecimal id. It is not part of another number by accident."""
_AFTER_NUMBER = re.compile(rb"(?<=[0-9])|(?<=[0-9]\.)")


class IdFinder:
    """Finds ids whatever their case. Digits next to an id's own digits, or a decimal point before them, make it another number.

    If several ids begin at one place, the longest counts. One thread may add ids while others search.
    """

    def __init__(self, ids: Iterable[str] = ()) -> None:
        self._ids: dict[bytes, str] = {}
        self._lengths: dict[bytes, tuple[int, ...]] = {}
        """For the first `MIN_ID_LENGTH` bytes of each id, the lengths of the ids that begin with them, longest first."""
        self._shape = _Shape()
        for record_id in ids:
            self.add(record_id)

    def add(self, record_id: str) -> None:
        """Adds an id, which must have at least `MIN_ID_LENGTH` characters."""
        assert len(record_id) >= MIN_ID_LENGTH, record_id
        word = record_id.lower().encode()
        self._ids[word] = record_id
        prefix = word[:MIN_ID_LENGTH]
        lengths = self._lengths.get(prefix, ())
        if len(word) not in lengths:
            self._lengths[prefix] = tuple(sorted((*lengths, len(word)), reverse=True))
        self._shape.include(word)

    def count(self, *parts: bytes | None) -> dict[str, int]:
        """Returns how often each id occurs in the parts, in the order of their first occurrence."""
        data = b"\n".join(filter(None, parts)).lower()
        counts: dict[str, int] = {}
        position = 0
        while (candidate := self._shape.pattern.search(data, position)) is not None:
            start = candidate.start()
            record_id = self._id_at(data, start)
            if record_id is None:
                position = start + 1
            else:
                counts[record_id] = counts.get(record_id, 0) + 1
                position = start + len(record_id)
        return counts

    def find(self, *parts: bytes | None) -> list[str]:
        """Returns each id that occurs in any of the parts once, in the order of their first occurrence."""
        return list(self.count(*parts))

    def _id_at(self, data: bytes, start: int) -> str | None:
        """Returns the longest id that begins at this place."""
        for length in self._lengths.get(data[start : start + MIN_ID_LENGTH], ()):
            word = data[start : start + length]
            if word in self._ids and not _is_part_of_number(data, start, word):
                return self._ids[word]
        return None


class _Shape:
    """A regular expression that matches the beginning of every id. It has one class of characters for each position."""

    def __init__(self) -> None:
        self.pattern = re.compile(b"(?!)")  # This matches nothing.
        self._characters: list[set[int]] = [set() for _ in range(_MAX_SHAPE_LENGTH)]

    def include(self, word: bytes) -> None:
        """Widens the expression so that it matches the word. After the first few ids, this is rarely necessary."""
        if self.pattern.match(word):
            return
        del self._characters[len(word) :]
        for allowed, character in zip(self._characters, word, strict=False):
            allowed.add(character)
        classes = [b"[" + re.escape(bytes(sorted(allowed))) + b"]" for allowed in self._characters]
        self.pattern = re.compile(b"".join(classes))


def _is_part_of_number(data: bytes, start: int, word: bytes) -> bool:
    """Returns whether the digits at either end of a word continue in the data around it."""
    end = start + len(word)
    continues_before = word[:1].isdigit() and _AFTER_NUMBER.match(data, start) is not None
    continues_after = word[-1:].isdigit() and data[end : end + 1].isdigit() and not _has_length_prefix(data, start, len(word))
    return (continues_before or continues_after) and not _RANDOM_ID.fullmatch(word)


def _has_length_prefix(data: bytes, start: int, length: int) -> bool:
    """Returns whether the byte before a string is its length, as in Protobuf, or twice its length, as in Avro.

    The byte after such a string belongs to the next field, even if it happens to be a digit. A byte that is usual in text does not count.
    """
    if start == 0:
        return False
    before = data[start - 1]
    is_usual_in_text = before >= ord(" ") or before in b"\r\n"
    return before in (length, 2 * length) and not is_usual_in_text
