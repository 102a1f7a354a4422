"""An offset reset plan and its CSV format: `topic,partition,offset` for one group, `group,topic,partition,offset` for several.

The parser also accepts what spreadsheets write: semicolons as separators, empty cells at the end of a line, integers written as `7.0`, and
a header line.

Sources: RFC 4180; Apache Kafka's tool, which quotes a text that is longer than 24 characters or contains a space, a comma or a quote.
"""

from __future__ import annotations

import csv
from collections.abc import Mapping

from raftkafka.base.ids import TopicPartition
from raftkafka.tools.consumer_groups.failure import CommandFailed

Plan = dict[TopicPartition, int]
"""The new offset of each partition."""

_LONGEST_BARE = 24
_COLUMNS = ("topic", "partition", "offset")


def plan_as_csv(plans: Mapping[str, Plan], *, with_group: bool) -> str:
    """Formats plans as CSV with one line per partition. `with_group` adds the group column."""
    lines: list[str] = []
    for group_id, plan in plans.items():
        prefix = f"{_quoted(group_id)}," if with_group else ""
        lines.extend(f"{prefix}{_quoted(each.topic)},{each.partition},{offset}\n" for each, offset in plan.items())
    return "".join(lines)


def plan_from_csv(text: str, *, group_id: str | None) -> dict[str, Plan]:
    """Parses CSV into one plan per group. Lines without a group belong to `group_id`. Raises `CommandFailed` for an invalid line."""
    plans: dict[str, Plan] = {}
    for line in text.split("\n"):
        row = next(csv.reader([line], delimiter=_delimiter(line)), [])
        cells = [cell.strip() for cell in row]
        while cells and not cells[-1]:
            cells.pop()
        if not cells:
            continue
        if not plans and tuple(cell.lower() for cell in cells[-3:]) == _COLUMNS:
            continue
        cells[-2:] = (cell.removesuffix(".0") for cell in cells[-2:])
        if len(cells) == 3 and group_id is not None:
            cells.insert(0, group_id)
        if len(cells) != 4 or "" in cells or not cells[2].isdecimal() or not cells[3].lstrip("-").isdecimal():
            expected = "group,topic,partition,offset" if group_id is None else "topic,partition,offset"
            raise CommandFailed(f"the line {line!r} of the file does not have the format {expected}")
        plans.setdefault(cells[0], {})[TopicPartition(cells[1], int(cells[2]))] = int(cells[3])
    return plans


def _delimiter(line: str) -> str:
    """Returns the delimiter of a line: a comma, unless only a semicolon or a tab gives enough cells."""
    return next((each for each in ",;\t" if line.count(each) >= 2), ",")


def _quoted(text: str) -> str:
    if len(text) <= _LONGEST_BARE and all(character > "," for character in text):
        return text
    return '"' + text.replace('"', '""') + '"'
