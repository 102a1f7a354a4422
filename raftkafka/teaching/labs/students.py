"""Identifies the student of a file: the names that Moodle and Canvas give to files, and the spellings of a student's name."""

from __future__ import annotations

import functools
import re
import unicodedata

import attrs

_MOODLE = re.compile(r"(?P<name>.+?)_(?P<id>\d+)_assignsubmission_[a-z]+(?:_|$|(?=\.))(?P<rest>.*)", re.DOTALL)
_CANVAS = re.compile(r"(?P<name>.*?)_?(?P<late>(?<![^_])(?:LATE|late)_)?(?<![^_])(?P<id>\d+)_(?:\d+_|(?=(?:text|link)\.html$))(?P<rest>.+)")
_STUDENT_NUMBER = re.compile(r"\D{0,3}\d{5,}")


@attrs.frozen(kw_only=True)
class Student:
    """`id` is the student's number in the roster, or else in Moodle or Canvas. `other_names` are further names and numbers."""

    name: str
    id: str = ""
    other_names: tuple[str, ...] = ()
    roster_line: int | None = None
    """It tells namesakes apart who have no id."""

    def is_called(self, name: str) -> bool:
        return any(is_same_name(name, each) for each in (self.name, self.id, *self.other_names))

    def is_called_with_id(self, text: str) -> bool:
        """Returns whether a text has both a name of the student and an id, as in `20231234_Kim Minsu`."""
        words = _words(text)
        for word in words:
            rest = " ".join(other for other in words if other != word)
            if any(map(str.isdigit, word)) and self.is_called(word) and self.is_called(rest):
                return True
        return False


@attrs.frozen(kw_only=True)
class ExportedName:
    """The parts of a name such as `Kim Minsu_1001_assignsubmission_file` (Moodle) or `kimminsu_LATE_2001_9001_vote.py` (Canvas)."""

    student: Student
    is_late: bool
    file_name: str
    """The name that the student gave to the file."""


def parse_exported_name(name: str) -> ExportedName | None:
    """Returns None unless Moodle or Canvas made the name of this file or folder."""
    found = _MOODLE.fullmatch(name) or _CANVAS.fullmatch(name)
    if found is None:
        return None
    student = Student(name=found["name"] or found["id"], id=found["id"])
    return ExportedName(student=student, is_late=bool(found.groupdict().get("late")), file_name=found["rest"])


def is_same_name(one: str, other: str) -> bool:
    """Compares names apart from case, accents, punctuation and the place of the family name. One may add a student number."""
    (whole, parts), (other_whole, other_parts) = _spellings(one), _spellings(other)
    return not (whole.isdisjoint(other_whole) and whole.isdisjoint(other_parts) and parts.isdisjoint(other_whole))


def is_clearly_other_name(typed: str, known: str) -> bool:
    """Returns whether `typed` is the full name of another person. A number, a login, a shorter name or another script proves nothing."""
    words, known_words = _words(typed), _words(known)
    letters, known_letters = "".join(words), "".join(known_words)
    is_full_name = letters.isalpha() and (len(words) > 1 or not letters.isascii())
    overlaps = all(word in known_letters for word in words) or sum(len(word) for word in words if word in known_letters) >= len(
        known_letters
    )
    return is_full_name and known_letters.isalpha() and letters.isascii() == known_letters.isascii() and not overlaps


def student_numbers(name: str) -> list[str]:
    """Returns the words of a name that look like a student number."""
    return [word for word in _words(name) if _STUDENT_NUMBER.fullmatch(word)]


@functools.cache
def _words(name: str) -> list[str]:
    letters = "".join(each for each in unicodedata.normalize("NFKD", name).casefold() if not unicodedata.combining(each))
    return re.findall(r"[^\W_]+", letters)


@functools.cache
def _spellings(name: str) -> tuple[frozenset[str], frozenset[str]]:
    """Returns the spellings of the whole name, and those of its student number and of the rest."""
    words = _words(name)
    numbers = student_numbers(name)
    return _rotations(words), _rotations([word for word in words if word not in numbers]).union(numbers)


def _rotations(words: list[str]) -> frozenset[str]:
    """Other orders of the words can be other people, such as Ji-min Lee and Min-ji Lee."""
    return frozenset("".join(words[index:] + words[:index]) for index in range(len(words)))
