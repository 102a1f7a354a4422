"""Formats a node's log directories: writes their identity before the first start, and reads it back.

Invariants
- A formatted directory is never formatted again. All directories of a node have the same node id and cluster id.
- `meta.properties` and its directory entry are durable before formatting reports success. The initial voters are written before that file.

Sources: `kafka-storage format` of Apache Kafka 4.3; KIP-631, KIP-858 (directory ids).
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import DirectoryId, NodeId, random_id
from raftkafka.broker.bootstrap.initial_users import INITIAL_USERS_FILE
from raftkafka.broker.bootstrap.initial_voters import InitialVoters
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.metadata.records import ScramRecord, encode_batch
from raftkafka.raft.checkpoint import CHECKPOINT_FILE
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.storage.directories.meta_properties import (
    META_PROPERTIES_FILE,
    METADATA_DIRECTORY,
    MetaProperties,
    decode_meta_properties,
    encode_meta_properties,
)


class FormatError(Exception):
    """The directories cannot be formatted, or do not match the configuration. The message says what to do."""


class UnreadableDirectory(FormatError):
    """The operating system cannot read a directory. Its disk may have failed."""


@attrs.frozen(kw_only=True)
class FormattedDirectory:
    """A log directory and its identity. `meta` is None if the directory is not formatted."""

    path: str
    meta: MetaProperties | None


def directories_of(config: BrokerConfig) -> tuple[str, ...]:
    """Returns all data directories of a node, including the directory of the metadata log."""
    return tuple(dict.fromkeys((*config.log_dirs, config.metadata_log_dir)))


def inspect_directories(config: BrokerConfig) -> tuple[FormattedDirectory, ...]:
    """Reads the identity of each directory of a node. Raises `FormatError` if one cannot be read."""
    return tuple(FormattedDirectory(path=path, meta=read_identity(Path(path))) for path in directories_of(config))


def format_directories(
    config: BrokerConfig,
    cluster_id: str,
    *,
    ignore_formatted: bool = False,
    initial: InitialVoters | None = None,
    users: Sequence[ScramRecord] = (),
) -> tuple[str, ...]:
    """Formats the directories that are not formatted yet and returns their paths.

    If the metadata directory is one of them, it also gets the `initial` voters and the first SCRAM `users`. Without `initial`, the voters
    come from `controller.quorum.voters`.
    """
    found = inspect_directories(config)
    for each in found:
        if each.meta is None:
            continue
        if not ignore_formatted:
            raise FormatError(f"{each.path} is already formatted. Use --ignore-formatted to skip it and format the other directories.")
        check_identity(each.path, each.meta, node_id=config.node_id, cluster_id=cluster_id)
    fresh = tuple(each.path for each in found if each.meta is None)
    for path in fresh:
        is_metadata_dir = path == config.metadata_log_dir
        _format_directory(config, cluster_id, Path(path), initial if is_metadata_dir else None)
        if is_metadata_dir and users:
            write_atomically(Path(path) / INITIAL_USERS_FILE, encode_batch(users))
    return fresh


def _format_directory(config: BrokerConfig, cluster_id: str, directory: Path, initial: InitialVoters | None) -> None:
    """Writes the identity of one directory. The directory id is random unless `initial` specifies it."""
    named = initial.directory_id if initial is not None else None
    directory_id = named if named is not None else DirectoryId(random_id(random.SystemRandom()))
    meta = MetaProperties(node_id=config.node_id, directory_id=directory_id, cluster_id=cluster_id)
    try:
        directory.mkdir(parents=True, exist_ok=True)
        (directory / CHECKPOINT_FILE).unlink(missing_ok=True)  # It describes the metadata log of the directory's former identity.
        if initial is not None:
            (directory / METADATA_DIRECTORY).mkdir(exist_ok=True)
            write_atomically(directory / METADATA_DIRECTORY / INITIAL_VOTERS_FILE, encode_initial_voters(initial.voters))
        write_atomically(directory / META_PROPERTIES_FILE, encode_meta_properties(meta))
    except OSError as error:
        raise FormatError(f"{directory} cannot be formatted: {error.strerror}. Check log.dirs and its permissions.") from None


def check_identity(path: str, meta: MetaProperties, *, node_id: NodeId, cluster_id: str | None = None) -> None:
    """Raises `FormatError` if a directory belongs to another node or cluster."""
    if meta.node_id != node_id:
        raise FormatError(f"{path} belongs to node {meta.node_id}, but node.id is {node_id}. Correct node.id, or log.dirs.")
    if cluster_id is not None and meta.cluster_id != cluster_id:
        raise FormatError(f"{path} belongs to cluster {meta.cluster_id}, not to {cluster_id}. Correct log.dirs, or use an empty directory.")


def read_identity(directory: Path) -> MetaProperties | None:
    """Returns the identity of a directory, or None if it is not formatted. Raises `FormatError`."""
    path = directory / META_PROPERTIES_FILE
    try:
        return decode_meta_properties(path.read_bytes())
    except FileNotFoundError:
        return None
    except CorruptRecord as error:
        raise FormatError(f"{path}: {error}. Restore the file from a backup, or empty the directory and format it again.") from None
    except NewerFormat as error:
        raise FormatError(f"{directory}: {error}.") from None
    except OSError as error:
        raise UnreadableDirectory(f"{path} cannot be read: {error.strerror}. Check log.dirs and its permissions.") from None
