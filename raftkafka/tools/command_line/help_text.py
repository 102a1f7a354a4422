"""Formats the help of a tool: examples first, then a summary, then the options in two columns.

Explicit line breaks are preserved, so an option's help can contain a list or JSON.
"""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

WIDTH = 100
_NAME_WIDTH = 34


def help_text(*, summary: str, examples: Sequence[str], options: Sequence[tuple[str, str]]) -> str:
    """Returns the full help. Each item of `options` is an option as the user types it, and its description."""
    lines = [f"Example{'s' if len(examples) > 1 else ''}:", *(f"  {example}" for example in examples), "", summary, "", "Options:"]
    for name, explanation in options:
        lines.extend(_option_lines(name, explanation))
    return "\n".join(lines)


def _option_lines(name: str, explanation: str) -> list[str]:
    wrapper = textwrap.TextWrapper(WIDTH - _NAME_WIDTH - 4, break_on_hyphens=False)
    wrapped = [line for paragraph in explanation.split("\n") for line in wrapper.wrap(paragraph) or [""]]
    if len(name) > _NAME_WIDTH:
        return [f"  {name}", *(f"  {'':{_NAME_WIDTH}}  {line}" for line in wrapped)]
    first, *others = wrapped
    return [f"  {name:<{_NAME_WIDTH}}  {first}", *(f"  {'':{_NAME_WIDTH}}  {line}" for line in others)]
