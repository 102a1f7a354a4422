"""In every command of our own, a repeated option adds to the earlier one or gives a warning."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from jepsen_like.__main__ import main as check_history
from jepsen_like.chaos import comparison
from raftkafka.cli.commands import commands
from raftkafka.cluster.balance_demo import __main__ as balance_demo

pytestmark = pytest.mark.slow


def leaves(command: click.Command, words: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], click.Command]]:
    if isinstance(command, click.Group):
        for name, each in command.commands.items():
            yield from leaves(each, (*words, name))
    else:
        yield words, command


def output_of(*words: str, program: click.Command = commands) -> str:
    """`--help` ends the command before it does anything."""
    return CliRunner().invoke(program, [*words, "--help"]).output


@pytest.mark.parametrize("program", [commands, comparison.compare, balance_demo.main], ids=["raftkafka", "comparison", "balance_demo"])
def test_every_option_that_takes_one_value_warns_about_a_second(program: click.Command) -> None:
    checked = 0
    for words, command in leaves(program):
        for option in command.params:
            if not isinstance(option, click.Option) or option.multiple or (option.is_flag and not option.secondary_opts):
                continue
            name = option.opts[0]
            twice = [name, option.secondary_opts[0]] if option.is_flag else [name, "1", f"{option.opts[-1]}=2"]
            assert "is given 2 times" in output_of(*words, *twice, program=program), (words, name)
            checked += 1
    assert checked


@pytest.mark.parametrize(
    "words",
    [
        ["sim", "--seed", "1", "--seed", "1", "--trace", "--trace"],
        ["chaos", "--allow", "a", "--allow", "b"],
        ["chaos", "--run", "--seed", "--seed", "2"],
    ],
    ids=" ".join,
)
def test_there_is_no_warning_if_nothing_is_replaced(words: list[str]) -> None:
    assert "Warning" not in output_of(*words)


@pytest.mark.parametrize("name", ["chaos", "sim", "sim-many", "sim-search", "sim-shrink"])
def test_break_adds(name: str) -> None:
    values = commands.commands[name].make_context(name, ["--break", "a,b", "--break", "c"]).params.values()
    assert "a,b,c" in values


def test_second_value_of_a_config_gives_a_warning() -> None:
    done = CliRunner().invoke(commands, ["chaos", "--set", "a=1", "--set", "b=1", "--set", "a=2", "--list"])
    assert done.output.count("Warning") == done.output.count("--set has several values for 'a'") == 1


def test_option_that_replaces_a_list_in_the_file_gives_a_warning(tmp_path: Path) -> None:
    (tmp_path / "chaos.toml").write_text('seed = 1\ntopics = ["a"]\n[set]\n"num.partitions" = 3\n')
    done = CliRunner().invoke(commands, ["chaos", "--config", str(tmp_path / "chaos.toml"), "--set", "a=1", "--seed", "2", "--list"])
    assert done.output.count("Warning") == done.output.count("--set on the command line replaces all values of set in") == 1


def test_checker_warns_about_a_second_directory(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    check_history(["check", str(tmp_path / "missing"), "--out", "a", "--out", "b"])
    assert "--out is given 2 times" in capsys.readouterr().err
