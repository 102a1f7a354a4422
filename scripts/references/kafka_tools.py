"""The reference of Kafka's tools, from the declarations of their options.

The text of `--help` would be easier to copy, but argparse formats it differently in each version of Python.
"""

from __future__ import annotations

import argparse
import contextlib
import io
from collections.abc import Iterator, Sequence
from unittest import mock

from raftkafka.tools.command_line.options import Option, OptionParser
from raftkafka.tools.command_line.subcommands import CommandParser
from raftkafka.tools.registry import TOOLS
from raftkafka.tools.run import run_tool
from scripts.references.markdown import block, code, document, link_to_heading, notice, prose, table

INTRODUCTION = """\
This page lists the options of the tools that come from Apache Kafka. Run a tool as a script, such as `bin/kafka-topics.sh`, or as a
subcommand, such as `raftkafka topics`. [Command line tools](tools.md) says how to get the scripts, and where they differ from Apache
Kafka's."""


def page() -> str:
    names = sorted(TOOLS)
    overview = table(("tool", "purpose"), [(link_to_heading(code(TOOLS[name].script)), prose(TOOLS[name].summary)) for name in names])
    sections = [part for name in names for part in _tool(name)]
    return document(["# Options of Kafka's tools", notice("the help texts in raftkafka/tools/"), INTRODUCTION, overview, *sections])


def _tool(name: str) -> Iterator[str]:
    yield f"## {code(TOOLS[name].script)}"
    match _parser_of(name):
        case OptionParser() as parser:
            yield from _introduction(parser.summary, parser.examples)
            yield _table([_option_row(option) for option in sorted(parser.options, key=lambda option: option.name)])
        case CommandParser() as parser:
            yield from _command_parser(parser, TOOLS[name].script)
        case str() as usage:
            yield block(usage.strip())


def _parser_of(name: str) -> OptionParser | CommandParser | str:
    """Returns the parser that a tool asks for its help, or the printed help of a tool that has no parser."""
    printed = io.StringIO()
    with (
        mock.patch.object(OptionParser, "help", autospec=True, return_value="") as option_help,
        mock.patch.object(CommandParser, "format_help", autospec=True, return_value="") as command_help,
        contextlib.redirect_stdout(printed),
        contextlib.redirect_stderr(printed),
    ):
        run_tool(name, ["--help"])
    call = option_help.call_args or command_help.call_args
    return printed.getvalue() if call is None else call.args[0]


def _introduction(summary: str, examples: Sequence[str]) -> Iterator[str]:
    yield prose(summary)
    if examples:
        yield block("\n".join(examples), "sh")


def _option_row(option: Option) -> tuple[str, str]:
    placeholder = "" if option.argument is None else f" <{option.argument}>"
    names = [f"-{name}" if len(name) == 1 else f"--{name}" for name in option.names]
    names[0] += placeholder
    meaning = "<br>".join(prose(line) for line in option.help.splitlines())
    if option.default:
        meaning += f" Default: {code(option.default)}."
    return ", ".join(map(code, names)), meaning


def _command_parser(parser: CommandParser, path: str) -> Iterator[str]:
    yield from _introduction(parser.summary, parser.examples)
    rows = []
    subcommands: dict[str, CommandParser] = {}
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            subcommands = action.choices
        elif action.dest != "help_wanted" and action.help != argparse.SUPPRESS:
            rows.append(_action_row(action))
    yield _table(rows)
    for name, subcommand in subcommands.items():
        yield f"### {code(f'{path} {name}')}"
        yield from _command_parser(subcommand, f"{path} {name}")


def _action_row(action: argparse.Action) -> tuple[str, str]:
    placeholder = "" if action.nargs == 0 else str(action.metavar or action.dest.upper())
    names = [*action.option_strings] or [""]
    names[0] = f"{names[0]} {placeholder}".strip()
    meaning = prose((action.help or "") % vars(action))
    return ", ".join(map(code, names)), f"{meaning} Required." if action.required else meaning


def _table(rows: Sequence[tuple[str, str]]) -> str:
    return table(("option", "meaning"), rows) if rows else ""
