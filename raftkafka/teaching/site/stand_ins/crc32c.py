"""CRC-32C for the browser, where JavaScript computes it (`hash-wasm`)."""

from __future__ import annotations


def checksum(data: bytes | memoryview) -> int:
    """A placeholder that `teaching.site.snapshot` replaces at startup."""
    raise NotImplementedError


def crc32c(data: bytes | memoryview) -> int:
    """Returns the CRC-32C of the data."""
    return checksum(data)
