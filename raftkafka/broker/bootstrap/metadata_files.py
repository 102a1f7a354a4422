"""Tells from a data directory's files whether it has a metadata log, and how it was formatted. The node need not run."""

from __future__ import annotations

from pathlib import Path

from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY


def contains_metadata_log(data_directory: Path) -> bool:
    """Returns whether a directory has a segment or a snapshot of the metadata log."""
    directory = data_directory / METADATA_DIRECTORY
    return (directory / "snapshot").exists() or any(directory.glob("log-*"))


def has_empty_voter_set(data_directory: Path) -> bool:
    """Returns whether a directory was formatted with --no-initial-controllers, so that its node learns the voters from the quorum."""
    from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters  # Most cluster commands do not need Raft's modules.

    path = data_directory / METADATA_DIRECTORY / INITIAL_VOTERS_FILE
    return path.exists() and path.read_bytes() == encode_initial_voters({})
