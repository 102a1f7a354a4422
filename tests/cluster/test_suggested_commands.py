"""Tests the commands that messages suggest: `make` in a checkout and `raftkafka` elsewhere. Both must do the same."""

from __future__ import annotations

import shlex
import subprocess
from pathlib import Path

import pytest

from raftkafka.base.advice import COMMANDS, FLAGS, suggested_command
from raftkafka.cluster.hints import advise

ROOT = Path(__file__).parents[2]
VALUES = {
    "NODE": 2,
    "NODES": 5,
    "PORT": 9192,
    "A": 1,
    "B": "2,3",
    "SEED": 7,
    "TIME": 30,
    "KILL": 1,
    "FORCE": 1,
    "ONLY": 1,
    "SKIP_TOPICS": 1,
    "ROLES": "broker",
}


def options(words: list[str]) -> dict[str, str]:
    """Returns the options of a command line with their values. A flag has an empty value."""
    found: dict[str, str] = {}
    for place, word in enumerate(words):
        if word.startswith("--"):
            found[word] = "" if word in FLAGS or place + 1 == len(words) else words[place + 1]
    return found


@pytest.mark.parametrize("target", COMMANDS)
def test_suggested_command_matches_the_make_target(target: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    variables = {variable: VALUES.get(variable, "x") for variable in COMMANDS[target][1]}
    monkeypatch.chdir(ROOT)
    typed = suggested_command(target, **variables)
    assert typed.startswith(f"make {target}")
    called = subprocess.run([*shlex.split(typed), "-n", "-o", ".venv/.runtime", "-o", ".venv/.dev"], capture_output=True, text=True)
    _, main, by_make = called.stdout.replace("\\\n", " ").partition("raftkafka.cli.main ")
    assert main, called.stderr
    monkeypatch.chdir(tmp_path)
    _, *own = shlex.split(suggested_command(target, **variables))
    command = COMMANDS[target][0].split()
    assert own[: len(command)] == shlex.split(by_make)[: len(command)] == command
    assert options(own).items() <= options(shlex.split(by_make)).items()


def test_path_with_a_space_is_quoted(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    assert suggested_command("sim", PLAN="my plan").endswith(" sim --plan 'my plan'")
    assert advise("other", "start", NODE=2).endswith(" cluster start --node 2 --name other")
