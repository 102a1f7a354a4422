"""Writes the grades: CSV and JSON with a row for each file, CSV with a row for each student, and Gradescope's `results.json`."""

from __future__ import annotations

import csv
import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.text_files import parse_json, read_text_file
from raftkafka.base.texts import say
from raftkafka.teaching.labs.gradebook import Gradebook
from raftkafka.teaching.labs.students import Student
from raftkafka.teaching.labs.submissions import Submission

COLUMNS = ("student", "lab", "score", "status", "safety", "progress", "file", "summary", "id", "late", "counted")
_FORMULA_STARTS = ("=", "+", "-", "@")


@attrs.frozen(kw_only=True)
class GradeFiles:
    """Where to write the grades. A file that is None is not written."""

    csv: Path
    json: Path
    students: Path | None
    gradescope: Path | None

    @property
    def paths(self) -> list[Path]:
        return [path for path in (self.csv, self.json, self.students, self.gradescope) if path is not None]


def write_grades(book: Gradebook, files: GradeFiles) -> None:
    rows = [_file_row(book, each) for each in book.reports]
    _write_json(files.json, rows)
    _write_csv(files.csv, COLUMNS, ([row[column] for column in COLUMNS] for row in rows))
    if files.students is not None:
        _write_csv(files.students, ("student", "id", *book.labs, "total", "notes"), (_student_row(book, each) for each in book.by_student))
    if files.gradescope is not None:
        _write_json(files.gradescope, _gradescope_results(book))


def gradescope_student(folder: Path) -> Student:
    """Returns the student whom Gradescope names in the file beside the submission's folder. Without it, the folder names the student."""
    try:
        users = parse_json(read_text_file(folder.absolute().parent / "submission_metadata.json"))["users"]
        names = [str(user[key]) for user in users for key in ("name", "sid", "email") if user.get(key)]
        others = (*names[1:], *(each.partition("@")[0] for each in names))
        # Without an id, a fault plan must have one of these names. The student sees the result at once, and can correct it.
        return Student(name=names[0], other_names=others)
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        name = folder.resolve().stem
        return Student(name=name, id=name)


def _file_row(book: Gradebook, submission: Submission) -> dict[str, Any]:
    """The JSON file also has the whole report that the student would see."""
    report = book.reports[submission]
    return {
        "student": book.namesakes.name_of(submission.student),
        "lab": report.lab,
        "score": report.score,
        "status": report.status,
        "safety": report.is_safe,
        "progress": report.makes_progress,
        "file": submission.file,
        "summary": report.summary,
        "report": report.text,
        "id": submission.student.id,
        "late": submission.is_late,
        "counted": submission is book.counted(submission.student, submission.lab),
    }


def _student_row(book: Gradebook, student: Student) -> list[object]:
    name = book.namesakes.name_of(student)
    return [name, student.id, *book.scores(student).values(), book.total(student), "; ".join(book.notes(student))]


def _gradescope_results(book: Gradebook) -> dict[str, Any]:
    """Returns one test for each lab. Without `output_format`, Gradescope would read the names of the student's files as HTML."""
    student = next(iter(book.by_student))
    tests = []
    for lab in book.labs:
        file = book.counted(student, lab)
        score, text = (0, say("labs.missing", book.language)) if file is None else (book.reports[file].score, book.reports[file].text)
        tests.append({"name": lab, "score": score, "max_score": 100, "status": "passed" if score == 100 else "failed", "output": text})
    problems = [each.problem for each in book.by_student[student] if each.file and each.problem]
    output = printable_lines("\n".join([*book.notes(student), *problems]))
    return {"score": book.total(student), "output": output, "output_format": "text", "tests": tests}


def _write_json(path: Path, content: object) -> None:
    path.write_text(json.dumps(content, indent=2, ensure_ascii=False) + "\n", encoding="utf-8", errors="backslashreplace")


def _write_csv(path: Path, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    # The byte-order mark makes Excel read names as UTF-8.
    with path.open("w", newline="", encoding="utf-8-sig") as file:
        writer = csv.writer(file)
        writer.writerow(columns)
        writer.writerows(map(_cell, columns, row) for row in rows)


def _cell(column: str, value: object) -> str:
    """Formats a value so that a spreadsheet never evaluates it as a formula."""
    if isinstance(value, bool):
        return ("violated", "ok")[value] if column in ("safety", "progress") else ("no", "yes")[value]
    text = "" if value is None else printable_lines(str(value))
    return f"'{text}" if text.lstrip().startswith(_FORMULA_STARTS) else text
