"""Finds the schema id of a key or value, and decodes the data through the user's schema registry.

Data in the registry's wire format begins with a zero byte and a four-byte schema id. `schema_decoders` builds the decoders.

Invariant: data that cannot be decoded is still shown, in hexadecimal and with the reason.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable

import attrs
import trio

PREFIX_BYTES = 5
_RETRY_S = 10.0
"""A schema that could not be loaded is requested again after this time."""
_LOOKUPS_S = 3.0
"""One call requests schemas for at most this long, because binary data can look like many different schema ids."""


@attrs.frozen(kw_only=True)
class Decoder:
    """Converts data with one schema id, including its prefix, to JSON text. `format` is Avro, Protobuf or JSON Schema."""

    format: str
    to_json: Callable[[bytes], str]


@attrs.frozen(kw_only=True)
class Decoded:
    """The JSON text of a key or value, or the reason why it could not be decoded."""

    format: str = ""
    text: str | None = None
    error: str | None = None


def schema_id_of(data: bytes) -> int | None:
    """Returns the schema id if the data begins like the registry's wire format."""
    if len(data) < PREFIX_BYTES or data[0] != 0:
        return None
    schema_id = int.from_bytes(data[1:PREFIX_BYTES], signed=True)
    return schema_id if schema_id > 0 else None


class SchemaRegistry:
    """Decodes data with the schemas of one registry, and caches them."""

    def __init__(self, load: Callable[[int], Decoder]) -> None:
        self._load = load
        self._decoders: dict[int, Decoder] = {}
        self._failures: dict[int, str] = {}
        self._failures_expire_at = 0.0
        self._one_thread = trio.CapacityLimiter(1)

    async def decode(self, values: Iterable[bytes | None]) -> dict[bytes, Decoded]:
        """Decodes those values that have a schema id. The registry client blocks, so it runs in a thread."""
        ids = {data: schema_id for data in values if data is not None and (schema_id := schema_id_of(data)) is not None}
        return await trio.to_thread.run_sync(self._decode_all, ids, limiter=self._one_thread) if ids else {}

    def _decode_all(self, ids: dict[bytes, int]) -> dict[bytes, Decoded]:
        began = time.monotonic()
        if began > self._failures_expire_at:
            self._failures.clear()
            self._failures_expire_at = began + _RETRY_S
        for schema_id in dict.fromkeys(ids.values()):
            if schema_id not in self._decoders and schema_id not in self._failures and time.monotonic() - began < _LOOKUPS_S:
                try:
                    self._decoders[schema_id] = self._load(schema_id)
                except Exception as error:  # the client, its HTTP library and each schema parser have their own exceptions
                    self._failures[schema_id] = f"Cannot load the schema from the registry: {_reason(error)}"
        return {data: self._decode(data, schema_id) for data, schema_id in ids.items()}

    def _decode(self, data: bytes, schema_id: int) -> Decoded:
        decoder = self._decoders.get(schema_id)
        if decoder is None:
            return Decoded(error=self._failures.get(schema_id, "The schema was not requested, because the registry is slow."))
        try:
            return Decoded(format=decoder.format, text=decoder.to_json(data))
        except Exception as error:  # a decoder may raise anything for data that does not match its schema
            return Decoded(format=decoder.format, error=f"The data does not match the schema: {_reason(error)}")


def _reason(error: Exception) -> str:
    return str(error)[:200] or type(error).__name__
