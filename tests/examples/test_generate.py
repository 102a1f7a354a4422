"""Tests `raftkafka generate example`."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from raftkafka.base.data_files import EXAMPLES
from raftkafka.cli import generate_commands


def generate(*arguments: str | Path) -> Result:
    return CliRunner().invoke(generate_commands.example, list(map(str, arguments)))


def test_help_names_every_example() -> None:
    help_text = generate("--help").output
    assert [path for path in EXAMPLES.glob("*/chaos.toml") if path.parent.name not in help_text] == []


@pytest.mark.parametrize("name", ["biling", "../configs", ""])
def test_unknown_example_is_rejected_with_the_choices(name: str, tmp_path: Path) -> None:
    result = generate(name, tmp_path / "new")
    assert (result.exit_code, "Choose one of: billing, " in result.output) == (2, True)
    assert list(tmp_path.iterdir()) == []


def test_edited_example_is_not_overwritten(tmp_path: Path) -> None:
    (tmp_path / "service.py").write_text("mine")
    result = generate("billing", tmp_path)
    assert (result.exit_code, "is not empty" in result.output) == (1, True)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


def test_copy_is_writable_and_leaves_out_what_a_build_has_left(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    source = tmp_path / "examples" / "shop"
    for name in ("chaos.toml", "src/Shop.java", "target/shop.jar", "reports/report.txt"):
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).touch(mode=0o444)
    monkeypatch.setattr(generate_commands, "EXAMPLES", source.parent)
    copy = tmp_path / "copy"
    assert generate("shop", copy).output == f"{copy}: wrote chaos.toml, src/Shop.java\n"
    assert (copy / "src" / "Shop.java").stat().st_mode & 0o200
