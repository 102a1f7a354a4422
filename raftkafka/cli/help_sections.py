"""A click group whose help lists its commands by task, and a click command whose help lists its options by topic."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import click

from raftkafka.cluster.options.repeated_options import check_repeated_options

_OTHER_OPTIONS = "Other options"
_OPTION_COLUMN_WIDTH = 24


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

    def command_sections(self) -> dict[str, Sequence[str]]:
        """Returns the names of all commands by heading."""
        listed = {name for names in self.sections.values() for name in names}
        unlisted = [name for name in sorted(self.commands) if name not in listed]
        return {**self.sections, "Other commands" if listed else "Commands": unlisted}

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        sections = self.command_sections()
        summaries = {heading: {name: summary_of(self.commands[name]) for name in names} for heading, names in sections.items()}
        # The click commands share one column width. External commands have longer names, so their sections are aligned separately.
        width = max(map(len, self.commands), default=0)
        for heading, rows in {**summaries, **self.external}.items():
            if rows:
                with formatter.section(heading):
                    formatter.write_dl([(name.ljust(width), summary) for name, summary in rows.items()])


class SectionedCommand(click.Command):
    """Lists each option under the heading in its attribute `section`. `sections` orders the headings, and other options come last."""

    def __init__(self, *arguments: Any, sections: Iterable[str], **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.sections = [str(heading) for heading in sections]

    def option_sections(self) -> dict[str, list[click.Parameter]]:
        """Returns all options but `--help` by heading."""
        sections: dict[str, list[click.Parameter]] = {heading: [] for heading in (*self.sections, _OTHER_OPTIONS)}
        for option in self.params:
            sections[getattr(option, "section", _OTHER_OPTIONS)].append(option)
        return sections

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        sections = self.option_sections()
        if (help_option := self.get_help_option(ctx)) is not None:
            sections[_OTHER_OPTIONS].append(help_option)
        for heading, options in sections.items():
            rows = [row for option in options if (row := option.get_help_record(ctx))]
            with formatter.section(heading):
                formatter.write_dl(rows, col_max=_OPTION_COLUMN_WIDTH)


def summary_of(command: click.Command) -> str:
    """Returns the first paragraph of a command's help."""
    return " ".join(inspect.cleandoc(command.help or "").partition("\n\n")[0].split())
