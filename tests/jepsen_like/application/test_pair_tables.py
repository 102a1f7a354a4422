"""Tests that a TOML file can give a table for any option that takes NAME=VALUE pairs."""

from __future__ import annotations

from pathlib import Path

import click
import pytest

from raftkafka.cli.config_file import load_config


@click.command()
@click.option("--config", type=click.Path(path_type=Path), is_eager=True, callback=load_config)
@click.option("--env", metavar="NAME=VALUE", multiple=True)
@click.option("--input-header", metavar="NAME=TEMPLATE", multiple=True)
@click.option("--input-topic")
def command(**values: object) -> dict[str, object]:
    return values


def read(tmp_path: Path, text: str) -> dict[str, object]:
    (tmp_path / "chaos.toml").write_text(text)
    values: dict[str, object] = command.main(["--config", str(tmp_path / "chaos.toml")], standalone_mode=False)
    return values


def test_names_keep_their_case_dots_and_underscores(tmp_path: Path) -> None:
    values = read(tmp_path, '[env]\nMy_Url = "a=b"\nlog.level = 3\nDEBUG = true\n[input]\ntopic = "t"\n[input.header]\n__TypeId__ = "x"')
    assert values["env"] == ("My_Url=a=b", "log.level=3", "DEBUG=true")
    assert values["input_header"] == ("__TypeId__=x",)
    assert values["input_topic"] == "t"


@pytest.mark.parametrize(("text", "error"), [("[env]\nA = [1]", "expected a single value for A"), ('[env]\n"A=B" = 1', "a name without =")])
def test_entry_that_is_no_pair_is_rejected(tmp_path: Path, text: str, error: str) -> None:
    with pytest.raises(click.UsageError, match=error):
        read(tmp_path, text)
