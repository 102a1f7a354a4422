"""Checks a node's directories against its config at each start, before the node changes any file.

Sources: KIP-631, KIP-858 (directory ids).
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from raftkafka.base.ids import DirectoryId
from raftkafka.broker.bootstrap.formatting import FormatError, UnreadableDirectory, check_identity, directories_of, read_identity
from raftkafka.broker.bootstrap.metadata_files import contains_metadata_log, has_empty_voter_set
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY, MetaProperties
from raftkafka.storage.directories.names import partition_of


def required_identity(config: BrokerConfig) -> tuple[MetaProperties, Mapping[str, str]]:
    """Checks the directories at startup. Returns the identity of the metadata directory, and the error of each failed log directory.

    The metadata directory and at least one log directory must be readable. All readable directories must be formatted with the same node id
    and cluster id. The checks come before any change of a file, so that the operator can undo a mistake in the config.
    """
    metas: dict[str, MetaProperties | None] = {}
    failed: dict[str, UnreadableDirectory] = {}
    for path in directories_of(config):
        try:
            metas[path] = read_identity(Path(path))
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
