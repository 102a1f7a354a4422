"""Formats a node's log directories: writes their identity before the first start, and reads it back at each start.

Invariants
- A formatted directory is never formatted again. All directories of a node have the same node id and cluster id.
- `meta.properties` and its directory entry are durable before formatting reports success. The initial voters are written before that file.

Sources: `kafka-storage format` of Apache Kafka 4.3; KIP-631, KIP-858 (directory ids).
"""

from __future__ import annotations

import contextlib
import os
import random
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import DirectoryId, NodeId, random_id
from raftkafka.broker.bootstrap.initial_users import INITIAL_USERS_FILE
from raftkafka.broker.bootstrap.initial_voters import InitialVoters
from raftkafka.broker.bootstrap.metadata_files import contains_metadata_log, has_empty_voter_set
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
from raftkafka.storage.directories.names import partition_of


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
    return tuple(FormattedDirectory(path=path, meta=_read(Path(path))) for path in directories_of(config))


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


def required_identity(config: BrokerConfig) -> tuple[MetaProperties, Mapping[str, str]]:
    """Checks the directories at startup. Returns the identity of the metadata directory, and the error of each failed log directory.

    The metadata directory and at least one log directory must be readable. All readable directories must be formatted with the same node id
    and cluster id. The checks come before any change of a file, so that the operator can undo a mistake in the config.
    """
    metas: dict[str, MetaProperties | None] = {}
    failed: dict[str, UnreadableDirectory] = {}
    for path in directories_of(config):
        try:
            metas[path] = _read(Path(path))
        except UnreadableDirectory as error:
            failed[path] = error
    for path in (config.metadata_log_dir, *config.log_dirs):
        if path in failed and (path == config.metadata_log_dir or all(each in failed for each in config.log_dirs)):
            raise failed[path]
    own = metas[config.metadata_log_dir]
    for path, meta in metas.items():
        if meta is None or own is None:
            unformatted = path if meta is None else config.metadata_log_dir
            raise FormatError(
                f"{unformatted} is not formatted. Run: raftkafka storage format --config <this file> --cluster-id <id> "
                "(the same id on every node; `raftkafka storage random-uuid` generates one)."
            )
        check_identity(path, meta, node_id=config.node_id, cluster_id=own.cluster_id)
    assert own is not None, "every directory was checked"
    if config.is_broker:
        log_metas = {path: meta for path, meta in metas.items() if meta is not None and path in config.log_dirs}
        _require_distinct_ids(log_metas)
        _require_distinct_logs([Path(path) for path in log_metas])
    if config.is_controller:
        _require_no_other_metadata_log(Path(config.metadata_log_dir), [Path(path) for path in metas])
    return own, {path: str(error) for path, error in failed.items()}


def _require_distinct_ids(metas: Mapping[str, MetaProperties]) -> None:
    """Raises `FormatError` if a log directory is a copy of another one. The broker would keep each log in only one of them."""
    first_paths: dict[DirectoryId, str] = {}
    for path, meta in metas.items():
        first_path = first_paths.setdefault(meta.directory_id, path)
        if first_path != path:
            raise FormatError(f"{first_path} and {path} have the same directory id, so one is a copy. Remove one of them from log.dirs.")


def _require_distinct_logs(directories: Sequence[Path]) -> None:
    """Raises `FormatError` if a symbolic link gives a partition directory two names. The broker would rename one, perhaps the target."""
    first_paths: dict[Path, Path] = {}
    for directory in directories:
        with contextlib.suppress(OSError):  # The node reports a failed directory when it opens the logs.
            real_directory = Path(os.path.realpath(directory))
            for path in sorted(path for path in directory.iterdir() if partition_of(path.name) is not None):
                real_path = Path(os.path.realpath(path)) if path.is_symlink() else real_directory / path.name
                first_path = first_paths.setdefault(real_path, path)
                if first_path != path:
                    raise FormatError(f"{first_path} and {path} are the same partition directory. Remove the symbolic link.")


def _require_no_other_metadata_log(own: Path, directories: Sequence[Path]) -> None:
    """Raises `FormatError` if a voter would start an empty metadata log instead of its own. Its partitions would become stray logs."""
    with contextlib.suppress(OSError):  # The node reports a failed directory when it opens the logs.
        if contains_metadata_log(own) or has_empty_voter_set(own):
            return
    for directory in directories:
        with contextlib.suppress(OSError):
            if contains_metadata_log(directory):
                raise FormatError(
                    f"{directory} has the metadata log, but the node would start an empty one in {own}. Set metadata.log.dir={directory}; "
                    f"its default is the first of log.dirs. If that log is obsolete, move {directory / METADATA_DIRECTORY} away."
                )


def _read(directory: Path) -> MetaProperties | None:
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
