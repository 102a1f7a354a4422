"""Tests that everything the docs refer to exists: make targets and variables, commands and options, pages and headings."""

from __future__ import annotations

import contextlib
import functools
import io
import re
from collections.abc import Collection, Iterator
from pathlib import Path

import click
import pytest

from raftkafka.cli.commands import commands
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.tools.registry import SCRIPTS, TOOLS
from raftkafka.tools.run import run_tool

ROOT = Path(__file__).parents[2]
PAGES = [
    ROOT / "README.md",
    ROOT / "ARCHITECTURE.md",
    ROOT / "CHANGELOG.md",
    ROOT / "CONTRIBUTING.md",
    *sorted((ROOT / "docs").rglob("*.md")),
]
MAKEFILE = (ROOT / "Makefile").read_text()

MAKE = re.compile(r"(?<![\w-])make ([a-z][a-z-]*)((?: +[A-Z_]+=\S*)*)")
COMMAND = re.compile(r"(?:\$ )?(?:\./|[\w./]*bin/)?(raftkafka|kafka-[a-z0-9-]+)(?:\.sh)?(?= |$)(.*)")
OPTION = re.compile(r"(?<![\w-])--?[a-zA-Z][\w.-]*")
LINK = re.compile(r"\]\(([^)\s]+)\)")
NO_TOOLS = {"kafka-python", "kafka-go", "kafka-streams", "kafka-connect"}
NO_VARIABLES = {"MISTAKE", "PATH", "RAFTKAFKA_INSTALLER", "CN"}  # CN= starts the subject of a certificate


def typed(text: str) -> Iterator[str]:
    """Yields each code line and each inline code span of a page. A line with several shell commands is split into them."""
    in_block = False
    for line in text.replace("\\\n", " ").splitlines():
        if line.startswith("```"):
            in_block = not in_block
        elif in_block or line.startswith("    "):
            code = re.split(r" #|^#", line)[0]
            yield from (part.strip() for part in re.split(r"&&|\|\||[|;]|\$\(|\bdo ", code))
        else:
            yield from re.findall(r"`([^`]+)`", line)


def errors_in(text: str) -> Iterator[str]:
    """Yields an error for each unknown target, variable, command or option that a page uses."""
    for piece in typed(text):
        for target, variables in MAKE.findall(piece):
            if not re.search(rf"(?m)^{target}:", MAKEFILE):
                yield f"make {target}: there is no such target"
            yield from unknown_variables(variables)
        yield from unknown_variables(piece.partition(" ")[0])
        command = COMMAND.match(piece)
        if command is not None and command[1] not in NO_TOOLS:
            # A quoted argument may be the command of another program, with that program's options.
            arguments = re.sub(r'"[^"]*"', "ARGUMENT", command[2].strip())
            # Text after two spaces or a tab describes the command, and is not part of it.
            yield from wrong_in(command[1], re.split(r"  |\t", arguments)[0].split())
        elif re.match(r"--\w", piece) and piece.split()[0] not in all_options():
            yield f"{piece}: no command has this option"


def unknown_variables(text: str) -> Iterator[str]:
    """Yields an error for each assignment such as NODES=3 whose variable the Makefile does not use."""
    for variable in re.findall(r"(?:^| )([A-Z_]+)=", text):
        if variable not in NO_VARIABLES and not re.search(rf"\$\([^)]*\b{variable}\b", MAKEFILE):
            yield f"{variable}=: the Makefile knows no such variable"


