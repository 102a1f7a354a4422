"""The input that the user has asked for."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import attrs

MAX_RECORDS = 1_000_000
"""The most inputs of one run."""
MAX_RECORD_BYTES = 900_000
DEFAULT_VALUE_TEMPLATE = '{"id": "{id}", "key": "{key}"}'
DEFAULT_KEY_TEMPLATE = "{key}"


class InvalidInput(ValueError):
    """A template or a file cannot be used. The message says why."""


class Header(NamedTuple):
    name: str
    value: str


class InputRecord(NamedTuple):
    """One input. For an input command it is only an id, because the command makes the rest."""

    id: str
    key: str | None = None
    value: str | None = None
    headers: Sequence[Header] = ()


@attrs.frozen(kw_only=True)
class Input:
    """The input of a run. It comes from `command` if there is one, otherwise from `records`, and otherwise from `templates`."""

    topic: str | None = None
    """The topic that the run produces to. With a command, it is the topic that the command produces to, if the user has named it."""
    command: str | None = None
    records: Sequence[InputRecord] = ()
    """The user's own records, each of which is sent once."""
    templates: Sequence[str] = (DEFAULT_VALUE_TEMPLATE,)
    """The templates of the values, which are used in turn."""
    key_template: str = DEFAULT_KEY_TEMPLATE
    """If it is empty, the records that are made from templates have no key."""
    header_templates: Sequence[Header] = ()
    records_per_s: float | None = None
    has_duplicates: bool = False
    poison: str | None = None


def encoded(text: str) -> bytes:
    """Returns the bytes of a user's text. Bytes of the command line that are not UTF-8 stay as they were."""
    return text.encode(errors="surrogateescape")


def check_size(value: str) -> None:
    """Raises `InvalidInput` if the value is too large for a record."""
    if len(encoded(value)) > MAX_RECORD_BYTES:
        raise InvalidInput(f"a record may have at most {MAX_RECORD_BYTES:,} bytes.")
