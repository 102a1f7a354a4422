"""Reads a lecturer's list of students, and finds the authors of submissions in it.

A roster is a CSV file as Moodle, Canvas, Gradescope or a spreadsheet saves it, or a plain list with one student on each line.
"""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Collection, Sequence
from pathlib import Path

import attrs

from raftkafka.base.text_files import UnreadableText, without_bom
from raftkafka.base.texts import say
from raftkafka.teaching.labs.catalog import LabError
from raftkafka.teaching.labs.exports import decode_name
from raftkafka.teaching.labs.students import Student

_FULL_NAMES = ("fullname", "studentname", "name", "성명", "학생명", "student", "학생")
_NAME_PARTS = ("firstname", "givenname", "lastname", "surname", "familyname", "성", "이름")
_IDS: tuple[str, ...] = ("studentid", "studentnumber", "학번", "sid", "idnumber", "sisuserid", "id", "userid", "identifier")
_IDS += ("sisloginid", "username", "login", "아이디", "email", "emailaddress", "이메일", "이메일주소")
"""Column headings, without case and punctuation. The first of the `_IDS` that a student has is shown in the grades."""
_NOT_STUDENTS = ("Points Possible",)
"""Canvas puts this row below the headings."""


def read_roster(path: Path, language: str) -> list[Student]:
    """Returns the students in the order of the file. Raises `LabError` or `OSError`."""
    try:
        text = decode_name(without_bom(path.read_bytes()))
        rows = _rows(text) if text is not None and "\0" not in text else []
    except (UnreadableText, csv.Error):
        rows = []
    start = next((index for index, row in enumerate(rows) if _has_headings(row)), None)
    if start is None:
        students = [_from_cells(row) for row in rows]
    else:
        headings = list(map(_heading, rows[start]))
        students = [_from_columns(dict(zip(headings, row, strict=False))) for row in rows[start + 1 :]]
    students = [each for each in dict.fromkeys(students) if each.name and each.name not in _NOT_STUDENTS]
    if not students:
        raise LabError(say("labs.bad-roster", language, file=path))
    counts = Counter(name for each in students for name in each.other_names)
    return [_without(each, {name for name in each.other_names if counts[name] > 1}) for each in students]


def match_roster(authors: Collection[Student], roster: Sequence[Student]) -> dict[Student, Student]:
    """Returns the student in the roster for each author who is exactly one of them. It never guesses between namesakes."""
    by_name = {author: [each for each in roster if each.is_called(author.name)] for author in authors}
    # An account's number can equal another student's number by chance, so it does not count against a name.
    unnamed = [each for each in roster if not any(each in found for found in by_name.values())]
    matches = {}
    for author, found in by_name.items():
        candidates = [each for each in found or unnamed if each.is_called(author.id)] or found
        if len(candidates) == 1:
            matches[author] = candidates[0]
    accounts = Counter(student for author, student in matches.items() if author.id)
    return {author: each for author, each in matches.items() if accounts[each] < 2 or each.is_called(author.id)}


def _rows(text: str) -> list[list[str]]:
    delimiter = max(",;\t", key=lambda each: sum(each in line for line in text.splitlines()) + (each != ",") / 2)
    rows = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter, skipinitialspace=True)
    return [[" ".join(cell.split()) for cell in row] for row in rows]


def _heading(cell: str) -> str:
    return re.sub(r"[\W_]", "", cell.casefold())


def _has_headings(row: Sequence[str]) -> bool:
    """A row with an id is a student's, even in a row such as `Student,Test,17`."""
    return any(_heading(cell) in (*_FULL_NAMES, *_NAME_PARTS, *_IDS) for cell in row) and not any(cell.isdigit() for cell in row[:3])


def _from_columns(cells: dict[str, str]) -> Student:
    names = [cells[each] for each in _FULL_NAMES if cells.get(each)]
    names += filter(None, [" ".join(cells[each] for each in _NAME_PARTS if cells.get(each))])
    # Moodle's grading worksheet has "Participant 1001" for the number in the names of its folders.
    ids = [cells[each].split()[-1] if each == "identifier" else cells[each] for each in _IDS if cells.get(each)]
    return _student(names, ids)


def _from_cells(row: Sequence[str]) -> Student:
    ids = [cell for cell in row if re.search(r"[\d@]", cell)]
    words = [cell for cell in row if cell and cell not in ids]
    # Two cells are the parts of one name, or a name and something else, such as a section.
    return _student([" ".join(words), words[0]] if words else [], ids)


def _student(names: Sequence[str], ids: Sequence[str]) -> Student:
    first, *others = dict.fromkeys([*names, *ids, *(each.partition("@")[0] for each in ids)] or [""])
    return Student(name=first, id=ids[0] if ids else "", other_names=tuple(others))


def _without(student: Student, shared: Collection[str]) -> Student:
    """Removes the values that several students have, because they identify no student."""
    others = tuple(each for each in student.other_names if each not in shared)
    return attrs.evolve(student, id="" if student.id in shared else student.id, other_names=others)
