"""Sorts the files that a class has handed in: whose each file is, and which exercise it solves.

Invariant: each file becomes a `Submission`, or is listed as ignored.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

import attrs

from raftkafka.base.text_files import UnreadableText, decode_text
from raftkafka.base.texts import say, translate
from raftkafka.teaching.fault_plans import looks_like_plan
from raftkafka.teaching.labs.catalog import Exercise, LabError, lab_of
from raftkafka.teaching.labs.exports import MAX_FILE_BYTES, Entry, list_entries
from raftkafka.teaching.labs.roster import assign_authors
from raftkafka.teaching.labs.students import ExportedName, Student, parse_exported_name

FAULT_PLAN = "fault-plan"
"""The name of the exercise in `teaching.fault_plans`."""
MAX_FILES_PER_STUDENT = 50
_PLAN_NAME = re.compile(r"fault[-_ ]?plan", re.IGNORECASE)
_PYTHON_NAME = re.compile(r"\.pyw?(?![a-z])", re.IGNORECASE)
_OTHER_FORMATS = (".7z", ".rar", ".tar", ".gz", ".tgz", ".bz2", ".xz", ".alz", ".egg", ".ipynb")
"""Such a file probably holds a solution, so it gets a row although it cannot be read."""
_SUFFIXES = re.compile(r"(?:\.(?:pyw?|txt|plan|zip|tar))*\.\w+$", re.IGNORECASE)


@attrs.frozen(kw_only=True, eq=False)
class Submission:
    """One row of the grades. `source` is None if `problem` says why there is nothing to grade. `file` is empty if there is no file."""

    student: Student
    file: str = ""
    lab: str = ""
    source: str | None = None
    problem: str = ""
    is_late: bool = False
    candidates: Sequence[Student] = ()
    """The students in the roster whose file this may be, if it cannot be assigned to one of them."""


@attrs.frozen(kw_only=True)
class HandedIn:
    """What a class has handed in. Every student has a submission, if only one without a file."""

    submissions: Sequence[Submission]
    ignored: Sequence[tuple[Student | None, str]]
    """The owner and the path of each file that is no solution. A file that the lecturer or a tool has put there has no owner."""
    unlisted: Collection[Student]
    """The students that the roster lacks, if there is a roster."""
    ambiguous: Mapping[Student, Sequence[Student]]
    """Each author who cannot be assigned to one student in the roster, with the students that the author may be."""


def find_submissions(
    root: Path, labs: Mapping[str, Exercise], language: str, *, roster: Sequence[Student] = (), only_student: Student | None = None
) -> HandedIn:
    """Reads a folder or a zip. With `only_student`, all files are that student's. Raises `LabError`."""
    entries = list_entries(root)
    if entries and not entries[0].parts:
        raise LabError(say("labs.unreadable", language, file=root, error=entries[0].problem))
    # A zip often holds the folder from which it was made.
    origins = _origins(entries, skip=int(root.is_file() and _is_class_folder(entries, labs)))
    if only_student is not None:
        if len({each.student.id for each in origins if each is not None and each.student.id}) > 1:
            raise LabError(say("labs.several-students", language, folder=root))
        origins = [each and attrs.evolve(each, student=only_student) for each in origins]
    assignment = assign_authors(dict.fromkeys(each.student for each in origins if each is not None), roster)
    listed = assignment.certain
    ambiguous = assignment.ambiguous if only_student is None else {}
    found: dict[Student, list[Submission]] = {
        each: [] for each in (roster if only_student is None else [listed.get(only_student, only_student)])
    }
    ignored: list[tuple[Student | None, str]] = []
    for entry, origin in zip(entries, origins, strict=True):
        path = str(root.joinpath(*entry.parts))
        if origin is None:
            ignored += [(None, path)] * (not entry.is_folder)
            continue
        student = listed.get(origin.student, origin.student)
        blank = Submission(student=student, file=path, is_late=origin.is_late, candidates=ambiguous.get(student, ()))
        submission = _submission(entry, blank, origin.file_name, labs, language)
        if submission is not None:
            found.setdefault(student, []).append(submission)
            continue
        if student in found or student.id or entry.is_folder or len(entry.parts) > 1:  # A loose file such as README.md has no student.
            found.setdefault(student, [])
        if not entry.is_folder:
            ignored.append((student if student in found else None, path))
    submissions = [each for student, own in found.items() for each in _limited(own or [_missing(student, ignored, language)], language)]
    return HandedIn(
        submissions=submissions,
        ignored=ignored,
        unlisted=[student for student in found if roster and student not in roster and student not in ambiguous],
        ambiguous={author: students for author, students in ambiguous.items() if author in found},
    )


def exercise_of(file_name: str, source: str, labs: Mapping[str, Exercise], language: str) -> str:
    """Returns the name of the exercise that a file solves, according to its content or else its name. Raises `LabError`."""
    if is_fault_plan(file_name) or looks_like_plan(source):
        return FAULT_PLAN
    try:
        return lab_of(labs, source, language).name
    except LabError:
        if name := _exercise_named(file_name, labs):
            return name
        raise


def is_fault_plan(file_name: str) -> bool:
    return file_name.lower().endswith(".txt") and _PLAN_NAME.search(file_name) is not None


