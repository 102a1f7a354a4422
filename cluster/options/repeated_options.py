"""Makes sure that a repeated option never replaces an earlier value silently.

An option with `multiple=True` adds its values. For any other option the last value wins, as scripts may expect, and the user gets a
warning. The groups of `raftkafka` check the arguments of all their commands, so a new option or command needs nothing for this.
"""

from __future__ import annotations

import copy
from collections.abc import Sequence

import click

_GIVEN = "raftkafka.options_on_command_line"


class StandaloneCommand(click.Command):
    """A command that is a program of its own, so that no group checks its arguments."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        check_repeated_options(self, args, ctx)
        return super().parse_args(ctx, args)


def warn(message: str) -> None:
    """Prints a warning about the user's input."""
    click.echo(f"Warning: {message}", err=True)


def check_repeated_options(command: click.Command, arguments: Sequence[str], parent: click.Context) -> None:
    """Warns about each option of a command that takes one value, but has several different ones in `arguments`."""
    options = [each for each in command.params if isinstance(each, click.Option)]
    given = _all_values(command, options, arguments)
    parent.meta[_GIVEN] = set(given)
    for option in options:
        values = given.get(option.name, [])
        if not option.multiple and not option.count and any(value != values[-1] for value in values):
            names = "/".join([option.opts[0], *option.secondary_opts])
            # The values are left out, because a URL may contain a password.
            warn(f"{names} is given {len(values)} times, but it takes one value. Only the last one is used.")


def is_on_command_line(context: click.Context, option: click.Parameter) -> bool:
    """Returns whether the command line has this option. Unlike click, this knows it before the option has been processed."""
    return option.name in context.meta.get(_GIVEN, ())


def comma_joined(_context: click.Context, _parameter: click.Parameter, values: Sequence[str]) -> str:
    """The callback of a repeatable option whose value is a comma-separated list. Returns one list with all values."""
    return ",".join(values)


def _all_values(command: click.Command, options: Sequence[click.Option], arguments: Sequence[str]) -> dict[str | None, list[object]]:
    """Returns the unconverted values of each given option. It runs no callback, and leaves usage errors to the command itself."""
    repeatable: list[click.Parameter] = []
    for option in options:
        twin = copy.copy(option)
        twin.multiple, twin.count = True, False
        repeatable.append(twin)
    probe = click.Command(command.name, params=repeatable)
    context = click.Context(command, resilient_parsing=True, ignore_unknown_options=True)
    values, _, _ = probe.make_parser(context).parse_args(list(arguments))
    return {option.name: values[option.name] for option in options if option.name in values}
