"""Dumps the files of our metadata log: segments, the snapshot, the vote, and the initial voters.

Unlike Apache Kafka's metadata log, these files do not contain record batches, so the output format is our own. It resembles a segment dump:
one line per frame, followed by one line of JSON per record, with KRaft's type names. The records of one Raft entry take effect atomically.

Sources: `raft.store` and `raft.frames` (the layout), `metadata.records`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import id_to_text
from raftkafka.metadata.image import read_snapshot
from raftkafka.metadata.records import Record, decode_batch
from raftkafka.protocol.json_form import camel_case, compact
from raftkafka.raft.frames import decode_file, decode_frame, next_frame_position, require_known_frames
from raftkafka.raft.messages import EntryKind
from raftkafka.raft.recovery import kind_of_entries
from raftkafka.raft.store import INITIAL_VOTERS_FILE
from raftkafka.raft.voters import decode_voters

_SEGMENT = re.compile(r"log-(\d+)-(\d+)")
_NAMES = ("snapshot", "vote", INITIAL_VOTERS_FILE)
_WORD = re.compile(r"(?<=[a-z])(?=[A-Z])")


def is_raft_file(path: Path) -> bool:
    """Returns whether a file with this name belongs to the metadata log."""
    return path.name in _NAMES or _SEGMENT.fullmatch(path.name) is not None


def dump_raft_file(path: Path, *, contents: bool) -> Iterator[str]:
    """Yields the lines for a file of the metadata log, and with `contents` also its records.

    Raises `CorruptRecord` if the whole file is corrupt, or `NewerFormat` if only a newer version can read it.
    """
    data = path.read_bytes()
    if path.name == "vote":
        epoch, voted_for, *_ = decode_file(str(path), data)
        yield f"epoch: {epoch} votedFor: {-1 if voted_for is None else voted_for}"
    elif path.name == INITIAL_VOTERS_FILE:
        yield _voters(decode_file(str(path), data)[0])
    elif path.name == "snapshot":
        yield from _dump_snapshot(decode_file(str(path), data), contents=contents)
    else:
        yield from _dump_segment(path, data, contents=contents)


def record_json(record: Record) -> dict[str, Any]:
    """Converts a metadata record to JSON in KRaft's style."""
    fields = {attribute.name: _plain(getattr(record, attribute.name)) for attribute in attrs.fields(type(record))}
    type_name = _WORD.sub("_", type(record).__name__).upper()
    return {"type": type_name, "version": 0, "data": {camel_case(name): value for name, value in fields.items()}}


def _dump_segment(path: Path, data: bytes, *, contents: bool) -> Iterator[str]:
    named = _SEGMENT.fullmatch(path.name)
    assert named is not None
    require_known_frames(str(path), data)
    yield f"Log starting offset: {int(named[2])}"
    position = 0
    while (found := next_frame_position(data, position)) is not None:
        if found > position:
            yield f"Found {found - position} invalid bytes at position {position} of {path.name}"
        frame = decode_frame(data, found)
        assert frame is not None
        value, position = frame
        yield from _frame_lines(str(path), value, found, position - found, contents=contents)
    if position < len(data):
        yield f"Found {len(data) - position} invalid bytes at the end of {path.name}"


def _frame_lines(path: str, value: Any, position: int, size_bytes: int, *, contents: bool) -> Iterator[str]:
    stable_offset, base_offset, epoch, number, entries = value
    kind = kind_of_entries(path, number)
    yield (
        f"baseOffset: {base_offset} lastOffset: {base_offset + len(entries) - 1} count: {len(entries)} epoch: {epoch}"
        f" kind: {kind.name} stableOffset: {stable_offset} position: {position} size: {size_bytes} isvalid: true"
    )
    if not contents:
        return
    for offset, entry in enumerate(entries, base_offset):
        if kind is not EntryKind.DATA:
            voters = f" {_voters(entry)}" if kind is EntryKind.VOTERS else ""
            yield f"| offset: {offset} controlType: {kind.name}{voters}"
            continue
        try:
            records = decode_batch(entry)
        except DecodeError as error:
            yield f"| offset: {offset} payload: Error at {offset}, skipping. {error}"
            continue
        yield from (f"| offset: {offset} payload: {compact(record_json(record))}" for record in records)


def _dump_snapshot(fields: list[Any], *, contents: bool) -> Iterator[str]:
    end_offset, epoch, first_segment, data, *later = fields
    yield f"Snapshot end offset: {end_offset}, epoch: {epoch}"
    snapshot = read_snapshot(data)
    yield f"clusterId: {snapshot.cluster_id} firstSegment: {first_segment} count: {len(snapshot.records)} size: {len(data)}"
    if contents:
        if later and later[0]:
            yield f"| controlType: VOTERS {_voters(later[0])}"
        yield from (f"| payload: {compact(record_json(record))}" for record in snapshot.records)


def _voters(data: bytes) -> str:
    """Formats a voter set as JSON, or returns an error text if it cannot be decoded."""
    try:
        voters = decode_voters(data)
    except DecodeError as error:
        return f"Error, skipping. {error}"
    shown = [
        {
            "voterId": node_id,
            "voterDirectoryId": None if voter.directory_id is None else id_to_text(voter.directory_id),
            "endpoints": [{"name": name, "host": host, "port": port} for name, host, port in voter.endpoints],
        }
        for node_id, voter in voters.items()
    ]
    return compact({"voters": shown})


def _plain(value: Any) -> Any:
    if isinstance(value, bytes):
        return id_to_text(value) if len(value) == 16 else value.hex()
    return [_plain(each) for each in value] if isinstance(value, tuple) else value
