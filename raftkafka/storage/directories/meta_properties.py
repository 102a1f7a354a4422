"""The `meta.properties` file, which records the node id, directory id and cluster id of a log directory. Formatting writes it.

Sources: Apache Kafka's file formats; KIP-858 (directory ids).
"""

from __future__ import annotations

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import require_known_format
from raftkafka.base.ids import DirectoryId, NodeId, id_from_text, id_to_text
from raftkafka.base.java_properties import decode_properties, load_properties

META_PROPERTIES_FILE = "meta.properties"
METADATA_DIRECTORY = "__cluster_metadata-0"
"""The name of the metadata log's directory."""
VERSION = 1


@attrs.frozen(kw_only=True)
class MetaProperties:
    """The identity of one log directory."""

    node_id: NodeId
    directory_id: DirectoryId
    cluster_id: str


def encode_meta_properties(meta: MetaProperties) -> bytes:
    """Returns the content of the file."""
    lines = (
        f"node.id={meta.node_id}",
        f"directory.id={id_to_text(meta.directory_id)}",
        f"version={VERSION}",
        f"cluster.id={meta.cluster_id}",
    )
    return ("\n".join(lines) + "\n").encode()


def decode_meta_properties(data: bytes) -> MetaProperties:
    """Parses the file. Raises `CorruptRecord` if a line is missing or invalid, and `NewerFormat` if a newer release wrote it."""
    try:
        fields = {key: value.strip() for key, value in load_properties(decode_properties(data), source="line").items()}
        require_known_format(META_PROPERTIES_FILE, fields["version"], newest=VERSION)
        if int(fields["version"]) < VERSION:
            raise ValueError(f"version {fields['version']} is not known")
        return MetaProperties(
            node_id=NodeId(int(fields["node.id"])),
            directory_id=DirectoryId(id_from_text(fields["directory.id"])),
            cluster_id=fields["cluster.id"],
        )
    except KeyError as error:
        raise CorruptRecord(f"{META_PROPERTIES_FILE} has no {error.args[0]}") from None
    except ValueError as error:
        raise CorruptRecord(f"{META_PROPERTIES_FILE}: {error}") from None


def read_meta_properties(disk: Disk, log_dir: str) -> MetaProperties | None:
    """Returns the identity of a log directory, or None if it was never formatted."""
    path = meta_properties_path(log_dir)
    return decode_meta_properties(disk.read_file(path)) if disk.exists(path) else None


def write_meta_properties(disk: Disk, log_dir: str, meta: MetaProperties) -> None:
    """Formats a log directory."""
    if log_dir:
        disk.make_dir(log_dir)
    disk.replace_file(meta_properties_path(log_dir), encode_meta_properties(meta))


def meta_properties_path(log_dir: str) -> str:
    """Returns the path of the file in a log directory. An empty `log_dir` means the data root."""
    return f"{log_dir}/{META_PROPERTIES_FILE}" if log_dir else META_PROPERTIES_FILE
