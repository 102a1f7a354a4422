"""Formats tables like Apache Kafka's tools, with left-aligned cells.

`print_table` pads each column to its widest cell and separates columns with `gap` (kafka-transactions). `padded` uses fixed widths
(kafka-consumer-groups: `%-15s %-10s ...`). A cell that is wider than its column is never truncated.
"""

from __future__ import annotations

from collections.abc import Sequence


def padded(cells: Sequence[object], widths: Sequence[int], *, gap: str = " ") -> str:
    """Returns one line with each cell padded to its width. Cells beyond `widths` are not padded."""
    parts = [f"{cell!s:<{width}}" for cell, width in zip(cells, widths, strict=False)]
    return gap.join((*parts, *(str(cell) for cell in cells[len(widths) :])))


def aligned(rows: Sequence[Sequence[object]], *, gap: str = " ", minimum: int = 0) -> list[str]:
    """Returns the lines of a table. Each column is as wide as its widest cell, and at least `minimum`."""
    widths = [max(minimum, *(len(str(cell)) for cell in column)) for column in zip(*rows, strict=True)]
    return [padded(row, widths, gap=gap) for row in rows]


def print_table(header: Sequence[str], rows: Sequence[Sequence[object]], *, gap: str = " ", minimum: int = 0) -> None:
    """Prints a header and rows, aligned."""
    for line in aligned([header, *rows], gap=gap, minimum=minimum):
        print(line)
