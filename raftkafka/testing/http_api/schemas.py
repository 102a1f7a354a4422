"""The small part of JSON Schema that the API uses. One schema both validates a value and describes it in the OpenAPI file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Schema = Mapping[str, Any]

MAX_INTEGER = (1 << 31) - 1
_TYPES: Mapping[str, tuple[type, ...]] = {
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "array": (list,),
    "object": (dict,),
    "null": (type(None),),
}


class InvalidValue(Exception):
    """A value does not match its schema. The message names the field."""


def string(description: str, **more: object) -> Schema:
    return {"type": "string", "description": description, **more}


def integer(description: str, *, minimum: int = 0, maximum: int = MAX_INTEGER, **more: object) -> Schema:
    return {"type": "integer", "description": description, "minimum": minimum, "maximum": maximum, **more}


def number(description: str, **more: object) -> Schema:
    return {"type": "number", "description": description, **more}


def boolean(description: str, **more: object) -> Schema:
    return {"type": "boolean", "description": description, **more}


def array(description: str, items: Schema, **more: object) -> Schema:
    return {"type": "array", "description": description, "items": items, **more}


def settings(description: str) -> Schema:
    return {"type": "object", "description": description, "additionalProperties": {"type": ["string", "number", "boolean"]}}


def nullable(schema: Schema, **more: object) -> Schema:
    return {**schema, "type": [schema["type"], "null"], **more}


def fields(**properties: Schema) -> Schema:
    """Returns the schema of an object with exactly these fields. A field without a default is required."""
    required = [name for name, schema in properties.items() if "default" not in schema]
    return {"type": "object", "properties": properties, "required": required, "additionalProperties": False}


def validate(value: Any, schema: Schema, *, name: str) -> None:
    """Raises `InvalidValue` unless the value matches the schema."""
    types = [schema["type"]] if isinstance(schema["type"], str) else schema["type"]
    if not any(type(value) in _TYPES[each] for each in types):
        raise InvalidValue(f"{name} must be of type {' or '.join(types)}.")
    if type(value) in (int, float) and "minimum" in schema and not schema["minimum"] <= value <= schema["maximum"]:
        raise InvalidValue(f"{name} must be between {schema['minimum']} and {schema['maximum']}.")
    if isinstance(value, list):
        if len(value) < schema.get("minItems", 0):
            raise InvalidValue(f"{name} must not be empty.")
        for item in value:
            validate(item, schema["items"], name=f"each item of {name}")
    if isinstance(value, dict):
        _validate_object(value, schema, name=name)


def _validate_object(value: Mapping[str, Any], schema: Schema, *, name: str) -> None:
    properties = schema.get("properties", {})
    for key, item in value.items():
        item_schema = properties.get(key, schema["additionalProperties"])
        if not item_schema:
            raise InvalidValue(f"{name} has the unknown field {key[:100]!r}. Its fields are: {', '.join(properties) or 'none'}.")
        validate(item, item_schema, name=key[:100])
    for key in schema.get("required", ()):
        if key not in value:
            raise InvalidValue(f"{key} is required.")
