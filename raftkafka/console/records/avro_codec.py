"""Converts Avro data to JSON text and back. Bytes are written in hex, times in ISO 8601, and decimals and UUIDs as strings."""

from __future__ import annotations

import contextlib
import datetime
import decimal
import io
import json
from collections.abc import Callable, Mapping
from typing import Any

from confluent_kafka.schema_registry.avro import parse_schema_with_repo
from fastavro import parse_schema, schemaless_reader, schemaless_writer
from fastavro.validation import validate

from raftkafka.console.records.schemas import Codec

_FROM_TEXT: Mapping[str, Callable[[str], object]] = {
    "decimal": decimal.Decimal,
    "date": datetime.date.fromisoformat,
    "time": datetime.time.fromisoformat,
    "timestamp": datetime.datetime.fromisoformat,
    "local": datetime.datetime.fromisoformat,
    "bytes": bytes.fromhex,
    "fixed": bytes.fromhex,
}
"""The conversion of a string, by the first word of its logical type, or else by its type."""


def avro_codec(text: str, references: Mapping[str, str]) -> Codec:
    """Returns the codec of a schema. `references` has the texts of the schemas that it refers to."""
    raw = {name: json.loads(each) for name, each in references.items()}
    raw |= {_full_name(each): each for each in raw.values() if isinstance(each, dict) and "name" in each}
    loaded = parse_schema_with_repo(text, raw)
    named: dict[str, Any] = {}
    schema = parse_schema(_without(loaded, "__"), named)
    plain = parse_schema(_without(loaded, "__", "logicalType"))
    is_bytes = (schema.get("type") if isinstance(schema, dict) else schema) == "bytes"  # the serializers write these without a length

    def to_json(payload: bytes) -> str:
        try:
            value = payload if is_bytes else _read(payload, schema)
        except (ArithmeticError, ValueError):  # Python's dates and UUIDs cannot hold every valid value
            value = _read(payload, plain)
        return json.dumps(value, ensure_ascii=False, default=_as_text)

    def from_json(given: str, _: str) -> bytes:
        value = _converted(json.loads(given), schema, named)
        validate(value, schema)
        payload = io.BytesIO()
        schemaless_writer(payload, schema, value)
        return bytes(value) if is_bytes else payload.getvalue()

    return Codec(format="Avro", to_json=to_json, from_json=from_json)


def _full_name(schema: Mapping[str, str]) -> str:
    return f"{schema['namespace']}.{schema['name']}" if schema.get("namespace") and "." not in schema["name"] else schema["name"]


def _without(schema: Any, *prefixes: str) -> Any:
    """Returns a copy of a schema without some attributes. Those of fastavro begin with two underscores."""
    if isinstance(schema, dict):
        return {
            key: each if key == "default" else _without(each, *prefixes) for key, each in schema.items() if not key.startswith(prefixes)
        }
    return [_without(each, *prefixes) for each in schema] if isinstance(schema, list) else schema


def _read(payload: bytes, schema: Any) -> object:
    stream = io.BytesIO(payload)
    value = schemaless_reader(stream, schema)
    if left := stream.read():
        raise ValueError(f"{len(left)} bytes follow the value")
    return value


def _as_text(value: object) -> str:
    if isinstance(value, bytes):
        return value.hex()
    return value.isoformat() if isinstance(value, datetime.date | datetime.time) else str(value)


def _converted(value: Any, schema: Any, named: dict[str, Any]) -> Any:
    """Reverses `_as_text`. Raises `ValueError` for a field that the schema lacks, because the writer would drop it silently."""
    if isinstance(schema, list):
        for branch in schema:
            with contextlib.suppress(ValueError, ArithmeticError):
                converted = _converted(value, branch, named)
                if validate(converted, _with(branch, named), raise_errors=False):
                    return converted
        raise ValueError(f"{json.dumps(value)[:60]} matches no type of its union")
    if isinstance(schema, str):
        schema = named.get(schema, {"type": schema})
    match schema["type"], value:
        case "record", dict():
            fields = {each["name"]: each["type"] for each in schema["fields"]}
            if unknown := sorted(value.keys() - fields.keys()):
                raise ValueError(f"{schema['name']} has no field {unknown[0]}")
            return {name: _converted(each, fields[name], named) for name, each in value.items()}
        case "map", dict():
            return {name: _converted(each, schema["values"], named) for name, each in value.items()}
        case "array", list():
            return [_converted(each, schema["items"], named) for each in value]
        case kind, str():
            return (_FROM_TEXT.get(schema.get("logicalType", "").partition("-")[0]) or _FROM_TEXT.get(kind, str))(value)
    return value


def _with(branch: Any, named: dict[str, Any]) -> Any:
    """Returns a part of a parsed schema as a schema of its own, which still knows the named types."""
    whole = named.get(branch, {"type": branch}) if isinstance(branch, str) else branch
    return {**whole, "__fastavro_parsed": True, "__named_schemas": named}
