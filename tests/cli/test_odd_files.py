"""A file that a user writes works in every common encoding, and a deeply nested or huge one gets an error and never a traceback."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from raftkafka.cli.commands import commands
from raftkafka.teaching.labs.contracts import CONTRACTS

pytestmark = pytest.mark.slow

DEEP_KEY = ".".join(["a"] * 2_000)
ODD_TOML = {
    "key": f"{DEEP_KEY} = 1",
    "table": f"[{DEEP_KEY}]\nb = 1",
    "key below the limit of the text": f"[set]\n{'a.' * 990}a = 1",
    "key in a table": f"x = {{ {DEEP_KEY} = 1 }}",
    "very long key": f"{'a . ' * 200_000}a = 1",
    "arrays": f"x = {'[' * 2_000}{']' * 2_000}",
    "fewer arrays": f"x = {'[' * 200}{']' * 200}",
    "inline tables": f"x = {'{ a = ' * 2_000}1{'}' * 2_000}",
    "decimal integer": f"seed = {'9' * 5_000}",
    "hexadecimal integer": f"seed = 0x{'f' * 5_000}",
    "huge": f"# {'x' * (17 << 20)}",
}
VALID_TOML = {"chaos": "seed = 3\n", "profile": "duration_ms = 0\n", "lab": f'title = "t"\nfunctions = ["{next(iter(CONTRACTS))}"]\n'}


def load(kind: str, data: bytes, folder: Path) -> Result:
    path = folder / "mine" / "lab.toml"
    path.parent.mkdir()
    path.write_bytes(data)
    path.with_name("task.en.txt").write_text("The task.")
    words = {
        "chaos": ["chaos", "--config", str(path), "--list"],
        "profile": ["sim", "--profile", str(path), "--summary"],
        "lab": ["lab", "list", "--labs", str(folder)],
    }
    return CliRunner().invoke(commands, words[kind], catch_exceptions=False)


@pytest.mark.parametrize("kind", VALID_TOML)
@pytest.mark.parametrize("name", ODD_TOML)
def test_nested_or_huge_toml_gets_a_short_error(kind: str, name: str, tmp_path: Path) -> None:
    done = load(kind, ODD_TOML[name].encode(), tmp_path)
    assert done.exit_code in (1, 2)
    assert "lab.toml" in done.output
    assert any(reason in done.output for reason in ("nested too deeply", "too large", "larger than the limit")), done.output[:500]


@pytest.mark.parametrize("kind", VALID_TOML)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_toml_from_windows_loads(kind: str, encoding: str, tmp_path: Path) -> None:
    text = f"# café\n{VALID_TOML[kind]}".replace("\n", "\r\n")
    done = load(kind, text.encode(encoding), tmp_path)
    assert done.exit_code == 0, done.output


LESSON = "title t\nask a\nrun r\n"
PLAN, PROFILE, LEARN, LAB = "sim --plan x.txt", "sim --profile lab.toml", "learn x --lessons .", "lab list --labs ."


@pytest.mark.parametrize(
    ("command", "text", "reason"),
    [
        pytest.param(PLAN, f"profile {'a' * 1_000}", "there is no profile", id="long name"),
        pytest.param(PLAN, f"profile default{'+mixed' * 2_000}", "at most 2000 characters", id="many suffixes"),
        pytest.param(PLAN, f"1 ms +1 set all replication.factor={'9' * 5_000}", "must be a positive integer", id="long number"),
        (PLAN, "set node_count 0", "node_count must be at least 1"),
        (PROFILE, "node_count = 0", "node_count must be at least 1"),
        (PROFILE, "choices.node_count = []", "needs at least one value"),
        (PROFILE, 'properties.nothing = "1"', "unknown key"),
        (LEARN, f"{LESSON}    set properties.nothing 1\nstep s", "unknown key"),
        pytest.param(LEARN, f"{LESSON}step s\n    check {'not ' * 2_000}unknown", "Error: x.txt, line 5", id="deep expression"),
        pytest.param(
            LAB,
            f'title = "t"\nfunctions = ["grant_vote"]\n[[examples]]\nen = "a"\ncall = "grant_vote(a={"-" * 50_000}1)"',
            "lab.toml: ",
            id="deep call",
        ),
    ],
)
def test_impossible_value_gets_an_error(command: str, text: str, reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "mine"
    folder.mkdir()
    monkeypatch.chdir(folder)
    Path("x.txt" if command in (PLAN, LEARN) else "lab.toml").write_text(text)
    if command == LAB:
        Path("task.en.txt").write_text("The task.")
    done = CliRunner().invoke(commands, command.split(), catch_exceptions=False)
    assert done.exit_code != 0
    assert reason in done.output
