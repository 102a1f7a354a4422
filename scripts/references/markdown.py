"""Writes Markdown that GitHub and the manual render alike."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

_CODE = re.compile(r"(`[^`]+`|\$[A-Z_]+|(?<![\w-])--[a-z0-9]++(?:[.-][a-z0-9]++)*+(?!\w))")
"""Text in backticks, an environment variable, or the name of an option."""
_MARKUP = re.compile(r"[\\*<\[~$]|(?<!\w)_|_(?!\w)")


def notice(source: str) -> str:
    """Returns the comment that tells an author where to change a generated text."""
    return f"<!-- Generated from {source} by `make references`. Do not edit. -->"


def prose(text: str) -> str:
    """Returns a help text as one line of Markdown, in which options are code and no other character is taken for markup."""
    parts = []
    for index, part in enumerate(_CODE.split(" ".join(text.split()))):
        is_code = index % 2 == 1
        parts.append(code(part.strip("`")) if is_code else _MARKUP.sub(r"\\\g<0>", part))
    return "".join(parts)


def code(text: str) -> str:
    return f"`{text}`"


def block(text: str, language: str = "text") -> str:
    return f"```{language}\n{text}\n```"


def link_to_heading(heading: str) -> str:
    """Returns a link to a heading of the same page."""
    anchor = re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
    return f"[{heading}](#{anchor})"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = []
    for cells in [header, ["---"] * len(header), *rows]:
        lines.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    return "\n".join(lines)


def document(blocks: Iterable[str]) -> str:
    """Joins paragraphs, headings and tables into the text of a page."""
    return "\n\n".join(filter(None, blocks)) + "\n"
