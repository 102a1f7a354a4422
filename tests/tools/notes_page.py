"""Parses a Markdown page of commands with their expected output. A `console` block is a terminal session.

    $ kafka-console-producer.sh --bootstrap-server 127.0.0.1:9092 --topic hello.kafka
    >hello                     input at the producer's prompt, which ends with the block or with ^C
    $ kafka-console-consumer.sh --bootstrap-server 127.0.0.1:9092 --topic hello.kafka --from-beginning
    hello
    ^C                         interrupts the command after it has printed the lines above
    Processed a total of 1 messages

In expected output, `...` matches any lines, and `<something>` matches any text without spaces. Standard output comes before standard error.
An `sh` block has commands without prompts or output.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

HOST = "127.0.0.1:9092"
INTERRUPT = "^C"
ANY_LINES = "..."
_FENCE = re.compile(r"^```(\w+)$")
_PLACEHOLDER = re.compile(r"<[a-z ]+>")


@attrs.frozen(kw_only=True)
class PageScript:
    """Shell commands that prepare the directory or write a file."""

    text: str


@attrs.define(kw_only=True)
class PageCommand:
    """A command with its input, and its expected output before and after an interrupt."""

    line_number: int
    text: str
    typed: list[str] = attrs.field(factory=list)
    printed: list[str] = attrs.field(factory=list)
    printed_after_interrupt: list[str] | None = None

    @property
    def tool(self) -> str:
        """The name of the script, without its path and suffix."""
        return shlex.split(self.text)[0].rpartition("/")[2].removesuffix(".sh")

    @property
    def arguments(self) -> list[str]:
        return shlex.split(self.text)[1:]

    @property
    def interrupted(self) -> bool:
        return self.printed_after_interrupt is not None

    @property
    def stdin(self) -> str:
        return "".join(f"{line}\n" for line in self.typed)


def read_page(path: Path) -> Iterator[PageCommand | PageScript]:
    """Yields the scripts and commands of a page in order."""
    kind = ""
    block: list[tuple[int, str]] = []
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), start=1):
        fence = _FENCE.match(line)
        if not kind and fence is not None:
            kind, block = fence[1], []
        elif kind and line == "```":
            if kind == "console":
                yield from _commands(block)
            else:
                yield PageScript(text="".join(f"{text}\n" for _, text in block))
            kind = ""
        elif kind:
            block.append((number, line))
    assert not kind, f"{path}: a block is not closed"


def _commands(block: Sequence[tuple[int, str]]) -> Iterator[PageCommand]:
    command: PageCommand | None = None
    for number, line in block:
        if line.startswith("$ "):
            if command is not None:
                yield command
            command = PageCommand(line_number=number, text=line[2:])
            continue
        assert command is not None, f"line {number}: there is no command above"
        if line.lstrip(">") == INTERRUPT:
            if not line.startswith(">"):
                command.printed_after_interrupt = []
        elif line.startswith(">"):
            command.typed.append(line[1:])
        elif command.printed_after_interrupt is not None:
            command.printed_after_interrupt.append(line)
        else:
            command.printed.append(line)
    if command is not None:
        yield command


def matches(expected: Sequence[str], printed: Sequence[str]) -> bool:
    """Returns whether the printed lines match the expected ones."""
    if not expected:
        return not printed
    if expected[0] == ANY_LINES:
        return any(matches(expected[1:], printed[skipped:]) for skipped in range(len(printed) + 1))
    return bool(printed) and _line_matches(expected[0], printed[0]) and matches(expected[1:], printed[1:])


def _line_matches(expected: str, printed: str) -> bool:
    pattern = r"\S+".join(re.escape(part) for part in _PLACEHOLDER.split(expected.rstrip()))
    return re.fullmatch(pattern, printed.rstrip()) is not None
