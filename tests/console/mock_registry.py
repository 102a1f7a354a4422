"""A schema registry for tests. It has the few routes that confluent-kafka's serializers and the console use."""

from __future__ import annotations

import contextlib
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import unquote, urlsplit

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

CONTEXT = SerializationContext("orders", MessageField.VALUE)
ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "note", "type": "string"}]}


@contextlib.contextmanager
def mock_registry(requests: list[str] | None = None) -> Iterator[str]:
    """Serves an empty registry and yields its URL. Schema ids begin at 1. The path of each GET is added to `requests`."""
    schemas: list[dict[str, Any]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            schema = {**body, "subject": unquote(urlsplit(self.path).path.split("/")[2]), "version": 1}
            found = next((each for each in schemas if each["schema"] == schema["schema"]), None)
            if found is None:
                schemas.append(found := {**schema, "id": len(schemas) + 1})
            self.respond(found)

        def do_GET(self) -> None:
            if requests is not None:
                requests.append(self.path)
            url = urlsplit(self.path)
            match url.path.split("/")[1:]:
                case ["schemas", "ids", number]:
                    found = next((each for each in schemas if each["id"] == int(number)), None)
                case ["subjects", subject, "versions", _]:
                    found = next((each for each in schemas if each["subject"] == unquote(subject)), None)
                case ["subjects"]:
                    self.respond([each["subject"] for each in schemas])
                    return
                case _:
                    found = None
            if found is not None and found.get("schemaType") == "PROTOBUF" and found["schema"].startswith("syntax"):
                found = None if "format=serialized" in url.query else found  # like Karapace, it has no usable compiled form
            elif found is not None and found.get("schemaType") == "PROTOBUF" and "format=serialized" not in url.query:
                found = {**found, "schema": 'syntax = "proto3";'}  # a real registry returns the source text by default
            self.respond(found)

        def respond(self, found: object) -> None:
            body = json.dumps(found or {"error_code": 40403, "message": "Schema not found"}).encode()
            self.send_response(200 if found else 404)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def register(url: str, subject: str, kind: str, text: str, *imports: str) -> bytes:
    """Registers a schema that refers to the subjects in `imports`, and returns the prefix of its data."""
    schema = Schema(text, kind, [SchemaReference(name, name, 1) for name in imports])
    schema_id: int = SchemaRegistryClient({"url": url}).register_schema(subject, schema)
    return schema_id.to_bytes(5)


def avro_order(url: str, order: dict[str, Any], schema: dict[str, Any] = ORDER) -> bytes:
    """Registers an Avro schema and returns a value as a producer would send it."""
    data: bytes = AvroSerializer(SchemaRegistryClient({"url": url}), json.dumps(schema))(order, CONTEXT)
    return data
