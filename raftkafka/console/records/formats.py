"""Converts records to JSON, for the page and for downloads.

Invariants
- No byte is replaced or dropped silently. Data that is not printable UTF-8 is given in hexadecimal.
- The page gets the beginning of a long key or value, marked as `truncated`. A download is never truncated.
"""

from __future__ import annotations

import json
import re
from typing import Any

import attrs

from raftkafka.client.fetching import Outcome
from raftkafka.console.records.schemas import Decoded, schema_id_of
from raftkafka.storage.record_batch import Record

SHOWN_CHARACTERS = 20_000
_LONG_BYTES = 8
_CONTROL_CHARACTERS = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")


@attrs.frozen(kw_only=True)
class FoundRecord:
    """A record with its partition, the outcome of its transaction if it has one, and its decoded key and value."""

    partition: int
    record: Record
    outcome: Outcome | None = None
    key: Decoded | None = None
    value: Decoded | None = None


def for_page(found: FoundRecord) -> dict[str, Any]:
    """Converts a record for the page."""
    record = found.record
    return {
        "partition": found.partition,
        "offset": record.offset,
        "time": record.timestamp,
        "transaction": found.outcome,
        "key": _with_schema(record.key, found.key),
        "value": _with_schema(record.value, found.value),
        "headers": [[name, None if value is None else _shown(value)] for name, value in record.headers],
    }


def as_json_line(topic: str, found: FoundRecord) -> str:
    """Converts a record to one line of a JSON Lines file."""
    record = found.record
    line: dict[str, Any] = {"topic": topic, "partition": found.partition, "offset": record.offset, "timestamp": record.timestamp}
    for name, data, decoded in (("key", record.key, found.key), ("value", record.value, found.value)):
        line |= _encoded(name, data)
        schema_id = None if data is None else _schema_id(data, decoded)
        if schema_id is not None:
            line[f"{name}SchemaId"] = schema_id
        if decoded is not None and (decoded.is_chosen or schema_id is not None):
            line |= {f"{name}Decoded": decoded.text} if decoded.error is None else {f"{name}Error": decoded.error}
    line["headers"] = [{"key": name, **_encoded("value", value)} for name, value in record.headers]
    if found.outcome is not None:
        line["transaction"] = found.outcome
    return json.dumps(line, ensure_ascii=False) + "\n"


def _printable(data: bytes) -> str | None:
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return None
    return None if _CONTROL_CHARACTERS.search(text) else text


def _encoded(name: str, data: bytes | None) -> dict[str, str | None]:
    if data is None:
        return {name: None}
    text = _printable(data)
    return {name: data.hex(), f"{name}Encoding": "hex"} if text is None else {name: text}


def _shown(data: bytes) -> dict[str, Any]:
    printable = _printable(data)
    text = data[:SHOWN_CHARACTERS].hex() if printable is None else printable
    return {"text": text[:SHOWN_CHARACTERS], "hex": printable is None, "size": len(data), "truncated": len(text) > SHOWN_CHARACTERS}


def _schema_id(data: bytes, decoded: Decoded | None) -> int | None:
    """Most Longs, such as timestamps, begin like a schema id. Eight bytes therefore have one only if its schema decodes them."""
    if decoded is not None and decoded.is_chosen:
        return None
    return None if len(data) == _LONG_BYTES and (decoded is None or decoded.text is None) else schema_id_of(data)


def _with_schema(data: bytes | None, decoded: Decoded | None) -> dict[str, Any] | None:
    """Adds `schema` to data that names a schema, or `decoded` if the user has chosen a format."""
    if data is None:
        return None
    schema_id, result = _schema_id(data, decoded), decoded or Decoded()
    fields = {
        "format": result.format,
        "text": None if result.text is None else result.text[:SHOWN_CHARACTERS],
        "truncated": len(result.text or "") > SHOWN_CHARACTERS,
        "error": result.error,
    }
    if schema_id is not None:
        return {**_shown(data), "schema": {"id": schema_id, **fields, "unknown": result.is_unknown}}
    return {**_shown(data), "decoded": fields} if result.is_chosen else _shown(data)
