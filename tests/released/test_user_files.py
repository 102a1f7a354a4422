"""Tests that this version loads the lessons, labs, solutions, plans, profiles and `chaos.toml` files of every release.

`user_files.py` packs them. No broker is started.
"""

from __future__ import annotations

import re
import tarfile
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path

import attrs
import pytest

from raftkafka.cli.application_options import application_of, check_application_options
from raftkafka.cli.chaos_commands import chaos
from raftkafka.cli.fault_options import fixed_plan
from raftkafka.cli.simulator.arguments import run_input
from raftkafka.cluster.faults.plans import parse_whole_plan
from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.simulation.profiles import load_profile
from raftkafka.teaching.course import course, lessons_in
from raftkafka.teaching.director import play, run_of
from raftkafka.teaching.expressions import PLACEHOLDER
from raftkafka.teaching.labs.catalog import Lab, lab_of, load_exercises, load_labs
from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.product_use import find_product_use
from raftkafka.teaching.lesson_notices import notices_of
from raftkafka.teaching.lessons import Part
from raftkafka.teaching.site.texts import source_pages
from tests.released.user_files import ARCHIVE_NAME, HERE

pytestmark = pytest.mark.slow

RELEASES = sorted(path.parent.name for path in HERE.glob(f"*/{ARCHIVE_NAME}"))
WRONG_SOLUTIONS = {("0.3.0", "deduplicate.py")}
"""Solutions that a release passed by mistake. This one takes a longer batch with the same first sequence number for a duplicate."""
Folder = Callable[[str, str], Path]


def since(first: str) -> pytest.MarkDecorator:
    """Runs a test for the release that introduced a kind of file, and for all later ones."""
    return pytest.mark.parametrize("release", RELEASES[RELEASES.index(first) :])


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Folder:
    """Returns the folder with one kind of file of a release."""
    root = tmp_path_factory.mktemp("released")

    def unpacked(release: str, kind: str) -> Path:
        if not (root / release).exists():
            with tarfile.open(HERE / release / ARCHIVE_NAME) as archive:
                archive.extractall(root / release, filter="data")
        assert any((root / release / kind).iterdir())
        return root / release / kind

    return unpacked


def test_every_release_in_the_changelog_has_its_files() -> None:
    changelog = (HERE.parents[1] / "CHANGELOG.md").read_text(encoding="utf-8")
    assert sorted(re.findall(r"^## (\d+\.\d+\.\d+)", changelog, re.MULTILINE)) == RELEASES


@since("0.1.0")
def test_profiles_load_from_their_files_and_by_their_names(folder: Folder, release: str) -> None:
    for path in folder(release, "profiles").iterdir():
        assert load_profile(str(path)).drawn(1).description == tomllib.loads(path.read_text(encoding="utf-8")).get("description", "")
        load_profile(path.stem)


@since("0.1.0")
def test_simulator_plans_mean_what_they_say(folder: Folder, release: str) -> None:
    for path in folder(release, "simulator-plans").iterdir():
        given = run_input(seed=None, profile_name=None, broken="", plan_file=str(path))
        assert [str(fault) for fault in given.plan.faults] == fault_lines(path), path.name


@since("0.2.0")
def test_simulator_plans_run_on_real_brokers_if_these_have_their_faults(folder: Folder, release: str) -> None:
    plans = {path: fault_lines(path) for path in folder(release, "simulator-plans").iterdir()}
    real = {path: lines for path, lines in plans.items() if lines and all(line.split()[3] in kinds_of(Runtime.REAL) for line in lines)}
    assert real
    for path, lines in real.items():
        assert len(fixed_plan(chaos.make_context("chaos", ["--plan", str(path)]), seed=1)) == len(lines), path.name


@since("0.2.0")
def test_real_plans_load_without_a_notice(folder: Folder, release: str) -> None:
    for path in folder(release, "real-plans").iterdir():
        plan = parse_whole_plan(path.read_text(encoding="utf-8"), runtime=Runtime.APPLICATION)
        assert (len(plan.steps), plan.notices) == (len(fault_lines(path)), ()), path.name


@since("0.2.0")
def test_lessons_load(folder: Folder, release: str) -> None:
    lessons = lessons_in(folder(release, "lessons"))
    for lesson in lessons:
        notices_of(lesson)
        for part in lesson.parts:
            run_of(part.script)
    source_pages(lessons)


@pytest.mark.long
@since("0.3.0")  # The first release that plays a lecturer's lessons.
def test_lessons_play(folder: Folder, release: str) -> None:
    current = [essence_of(part) for lesson in course() for part in lesson.parts]
    for lesson in lessons_in(folder(release, "lessons")):
        for part in lesson.parts:
            if essence_of(part) not in current:  # tests/teaching plays the others.
                play(part)


@since("0.3.0")
def test_labs_load_without_a_notice(folder: Folder, release: str) -> None:
    labs = load_labs(folder(release, "labs"))
    assert all(not labs[path.name].notices for path in folder(release, "labs").iterdir())


@since("0.3.0")
def test_solutions_find_their_labs(folder: Folder, release: str) -> None:
    exercises = load_exercises()
    for path in folder(release, "solutions").iterdir():
        source = path.read_text(encoding="utf-8")
        assert lab_of(exercises, source, "en").name.startswith(re.split(r"[-_]", path.stem)[0])
        assert find_product_use(source) is None


@pytest.mark.long
@since("0.3.0")
def test_solutions_pass(folder: Folder, release: str) -> None:
    """The simulated runs of a lab take seconds, and call the same functions as its examples and its exhaustive inputs."""
    exercises = load_exercises(folder(release, "labs"))
    for path in folder(release, "solutions").iterdir():
        source = path.read_text(encoding="utf-8")
        exercise = lab_of(exercises, source, "en")
        report = check(attrs.evolve(exercise, scenarios=()) if isinstance(exercise, Lab) else exercise, source, seeds=0)
        assert report.status == ("failed" if (release, path.name) in WRONG_SOLUTIONS else "passed"), report.text


@since("0.4.0")
def test_options_of_chaos_runs_load(folder: Folder, release: str) -> None:
    for path in folder(release, "chaos").rglob("*.toml"):
        context = chaos.make_context("chaos", ["--config", str(path)])
        check_application_options(context)
        assert application_of(context).command == tomllib.loads(path.read_text(encoding="utf-8"))["run"]


def fault_lines(path: Path) -> list[str]:
    lines = (line.partition("#")[0].strip() for line in path.read_text(encoding="utf-8").splitlines())
    return [line for line in lines if line[:1].isdigit()]


def essence_of(part: Part) -> object:
    """Returns everything that decides whether a run plays: its script, its instructions, its outcome and the expressions in its texts.

    The wording and the line numbers are left out, because most runs of a release differ from the current ones only in these.
    """
    steps = []
    for step in part.steps:
        before = expressions_in(step.prediction.question, *step.prediction.choices) if step.prediction is not None else set()
        instructions = [(each.verb, each.argument) for each in step.instructions]
        steps.append((before, instructions, expressions_in(step.caption, step.text)))
    return part.script, steps, part.end, expressions_in(part.closing)


def expressions_in(*texts: Mapping[str, str]) -> set[str]:
    return {found[1].strip() for text in texts for translation in text.values() for found in PLACEHOLDER.finditer(translation)}
