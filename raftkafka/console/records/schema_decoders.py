"""Loads schemas with confluent-kafka's registry client, and builds their codecs. This module needs the extra `schema-registry`."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any

from confluent_kafka.schema_registry import SchemaRegistryClient, SchemaRegistryError
from google.protobuf import descriptor_pb2

from raftkafka.console.records.avro_codec import avro_codec
from raftkafka.console.records.protobuf_codec import registered_codec
from raftkafka.console.records.protobuf_files import Files, compile_texts
from raftkafka.console.records.schemas import Codec, UnknownSchema

_TIMEOUT_S = 3


class RegistryReader:
    """Requests schemas from one registry. Protobuf schemas may import the user's `local_files`."""

    def __init__(self, url: str, local_files: Files) -> None:
        settings = {"url": url, "timeout": _TIMEOUT_S, "max.retries": 0, "cache.latest.ttl.sec": 1}
        self._client = SchemaRegistryClient(settings)
        # A client caches a schema by its id, whatever format was requested.
        self._serialized_client = SchemaRegistryClient(settings)
        self._local_files = local_files

    def subjects(self) -> list[str]:
        """Returns the names of all subjects."""
        return sorted(self._client.get_subjects())

    def latest(self, subject: str) -> tuple[int, str]:
        """Returns the id and the text of the latest schema of a subject."""
        found: Any = self._client.get_latest_version(subject)
        return found.schema_id, found.schema.schema_str

    def load(self, schema_id: int) -> Codec:
        """Returns the codec for a schema id. Raises `UnknownSchema` if the registry has none."""
        try:
            schema: Any = self._client.get_schema(schema_id)
        except SchemaRegistryError as error:
            if error.http_status_code == 404:
                raise UnknownSchema(str(error)) from None
            raise
        match schema.schema_type:
            case "PROTOBUF":
                return self._protobuf(schema_id, schema)
            case "JSON":
                return _json_codec(schema.schema_str, _references(self._client, schema))
            case _:
                return avro_codec(schema.schema_str, _references(self._client, schema))

    def _protobuf(self, schema_id: int, schema: Any) -> Codec:
        """Prefers the `.proto` text, because Karapace's compiled form is wrong for maps and optional fields, and missing for imports."""
        name = f"schema-{schema_id}.proto"
        try:
            return registered_codec(name, compile_texts({name: schema.schema_str, **_references(self._client, schema)}, self._local_files))
        except ValueError as reason:  # a registry accepts some texts that the compiler rejects
            try:
                compiled: Any = self._serialized_client.get_schema(schema_id, fmt="serialized")
                files = dict(self._local_files)
                for each, text in {name: compiled.schema_str, **_references(self._serialized_client, compiled, "serialized")}.items():
                    files[each] = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(text, validate=True))
                    files[each].name = each
                return registered_codec(name, files)
            except Exception:  # the compiler's message is the more useful one
                raise reason from None


def _references(client: Any, schema: Any, form: str | None = None) -> dict[str, str]:
    """Returns the text of each schema that a schema refers to, directly or not."""
    found: dict[str, str] = {}
    pending = list(schema.references or ())
    while pending:
        reference = pending.pop()
        if reference.name not in found:
            other = client.get_version(reference.subject, reference.version, True, form).schema
            found[reference.name] = other.schema_str
            pending += other.references or ()
    return found


def _json_codec(text: str, references: Mapping[str, str]) -> Codec:
    """The JSON text is kept as it is, because parsing and printing it could change its numbers."""

    def to_json(payload: bytes) -> str:
        decoded = payload.decode(json.detect_encoding(payload))
        json.loads(decoded, parse_int=str)
        return decoded

    def from_json(given: str, _: str) -> bytes:
        from jsonschema import Draft7Validator, validators
        from referencing import Registry
        from referencing.jsonschema import DRAFT7

        known: Any = Registry().with_contents(((name, json.loads(each)) for name, each in references.items()), default_specification=DRAFT7)
        schema = json.loads(text)
        for error in validators.validator_for(schema, Draft7Validator)(schema, registry=known).iter_errors(json.loads(given)):
            raise ValueError(f"{error.json_path}: {error.message}")
        return given.encode()

    return Codec(format="JSON Schema", to_json=to_json, from_json=from_json)
