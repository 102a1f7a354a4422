"""Reads the JSON and CSV files that options name, with the error messages of Apache Kafka's tools."""

from __future__ import annotations

import json
from typing import Any

from raftkafka.base.text_files import UnreadableText, parse_json, read_text_file
from raftkafka.tools.errors import ToolError, with_reason

JSON_VERSION = 1
IO_EXCEPTION = "java.io.IOException: "


def read_input_file(path: str, *, error_prefix: str = "") -> str:
    """Returns the text of a file. Raises `ToolError` if it cannot be read."""
    failure = f"{error_prefix}Unable to read file {path}"
    try:
        return read_text_file(path)
    except OSError:
        raise ToolError(failure) from None
    except UnreadableText as error:
        raise ToolError(with_reason(failure, error)) from None


def parse_document(text: str, *, complaint: str | None = None) -> dict[str, Any]:
    """Parses a JSON object with an optional `version`. Raises `ToolError`, which starts with any `complaint` if the text is not JSON."""
    try:
        document = parse_json(text)
    except ValueError as error:
        sentence = with_reason("The input string is not a valid JSON", error) if complaint is None else f"{complaint}: {error}"
        raise ToolError(sentence) from None
    if not isinstance(document, dict):
        raise ToolError(f"Expected JSON object, received {json.dumps(document)}")
    version = document.get("version", JSON_VERSION)
    if version != JSON_VERSION:
        raise ToolError(f"Not supported version field value {json.dumps(version)}")
    return document
