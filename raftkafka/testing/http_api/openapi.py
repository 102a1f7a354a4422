"""The OpenAPI description of the routes. `python -m raftkafka.testing.http_api.openapi > docs/testing/openapi.json` updates the file."""

from __future__ import annotations

import json
import sys
from typing import Any

from raftkafka.testing.http_api.operations import JSON, OPERATIONS, Operation
from raftkafka.testing.http_api.schemas import fields, string

ERROR = fields(error=string("What failed, and why."))
_ERROR_DESCRIPTION = (
    "400: the arguments are invalid. 401: the token is missing or wrong. 404: there is no such route or fault id. "
    "409: the cluster could not do it, for example because a node or topic does not exist. 413: the body is too large."
)


def document() -> dict[str, Any]:
    """Returns the OpenAPI 3.1 document."""
    paths: dict[str, dict[str, Any]] = {}
    for operation in OPERATIONS:
        paths.setdefault(operation.path, {})[operation.method.lower()] = _describe(operation)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "raftkafka test API",
            "version": "1",
            "description": "Controls the cluster of `raftkafka cluster disposable --api`, which prints the URL and the token.",
        },
        "servers": [{"url": "http://127.0.0.1:{port}", "variables": {"port": {"default": "0", "description": "The port in api_url."}}}],
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {"Error": {"description": _ERROR_DESCRIPTION, "content": {JSON: {"schema": ERROR}}}},
        },
    }


def document_text() -> str:
    return json.dumps(document(), indent=1) + "\n"


def _describe(operation: Operation) -> dict[str, Any]:
    arguments = operation.arguments["properties"]
    in_body = {name: schema for name, schema in arguments.items() if operation.has_body and not operation.is_in_path(name)}
    parameters = [
        {"name": name, "in": "path" if operation.is_in_path(name) else "query", "required": "default" not in schema, "schema": schema}
        for name, schema in arguments.items()
        if name not in in_body
    ]
    body = fields(**in_body)
    return {
        "operationId": operation.name,
        "summary": operation.summary,
        **({"parameters": parameters} if parameters else {}),
        **({"requestBody": {"required": bool(body["required"]), "content": {JSON: {"schema": body}}}} if in_body else {}),
        "responses": {
            "200": {"description": "Success.", "content": {operation.media_type: {"schema": operation.result}}},
            "4XX": {"$ref": "#/components/responses/Error"},
        },
    }


if __name__ == "__main__":
    sys.stdout.write(document_text())
