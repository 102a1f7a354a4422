"""Writes the site's page for labs, `labs.html`, and lists the files of a lecturer's labs for the grader in the browser."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import raftkafka
from raftkafka.base.texts import LANGUAGES
from raftkafka.teaching.labs.catalog import Exercise, load_exercises
from raftkafka.teaching.site.lab_tab import LECTURER_LABS
from raftkafka.trace.page import empty_page

PAGES = ("labs.html", "labs.css", "editor.js")
LAB_FILES = ("lab.toml", *(f"task.{language}.txt" for language in LANGUAGES))


def write_lab_page(site: Path, lecturer_folder: Path | None) -> None:
    """Writes the page, its tasks, and the empty viewer that shows a failed run. Raises `LabError`."""
    for name in PAGES:
        shutil.copy(Path(__file__).with_name("pages") / name, site / name)
    labs = [{language: _shown(lab, language) for language in LANGUAGES} for lab in load_exercises(lecturer_folder).values()]
    (site / "labs-data.js").write_text(f'"use strict";\nconst LABS = {json.dumps(labs, ensure_ascii=False)};\n', encoding="utf-8")
    (site / "viewer.txt").write_text(empty_page("raftkafka"), encoding="utf-8")


def lecturer_files(folder: Path | None) -> Iterator[tuple[str, Path]]:
    """Yields the name in the browser and the path of each file of a lecturer's labs. Other files, such as solutions, are not published."""
    target = LECTURER_LABS.relative_to(Path(raftkafka.__file__).parents[1])
    for definition in sorted([*folder.glob("lab.toml"), *folder.glob("*/lab.toml")]) if folder is not None else ():
        lab = definition.absolute().parent
        yield from (((target / lab.name / name).as_posix(), lab / name) for name in LAB_FILES if (lab / name).exists())


def _shown(lab: Exercise, language: str) -> dict[str, str]:
    """The page shows the task beside the editor, so the editor starts without the docstring that repeats it."""
    functions = lab.starter(language).rpartition('"""\n')[2].lstrip()
    starter = f"# lab: {lab.name}\n\n{functions}"
    return {"name": lab.name, "file": lab.file_name, "title": lab.title(language), "task": lab.task(language).strip(), "starter": starter}