def read_submission(path: Path, language: str) -> str:
    """Returns the text of a student's file. Raises `LabError` if it is unreadable or too large."""
    try:
        if not path.is_file():  # Opening a named pipe would block.
            raise LabError(say("labs.no-file", language, file=path))
        with path.open("rb") as file:
            return _text(file.read(MAX_FILE_BYTES + 1), str(path), language)
    except OSError as error:
        raise LabError(say("labs.unreadable", language, file=path, error=error)) from None


def _text(data: bytes, file: str, language: str) -> str:
    if len(data) > MAX_FILE_BYTES:
        raise LabError(say("labs.file-too-large", language, file=file, limit=MAX_FILE_BYTES))
    try:
        return decode_text(data, comment_marks="#")
    except UnreadableText as error:
        raise LabError(say("labs.unreadable", language, file=file, error=error)) from None


def _exercise_named(file_name: str, labs: Mapping[str, Exercise]) -> str:
    """Returns the exercise for a name such as `Vote (1).PY` or `commit-index-2.py.txt`, or an empty string."""
    words = "-".join(re.findall(r"[a-z0-9]+", file_name.lower().partition(".")[0]))
    return max((name for name in (*labs, FAULT_PLAN) if re.fullmatch(rf"{re.escape(name)}(?:-\d+)*", words)), key=len, default="")


def _is_class_folder(entries: Sequence[Entry], labs: Mapping[str, Exercise]) -> bool:
    """Returns whether everything is in one folder, which is not a student's."""
    paths = [entry.parts for entry in entries if not entry.is_hidden]
    if len({parts[0] for parts in paths}) != 1 or parse_exported_name(paths[0][0]) is not None:
        return False
    names = [parts[1] for parts in paths if len(parts) == 2]
    return any(len(parts) > 1 for parts in paths) and not any(_exercise_named(name, labs) for name in names)


def _origins(entries: Sequence[Entry], *, skip: int) -> list[ExportedName | None]:
    """Returns the student and the original name of each entry, or None if it has none. The first `skip` parts of a path say nothing."""
    paths = [() if entry.is_hidden else entry.parts[skip:] for entry in entries]
    accounts: dict[str, set[Student]] = defaultdict(set)
    for parts in filter(None, paths):
        accounts[parts[0]].update(name.student for name in [_exported(parts)] if name is not None)
    # A folder is an export if it is the only one, or has several accounts. A student's folder stays theirs, whatever its files are called.
    exports = {top for top, students in accounts.items() if len(students) >= min(2, len(accounts))}
    return [_origin(parts, entry, in_export=parts[0] in exports) if parts else None for entry, parts in zip(entries, paths, strict=True)]


def _exported(parts: Sequence[str]) -> ExportedName | None:
    return next(filter(None, map(parse_exported_name, parts)), None)


def _origin(parts: Sequence[str], entry: Entry, *, in_export: bool) -> ExportedName | None:
    file_name = parts[-1] if (own := parse_exported_name(parts[-1])) is None else own.file_name
    if exported := _exported(parts if in_export else parts[:1]):
        return attrs.evolve(exported, file_name=file_name)
    if in_export and entry.is_folder:
        return None
    name, *below = parts[1:] if in_export and len(parts) > 1 else parts
    if name.lower().endswith(".zip") or not (below or entry.is_folder):
        stem = _SUFFIXES.sub("", name)
        name = _PLAN_NAME.sub("", stem).strip("-_. ") or stem
    return ExportedName(student=Student(name=name), is_late=False, file_name=file_name)


def _submission(entry: Entry, blank: Submission, file_name: str, labs: Mapping[str, Exercise], language: str) -> Submission | None:
    """Fills in the lab and the source or the problem. Returns None if the entry is not meant as a solution."""
    blank = attrs.evolve(blank, lab=_exercise_named(file_name, labs))
    if entry.problem is not None or (not entry.is_folder and file_name.lower().endswith(_OTHER_FORMATS)):
        reason = say("labs.other-format", language) if entry.problem is None else translate(entry.problem, language)
        return attrs.evolve(blank, problem=say("labs.unreadable", language, file=blank.file, error=reason))
    if entry.data is None:
        return None
    try:
        source = _text(entry.data, blank.file, language)
        return attrs.evolve(blank, lab=exercise_of(file_name, source, labs, language), source=source)
    except LabError as error:
        is_meant = blank.lab or _PYTHON_NAME.search(file_name) or is_fault_plan(file_name)
        return attrs.evolve(blank, problem=str(error)) if is_meant else None


def _limited(submissions: Sequence[Submission], language: str) -> Iterator[Submission]:
    """Keeps one student's zip from occupying the grader for hours."""
    count = 0
    for each in submissions:
        count += each.source is not None
        is_over = each.source is not None and count > MAX_FILES_PER_STUDENT
        yield (
            attrs.evolve(each, source=None, problem=say("labs.too-many-files", language, limit=MAX_FILES_PER_STUDENT)) if is_over else each
        )


def _missing(student: Student, ignored: Sequence[tuple[Student | None, str]], language: str) -> Submission:
    files = ", ".join(path for owner, path in ignored if owner == student)
    return Submission(
        student=student, problem=say("labs.only-other-files", language, files=files) if files else say("labs.missing", language)
    )
