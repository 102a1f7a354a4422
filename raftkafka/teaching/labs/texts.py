"""The labs' messages, which `texts.toml` holds in English and Korean."""

from __future__ import annotations

import functools
import tomllib
from pathlib import Path
from typing import Any

LANGUAGES = ("en", "ko")


@functools.cache
def all_texts() -> dict[str, dict[str, str]]:
    """Returns each message by key and language."""
    return tomllib.loads(Path(__file__).with_name("texts.toml").read_text(encoding="utf-8"))


def say(key: str, language: str, /, **values: Any) -> str:
    """Returns a message with its placeholders filled in."""
    return all_texts()[key][language].format(**values)


def printable(text: str) -> str:
    """Escapes control characters other than line breaks, so that a student's text cannot control the lecturer's terminal."""
    return "".join(each if each.isprintable() or each == "\n" else repr(each)[1:-1] for each in text)
