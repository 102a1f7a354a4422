"""The options `--schema-registry` and `--protobuf-descriptor`. They need an optional extra, which is imported only when one is given."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from raftkafka.cluster.layout import ClusterError
from raftkafka.console.records.schemas import SchemaRegistry, reason_of
from raftkafka.console.records.serdes import Serdes


def open_serdes(url: str | None, descriptor_paths: Sequence[str]) -> Serdes:
    """Returns the formats that the options offer. Raises `ClusterError` if an option is invalid or the extra is not installed."""
    if not descriptor_paths:
        return Serdes(registry=open_registry(url) if url else None)
    with _needs_extra("--protobuf-descriptor"):
        from raftkafka.console.records.protobuf_codec import local_codecs
        from raftkafka.console.records.protobuf_files import read_descriptor_set
    try:
        files = {name: file for path in descriptor_paths for name, file in read_descriptor_set(Path(path).read_bytes()).items()}
        if not (message_types := local_codecs(files)):
            raise ValueError("there is no message type")
    except Exception as error:  # the Protobuf library has several kinds
        raise ClusterError(
            f"cannot use {', '.join(descriptor_paths)}: {reason_of(error)}. "
            "Create a descriptor file with: protoc --include_imports --descriptor_set_out=FILE *.proto"
        ) from None
    return Serdes(registry=open_registry(url, files) if url else None, message_types=message_types)


def open_registry(url: str, local_files: Mapping[str, Any] | None = None) -> SchemaRegistry:
    """Returns the registry at a URL without contacting it. Raises `ClusterError` if the URL is invalid or the extra is not installed."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ClusterError("--schema-registry needs an http or https URL, such as http://localhost:8081.")
    with _needs_extra("--schema-registry"):
        from raftkafka.console.records.schema_decoders import RegistryReader
    return SchemaRegistry(RegistryReader(url, local_files or {}))


@contextlib.contextmanager
def _needs_extra(option: str) -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        raise ClusterError(
            f"{option} needs an optional extra ({error}). Install it with: pip install 'raftkafka[schema-registry]'"
        ) from None
