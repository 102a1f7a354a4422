"""Prints the trace of a simulation: in colour on a terminal, as plain text in a file or a pipe."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from itertools import groupby

import click

from raftkafka.simulation.world import World
from raftkafka.trace.event_log import EventLog, TraceLine
from raftkafka.trace.phrases import Category

COLOURS = {
    Category.FAULT: "bright_red",
    Category.VIOLATION: "bright_red",
    Category.MACHINE: "red",
    Category.ELECTION: "yellow",
    Category.LEADER: "bright_yellow",
    Category.ISR: "magenta",
    Category.HIGH_WATERMARK: "green",
    Category.LOG: "bright_magenta",
    Category.BROKER: "cyan",
    Category.TOPIC: "cyan",
    Category.GROUP: "blue",
    Category.RAFT: "bright_black",
    Category.CONTROL: "bright_black",
    Category.MESSAGE: "bright_black",
}
BOLD = (Category.FAULT, Category.VIOLATION)

HEADING = f"       {'time':>5}  {'who':<7} {'what':<9} {'where':<20} "


def print_trace(*, verbose: bool) -> Callable[[World], EventLog]:
    """Prints the heading, and returns a factory for a watcher that prints each trace line as it happens."""
    click.echo(HEADING.rstrip())
    in_colour = sys.stdout.isatty()
    return lambda world: EventLog(world, lambda line: print(shown(line, in_colour=in_colour)), verbose=verbose)


def print_lines(lines: Sequence[TraceLine]) -> None:
    """Prints the heading and these lines."""
    print("\n".join([HEADING.rstrip(), *(shown(line, in_colour=sys.stdout.isatty()) for line in lines)]))


def merged(lines: Sequence[TraceLine]) -> list[TraceLine]:
    """Merges consecutive lines that report the same event at the same time for several logs."""
    kept: list[TraceLine] = []
    for (at_us, who, what, text), group in groupby(lines, key=lambda line: (line.at_us, line.who, line.what, line.text)):
        places = [line.where for line in group]
        where = places[0] if len(places) == 1 else f"{places[0]} +{len(places) - 1}"
        kept.append(TraceLine(at_us=at_us, who=who, what=what, where=where, text=text))
    return kept


def shown(line: TraceLine, *, in_colour: bool) -> str:
    """Formats a trace line for printing."""
    colour = COLOURS.get(line.what)
    if not in_colour or colour is None:
        return str(line)
    return click.style(str(line), fg=colour, bold=line.what in BOLD)
