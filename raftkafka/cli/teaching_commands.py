"""`raftkafka learn` and `raftkafka site`: show the lessons in a terminal, or build them as a static web site."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from raftkafka.teaching.lessons import Lesson
    from raftkafka.teaching.terminal import Terminal

lessons_option = click.option(
    "--lessons",
    "folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="A folder with your own lessons, which are added to the built-in ones.",
)


def _language() -> str:
    """Returns the language code of the terminal's locale."""
    return os.environ.get("LC_ALL", os.environ.get("LANG", "en"))[:2]


@click.command("learn")
@click.argument("name", required=False, metavar="[LESSON]")
@click.option("--lang", help="The language: en or ko. Default: the locale of the terminal.")
@click.option("--live/--no-live", default=True, help="Also run the parts of the lesson that use real brokers (the default).")
@click.option("--predict/--no-predict", default=None, help="Wait for your prediction before each result. Default: only in a terminal.")
@lessons_option
def learn(name: str | None, lang: str | None, live: bool, predict: bool | None, folder: Path | None) -> None:
    """Study lessons on replicated logs.

    LESSON is a name or a number from the list that this command prints without it. Each lesson is a run of the simulator, and some
    continue on real brokers.
    """
    import shlex

    from raftkafka.base.advice import in_checkout, own_name
    from raftkafka.base.texts import ENGLISH, LANGUAGES
    from raftkafka.teaching.course import course, find_lesson
    from raftkafka.teaching.lessons import LessonError
    from raftkafka.teaching.terminal import Terminal

    language = lang or _language()
    asks = sys.stdin.isatty() and sys.stdout.isatty() if predict is None else predict
    terminal = Terminal(language=language if language in LANGUAGES else ENGLISH, write=click.echo, choose=_choose if asks else None)
    try:
        known = course(folder)
    except LessonError as error:
        raise click.ClickException(str(error)) from None
    if name is None:
        command = "make learn LESSON=" if in_checkout() else f"{own_name()} learn "
        if folder is not None:
            command = f"{own_name()} learn --lessons {shlex.quote(str(folder))} "
        terminal.list_lessons(known, command + known[0].name)
        return
    try:
        lesson = find_lesson(known, name)
    except LessonError as error:
        raise click.UsageError(str(error)) from None
    _print_notices([lesson])
    try:
        terminal.teach(lesson)
        if live:
            _teach_live(lesson, terminal)
    except LessonError as error:
        raise click.ClickException(str(error)) from None


def _print_notices(lessons: Iterable[Lesson]) -> None:
    from raftkafka.base.printable import printable_lines
    from raftkafka.teaching.lesson_notices import notices_of

    for lesson in lessons:
        for notice in notices_of(lesson):
            click.echo(printable_lines(f"Notice: {notice}"), err=True)


def _choose(prompt: str, count: int) -> int:
    return int(click.prompt(prompt, type=click.IntRange(1, count)))


def _teach_live(lesson: Lesson, terminal: Terminal) -> None:
    from raftkafka.cluster.network.ports import free_range
    from raftkafka.teaching import live
    from raftkafka.teaching.expressions import fill

    if lesson.live_title is None or lesson.live_closing is None:
        return
    click.echo()
    terminal.say(f"== {lesson.live_title[terminal.language]}")
    try:
        values = live.run_commands(lesson.live, click.echo, port=free_range(live.NODES))
    finally:
        live.clean()
    click.echo()
    terminal.say(fill(lesson.live_closing[terminal.language], values))


@click.command("site")
@click.option(
    "--output", type=click.Path(path_type=Path), default=Path("site"), show_default=True, help="The output directory, which is replaced."
)
@lessons_option
@click.option(
    "--labs", "labs_folder", type=click.Path(exists=True, file_okay=False, path_type=Path), help="Also publish the labs in this folder."
)
@click.option("--hide-solutions", is_flag=True, help="Leave out the source of the functions that the labs ask for.")
@click.option(
    "--manual",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Also publish the manual that `make docs` has built in this folder, and link to it.",
)
def site(output: Path, folder: Path | None, labs_folder: Path | None, hide_solutions: bool, manual: Path | None) -> None:
    """Build a static web site that runs a cluster in the browser.

    The build needs npm and node. It plays every lesson, and fails if one does not match its run.
    """
    from raftkafka.cli.lab_actions import print_lab_notices
    from raftkafka.teaching.course import course
    from raftkafka.teaching.labs.catalog import LabError, load_labs
    from raftkafka.teaching.lessons import LessonError
    from raftkafka.teaching.site.build import BuildError, build

    for what, own in (("lessons", folder), ("labs", labs_folder), ("manual", manual)):
        if own is not None and own.resolve().is_relative_to(output.resolve()):
            raise click.UsageError(f"the build replaces {output}, and would delete your {what} in {own}; choose another --output")
    if manual is not None and not (manual / "index.html").is_file():
        raise click.UsageError(f"{manual} has no index.html. Run `make docs`, and pass --manual build/manual")
    if manual is not None and output.resolve().is_relative_to(manual.resolve()):
        raise click.UsageError(f"the build copies {manual} into {output}, which is inside it; choose another --output")
    try:
        lessons = course(folder)
        _print_notices(lessons)
        print_lab_notices(load_labs(labs_folder).values())
        size = build(
            output, Path("build") / "site-parts", lessons=lessons, labs_folder=labs_folder, hide_solutions=hide_solutions, manual=manual
        )
    except (BuildError, LabError, LessonError, OSError) as error:
        click.echo(str(error), err=True)
        sys.exit(1)
    click.echo(f"{output}: {size / 1e6:.0f} MB. To view it, run: python3 -m http.server --bind 127.0.0.1 --directory {output} 8000")
