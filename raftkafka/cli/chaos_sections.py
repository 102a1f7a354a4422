"""How an option of `raftkafka chaos` is declared: with its heading in the help text, and with the other options that it needs."""

from __future__ import annotations

import enum
import math
from collections.abc import Callable, Sequence
from typing import Any

import click

Decorator = Callable[[Callable[..., Any]], Callable[..., Any]]


class Section(enum.StrEnum):
    """The headings under which `raftkafka chaos --help` and the reference of `chaos.toml` list the options."""

    APPLICATION = "Your application"
    INPUT = "Your application's input"
    OUTPUT = "Your application's output"
    RESULT = "Your application's faults and result"
    TRIALS = "Your application's trials and their time"
    CONTAINER = "Your application in a container"
    BUILT_IN_CLIENTS = "The brokers under built-in clients (without --run)"
    RUNNING_CLUSTER = "A running cluster (without --run)"
    FAULTS = "Faults (all modes)"
    OWN_CLUSTER = "The cluster that the run starts (without --name)"
    FILES = "Files and limits (all modes)"


class ChaosOption(click.Option):
    """An option that is listed under `section`. It is valid only together with one of the options in `needs`, if that has any."""

    def __init__(self, *arguments: Any, section: Section, needs: Sequence[str], **settings: Any) -> None:
        super().__init__(*arguments, **settings)
        self.section = section
        self.needs = needs


def option(*names: str, section: Section, needs: str | Sequence[str] = (), **settings: Any) -> Decorator:
    """Declares an option like `click.option`."""
    return click.option(*names, cls=ChaosOption, section=section, needs=(needs,) if isinstance(needs, str) else needs, **settings)


class Number(click.FloatRange):
    """Unlike `click.FloatRange`, this also rejects "nan", which is outside no range."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        number = super().convert(value, param, ctx)
        if math.isnan(number):
            self.fail("it needs a number.", param, ctx)
        return number
