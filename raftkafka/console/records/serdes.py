"""The formats in which a user reads and writes keys and values. Long, Int and Double are those of Kafka's serializers."""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Iterable, Mapping

import attrs

from raftkafka.console.handlers import BadRequest
from raftkafka.console.records.schemas import Codec, Decoded, SchemaRegistry, reason_of

TEXT, HEX, SCHEMA = "text", "hex", "schema"
_BYTE_FORMATS = (TEXT, "json", HEX)
"""The page draws these itself. Data with a schema id is decoded through the registry."""


def _number_codec(name: str, layout: str) -> Codec:
    packing = struct.Struct(layout)

    def to_json(data: bytes) -> str:
        if len(data) != packing.size:
            raise ValueError(f"it has {len(data)} bytes instead of {packing.size}")
        return json.dumps(packing.unpack(data)[0])

    def from_json(text: str, _: str) -> bytes:
        limit = 1 << 8 * packing.size - 1
        try:
            return packing.pack(float(text) if layout == ">d" else int(text))
        except (ValueError, struct.error):
            raise ValueError("enter a number" if layout == ">d" else f"enter a whole number from {-limit} to {limit - 1}") from None

    return Codec(format=name, to_json=to_json, from_json=from_json)


_NUMBERS = {"long": _number_codec("Long", ">q"), "int": _number_codec("Int", ">i"), "double": _number_codec("Double", ">d")}


@attrs.frozen(kw_only=True)
class Serdes:
    """The formats of one console. `message_types` are those of the user's Protobuf descriptor files."""

    registry: SchemaRegistry | None = None
    message_types: Mapping[str, Codec] = attrs.field(factory=dict)

    def codec(self, name: str) -> Codec | None:
        """Returns the codec of a format, or None for text, JSON and hex. Raises `BadRequest` for an unknown format."""
        kind, _, type_name = name.partition(":")
        found = self.message_types.get(type_name) if kind == "protobuf" else _NUMBERS.get(name)
        if found is None and name not in _BYTE_FORMATS:
            raise BadRequest(f"Unknown format {name[:80]!r}. Use {', '.join([*_BYTE_FORMATS, *_NUMBERS])} or protobuf:TYPE.")
        return found

    async def decode(self, name: str, values: Iterable[bytes | None]) -> dict[bytes, Decoded]:
        """Decodes keys or values in a format."""
        codec = self.codec(name)
        if codec is None:
            return {} if self.registry is None else await self.registry.decode(values)
        return {data: _decoded(codec, data) for data in values if data is not None}

    async def encode(self, name: str, text: str, *, schema_id: int, type_name: str) -> bytes:
        """Encodes what a user has typed. The format `schema` needs `schema_id`. Raises `BadRequest` if the text does not fit."""
        if name == SCHEMA:
            return await self.required_registry().encode(schema_id, text, type_name)
        codec = self.codec(name)
        try:
            return codec.from_json(text, "") if codec else bytes.fromhex(re.sub(r"\s", "", text)) if name == HEX else text.encode()
        except Exception as error:  # each codec has its own exceptions
            raise BadRequest(f"Cannot write {text[:40]!r} as {codec.format if codec else name}: {reason_of(error)}") from None

    def required_registry(self) -> SchemaRegistry:
        """Returns the registry. Raises `BadRequest` if there is none."""
        if self.registry is None:
            raise BadRequest("This console has no schema registry. Start it with --schema-registry URL.")
        return self.registry


def _decoded(codec: Codec, data: bytes) -> Decoded:
    try:
        return Decoded(format=codec.format, text=codec.to_json(data), is_chosen=True)
    except Exception as error:  # each codec has its own exceptions
        return Decoded(format=codec.format, error=f"Cannot read the data as {codec.format}: {reason_of(error)}", is_chosen=True)
