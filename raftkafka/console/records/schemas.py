"""Finds the schema id of a key or value, and converts the data through the user's schema registry.

Data in the registry's wire format begins with a zero byte and a four-byte schema id. `schema_decoders` builds the codecs.

Invariant: data that cannot be decoded is still shown, in hexadecimal and with the reason.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Protocol, TypeVar

import attrs
import trio

from raftkafka.console.handlers import BadRequest

T = TypeVar("T")

PREFIX_BYTES = 5
_CANNOT_LOAD = "Cannot load the schema from the registry"
_RETRY_S = 10.0
"""A schema that could not be loaded is requested again after this time."""
_LOOKUPS_S = 3.0
"""One call spends at most this long on requests that fail, because binary data can look like many different schema ids."""


class UnknownSchema(Exception):
    """The registry has no schema with this id."""


@attrs.frozen(kw_only=True)
class Codec:
    """Converts data without the prefix of a registry to JSON text, and back."""

    format: str
    to_json: Callable[[bytes], str]
    from_json: Callable[[str, str], bytes]
    """The second argument is one of `types`, or empty for the first."""
    types: tuple[str, ...] = ()
    """The message types of a Protobuf schema."""


class Reader(Protocol):
    """The blocking requests to a registry."""

    def load(self, schema_id: int) -> Codec: ...
    def subjects(self) -> list[str]: ...
    def latest(self, subject: str) -> tuple[int, str]: ...


@attrs.frozen(kw_only=True)
class Decoded:
    """The JSON text of a key or value, or the reason why it could not be decoded."""

    format: str = ""
    text: str | None = None
    error: str | None = None
    is_chosen: bool = False
    """Whether the user chose the format. Otherwise the data named its schema."""
    is_unknown: bool = False
    """Whether the registry lacks the schema. Other binary data can begin like a schema id, so this need not be a fault."""


def schema_id_of(data: bytes) -> int | None:
    """Returns the schema id if the data begins like the registry's wire format."""
    if len(data) < PREFIX_BYTES or data[0] != 0:
        return None
    schema_id = int.from_bytes(data[1:PREFIX_BYTES], signed=True)
    return schema_id if schema_id > 0 else None


class SchemaRegistry:
    """Converts data with the schemas of one registry, and caches them."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._codecs: dict[int, Codec] = {}
        self._failures: dict[int, Decoded] = {}
        self._failures_expire_at = 0.0
        self._one_thread = trio.CapacityLimiter(1)

    async def subjects(self) -> list[str]:
        """Returns the names of all subjects."""
        return await self._attempt("Cannot list the subjects of the registry", self._reader.subjects)

    async def describe(self, subject: str) -> dict[str, object]:
        """Returns the latest schema of a subject."""
        schema_id, text = await self._attempt(_CANNOT_LOAD, lambda: self._reader.latest(subject))
        codec = await self._attempt(_CANNOT_LOAD, lambda: self._codec(schema_id))
        return {"id": schema_id, "format": codec.format, "text": text, "types": codec.types}

    async def encode(self, schema_id: int, text: str, type_name: str) -> bytes:
        """Converts JSON text to the registry's wire format. Raises `BadRequest` if it does not match the schema."""
        codec = await self._attempt(_CANNOT_LOAD, lambda: self._codec(schema_id))
        payload = await self._attempt(f"The JSON text does not match schema {schema_id}", lambda: codec.from_json(text, type_name))
        return schema_id.to_bytes(PREFIX_BYTES) + payload

    async def decode(self, values: Iterable[bytes | None]) -> dict[bytes, Decoded]:
        """Decodes those values that have a schema id. The registry client blocks, so it runs in a thread."""
        ids = {data: schema_id for data in values if data is not None and (schema_id := schema_id_of(data)) is not None}
        return await trio.to_thread.run_sync(self._decode_all, ids, limiter=self._one_thread) if ids else {}

    async def _attempt(self, failure: str, work: Callable[[], T]) -> T:
        try:
            return await trio.to_thread.run_sync(work, limiter=self._one_thread)
        except Exception as error:  # the client, its HTTP library and each schema parser have their own exceptions
            raise BadRequest(f"{failure}: {reason_of(error)}") from None

    def _codec(self, schema_id: int) -> Codec:
        if schema_id not in self._codecs:
            self._codecs[schema_id] = self._reader.load(schema_id)
        return self._codecs[schema_id]

    def _decode_all(self, ids: dict[bytes, int]) -> dict[bytes, Decoded]:
        if time.monotonic() > self._failures_expire_at:
            self._failures.clear()
            self._failures_expire_at = time.monotonic() + _RETRY_S
        wasted_s = 0.0
        for schema_id in dict.fromkeys(ids.values()):
            if schema_id not in self._failures and wasted_s < _LOOKUPS_S:
                began = time.monotonic()
                try:
                    self._codec(schema_id)
                except Exception as error:  # as in `_attempt`
                    self._failures[schema_id] = Decoded(
                        error=f"{_CANNOT_LOAD}: {reason_of(error)}", is_unknown=isinstance(error, UnknownSchema)
                    )
                    wasted_s += time.monotonic() - began
        return {data: self._decode(data, schema_id) for data, schema_id in ids.items()}

    def _decode(self, data: bytes, schema_id: int) -> Decoded:
        codec = self._codecs.get(schema_id)
        if codec is None:
            return self._failures.get(schema_id) or Decoded(error="The schema was not requested, because the registry is slow.")
        try:
            return Decoded(format=codec.format, text=codec.to_json(data[PREFIX_BYTES:]))
        except Exception as error:  # a codec may raise anything for data that does not match its schema
            return Decoded(format=codec.format, error=f"The data does not match the schema: {reason_of(error)}")


def reason_of(error: Exception) -> str:
    """Returns the message of a library's exception, shortened for the page."""
    return str(error)[:200] or type(error).__name__
