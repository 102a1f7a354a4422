"""The labs' messages, which `texts.toml` holds in English and Korean."""

from __future__ import annotations

import functools
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import attrs

LANGUAGES = ("en", "ko")


@attrs.frozen
class Phrase:
    """A value for a placeholder that is itself a message, and is translated with the message around it."""

    key: str
    values: Mapping[str, Any] = attrs.field(factory=dict)

    def text(self, language: str) -> str:
        return say(self.key, language, **self.values)


@functools.cache
def all_texts() -> dict[str, dict[str, str]]:
    """Returns each message by key and language."""
    return tomllib.loads(Path(__file__).with_name("texts.toml").read_text(encoding="utf-8"))


def say(key: str, language: str, /, **values: Any) -> str:
    """Returns a message with its placeholders filled in."""
    translated = {name: value.text(language) if isinstance(value, Phrase) else value for name, value in values.items()}
    return all_texts()[key][language].format(**translated)


def printable(text: str) -> str:
    """Escapes control characters other than line breaks, so that a student's text cannot control the lecturer's terminal."""
    return "".join(each if each.isprintable() or each == "\n" else repr(each)[1:-1] for each in text)
