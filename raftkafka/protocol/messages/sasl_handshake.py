"""SaslHandshake (key 17), versions 0 to 1. It has no flexible version, because clients may send it without negotiating versions first."""

from __future__ import annotations

from raftkafka.protocol.schema import INT16, STRING, array, field, message


@message("0-1", flexible="none")
class SaslHandshakeRequest:
    mechanism: str = field(STRING, "0+")


@message("0-1", flexible="none")
class SaslHandshakeResponse:
    error_code: int = field(INT16, "0+")
    mechanisms: list[str] = field(array(STRING), "0+")
