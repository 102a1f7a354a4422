"""Reads an input file, whose lines are either the user's own records or templates."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.application.inputs.ids import VALID_ID, IdFinder
from jepsen_like.application.inputs.settings import Input, InputRecord, InvalidInput, check_size, encoded
from jepsen_like.application.inputs.templates import ID, PLACEHOLDER, TemplateChecker
from raftkafka.base.text_files import UnreadableText, parse_json, read_text_file

MAX_FILE_BYTES = 64 << 20
MAX_FILE_RECORDS = 100_000


def with_input_file(source: Input, path: Path, *, id_field: str, key_field: str | None) -> Input:
    """Returns the input with the lines of a JSON Lines file as its records or as its templates. Raises `InvalidInput`."""
    lines = _read_lines(path)
    first_line = next(iter(lines.values()))
    if _is_template(first_line, id_field):
        _check_templates(source, lines)
        return attrs.evolve(source, templates=list(lines.values()))
    records = _parse_records(lines, id_field=id_field, key_field=key_field)
    _check_unique_ids(records)
    return attrs.evolve(source, records=list(records.values()))


def _read_lines(path: Path) -> dict[int, str]:
    """Returns the lines that are not empty, by their line numbers."""
    try:
        if path.stat().st_size > MAX_FILE_BYTES:
            raise InvalidInput(f"it is larger than the limit of {MAX_FILE_BYTES >> 20} MiB.")
        text = read_text_file(path)
    except OSError as error:
        raise InvalidInput(f"it cannot be read: {error.strerror}.") from None
    except UnreadableText as error:
        raise InvalidInput(f"it cannot be read: {error}.") from None
    lines = {number: line.strip() for number, line in enumerate(text.split("\n"), start=1) if line.strip()}
    if not 0 < len(lines) <= MAX_FILE_RECORDS:
        raise InvalidInput(f"it must have between 1 and {MAX_FILE_RECORDS:,} records, but it has {len(lines):,}.")
    return lines


def _is_template(line: str, id_field: str) -> bool:
    """Returns whether the line contains `{id}`, or contains another placeholder and has no id of its own."""
    if ID in line:
        return True
    try:
        _parse_record(line, id_field=id_field, key_field=None)
    except InvalidInput:
        return PLACEHOLDER.search(line) is not None
    return False


def _check_templates(source: Input, lines: Mapping[int, str]) -> None:
    checker = TemplateChecker(source)
    for number, line in lines.items():
        try:
            checker.check(line)
        except InvalidInput as error:
            raise InvalidInput(f"line {number}: {error}") from None


def _parse_records(lines: Mapping[int, str], *, id_field: str, key_field: str | None) -> dict[int, InputRecord]:
    records = {}
    for number, line in lines.items():
        try:
            check_size(line)
            records[number] = _parse_record(line, id_field=id_field, key_field=key_field)
        except InvalidInput as error:
            raise InvalidInput(f"line {number}: {error}") from None
    return records


def _parse_record(line: str, *, id_field: str, key_field: str | None) -> InputRecord:
    try:
        data = parse_json(line)
    except ValueError as error:
        raise InvalidInput(f"it is not JSON: {error}.") from None
    record_id = _field(data, id_field, option="--input-id")
    if not VALID_ID.fullmatch(record_id):
        raise InvalidInput(
            f"the id {record_id[:80]!r} cannot be recognized in the output. An id needs at least six characters, which are letters, "
            f"digits or ._:- only. Or write {ID} in its place in every line."
        )
    key = record_id if key_field is None else _field(data, key_field, option="--input-key")
    return InputRecord(record_id, key=key, value=line)


def _field(data: Any, name: str, *, option: str) -> str:
    """Returns a field of a JSON object as text. The name of a nested field has dots."""
    is_top_level = isinstance(data, dict) and name in data
    path = [name] if is_top_level else name.split(".")
    for part in path:
        data = data.get(part) if isinstance(data, dict) else None
    if not isinstance(data, str | int) or isinstance(data, bool):
        raise InvalidInput(f"it has no field {name!r} with a string or an integer. Name the field with {option}.")
    return str(data)


def _check_unique_ids(records: Mapping[int, InputRecord]) -> None:
    """Raises `InvalidInput` unless each id is found in its own record and in no other, where it would hide the loss of its record."""
    line_numbers: dict[str, int] = {}
    for number, record in records.items():
        first_number = line_numbers.setdefault(record.id.lower(), number)
        if first_number != number:
            raise InvalidInput(f"line {number}: its id {record.id!r} is also the id of line {first_number}.")
    finder = IdFinder(record.id for record in records.values())
    for number, record in records.items():
        found_ids = finder.find(encoded(record.value or ""))
        if not found_ids:
            raise InvalidInput(f"line {number}: its id {record.id!r} must be written without escapes.")
        for found_id in found_ids:
            if found_id != record.id:
                other_number = line_numbers[found_id.lower()]
                raise InvalidInput(f"line {number}: it also contains {found_id!r}, which is the id of line {other_number}.")
