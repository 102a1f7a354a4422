"""Tests the comparison of a command's output with a tutorial, which must notice every difference that the page does not allow."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.tutorials.page import Command, read_steps


def command_of(tmp_path: Path, output: str, *, comments: str = "") -> Command:
    page = tmp_path / "page.md"
    page.write_text(f"Text.\n\n{comments}```console\n$ raftkafka \\\n  apis\n{output}\n```\n")
    (command,) = read_steps(page)
    assert isinstance(command, Command)
    assert command.text.split() == ["raftkafka", "apis"]
    return command


@pytest.mark.parametrize(
    ("shown", "printed", "missing"),
    [
        ("a  b\n\nc", "a\tb\nc\n", None),
        ("a\n...\nd", "a\nb\nc\nd", None),
        ("a\n...\nd", "a\nd", None),
        ("...\na\nb", "a\nc\na\nb", None),
        ("at 127.0.0.1:9092 in 1.4 s", "at 127.0.0.1:13440 in 12.0 s", None),
        ("Leader: 2", "Leader: 3", "Leader: 2"),
        ("a.c", "abc", "a.c"),
        ("a\nb", "b\na", "a"),
        ("a\n...\nb", "a", "b"),
        ("a", "a\nTraceback", "..."),
        ("", "a warning", "..."),
    ],
)
def test_output_must_have_the_lines_of_the_page(tmp_path: Path, shown: str, printed: str, missing: str | None) -> None:
    assert command_of(tmp_path, shown).missing_line(printed) == missing


def test_text_varies_only_within_its_pattern(tmp_path: Path) -> None:
    command = command_of(tmp_path, "Leader: 3 of 3", comments="<!-- varies: Leader: [13] -->\n")
    assert command.missing_line("Leader: 1 of 3") is None
    assert command.missing_line("Leader: 2 of 3") is not None
    assert command.missing_line("Leader: 1 of 1") is not None


def test_lines_in_any_order_must_all_be_there(tmp_path: Path) -> None:
    command = command_of(tmp_path, "a\n...\nb", comments="<!-- in any order -->\n")
    assert command.missing_line("b\nc\na") is None
    assert command.missing_line("a\nc") == "b"


def test_misspelled_directive_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(KeyError):
        command_of(tmp_path, "", comments="<!-- repaet -->\n")
