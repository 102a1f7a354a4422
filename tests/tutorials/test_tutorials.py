"""Follows each tutorial from its first command to its last, and compares every output with the page."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.tutorials.page import TUTORIALS, Command, FileStep, Step, read_steps
from tests.tutorials.reader import reader_in

pytestmark = [pytest.mark.slow, pytest.mark.long]


def follow(steps: Sequence[Step], directory: Path) -> None:
    assert any(isinstance(step, Command) for step in steps)
    with reader_in(directory) as reader:
        for step in steps:
            reader.follow(step)


def service_steps() -> tuple[list[Step], list[Step], list[Step]]:
    """Splits the service tutorial before its first chaos run and before its fix. Both runs in one test could reach the watchdog's limit."""
    steps = list(read_steps(TUTORIALS / "service.md"))
    run = next(index for index, step in enumerate(steps) if isinstance(step, Command) and step.text.startswith("raftkafka chaos"))
    fix = next(index for index, step in enumerate(steps) if isinstance(step, FileStep) and step.action == "edit")
    return steps[:run], steps[run:fix], steps[fix:]


@pytest.mark.cluster
def test_service_of_the_tutorial_loses_a_record(tmp_path: Path) -> None:
    preparation, failure, _ = service_steps()
    follow(preparation + failure, tmp_path)


@pytest.mark.cluster
def test_service_of_the_tutorial_passes_after_the_fix(tmp_path: Path) -> None:
    preparation, failure, fix = service_steps()
    plan = next("\n".join(step.output) for step in failure if isinstance(step, Command) and step.text == "cat lost.plan")
    saving = Command(text=f"echo {shlex.quote(plan)} > lost.plan", output=[])
    follow([*preparation, saving, *fix], tmp_path)


@pytest.mark.cluster
def test_cluster_tutorial_shows_what_its_commands_print(tmp_path: Path) -> None:
    follow(list(read_steps(TUTORIALS / "cluster.md")), tmp_path)


def test_replication_tutorial_shows_what_its_commands_print(tmp_path: Path) -> None:
    follow(list(read_steps(TUTORIALS / "replication.md")), tmp_path)
