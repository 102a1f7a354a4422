"""Checks the commands and files that the tutorials show but do not run. `make chaos-examples` runs the recipes' examples."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from raftkafka.cli.commands import commands
from tests.tutorials.page import TUTORIALS, FileStep, read_steps
from tests.tutorials.reader import Reader

pytestmark = pytest.mark.slow

RECIPES = TUTORIALS / "recipes.md"


def generate(*arguments: str) -> None:
    result = CliRunner().invoke(commands, ["generate", *arguments])
    assert result.exit_code == 0, result.output


def parse_chaos_command(line: str) -> None:
    """Parses a command line and the file of its `--config`, without starting a run. Raises `click.UsageError`."""
    program, command, *arguments = shlex.split(line.removeprefix("MISTAKE=1 "))
    assert (program, command) == ("raftkafka", "chaos")
    commands.commands["chaos"].make_context("chaos", arguments).close()


def test_recipes_show_the_files_of_the_examples_and_valid_commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    generate("example", "billing")
    blocks = re.findall(r"(?ms)^```sh\n(.*?)^```$", RECIPES.read_text())
    for line in "".join(blocks).splitlines():
        if line.startswith("raftkafka generate "):
            generate(*line.split()[2:])
    reader = Reader(directory=tmp_path, port=0)
    for step in read_steps(RECIPES):
        reader.follow(step)

    assert len(blocks) == 5
    for block in blocks:
        (folder,) = re.findall(r"(?m)^cd (.+)$", block)
        monkeypatch.chdir(tmp_path / folder)
        lines = re.findall(r"(?m)^.*raftkafka chaos .*$", block)
        assert lines
        for line in lines:
            parse_chaos_command(line)


def test_workflow_of_the_service_tutorial_has_a_valid_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    generate("example", "billing", ".")
    (workflow,) = (step for step in read_steps(TUTORIALS / "service.md") if isinstance(step, FileStep) and step.name.endswith(".yml"))
    jobs = yaml.safe_load(workflow.text)["jobs"]
    line, merge = (step["run"] for job in jobs.values() for step in job["steps"] if step.get("run", "").startswith("raftkafka "))
    shards = jobs["chaos"]["strategy"]["matrix"]["shard"]
    assert line.endswith(f"/{len(shards)}")
    assert merge.split()[1] in commands.commands
    for shard in shards:
        parse_chaos_command(line.replace("${{ matrix.shard }}", str(shard)))
