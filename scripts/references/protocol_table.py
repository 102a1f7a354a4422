"""Generates the table of supported APIs in docs/reference/protocol.md."""

from __future__ import annotations

import re

from raftkafka.broker.handlers.support_table import support_table


def with_current_table(page: str) -> str:
    """Returns the page with the current table in place of the one that has the same heading row."""
    table = support_table()
    heading_row = table.partition("\n")[0]
    updated, count = re.subn(rf"(?m)^{re.escape(heading_row)}(\n\|.*)*", lambda _: table, page)
    if count != 1:
        raise ValueError(f"The page must have one table that begins with the row {heading_row}, but it has {count}.")
    return updated
