"""Finds and replaces placeholders such as `{port}` in the user's texts.

All other braces stay as they are, because values hold JSON, shell variables such as `${port}`, and Go templates such as `{{.Name}}`.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable
from typing import NamedTuple

NAMES = ("bootstrap", "broker", "instance", "port", "dir", "scratch", "shared_port")

JOB = "{job}"
_OPENING_BRACE = r"(?<![${])\{"
_PLACEHOLDER = re.compile(
    _OPENING_BRACE + r"(?:(?P<name>bootstrap|broker|instance|dir|scratch|job)|(?P<port>port|shared_port)(?::(?P<label>[\w.-]+))?)\}"
)
_WORD_IN_BRACES = re.compile(_OPENING_BRACE + r" ?(?P<word>[\w.-]+)(?::[\w.-]*)? ?\}")
_SIMILARITY = 0.75


class Placeholder(NamedTuple):
    """`{port:admin}` has the name `port` and the label `admin`. Only ports have labels."""

    name: str
    label: str = ""


def expand(text: str, value_of: Callable[[Placeholder], str], *, has_job: bool = False) -> str:
    """Replaces each placeholder with its value. In a run without `--jobs`, `{job}` is the user's own text."""

    def replace(match: re.Match[str]) -> str:
        if match[0] == JOB and not has_job:
            return JOB
        return value_of(Placeholder(name=match["name"] or match["port"], label=match["label"] or ""))

    return _PLACEHOLDER.sub(replace, text)


def placeholders_in(text: str) -> list[str]:
    """Returns the placeholders as they are written."""
    return [match[0] for match in _PLACEHOLDER.finditer(text)]


def near_misses(text: str) -> dict[str, str]:
    """Returns the texts in braces that are probably misspelled placeholders, each with the placeholder that it resembles."""
    found = {}
    for match in _WORD_IN_BRACES.finditer(text):
        if _PLACEHOLDER.fullmatch(match[0]):
            continue
        word = match["word"].lower()
        similar = difflib.get_close_matches(word, NAMES, n=1, cutoff=_SIMILARITY)
        contained = [name for name in NAMES if name in re.split(r"[_.-]", word) or word.startswith(name)]
        if candidates := similar or contained:
            found[match[0]] = f"{{{candidates[0]}}}"
    return found
