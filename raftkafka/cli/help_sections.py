"""The click group of all our commands. Its help lists them by task, with their full summaries."""

from __future__ import annotations

import inspect
from collections.abc import Mapping, Sequence
from typing import Any

import click

from raftkafka.cluster.repeated_options import check_repeated_options


class SectionedGroup(click.Group):
    """Lists commands under headings. Unlike `click.Group`, it wraps a long summary instead of truncating it.

    `sections` maps each heading to command names. `external` maps more headings to the summaries of commands that `main` runs without
    click. A command that is in no section is still listed, after the sections.
    """

    def __init__(
        self,
        *arguments: Any,
        sections: Mapping[str, Sequence[str]] | None = None,
        external: Mapping[str, Mapping[str, str]] | None = None,
        **options: Any,
    ) -> None:
        super().__init__(*arguments, **options)
        self.sections = sections or {}
        self.external = external or {}

    def resolve_command(self, ctx: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        name, command, arguments = super().resolve_command(ctx, args)
        if command is not None and not ctx.resilient_parsing:
            check_repeated_options(command, arguments, ctx)
        return name, command, arguments

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        listed = {name for names in self.sections.values() for name in names}
        unlisted = [name for name in self.list_commands(ctx) if name not in listed]
        sections = {**self.sections, "Other commands" if listed else "Commands": unlisted}
        summaries = {heading: {name: _summary(self.commands[name]) for name in names} for heading, names in sections.items()}
        # The click commands share one column width. External commands have longer names, so their sections are aligned separately.
        width = max(map(len, self.commands), default=0)
        for heading, rows in {**summaries, **self.external}.items():
            if rows:
                with formatter.section(heading):
                    formatter.write_dl([(name.ljust(width), summary) for name, summary in rows.items()])


def _summary(command: click.Command) -> str:
    """Returns the first paragraph of a command's help."""
    return " ".join(inspect.cleandoc(command.help or "").partition("\n\n")[0].split())
