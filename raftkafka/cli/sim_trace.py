"""Prints the trace of a simulation: in colour on a terminal, as plain text in a file or a pipe."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from itertools import groupby

import click

from raftkafka.simulation.world import World
from raftkafka.trace.narrator import Narrator, TraceLine
from raftkafka.trace.phrases import What

COLOURS = {
    What.FAULT: "bright_red",
    What.VIOLATION: "bright_red",
    What.MACHINE: "red",
    What.ELECTION: "yellow",
    What.LEADER: "bright_yellow",
    What.ISR: "magenta",
    What.HIGH_WATERMARK: "green",
    What.LOG: "bright_magenta",
    What.BROKER: "cyan",
    What.TOPIC: "cyan",
    What.GROUP: "blue",
    What.RAFT: "bright_black",
    What.CONTROL: "bright_black",
    What.MESSAGE: "bright_black",
}
BOLD = (What.FAULT, What.VIOLATION)

HEADING = f"       {'time':>5}  {'who':<7} {'what':<9} {'where':<20} "


def print_trace(*, verbose: bool) -> Callable[[World], Narrator]:
    """Prints the heading, and returns a factory for a watcher that prints each trace line as it happens."""
    click.echo(HEADING.rstrip())
    in_colour = sys.stdout.isatty()
    return lambda world: Narrator(world, lambda line: print(shown(line, in_colour=in_colour)), verbose=verbose)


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
