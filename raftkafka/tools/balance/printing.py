"""Renders sections as plain aligned text that scripts can parse, or as a coloured page that a terminal can redraw."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from raftkafka.base.tables import table
from raftkafka.tools.balance.pages import BAR_WIDTH, HOT, WARM, Bar, Cell, Section

if TYPE_CHECKING:
    from rich.console import RenderableType


def plain_text(sections: Sequence[Section]) -> str:
    """Returns the sections as plain text, with a blank line between sections and two spaces between columns."""
    return "\n\n".join("\n".join([section.sentence, *_plain_table(section)]) for section in sections)


def rich_page(sections: Sequence[Section]) -> RenderableType:
    """Returns the sections as a renderable of the `rich` library."""
    from rich.console import Group
    from rich.table import Table
    from rich.text import Text

    parts: list[RenderableType] = []
    for section in sections:
        parts += [Text(""), Text(section.sentence, style="bold")]
        if not section.headings:
            continue
        grid = Table(box=None, pad_edge=False, header_style="dim")
        for heading in section.headings:
            last = heading == section.headings[-1]
            grid.add_column(heading, justify="right" if heading in section.right else "left", no_wrap=not last)
        for row in section.rows:
            grid.add_row(*(_rich_cell(cell) for cell in row))
        parts.append(grid)
    return Group(*parts[1:])


def _plain_table(section: Section) -> list[str]:
    right = [column for column, heading in enumerate(section.headings) if heading in section.right]
    return [table([section.headings, *(list(map(_plain_cell, row)) for row in section.rows)], right=right)] if section.headings else []


def _plain_cell(cell: Cell) -> str:
    if isinstance(cell, str):
        return cell
    filled, mean = round(cell.filled * BAR_WIDTH), _mean_at(cell)
    return "".join("|" if at == mean else "#" if at < filled else "." for at in range(BAR_WIDTH))


def _rich_cell(cell: Cell) -> RenderableType:
    from rich.text import Text

    if isinstance(cell, str):
        return Text(cell)
    colour = "red" if cell.heat > HOT else "yellow" if cell.heat > WARM else "green"
    filled, mean = round(cell.filled * BAR_WIDTH), _mean_at(cell)
    bar = Text()
    for at in range(BAR_WIDTH):
        bar.append("│" if at == mean else "█" if at < filled else "·", style="bold" if at == mean else colour if at < filled else "dim")
    return bar


def _mean_at(bar: Bar) -> int:
    return min(BAR_WIDTH - 1, round(bar.mean * BAR_WIDTH))
