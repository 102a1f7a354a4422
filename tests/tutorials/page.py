"""Reads the steps of a tutorial from its Markdown, and compares a command's output with the page.

A `console` block holds commands, each after `$ `, and their output. A line `...` stands for any number of lines. Addresses, ids, durations
and the width of spaces may always differ. HTML comments directly above a block, which readers do not see, say more:

    <!-- varies: REGEX -->      text of the page that matches may be any other text that matches
    <!-- in any order -->       each line must be somewhere in the output
    <!-- exit code: 1 -->       the commands exit with this code instead of 0
    <!-- repeat -->             the commands only observe, and are repeated until their output matches
    <!-- second terminal -->    the command keeps running during the later steps
    <!-- file: NAME -->         the reader saves the block as this file
    <!-- excerpt: NAME -->      the block is a part of this file
    <!-- edit: NAME -->         the block is a diff, which the reader applies to this file
    <!-- body: NAME -->         the block becomes the body of the last function in this file
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

TUTORIALS = Path(__file__).parents[2] / "docs" / "tutorials"
OMITTED = "..."
FILE_ACTIONS = ("file", "excerpt", "edit", "body")
DIRECTIVES = ("varies", "in any order", "exit code", "repeat", "second terminal", *FILE_ACTIONS)
ALWAYS_VARIES = (
    r"127\.0\.0\.1:\d+",
    r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d+",  # the time of a log line
    r"\d{8}-\d{6}",  # the folder of a report
    r"raftkafka \d+\.\d+\.\w+(?:\.\w+)?",
    r"(?:\bid|TopicId:) [\w-]{22}",
    r"pid \d+",
    r"\d+\.\d+ s\b",
)

_BLOCK_OR_PICTURE = re.compile(
    r"^(?P<comments>(?:<!-- [^\n]* -->\n)*)```(?P<language>\w*)\n(?P<text>.*?)^```$|^!\[[^\]]*\]\((?P<picture>[^)]+)\)$",
    re.MULTILINE | re.DOTALL,
)


@attrs.frozen(kw_only=True)
class Command:
    """A shell command, and the output that the page shows for it."""

    text: str
    output: Sequence[str]
    varies: Sequence[str] = ()
    is_in_any_order: bool = False
    exit_code: int = 0
    is_repeated: bool = False
    is_in_second_terminal: bool = False

    def missing_line(self, printed: str) -> str | None:
        """Returns the first line of the page that `printed` lacks, or None if it matches. A line too many is reported as missing `...`."""
        lines = _significant(printed.splitlines())
        expected = _significant(self.output)
        if self.is_in_any_order:
            for line in expected:
                if line != OMITTED and not any(map(self._pattern(line).fullmatch, lines)):
                    return line
            return None
        positions = {0}  # where in `lines` the next line of the page may be
        for line in expected:
            if line == OMITTED:
                positions = set(range(min(positions), len(lines) + 1))
            else:
                pattern = self._pattern(line)
                positions = {position + 1 for position in positions if position < len(lines) and pattern.fullmatch(lines[position])}
            if not positions:
                return line
        return None if len(lines) in positions else OMITTED

    def _pattern(self, line: str) -> re.Pattern[str]:
        """Returns the pattern for a line of the page: its own text, with a wildcard in place of each part that varies."""
        wildcards = [*self.varies, *ALWAYS_VARIES]
        any_wildcard = "|".join(f"(?P<w{index}>{wildcard})" for index, wildcard in enumerate(wildcards))
        pattern = ""
        end = 0
        for found in re.finditer(any_wildcard, line):
            wildcard = wildcards[int(str(found.lastgroup).removeprefix("w"))]
            pattern += f"{re.escape(line[end : found.start()])}(?:{wildcard})"
            end = found.end()
        return re.compile(pattern + re.escape(line[end:]))


@attrs.frozen(kw_only=True)
class FileStep:
    """A block that belongs to a file. `action` is one of `FILE_ACTIONS`."""

    action: str
    name: str
    text: str


@attrs.frozen(kw_only=True)
class Picture:
    path: Path


Step = Command | FileStep | Picture


def read_steps(page: Path) -> Iterator[Step]:
    """Yields the steps of a page in their order."""
    for found in _BLOCK_OR_PICTURE.finditer(page.read_text(encoding="utf-8")):
        if found["picture"]:
            yield Picture(path=(page.parent / found["picture"]).resolve())
            continue
        directives = _directives(found["comments"])
        if found["language"] == "console":
            yield from _commands(found["text"], directives)
        for action in FILE_ACTIONS:
            for name in directives[action]:
                yield FileStep(action=action, name=name, text=found["text"])


def _directives(comments: str) -> dict[str, list[str]]:
    """Returns the values of each directive. A misspelled directive raises KeyError."""
    values: dict[str, list[str]] = {name: [] for name in DIRECTIVES}
    for comment in re.findall(r"<!-- (.*) -->", comments):
        name, _, value = comment.partition(": ")
        values[name].append(value)
    return values


def _commands(block: str, directives: dict[str, list[str]]) -> Iterator[Command]:
    before, *parts = re.split(r"(?m)^\$ ", block)
    assert not before, f"A console block must begin with a command: {block}"
    for part in parts:
        text, *output = part.replace("\\\n", "").splitlines()
        yield Command(
            text=text,
            output=output,
            varies=directives["varies"],
            is_in_any_order=bool(directives["in any order"]),
            exit_code=int(next(iter(directives["exit code"]), 0)),
            is_repeated=bool(directives["repeat"]),
            is_in_second_terminal=bool(directives["second terminal"]),
        )


def _significant(lines: Sequence[str]) -> list[str]:
    """Returns the lines that are not empty, with single spaces between their words."""
    return [" ".join(line.split()) for line in lines if line.strip()]
