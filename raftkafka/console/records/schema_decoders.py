"""Builds Avro, Protobuf and JSON Schema decoders with confluent-kafka's registry client. This module needs the extra `schema-registry`."""

from __future__ import annotations

import base64
import datetime
import io
import json
from typing import Any

import confluent_kafka.schema_registry.protobuf  # noqa: F401  # registers the well-known types, which a registry does not list as references
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.serde import SchemaId
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from raftkafka.console.records.schemas import PREFIX_BYTES, Decoder

_TIMEOUT_S = 3
_SERIALIZED = "serialized"
"""The format in which a registry returns a Protobuf schema as a compiled file descriptor, so that no compiler is needed."""


class DecoderLoader:
    """Requests schemas from one registry."""

    def __init__(self, url: str) -> None:
        settings = {"url": url, "timeout": _TIMEOUT_S, "max.retries": 0}
        self._client = SchemaRegistryClient(settings)
        # A client caches a schema by its id, whatever format was requested.
        self._protobuf_client = SchemaRegistryClient(settings)
        self._avro = AvroDeserializer(self._client)

    def load(self, schema_id: int) -> Decoder:
        """Returns the decoder for a schema id."""
        match self._client.get_schema(schema_id).schema_type:
            case "PROTOBUF":
                return self._protobuf(schema_id)
            case "JSON":
                return Decoder(format="JSON Schema", to_json=_json_payload)
            case _:
                return Decoder(format="Avro", to_json=lambda data: json.dumps(self._avro(data), ensure_ascii=False, default=_avro_value))

    def _protobuf(self, schema_id: int) -> Decoder:
        pool = descriptor_pool.DescriptorPool()
        file = self._add_file(pool, f"schema-{schema_id}.proto", self._protobuf_client.get_schema(schema_id, fmt=_SERIALIZED), set())

        def to_json(data: bytes) -> str:
            prefix = SchemaId("PROTOBUF")
            payload = prefix.from_bytes(io.BytesIO(data))
            names, candidates = [file.package] if file.package else [], file.message_type
            for index in prefix.message_indexes or [0]:
                names.append(candidates[index].name)
                candidates = candidates[index].nested_type
            message = message_factory.GetMessageClass(pool.FindMessageTypeByName(".".join(names))).FromString(payload.read())
            fields = json_format.MessageToDict(
                message, always_print_fields_with_no_presence=True, preserving_proto_field_name=True, descriptor_pool=pool
            )
            return json.dumps(fields, ensure_ascii=False)

        return Decoder(format="Protobuf", to_json=to_json)

    def _add_file(self, pool: Any, name: str, schema: Any, added: set[str]) -> Any:
        """Adds a file and the files that it imports to the pool, and returns its descriptor. A well-known file has no `schema`."""
        added.add(name)
        if schema is None:
            file = descriptor_pb2.FileDescriptorProto.FromString(descriptor_pool.Default().FindFileByName(name).serialized_pb)
        else:
            file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.schema_str, validate=True))
        file.name = name
        references = {each.name: each for each in (schema.references or () if schema is not None else ())}
        for imported in file.dependency:
            if imported not in added:
                found = references.get(imported)
                version = None if found is None else self._protobuf_client.get_version(found.subject, found.version, True, _SERIALIZED)
                self._add_file(pool, imported, None if version is None else version.schema, added)
        pool.Add(file)
        return file


def _json_payload(data: bytes) -> str:
    """Returns the JSON text as it was produced, because parsing and printing it could change its numbers."""
    text = data[PREFIX_BYTES:].decode()
    json.loads(text)
    return text


def _avro_value(value: object) -> str:
    """Converts the Avro values that JSON lacks: bytes, dates and times, decimals and UUIDs."""
    if isinstance(value, bytes):
        return value.hex()
    return value.isoformat() if isinstance(value, datetime.date | datetime.time) else str(value)
