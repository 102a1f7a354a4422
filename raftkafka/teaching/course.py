"""Loads the built-in lessons and those in a lecturer's folder.

The file `NN-NAME.txt` holds the lesson NAME, and `NN-NAME.ko.txt` its Korean translation. The optional prefix only orders the files.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Sequence
from pathlib import Path

from raftkafka.base.text_files import UnreadableText, read_text_file
from raftkafka.base.texts import ENGLISH, LANGUAGES
from raftkafka.teaching.lessons import Lesson, LessonError, parse_lesson

BUILT_IN = Path(__file__).parent / "lessons"
SUFFIX = ".txt"
MAX_FILE_BYTES = 200_000
FILE_NAME = re.compile(r"(?:[0-9]+-)?(\w[\w-]*)\.txt")


def course(folder: Path | None = None) -> list[Lesson]:
    """Returns the built-in lessons in course order, followed by those in `folder`, which replace built-in lessons of the same name."""
    found = {lesson.name: lesson for lesson in lessons_in(BUILT_IN)}
    if folder is not None:
        found.update({lesson.name: lesson for lesson in lessons_in(folder)})
    return list(found.values())


def lessons_in(folder: Path) -> list[Lesson]:
    """Returns the lessons of one folder, ordered by file name. Raises `LessonError` if there is none, or if one is invalid."""
    suffixes = {language: f".{language}{SUFFIX}" for language in LANGUAGES if language != ENGLISH}
    files = sorted(path for path in folder.glob(f"*{SUFFIX}") if not path.name.startswith("."))
    found: dict[str, Lesson] = {}
    for path in files:
        if path.name.endswith(tuple(suffixes.values())):
            if (original := path.with_suffix("").with_suffix(SUFFIX)) not in files:
                raise LessonError(f"{path} is a translation, but its original {original.name} does not exist")
            continue
        name = FILE_NAME.fullmatch(path.name)
        if name is None:
            raise LessonError(f"{path}: the name of a lesson may contain only letters, digits, '-' and '_'")
        if name[1] in found:
            raise LessonError(f"{path}: another file in this folder also holds a lesson named {name[1]!r}")
        others = {language: path.with_suffix(suffix) for language, suffix in suffixes.items()}
        translations = {language: (other.name, _read(other)) for language, other in others.items() if other in files}
        found[name[1]] = parse_lesson(name[1], _read(path), file=path.name, translations=translations)
    if not found:
        raise LessonError(f"{folder} contains no lessons; a lesson is a file named NAME{SUFFIX}")
    return list(found.values())


def find_lesson(lessons: Sequence[Lesson], wanted: str) -> Lesson:
    """Returns the lesson with this name or number, or raises `LessonError`."""
    by_name = {str(lesson.number): lesson for lesson in lessons if lesson.number is not None} | {lesson.name: lesson for lesson in lessons}
    lesson = by_name.get(wanted) or by_name.get(wanted.lstrip("0"))
    if lesson is None:
        names = [each.name for each in lessons]
        near = difflib.get_close_matches(wanted, names, n=1)
        raise LessonError(
            f"there is no lesson {wanted!r}; " + (f"did you mean {near[0]!r}?" if near else f"the lessons are {', '.join(names)}")
        )
    return lesson


def _read(path: Path) -> str:
    try:
        if path.stat().st_size > MAX_FILE_BYTES:
            raise LessonError(f"{path} is larger than {MAX_FILE_BYTES} bytes, which is the limit for a lesson")
        return read_text_file(path, comment_marks="#")
    except (OSError, UnreadableText) as error:
        raise LessonError(f"{path}: {error}") from None
