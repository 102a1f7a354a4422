"""`raftkafka learn` and `raftkafka site`: show the lessons in a terminal, or build them as a static web site."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import click

NODES = 3
"""The number of nodes in the cluster of a lesson."""


def _language() -> str:
    """Returns the language code of the terminal's locale."""
    return os.environ.get("LC_ALL", os.environ.get("LANG", "en"))[:2]


@click.command("learn")
@click.argument("number", type=click.IntRange(1), required=False, metavar="[LESSON]")
@click.option("--lang", help="The language: en or ko. Default: the locale of the terminal.")
@click.option("--live/--no-live", default=True, help="Also run the parts of the lesson that use real brokers (the default).")
def learn(number: int | None, lang: str | None, live: bool) -> None:
    """Study lessons on replicated logs.

    Each lesson is a run of the simulator, and some continue on real brokers.
    """
    from raftkafka.base.advice import in_checkout, own_name
    from raftkafka.teaching.lessons import LANGUAGES, LessonError, lessons

    known = lessons(lang if lang in LANGUAGES else _language() if lang is None and _language() in LANGUAGES else "en")
    if number is None:
        for lesson in known:
            click.echo(f"{lesson.number:3}  {lesson.title}")
        click.echo(f"\nTo start a lesson: {'make learn LESSON=3' if in_checkout() else f'{own_name()} learn 3'}")
        return
    if number > len(known):
        raise click.UsageError(f"there are {len(known)} lessons")
    try:
        _teach(known[number - 1], live=live)
    except LessonError as error:
        click.echo(str(error), err=True)
        sys.exit(1)


def _teach(lesson: object, *, live: bool) -> None:
    from raftkafka.cluster.ports import free_range
    from raftkafka.teaching import live as real
    from raftkafka.teaching.lessons import Lesson
    from raftkafka.teaching.terminal import lesson_lines

    assert isinstance(lesson, Lesson)
    for line in lesson_lines(lesson):
        click.echo(line)
    if not (live and lesson.live):
        return
    click.secho(f"\n{lesson.live[0]}\n", bold=True)
    try:
        real.run_commands(lesson.live[1:], click.echo, port=free_range(NODES))
    finally:
        real.clean()


@click.command("site")
@click.option(
    "--output", type=click.Path(path_type=Path), default=Path("site"), show_default=True, help="The output directory, which is replaced."
)
def site(output: Path) -> None:
    """Build a static web site that runs a cluster in the browser.

    The build needs npm and node.
    """
    from raftkafka.teaching.site.build import BuildError, build

    try:
        size = build(output, Path("build") / "site-parts")
    except (BuildError, OSError) as error:
        click.echo(str(error), err=True)
        sys.exit(1)
    click.echo(f"{output}: {size / 1e6:.0f} MB. To view it, run: python3 -m http.server --bind 127.0.0.1 --directory {output} 8000")
