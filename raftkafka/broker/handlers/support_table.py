"""Generates the table of supported APIs for the docs, from the API registry and the handlers' docstrings.

If a handler lacks a part of its API, its docstring ends with a paragraph that begins with "Not implemented:". The table copies that
paragraph.
"""

from __future__ import annotations

import importlib
import inspect
import re

import attrs

from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.protocol.registry import APIS

_NOT_IMPLEMENTED = re.compile(r"Not implemented:\s+(.*)", re.DOTALL)


@attrs.frozen(kw_only=True)
class SupportRow:
    """One API in the table. `missing` is the handler's "Not implemented:" text, or empty."""

    key: int
    name: str
    min_version: int
    max_version: int
    missing: str


def support_rows() -> list[SupportRow]:
    """Returns a row for each supported API, sorted by key."""
    rows = []
    for key in sorted(SUPPORTED_APIS):
        api = APIS[key]
        module = importlib.import_module(f"raftkafka.broker.handlers.{SUPPORTED_APIS[key]}")
        found = _NOT_IMPLEMENTED.search(inspect.getdoc(module) or "")
        missing = " ".join(found.group(1).split()).rstrip(".") if found else ""
        rows.append(SupportRow(key=key, name=api.name, min_version=api.min_version, max_version=api.max_version, missing=missing))
    return rows


def support_table() -> str:
    """Returns the rows as a Markdown table."""
    lines = ["| key | API | versions | not implemented |", "| ---: | --- | --- | --- |"]
    for row in support_rows():
        versions = str(row.min_version) if row.min_version == row.max_version else f"{row.min_version} to {row.max_version}"
        lines.append(f"| {row.key} | {row.name} | {versions} | {row.missing} |")
    return "\n".join(lines)
