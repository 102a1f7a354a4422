"""The reference of the `raftkafka` command, from the declarations that also make its `--help`."""

from __future__ import annotations

import inspect
import textwrap
from collections.abc import Iterator
from pathlib import PurePath

import click

from raftkafka.cli import broker
from raftkafka.cli.commands import commands
from raftkafka.cli.help_sections import SectionedCommand, SectionedGroup, summary_of
from scripts.references.markdown import block, code, document, link_to_heading, notice, prose, table

INTRODUCTION = """\
This page lists every subcommand of `raftkafka` with its options. Add `--help` to a command to see the same text in a terminal. In a
checkout, the program is `.venv/bin/raftkafka`, and `make help` lists the shortcuts for it.

[Options of Kafka's tools](tool-options.md) covers `raftkafka topics` and the other tools that come from Apache Kafka.
[Compatibility](compatibility.md#stable-interfaces) describes the exit codes, and what a repeated option does."""


def page() -> str:
    return document(["# Commands", notice("the help texts in raftkafka/cli/"), INTRODUCTION, *_subcommands(commands, "raftkafka", level=2)])


def meaning_of(option: click.Option) -> str:
    """Returns an option's help, followed by its allowed values and its default."""
    sentences = [prose(option.help or "")]
    if isinstance(option.type, click.Choice):
        sentences.append(f"Values: {', '.join(code(str(choice)) for choice in option.type.choices)}.")
    elif isinstance(option.type, click.IntRange | click.FloatRange):
        least, most = option.type.min, option.type.max
        if least is not None and most is not None:
            sentences.append(f"Range: {least:.12g} to {most:.12g}.")
        elif least is not None:
            sentences.append(f"Minimum: {least:.12g}.")
    if isinstance(option.show_default, str):
        sentences.append(f"Default: {prose(option.show_default)}.")
    elif option.show_default and isinstance(option.default, str | int | float | PurePath):
        sentences.append(f"Default: {code(_default_of(option))}.")
    if option.required:
        sentences.append("Required.")
    return " ".join(filter(None, sentences))


def _default_of(option: click.Option) -> str:
    if option.secondary_opts:
        return option.opts[0] if option.default else option.secondary_opts[0]
    return str(option.default)


def _subcommands(group: SectionedGroup, path: str, *, level: int) -> Iterator[str]:
    """Yields a table of a group's commands, and then a section for each."""
    names = [name for section in group.command_sections().values() for name in section]
    rows = [(link_to_heading(code(f"{path} {name}")), prose(summary_of(group.commands[name]))) for name in names]
    yield table(("command", "purpose"), rows)
    for name in names:
        yield from _command(group.commands[name], f"{path} {name}", level=level)


def _command(command: click.Command, path: str, *, level: int) -> Iterator[str]:
    yield f"{'#' * level} {code(path)}"
    yield from _paragraphs(command.help or "")
    if isinstance(command, SectionedGroup):
        yield from _subcommands(command, path, level=level + 1)
    elif command.name == "broker":  # This command has its own parser, so that it starts without click.
        yield block(broker.USAGE.format(examples="configs").rstrip())
    else:
        yield block(" ".join([path, *_usage_of(command)]))
        yield from _options(command, level=level + 1)


def _paragraphs(help_text: str) -> Iterator[str]:
    for paragraph in inspect.cleandoc(help_text).split("\n\n"):
        is_preformatted = paragraph.startswith("\b\n")
        yield block(textwrap.dedent(paragraph.removeprefix("\b\n"))) if is_preformatted else prose(paragraph)


def _usage_of(command: click.Command) -> Iterator[str]:
    if _visible_options(command.params):
        yield "[OPTIONS]"
    for argument in command.params:
        if isinstance(argument, click.Argument):
            name = argument.human_readable_name
            if argument.metavar is None:
                name = name if argument.required else f"[{name}]"
                name = name if argument.nargs == 1 else f"{name}..."
            yield name


def _options(command: click.Command, *, level: int) -> Iterator[str]:
    sections = command.option_sections() if isinstance(command, SectionedCommand) else {"": command.params}
    for heading, parameters in sections.items():
        if options := _visible_options(parameters):
            yield f"{'#' * level} {prose(heading)}" if heading else ""
            yield table(("option", "meaning"), [(_names_of(option), meaning_of(option)) for option in options])


def _visible_options(parameters: list[click.Parameter]) -> list[click.Option]:
    return [option for option in parameters if isinstance(option, click.Option) and not option.hidden]


def _names_of(option: click.Option) -> str:
    """Returns the names of an option, each with the placeholder of its value."""
    if option.is_flag or option.count:
        placeholder = ""
    elif option.metavar:
        placeholder = option.metavar
    elif isinstance(option.type, click.Choice):
        placeholder = "CHOICE"
    else:
        placeholder = option.type.name.upper().removesuffix(" RANGE")
    return ", ".join(code(f"{name} {placeholder}".strip()) for name in (*option.opts, *option.secondary_opts))
