"""Finds the submissions in a lecturer's folder, and writes their grades as CSV and JSON."""

from __future__ import annotations

import csv
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.text_files import UnreadableText, decode_text
from raftkafka.base.texts import say
from raftkafka.teaching.labs.catalog import LabError
from raftkafka.teaching.labs.printing import printable
from raftkafka.teaching.labs.report import Report

MAX_FILE_BYTES = 100_000
FAULT_PLAN = "fault-plan"
"""The name of the exercise in `teaching.fault_plans`. Its files are text files with this word in their names."""
COLUMNS = ("student", "lab", "score", "status", "safety", "progress", "file", "summary")
_FORMULA_STARTS = ("=", "+", "-", "@")


@attrs.frozen(kw_only=True)
class Submission:
    """A student's file. `path` is None if the student has a folder but no file in it."""

    student: str
    path: Path | None


def find_submissions(folder: Path) -> list[Submission]:
    """Returns the files `STUDENT.py` in the folder, and the files at any depth in its subfolders `STUDENT/`. Hidden ones are skipped."""
    found = []
    for entry in sorted(folder.iterdir()):
        if _is_hidden(entry.name):
            continue
        if entry.is_dir():
            paths = [path for path in sorted(entry.rglob("*")) if path.suffix == ".py" or is_fault_plan(path)]
            visible = [path for path in paths if not any(map(_is_hidden, path.relative_to(entry).parts))]
            found += [Submission(student=entry.name, path=path) for path in visible] or [Submission(student=entry.name, path=None)]
        elif entry.suffix == ".py" or is_fault_plan(entry):
            found.append(Submission(student=entry.stem.replace(FAULT_PLAN, "").strip("-_. "), path=entry))
    return found


def is_fault_plan(path: Path) -> bool:
    return path.suffix == ".txt" and FAULT_PLAN in path.name


def read_submission(path: Path, language: str) -> str:
    """Returns the text of a student's file. Raises `LabError` if it is unreadable or too large."""
    try:
        if not path.is_file():  # Opening a named pipe would block.
            raise LabError(say("labs.no-file", language, file=path))
        with path.open("rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
        if len(data) > MAX_FILE_BYTES:
            raise LabError(say("labs.file-too-large", language, file=path, limit=MAX_FILE_BYTES))
        return decode_text(data, comment_marks="#")
    except (OSError, UnreadableText) as error:
        raise LabError(say("labs.unreadable", language, file=path, error=error)) from None


def write_grades(grades: Sequence[tuple[Submission, Report]], *, csv_path: Path, json_path: Path) -> None:
    """Writes one row for each submission. The JSON file also has the full report that the student would see."""
    rows = [_row(submission, report) for submission, report in grades]
    json_path.write_text(json.dumps(rows, indent=2, ensure_ascii=False) + "\n", encoding="utf-8", errors="backslashreplace")
    # The byte-order mark makes Excel read names as UTF-8.
    with csv_path.open("w", newline="", encoding="utf-8-sig") as file:
        writer = csv.writer(file)
        writer.writerow(COLUMNS)
        writer.writerows([_cell(row[column]) for column in COLUMNS] for row in rows)


def _row(submission: Submission, report: Report) -> dict[str, Any]:
    return {
        "student": submission.student,
        "lab": report.lab,
        "score": report.score,
        "status": report.status,
        "safety": report.is_safe,
        "progress": report.makes_progress,
        "file": str(submission.path or ""),
        "summary": report.summary,
        "report": report.text,
    }


def _cell(value: object) -> str:
    """Formats a value so that a spreadsheet never evaluates it as a formula."""
    if value is None or isinstance(value, bool):
        return {None: "", True: "ok", False: "violated"}[value]
    text = printable(str(value))
    return f"'{text}" if text.lstrip().startswith(_FORMULA_STARTS) else text


def _is_hidden(name: str) -> bool:
    return name.startswith((".", "__"))
