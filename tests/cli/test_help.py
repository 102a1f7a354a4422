"""`raftkafka --help` and `make help` list everything under task headings, in complete lines that fit a terminal."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from raftkafka.cli.chaos_commands import chaos
from raftkafka.cli.commands import commands
from raftkafka.cli.help_sections import SectionedGroup
from raftkafka.tools.run import run_tool

ROOT = Path(__file__).parents[2]
TERMINAL_WIDTH = 80


def command_paths(command: click.Command, *path: str) -> Iterator[tuple[str, ...]]:
    yield path
    if isinstance(command, click.Group):
        for name, child in command.commands.items():
            yield from command_paths(child, *path, name)


def help_of(group: click.Command, *path: str, width: int = TERMINAL_WIDTH) -> str:
    result = CliRunner().invoke(group, [*path, "--help"], terminal_width=width)
    assert result.exit_code == 0, result.output
    return result.output


def listed(text: str, prefix: str = "") -> dict[str, list[str]]:
    """Returns the names under each heading of a help text."""
    sections = re.findall(r"(?m)^(\S.*):\n((?:  .*\n)+)", text)
    return {heading: re.findall(rf"(?m)^  {prefix}([a-z][\w-]*) ", body) for heading, body in sections if heading != "Options"}


@pytest.mark.parametrize("path", [(), ("cluster",)], ids=["raftkafka", "cluster"])
def test_every_command_is_listed_once_under_a_task(path: tuple[str, ...]) -> None:
    group = commands.commands[path[0]] if path else commands
    assert isinstance(group, SectionedGroup)
    sections = listed(help_of(commands, *path))
    assert "Other commands" not in sections, "add the new command to SECTIONS"
    external = [name for rows in group.external.values() for name in rows]
    assert sorted(name for names in sections.values() for name in names) == sorted([*group.commands, *external])


@pytest.mark.parametrize("path", [path for path in command_paths(commands) if path != ("broker",)], ids=" ".join)
def test_help_fits_the_terminal_without_truncation(path: tuple[str, ...]) -> None:
    for line in help_of(commands, *path).splitlines():
        assert len(line) <= TERMINAL_WIDTH and "\\b" not in line, line
        assert line.startswith("Usage:") or not re.search(r"[a-z]\.\.\.$", line), line


def test_long_summary_is_wrapped_and_unassigned_command_is_listed() -> None:
    summary = "A first sentence that is too long for one line of a narrow terminal. A second one."
    group = SectionedGroup("sample", sections={"Tasks": ["first"]})
    group.add_command(click.Command("first", help=f"{summary}\n\nDetails."))
    group.add_command(click.Command("forgotten", help="Short."))
    text = help_of(group, width=50)
    assert listed(text) == {"Tasks": ["first"], "Other commands": ["forgotten"]}
    assert summary in " ".join(text.split()) and "Details" not in text


def test_every_chaos_option_is_listed_once_under_its_mode() -> None:
    sections = re.findall(r"(?m)^(\S.*):\n((?:  .*\n)+)", help_of(commands, "chaos"))
    options = {heading: re.findall(r"(?m)^  (?:-\w, )?(--[\w-]+)", body) for heading, body in sections}
    assert options.pop("Other options") == ["--help"], "declare the new option with raftkafka.cli.chaos_sections.option"
    assert sorted(name for names in options.values() for name in names) == sorted(option.opts[0] for option in chaos.params)


def test_headings_of_chaos_say_which_options_need_or_exclude_run() -> None:
    for heading, options in chaos.option_sections().items():
        for option in options:
            needs_run = option.name == "application" or bool(option.needs)
            assert heading.startswith("Your application") == needs_run, option.opts
            assert set(option.needs) <= {other.opts[0] for other in chaos.params}, option.opts


def test_cluster_help_lists_the_commands_of_kafka_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    run_tool("cluster", ["--help"])
    subcommands = re.findall(r"(?m)^    ([a-z-]+)", capsys.readouterr().out)
    assert sorted(listed(help_of(commands, "cluster"))["From Apache Kafka's kafka-cluster"]) == sorted(subcommands)


@pytest.mark.slow
def test_help_does_not_import_the_tools_or_the_broker() -> None:
    code = "import sys; from raftkafka.cli.main import main\ntry: main(['--help'])\nexcept SystemExit: print(*sys.modules, file=sys.stderr)"
    loaded = set(subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stderr.split())
    assert "raftkafka.cli.commands" in loaded
    assert not loaded & {"confluent_kafka", "raftkafka.tools.topics", "raftkafka.broker.node", "raftkafka.simulation.world"}


def test_make_help_lists_every_documented_target_under_a_task() -> None:
    text = subprocess.run(["make", "--no-print-directory", "help"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    sections = listed(text, prefix="make ")
    assert len(sections) > 1
    targets = re.findall(r"(?m)^([a-z][a-z-]*):.*## ", (ROOT / "Makefile").read_text())
    assert [name for names in sections.values() for name in names] == targets
    assert [line for line in text.splitlines() if len(line) > TERMINAL_WIDTH] == []
