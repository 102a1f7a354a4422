"""Decides which rows of a roster are students. The others are titles, totals, the staff, and the rows that Canvas adds.

A word alone proves little, because a student may be called Sum or Max. A row with an id of its own is a student's, whatever its name is.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from raftkafka.teaching.labs.roster_table import EMAILS, STUDENT_NUMBERS, Row, simplified

_LABEL = re.compile(
    r"""
    (?:grand|sub|class|course|group|overall|section)?
    (?:totals?|sum|average|avg|mean|median|count|max(?:imum)?|min(?:imum)?|highest|lowest|range|stdev|stddev|standarddeviation)
    (?:scores?|points|students|enrolled|count)?
    | (?:numberof)?students | pointspossible | 가능한점수 | 배점 | 만점
    | (?:총|전체|반|분반)?
    (?:합계|소계|누계|계|총점|총합|평균|중앙값|표준편차|최고점?|최저점?|최대값?|최소값?|총원|인원수?|수강인원|학생수|요약)?
    명?
    """,
    re.VERBOSE,
)
_ALSO_NAMES = ("total", "sum", "mean", "count", "max", "min", "range", "최고", "최대", "최소", "총명", "계명", "반명")
_STAFF = ("instructor", "teacher", "noneditingteacher", "ta", "reader", "designer", "observer", "교수", "교수자", "강사", "조교")
_ROLE_HEADINGS = ("role", "roles", "역할")
_TEST_STUDENT = ("teststudent", "studenttest", "테스트학생", "학생테스트")
_FIGURE = re.compile(r"\D{0,2}\d+(?:[.,]\d+)* ?(?:%|명|점|students?)|[\d.,]+|\W+")
_NOTE = re.compile(r".*(?::|\d{4}[-./]\d\d?[-./]\d)|\W+$")


def student_rows(rows: Sequence[Row]) -> list[Row]:
    """Returns the rows that are students."""
    rows = [row for row in rows if (row.names or row.ids) and not _is_staff(row) and not _is_test_student(row)]
    # In a roster that has only ids, a row without a name is normal.
    has_names = any(row.names for row in rows if not _label(row))
    certain = [row for row in rows if not _label(row) and not _is_note(row) and (row.names or not has_names)]
    certain_rows = {id(row) for row in certain}
    return [row for row in rows if id(row) in certain_rows or _is_student(row, certain)]


def _is_staff(row: Row) -> bool:
    return any(simplified(row.columns.get(heading, "")) in _STAFF for heading in _ROLE_HEADINGS)


def _is_test_student(row: Row) -> bool:
    """Recognizes the account of Canvas's student view, which has neither a student number nor an email address."""
    has_identity = any(heading in row.columns for heading in (*STUDENT_NUMBERS, *EMAILS))
    return bool(row.columns) and not has_identity and any(simplified(name) in _TEST_STUDENT for name in row.names)


def _label(row: Row) -> str:
    """Returns the word that marks a row of totals, or an empty string. It is the row's name, or else its first cell."""
    first_cell = next(filter(None, row.cells))
    has_other_name = any(not _FIGURE.fullmatch(name) for name in row.names)
    for text in row.names[:1] if has_other_name else [first_cell, *row.ids[:1]]:
        word = re.sub(r"\d", "", simplified(text))
        if word and _LABEL.fullmatch(word):
            return text
    return ""


def _is_note(row: Row) -> bool:
    """Recognizes a remark such as the date of printing, a row of dashes, and a count in the place of a name."""
    return any(_NOTE.match(text) for text in (row.names or row.ids)[:1]) or any(name.isdigit() for name in row.names[:1])


def _is_student(row: Row, others: Sequence[Row]) -> bool:
    """Judges a doubtful row by comparing it with the rows that are certainly students."""
    label = _label(row)
    values = [*row.ids, *(name for name in row.names if name.isdigit())]
    if any(_is_own_id(value, others) for value in values if value != label and not _NOTE.match(value)):
        return True
    if label.casefold() not in _ALSO_NAMES:
        return False
    lacks_an_id = any(other.ids for other in others)
    has_a_figure = any(re.search(r"\d", cell) for cell in row.cells)
    is_at_the_end = all(other.line < row.line for other in others)
    return sum([lacks_an_id, has_a_figure, is_at_the_end]) < 2


def _is_own_id(value: str, others: Sequence[Row]) -> bool:
    """Returns whether a value is an id, and not a count, a sum or an average."""
    if not value.isdecimal():
        return not _FIGURE.fullmatch(value)
    alike = [text for other in others for text in (*other.ids, *other.names[:1]) if text.isdecimal() and len(text) == len(value)]
    if not alike:
        return len(value) >= 5 and not _is_sum(value, others)
    # Without headings, a short number may just as well be a score.
    is_id_column = len(value) >= 5 or any(other.columns for other in others)
    return is_id_column and value not in alike and not _is_sum(value, others)


def _is_sum(value: str, others: Sequence[Row]) -> bool:
    numbers = [other.ids[0] for other in others if other.ids and other.ids[0].isdecimal() and len(other.ids[0]) < 20]
    return len(numbers) > 1 and value == str(sum(map(int, numbers)))
