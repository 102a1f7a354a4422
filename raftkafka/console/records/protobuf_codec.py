"""Converts Protobuf messages to JSON text and back, with or without the prefix of a schema registry."""

from __future__ import annotations

import functools
import io
import json
from collections.abc import Iterator, Sequence
from typing import Any

from confluent_kafka.schema_registry.serde import SchemaId
from google.protobuf import descriptor_pool, json_format, message_factory

from raftkafka.console.records.protobuf_files import Files, with_imports
from raftkafka.console.records.schemas import PREFIX_BYTES, Codec, schema_id_of

_FORMAT = "Protobuf"


def registered_codec(name: str, files: Files) -> Codec:
    """Returns the codec of a registered file. Each payload begins with the indexes of its message type in that file."""
    pool = _pool([name], files)
    types = dict(_message_types(files[name].package, files[name].message_type))
    # Some serializers count the entry types of maps. Their indexes are used where they cannot mean another type.
    counting = dict(_message_types(files[name].package, files[name].message_type, counts_maps=True))
    by_indexes = {indexes: type_name for type_name, indexes in (*counting.items(), *types.items())}
    if not types:
        raise ValueError("the schema has no message type")

    def to_json(payload: bytes) -> str:
        indexes, message = _split(payload)
        if indexes not in by_indexes:
            raise ValueError(f"the schema has no message type with the indexes {list(indexes)}")
        return _to_json(pool, by_indexes[indexes], message)

    def from_json(text: str, type_name: str) -> bytes:
        type_name = type_name or next(iter(types))
        if type_name not in types:
            raise ValueError(f"the schema has no message type {type_name}")
        return bytes(SchemaId("PROTOBUF", 1, None, list(types[type_name])).id_to_bytes()[PREFIX_BYTES:]) + _from_json(
            pool, type_name, text, ""
        )

    return Codec(format=_FORMAT, to_json=to_json, from_json=from_json, types=tuple(types))


def local_codecs(files: Files) -> dict[str, Codec]:
    """Returns a codec for each message type of the user's descriptor files."""
    pool = _pool(list(files), files)

    def to_json(type_name: str, data: bytes) -> str:
        # No message begins with a zero byte, so this is the prefix of a registry.
        return _to_json(pool, type_name, data if schema_id_of(data) is None else _split(data[PREFIX_BYTES:])[1])

    own = [file for file in files.values() if file.package != "google.protobuf"]
    return {
        name: Codec(format=_FORMAT, to_json=functools.partial(to_json, name), from_json=functools.partial(_from_json, pool, name))
        for name in sorted(name for file in own for name, _ in _message_types(file.package, file.message_type))
    }


def _pool(names: Sequence[str], files: Files) -> Any:
    pool = descriptor_pool.DescriptorPool()
    for file in with_imports(names, files).values():
        pool.Add(file)
    return pool


def _message_types(
    scope: str, messages: Any, path: tuple[int, ...] = (), *, counts_maps: bool = False
) -> Iterator[tuple[str, tuple[int, ...]]]:
    """Yields the full name and the indexes of each message type, except the entry types of maps."""
    for index, message in enumerate(each for each in messages if counts_maps or not each.options.map_entry):
        if message.options.map_entry:
            continue
        name = f"{scope}.{message.name}".lstrip(".")
        yield name, (*path, index)
        yield from _message_types(name, message.nested_type, (*path, index), counts_maps=counts_maps)


def _split(payload: bytes) -> tuple[tuple[int, ...], bytes]:
    prefix = SchemaId("PROTOBUF")
    rest = prefix.from_bytes(io.BytesIO(bytes(PREFIX_BYTES) + payload))
    return tuple(prefix.message_indexes or [0]), rest.read()


def _to_json(pool: Any, type_name: str, data: bytes) -> str:
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(type_name)).FromString(data)
    return json.dumps(_plain(message, pool), ensure_ascii=False)


def _from_json(pool: Any, type_name: str, text: str, _: str) -> bytes:
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(type_name))()
    return bytes(json_format.Parse(text, message, descriptor_pool=pool).SerializeToString())


def _plain(value: Any, pool: Any) -> Any:
    """Converts a value for `json.dumps`. A valid message may have no standard JSON form, such as an Any of an unknown type or a Timestamp
    after the year 9999. It is then shown field by field.
    """
    if hasattr(value, "ListFields"):
        try:
            return json_format.MessageToDict(
                value, always_print_fields_with_no_presence=True, preserving_proto_field_name=True, descriptor_pool=pool
            )
        except Exception:  # each well-known type raises its own kind
            return {field.name: _plain(each, pool) for field, each in value.ListFields()}
    if isinstance(value, str | int | float | bytes):
        return value.hex() if isinstance(value, bytes) else value
    return {key: _plain(each, pool) for key, each in value.items()} if hasattr(value, "items") else [_plain(each, pool) for each in value]
