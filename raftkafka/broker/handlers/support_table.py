"""Generates the table of supported APIs for the docs, from the API registry and the handlers' docstrings.

If a handler lacks a part of its API, its docstring ends with a paragraph that begins with "Not implemented:". The table copies that
paragraph.
"""

from __future__ import annotations

import importlib
import inspect
import re

from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.protocol.registry import APIS

_NOT_IMPLEMENTED = re.compile(r"Not implemented:\s+(.*)", re.DOTALL)


def missing_part(api_key: int) -> str:
    """Returns the "Not implemented:" text of an API's handler, or an empty string if it has none."""
    module = importlib.import_module(f"raftkafka.broker.handlers.{SUPPORTED_APIS[api_key]}")
    found = _NOT_IMPLEMENTED.search(inspect.getdoc(module) or "")
    return " ".join(found.group(1).split()).rstrip(".") if found else ""


def support_table() -> str:
    """Returns a Markdown table with a row for each supported API, sorted by key."""
    lines = ["| key | API | versions | not implemented |", "| ---: | --- | --- | --- |"]
    for key in sorted(SUPPORTED_APIS):
        api = APIS[key]
        versions = str(api.min_version) if api.min_version == api.max_version else f"{api.min_version} to {api.max_version}"
        lines.append(f"| {key} | {api.name} | {versions} | {missing_part(key)} |")
    return "\n".join(lines)
