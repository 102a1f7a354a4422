"""Finds the names and the ids in each row of a roster.

A roster is a CSV file as Moodle, Canvas, Gradescope or a spreadsheet saves it, or a plain list with one student on each line.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator, Mapping, Sequence

import attrs

_FULL_NAMES: tuple[str, ...] = ("fullname", "studentname", "name", "성명", "학생명", "한글성명", "학생이름", "전체이름", "student", "학생")
_FULL_NAMES += ("영문성명", "영문명")
_NAME_PARTS = ("firstname", "givenname", "lastname", "surname", "familyname", "성", "이름")
STUDENT_NUMBERS = ("studentid", "studentnumber", "studentno", "학번", "학생번호", "sid", "idnumber", "id번호", "sisuserid", "sis사용자id")
_ACCOUNTS = ("id", "userid", "identifier", "sisloginid", "sis로그인id", "loginid", "username", "login", "아이디")
EMAILS = ("email", "emailaddress", "이메일", "이메일주소")
_IDS = (*STUDENT_NUMBERS, *_ACCOUNTS, *EMAILS)
"""Column headings, without case and punctuation. The first of the `_IDS` that a student has is shown in the grades."""
_HEADINGS = (*_FULL_NAMES, *_NAME_PARTS, *_IDS)
_ROUNDED_NUMBER = re.compile(r"\d[.,]\d+E\+\d+")
"""Excel saves a long number as it shows it, which loses the last digits."""


@attrs.frozen(kw_only=True)
class Row:
    """A row that is not empty. A row above the headings has neither names nor ids. `columns` has the filled cells by heading."""

    line: int
    cells: Sequence[str]
    names: Sequence[str] = ()
    ids: Sequence[str] = ()
    columns: Mapping[str, str] = attrs.field(factory=dict)


def parse_rows(text: str) -> list[Row]:
    """Returns all rows but the headings. Raises `csv.Error`."""
    lines = _cells_by_line(text)
    heading_line = _heading_line(lines)
    if heading_line is None:
        return [_without_headings(line, cells) for line, cells in lines.items()]
    headings = [simplified(cell) for cell in lines[heading_line]]
    rows = []
    for line, cells in lines.items():
        if line < heading_line:
            rows.append(Row(line=line, cells=cells))
        elif cells != lines[heading_line]:  # A printed list repeats its headings on each page.
            rows.extend(_with_headings(line, headings[table], cells[table]) for table in _tables(headings) if any(cells[table]))
    return rows


def simplified(cell: str) -> str:
    """Removes case, spaces, punctuation and a remark in parentheses, as in `성 명(한글)`."""
    return re.sub(r"\(.*\)$|[\W_]", "", cell.casefold())


def _cells_by_line(text: str) -> dict[int, list[str]]:
    delimiter = max(",;\t", key=lambda mark: sum(mark in line for line in text.splitlines()) + (mark != ",") / 2)
    reader = csv.reader(io.StringIO(text, newline=None), delimiter=delimiter, skipinitialspace=True)
    lines = {}
    for row in reader:
        cells = [" ".join(cell.split()) for cell in row]
        if any(cells):
            lines[reader.line_num] = cells
    return lines


def _heading_line(lines: Mapping[int, Sequence[str]]) -> int | None:
    """Returns the first line with the most headings, because a title above them may have one too, as in `Name:,Distributed Systems`."""
    following = [*list(lines.values())[1:], ()]
    counts = {line: _heading_count(cells, below) for (line, cells), below in zip(lines.items(), following, strict=False)}
    best = max(counts, key=counts.__getitem__, default=None)
    return best if best is not None and counts[best] else None


def _heading_count(cells: Sequence[str], below: Sequence[str]) -> int:
    # A row with an id is a student's, even a row such as `Student,Test,17`.
    if any(cell.isdigit() for cell in cells[:3]) or any(re.fullmatch(r"\S+@\S+|\d{5,}", cell) for cell in cells):
        return 0
    # A word that the next row repeats is a value, such as the role `Student`.
    headings = [cell for cell in cells if simplified(cell) in _HEADINGS and cell not in below]
    return 0 if headings == ["Sid"] else len(headings)  # It is also a first name.


def _tables(headings: Sequence[str]) -> Iterator[slice]:
    """Yields the columns of each table. An attendance sheet may have several side by side."""
    known = [(column, heading) for column, heading in enumerate(headings) if heading in _HEADINGS]
    distinct = list(dict.fromkeys(heading for _, heading in known))
    is_repeated = [heading for _, heading in known] == distinct * (len(known) // len(distinct))
    starts = [column for column, _ in known[len(distinct) :: len(distinct)]] if is_repeated else []
    return map(slice, [0, *starts], [*starts, None])


def _with_headings(line: int, headings: Sequence[str], cells: Sequence[str]) -> Row:
    columns: dict[str, str] = {}
    for heading, cell in zip(headings, cells, strict=False):
        if cell:
            columns.setdefault(heading, cell)
    names = [columns[heading] for heading in _FULL_NAMES if heading in columns]
    if parts := [columns[heading] for heading in _NAME_PARTS if heading in columns]:
        names.append(" ".join(parts))
    # Moodle's grading worksheet has "Participant 1001" for the number in the names of its folders.
    ids = [columns[heading].split()[-1] if heading == "identifier" else columns[heading] for heading in _IDS if heading in columns]
    return Row(line=line, cells=cells, names=names, ids=_usable(ids), columns=columns)


def _without_headings(line: int, cells: Sequence[str]) -> Row:
    ids = [cell for cell in cells if re.search(r"[\d@]", cell)]
    words = [cell for cell in cells if cell and cell not in ids]
    # Two cells are the parts of one name, or a name and something else, such as a section.
    return Row(line=line, cells=cells, names=[" ".join(words), words[0]] if words else [], ids=_usable(ids))


def _usable(ids: Sequence[str]) -> list[str]:
    """Undoes what a spreadsheet does to a number, or else leaves the number out."""
    return [re.sub(r"^(\d+)[.,]0+$", r"\1", value) for value in ids if not _ROUNDED_NUMBER.fullmatch(value)]
