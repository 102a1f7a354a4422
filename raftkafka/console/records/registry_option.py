"""The option `--schema-registry URL`. It needs an optional extra, which is imported only when the option is given."""

from __future__ import annotations

from urllib.parse import urlsplit

from raftkafka.cluster.layout import ClusterError
from raftkafka.console.records.schemas import SchemaRegistry


def open_registry(url: str) -> SchemaRegistry:
    """Returns the registry at a URL without contacting it. Raises `ClusterError` if the URL is invalid or the extra is not installed."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ClusterError("--schema-registry needs an http or https URL, such as http://localhost:8081.")
    try:
        from raftkafka.console.records.schema_decoders import DecoderLoader
    except ImportError as error:
        raise ClusterError(
            f"--schema-registry needs an optional extra ({error}). Install it with: pip install 'raftkafka[schema-registry]'"
        ) from None
    return SchemaRegistry(DecoderLoader(url).load)
