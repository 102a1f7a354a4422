"""Makes the records of a run, by giving them ids and filling in the placeholders of the user's templates."""

from __future__ import annotations

import random
import re
import time
import uuid
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import MAX_RECORDS, Header, Input, InputRecord, InvalidInput, check_size, encoded

ID = "{id}"
UUID = "{uuid}"
PLACEHOLDER = re.compile(r"\{(?:id|key|uuid|now|now_ms|now_s)\}")
FIRST_ID = 900_000_001
"""A generated id is a valid string and a valid 32-bit integer. It is too long to be a count or an amount, and too short for a time."""
ID_LENGTH = len(str(FIRST_ID))
_RANGE_SIZE = 100_000
_ID_RANGES = 990
"""A long run continues in the following ranges, and its last id must still have `ID_LENGTH` digits."""
_KEYS = 12


def make_records(source: Input) -> Iterator[InputRecord]:
    """Yields the inputs of a run. Each is made only when it is requested, so that its time is the time of sending."""
    if source.records:
        for record in source.records:
            placeholders = _placeholders(record.id, record.key or "")
            yield record._replace(headers=_headers(source, placeholders))
        return
    # Each run uses another range, because a database may still have the ids of earlier runs.
    first_id = FIRST_ID + _RANGE_SIZE * random.SystemRandom().randrange(_ID_RANGES)
    for number in range(MAX_RECORDS):
        record_id = str(first_id + number)
        if source.command is not None:
            yield InputRecord(record_id)
        else:
            template = source.templates[number % len(source.templates)]
            yield _record(source, template, _placeholders(record_id, f"key-{number % _KEYS}"))


def make_poison_record(source: Input) -> InputRecord:
    """Returns the poison record. It has the usual headers, so that the application gets as far as reading its value."""
    unused_id = str(FIRST_ID - 1)
    headers = _headers(source, _placeholders(unused_id, "poison"))
    return InputRecord(unused_id, key="poison", value=source.poison, headers=headers)


class TemplateChecker:
    """Checks the templates of values by making an example record from each, with the key and the headers of `source`."""

    def __init__(self, source: Input) -> None:
        self._source = source
        self._placeholders = _placeholders(str(FIRST_ID), "key-0")
        self._finder = IdFinder([self._placeholders[ID], self._placeholders[UUID]])

    def check(self, template: str) -> None:
        """Raises `InvalidInput` unless each record gets an id that can be found again."""
        if _id_placeholder(self._source, template) is None:
            raise InvalidInput(f"it must contain {ID} or {UUID}, which becomes each record's unique id, unless the key or a header does.")
        record = _record(self._source, template, self._placeholders)
        check_size(record.value or "")
        texts = [record.value, record.key, *(header.value for header in record.headers)]
        if record.id not in self._finder.find(*(encoded(text) for text in texts if text)):
            raise InvalidInput(f"{ID} becomes a number, so it must not be next to other digits.")


def _placeholders(record_id: str, key: str) -> dict[str, str]:
    """Returns the text of each placeholder for one record."""
    now_s = time.time()
    iso_time = datetime.fromtimestamp(now_s, UTC).isoformat(timespec="milliseconds")
    return {
        ID: record_id,
        UUID: str(uuid.uuid4()),
        "{key}": key,
        "{now}": iso_time.replace("+00:00", "Z"),
        "{now_ms}": str(int(now_s * 1000)),
        "{now_s}": str(int(now_s)),
    }


def _record(source: Input, template: str, placeholders: Mapping[str, str]) -> InputRecord:
    return InputRecord(
        id=placeholders[_id_placeholder(source, template) or ID],
        key=_filled(source.key_template, placeholders) or None,
        value=_filled(template, placeholders),
        headers=_headers(source, placeholders),
    )


def _id_placeholder(source: Input, template: str) -> str | None:
    """Returns the placeholder that identifies a record: `{id}` if its value, its key or a header contains it, and otherwise `{uuid}`."""
    templates = [template, source.key_template, *(header.value for header in source.header_templates)]
    for placeholder in (ID, UUID):
        if any(placeholder in text for text in templates):
            return placeholder
    return None


def _headers(source: Input, placeholders: Mapping[str, str]) -> tuple[Header, ...]:
    return tuple(Header(header.name, _filled(header.value, placeholders)) for header in source.header_templates)


def _filled(template: str, placeholders: Mapping[str, str]) -> str:
    return PLACEHOLDER.sub(lambda match: placeholders[match.group()], template)
