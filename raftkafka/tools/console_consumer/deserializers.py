"""Kafka's deserializers by class name. Each returns the text that Java prints for the value.

Sources: org.apache.kafka.common.serialization of Apache Kafka 4.3 (fixed-size big-endian numbers; the errors for a wrong size).
"""

from __future__ import annotations

import struct
import uuid
from collections.abc import Callable, Mapping

from raftkafka.tools.java.numbers import double_text

PACKAGE = "org.apache.kafka.common.serialization."

Deserializer = Callable[[bytes], bytes]


class SerializationError(Exception):
    """The bytes are invalid for the deserializer. The message matches Apache Kafka's."""


class FormatError(Exception):
    """A record cannot be formatted. The message has the form of a Java exception, with a class name."""


def deserializer(class_name: str) -> Deserializer | None:
    """Returns the deserializer for a class name, or None if it is not a built-in Kafka deserializer."""
    return _DESERIALIZERS.get(class_name.removeprefix(PACKAGE))


def _string(data: bytes) -> bytes:
    return data.decode(errors="replace").encode()


def _number(name: str, format: str, show: Callable[[float], str] = str) -> Deserializer:
    size = struct.calcsize(format)

    def decode(data: bytes) -> bytes:
        if len(data) != size:
            raise SerializationError(f"Size of data received by {name} is not {size}")
        return show(struct.unpack(format, data)[0]).encode()

    return decode


def _boolean(data: bytes) -> bytes:
    if len(data) != 1:
        raise SerializationError("Size of data received by BooleanDeserializer is not 1")
    if data[0] > 1:
        raise SerializationError(f"Unexpected byte received by BooleanDeserializer: {data[0]}")
    return b"true" if data[0] else b"false"


def _uuid(data: bytes) -> bytes:
    try:
        return str(uuid.UUID(data.decode())).encode()
    except (ValueError, UnicodeDecodeError):
        raise SerializationError("Error parsing data into UUID") from None


def _void(data: bytes) -> bytes:
    raise SerializationError("Data should be null for a VoidDeserializer.")


_DESERIALIZERS: Mapping[str, Deserializer] = {
    "StringDeserializer": _string,
    "ByteArrayDeserializer": lambda data: data,
    "ByteBufferDeserializer": lambda data: data,
    "BytesDeserializer": lambda data: data,
    "ShortDeserializer": _number("ShortDeserializer", ">h"),
    "IntegerDeserializer": _number("IntegerDeserializer", ">i"),
    "LongDeserializer": _number("LongDeserializer", ">q"),
    "FloatDeserializer": _number("FloatDeserializer", ">f", lambda number: double_text(number, typecode="f")),
    "DoubleDeserializer": _number("DoubleDeserializer", ">d", double_text),
    "BooleanDeserializer": _boolean,
    "UUIDDeserializer": _uuid,
    "VoidDeserializer": _void,
}
