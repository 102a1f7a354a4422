"""Formats a certificate's subject as Java's `X500Principal.getName` does. Users put this form into `super.users` and ACLs.

The name is read from the DER directly, because Java's text depends on the string type and the exact bytes of each attribute.

Sources: RFC 2253; RFC 5280, section 4.1. Unlike RFC 2253, Java also escapes `=` and `#` inside a value.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

_KEYWORDS = {
    "2.5.4.3": "CN",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "2.5.4.6": "C",
    "2.5.4.9": "STREET",
    "0.9.2342.19200300.100.1.25": "DC",
    "0.9.2342.19200300.100.1.1": "UID",
}
_ENCODING_OF_TAG = {0x0C: "utf-8", 0x13: "ascii", 0x14: "latin-1", 0x16: "ascii", 0x1B: "ascii", 0x1E: "utf-16-be"}
"""UTF8String, PrintableString, T61String, IA5String, GeneralString and BMPString. Java 17 garbles a BMPString and a T61String
outside ASCII, so that different names can become equal. They are decoded correctly here."""
_VERSION_TAG = 0xA0
_SUBJECT_INDEX = 4
"""The serial number, signature algorithm, issuer and validity come first."""


class _Element(NamedTuple):
    tag: int
    content: bytes
    encoded: bytes


def subject_of(certificate: bytes) -> str:
    """Returns the subject of a DER certificate that OpenSSL has accepted."""
    signed_part = next(_elements(next(_elements(certificate)).content))
    fields = [field for field in _elements(signed_part.content) if field.tag != _VERSION_TAG]
    return format_name(fields[_SUBJECT_INDEX].encoded)


def format_name(name: bytes) -> str:
    """Returns the text of a DER distinguished name, last component first."""
    components = list(_elements(next(_elements(name)).content))
    return ",".join("+".join(map(_attribute, _elements(component.content))) for component in reversed(components))


def _attribute(attribute: _Element) -> str:
    identifier, value = _elements(attribute.content)
    oid = _dotted(identifier.content)
    if oid in _KEYWORDS and value.tag in _ENCODING_OF_TAG:
        return f"{_KEYWORDS[oid]}={_escaped(value.content.decode(_ENCODING_OF_TAG[value.tag], 'replace'))}"
    return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"


def _escaped(text: str) -> str:
    text = re.sub(r'[,=+<>#;"\\]', r"\\\g<0>", text).replace("\0", "\\00")
    start, end = len(text) - len(text.lstrip(" \r")), len(text.rstrip(" \r"))
    return "".join(each if start <= index < end else f"\\{each}" for index, each in enumerate(text))


def _dotted(oid: bytes) -> str:
    numbers, number = [], 0
    for byte in oid:
        number = number << 7 | byte & 0x7F
        if byte < 0x80:
            numbers.append(number)
            number = 0
    first = min(numbers[0] // 40, 2)
    return ".".join(map(str, (first, numbers[0] - 40 * first, *numbers[1:])))


def _elements(der: bytes) -> Iterator[_Element]:
    position = 0
    while position < len(der):
        start, length = position + 2, der[position + 1]
        if length >= 0x80:
            start += length & 0x7F
            length = int.from_bytes(der[position + 2 : start])
        yield _Element(der[position], der[start : start + length], der[position : start + length])
        position = start + length