def wrong_in(program: str, words: list[str]) -> Iterator[str]:
    """Yields an error for each subcommand or option that the program does not have."""
    line = " ".join([program, *words])
    tool = SCRIPTS.get(program)
    accepted: Collection[str]
    if program == "raftkafka" and words and words[0] in TOOLS and words[0] not in commands.commands:
        tool, *words = words
    if tool is not None:
        accepted = options_of_tool(tool).union(*(options_of_tool(tool, word) for word in words if word in subcommands_of_tool(tool)))
    elif program == "raftkafka":
        command, accepted = click_command(words)
        if command is None:
            yield f"{line}: there is no such command"
            return
    elif line in PROJECTS:
        return
    else:
        yield f"{line}: there is no such tool"
        return
    for option in OPTION.findall(" ".join(word.partition("=")[0] for word in words if word.startswith("-"))):
        if option not in accepted:
            yield f"{line}: there is no option {option}"


def click_command(words: list[str]) -> tuple[click.Command | None, set[str]]:
    """Returns the command that these words select, or None if there is none, and the options that it accepts."""
    command: click.Command = commands
    accepted = {"-h", "--help", "--version"}
    for word in words:
        if not isinstance(command, click.Group) or not re.fullmatch("[a-z][a-z-]*", word):
            break
        if word not in command.commands:
            return None, accepted
        command = command.commands[word]
        accepted |= options_of(command)
    return command, accepted


def options_of(command: click.Command) -> set[str]:
    return {name for param in command.params for name in (*param.opts, *param.secondary_opts)}


@functools.cache
def help_of_tool(tool: str, *subcommand: str) -> str:
    """Returns a tool's help text without its examples, because an option in an example may not exist."""
    printed = io.StringIO()
    with contextlib.redirect_stdout(printed), contextlib.redirect_stderr(printed):
        run_tool(tool, [*subcommand, "--help"])
    return "\n".join(line for line in printed.getvalue().splitlines() if not line.startswith("  kafka-"))


def options_of_tool(tool: str, *subcommand: str) -> frozenset[str]:
    return frozenset(OPTION.findall(help_of_tool(tool, *subcommand)))


def subcommands_of_tool(tool: str) -> list[str]:
    _, _, listed = help_of_tool(tool).partition("positional arguments:")
    return re.findall(r"(?m)^ {4}([a-z][a-zA-Z-]+)(?=  |$)", listed)


@functools.cache
def all_options() -> frozenset[str]:
    """Returns the options of all commands and tools."""
    groups: list[click.Group] = [commands]
    found: set[str] = set()
    for group in groups:
        for command in group.commands.values():
            found |= options_of(command)
            if isinstance(command, click.Group):
                groups.append(command)
    for tool in TOOLS:
        found |= options_of_tool(tool).union(*(options_of_tool(tool, word) for word in subcommands_of_tool(tool)))
    return frozenset(found)


def headings(page: Path) -> set[str]:
    """Returns the link anchors of a page's headings."""
    found = re.findall(r"(?m)^#+ (.+)$", page.read_text(encoding="utf-8"))
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in found}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_commands_in_a_page_exist(page: Path) -> None:
    assert not list(errors_in(page.read_text(encoding="utf-8")))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_resolve(page: Path) -> None:
    for link in LINK.findall(page.read_text(encoding="utf-8")):
        if "://" not in link:
            path, _, heading = link.partition("#")
            target = page.parent / path if path else page
            assert target.exists(), link
            assert not heading or target.suffix == ".py" or heading in headings(target), link  # test_code_tour.py checks the names


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("`make clustre`", "no such target"),
        ("    make cluster NODE_COUNT=3      three nodes", "no such variable"),
        ("```sh\nraftkafka simulate --seed 7\n```", "no such command"),
        ("`raftkafka cluster up --size 3`", "no option --size"),
        ("```\n$ ./kafka-topics.sh --list --sorted\n```", "no option --sorted"),
        ("`kafka-storage format --initial-voters 1`", "no option --initial-voters"),
        ("`bin/kafka-topic.sh --list`", "no such tool"),
        ("With `--backwards` it is quicker.", "no command has this option"),
        ("`QUICKLY=1` does not ask.", "no such variable"),
    ],
)
def test_unknown_name_is_detected(text: str, complaint: str) -> None:
    assert [complaint in each for each in errors_in(text)] == [True]
