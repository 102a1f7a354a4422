"""Plain text in columns. `table` is our own format. `padded` and `aligned` keep trailing spaces, as Apache Kafka's tools do."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

Rows = Sequence[Sequence[object]]


def widest(cells: Iterable[object], at_least: int = 0) -> int:
    return max([at_least, *(len(str(cell)) for cell in cells)])


def padded(rows: Rows, widths: Sequence[int], *, gap: str = " ", right: Collection[int] = (), without: Collection[int] = ()) -> list[str]:
    """Returns a line for each row. Cells are never truncated, and those beyond `widths` are not padded.

    The columns in `right` are right-aligned, and those in `without` are left out.
    """

    def cell(column: int, value: object) -> str:
        width = widths[column] if column < len(widths) else 0
        return str(value).rjust(width) if column in right else str(value).ljust(width)

    return [gap.join(cell(column, value) for column, value in enumerate(row) if column not in without) for row in rows]


def aligned(rows: Rows, *, gap: str, right: Collection[int] = ()) -> list[str]:
    """Like `padded`, with each column as wide as its widest cell."""
    return padded(rows, [widest(column) for column in zip(*rows, strict=True)], gap=gap, right=right)


def table(rows: Rows, *, right: Collection[int] = (), indent: int = 0) -> str:
    """Returns the rows as aligned columns, separated by two spaces."""
    return "\n".join(" " * indent + line.rstrip() for line in aligned(rows, gap="  ", right=right))
