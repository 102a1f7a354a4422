"""The records that a run feeds to the application. Each has an id, which `IdFinder` finds again in an output of any format."""

from __future__ import annotations

import itertools
import random
import re
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import attrs

from raftkafka.base.text_files import UnreadableText, parse_json, read_text_file

ID, KEY = "{id}", "{key}"
DEFAULT_TEMPLATE = '{"id": "{id}", "key": "{key}"}'
FIRST_ID = 900_000_001
"""A generated id is a valid string and a valid 32-bit integer. It is too long to be a count or an amount, and too short for a time."""
ID_RANGES = 999
KEYS = 12
MAX_RECORDS = 100_000
MAX_FILE_BYTES = 64 << 20
MAX_RECORD_BYTES = 900_000
_OWN_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{5,199}")
"""A shorter id could match other text, and JSON or SQL could escape other characters."""


class InvalidInput(ValueError):
    """The template or the file cannot be used. The message says why."""


class InputRecord(NamedTuple):
    id: str
    key: str
    value: str


@attrs.frozen(kw_only=True)
class Input:
    """The input of a run. The run repeats `templates` with new ids until the faults are over, or else feeds each of `records` once."""

    topic: str
    templates: Sequence[str] = ()
    records: Sequence[InputRecord] = ()
    records_per_s: float | None = None
    poison: str | None = None
    has_duplicates: bool = False

    def __iter__(self) -> Iterator[InputRecord]:
        if self.records:
            return iter(self.records)
        first = FIRST_ID + MAX_RECORDS * random.SystemRandom().randrange(ID_RANGES)  # A database may still have the ids of earlier runs.
        return (_filled(template, number, first) for number, template in zip(range(MAX_RECORDS), itertools.cycle(self.templates)))


class IdFinder:
    """Finds ids in any bytes, whatever their case. Digits next to an id's own digits, or a decimal point, make it another number."""

    def __init__(self, ids: Collection[str]) -> None:
        self._ids = {each.lower().encode(): each for each in ids}
        self._lengths = sorted({len(each) for each in self._ids}, reverse=True)
        firsts = {each[:1] for each in self._ids}
        self._starts = re.compile(b"|".join(each + (rb"(?<![0-9].)(?<![0-9]\..)" if each.isdigit() else b"") for each in firsts) or b"(?!)")

    def find(self, *parts: bytes | None) -> list[str]:
        """Returns each id that occurs in any of the parts once, in the order of their first occurrence."""
        data = b"\n".join(part for part in parts if part).lower()
        found: dict[str, None] = {}
        position = 0
        while (start := self._starts.search(data, position)) is not None:
            position = start.end()
            for length in self._lengths:
                end = start.start() + length
                word = data[start.start() : end]
                # Protobuf and Avro put a string's length before it, and the byte after it may happen to be a digit.
                before = data[max(0, start.start() - 1) : start.start()]
                has_prefix = bool(before) and before[0] in (length, 2 * length) and before < b" " and before not in b"\r\n"
                if word in self._ids and (has_prefix or not (word[-1:].isdigit() and data[end : end + 1].isdigit())):
                    found[self._ids[word]] = None
                    position = start.start() + len(word)
                    break
        return list(found)


def checked_template(template: str) -> str:
    """Raises `InvalidInput` unless the template gives each record an id that can be found again."""
    record = _filled(template, 0)
    if ID not in template:
        raise InvalidInput(f"it must contain {ID}, which becomes each record's unique id.")
    if not IdFinder([record.id]).find(_encoded(record.value)):
        raise InvalidInput(f"{ID} becomes a number, so it must not be next to other digits.")
    return template


def read_input_file(path: Path, *, id_field: str, key_field: str | None) -> tuple[list[str], list[InputRecord]]:
    """Returns the lines of a JSON Lines file as templates if they contain `{id}`, and otherwise as records. Raises `InvalidInput`."""
    try:
        if path.stat().st_size > MAX_FILE_BYTES:
            raise InvalidInput(f"it is larger than the limit of {MAX_FILE_BYTES >> 20} MiB.")
        lines = {number: line.strip() for number, line in enumerate(read_text_file(path).split("\n"), 1) if line.strip()}
    except (OSError, UnreadableText) as error:
        raise InvalidInput(f"it cannot be read: {getattr(error, 'strerror', None) or error}.") from None
    if not 0 < len(lines) <= MAX_RECORDS:
        raise InvalidInput(f"it must have between 1 and {MAX_RECORDS:,} records, but it has {len(lines):,}.")
    has_templates = ID in next(iter(lines.values()))
    if has_templates and key_field is not None:
        raise InvalidInput(f"its lines contain {ID}, so the run chooses the keys. Put {KEY} into the lines instead of naming a key field.")
    records: dict[int, InputRecord] = {}
    for number, line in lines.items():
        try:
            if has_templates:
                checked_template(line)
            else:
                records[number] = _record_of(line, id_field, key_field)
        except InvalidInput as error:
            raise InvalidInput(f"line {number}: {error}") from None
    _require_unique_ids(records)
    return list(lines.values()) if has_templates else [], list(records.values())


def _filled(template: str, number: int, first_id: int = FIRST_ID) -> InputRecord:
    record_id, key = str(first_id + number), f"key-{number % KEYS}"
    return InputRecord(record_id, key, template.replace(ID, record_id).replace(KEY, key))


def _encoded(value: str) -> bytes:
    data = value.encode(errors="surrogateescape")
    if len(data) > MAX_RECORD_BYTES:
        raise InvalidInput(f"a record may have at most {MAX_RECORD_BYTES:,} bytes.")
    return data


def _record_of(line: str, id_field: str, key_field: str | None) -> InputRecord:
    try:
        data = parse_json(line)
    except ValueError as error:
        raise InvalidInput(f"it is not JSON: {error}.") from None
    record_id = _field(data, id_field, "--input-id")
    if not _OWN_ID.fullmatch(record_id):
        raise InvalidInput(
            f"the id {record_id[:80]!r} cannot be recognized in the output. An id needs at least six characters, which are letters, "
            f"digits or ._:- only. Or write {ID} in its place in every line."
        )
    return InputRecord(record_id, record_id if key_field is None else _field(data, key_field, "--input-key"), line)


def _field(data: Any, name: str, option: str) -> str:
    """Returns a field of a JSON object. The name of a nested field has dots."""
    for part in [name] if isinstance(data, dict) and name in data else name.split("."):
        data = data.get(part) if isinstance(data, dict) else None
    if not isinstance(data, str | int) or isinstance(data, bool):
        raise InvalidInput(f"it has no field {name!r} with a string or an integer. Name the field with {option}.")
    return str(data)


def _require_unique_ids(records: dict[int, InputRecord]) -> None:
    """An id that is in two records would hide the loss of one of them."""
    finder = IdFinder([each.id for each in records.values()])
    lines: dict[str, int] = {}
    for number, record in records.items():
        if (first := lines.setdefault(record.id.lower(), number)) != number:
            raise InvalidInput(f"line {number}: its id {record.id!r} is also the id of line {first}.")
    for number, record in records.items():
        found = finder.find(_encoded(record.value))
        if others := [each for each in found if each != record.id]:
            raise InvalidInput(f"line {number}: it also contains {others[0]!r}, which is the id of line {lines[others[0].lower()]}.")
        if not found:
            raise InvalidInput(f"line {number}: its id {record.id!r} must be written without escapes.")
