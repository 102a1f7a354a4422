"""Applies the operations of a case to the files of its nodes, and remembers how to undo them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar, assert_never

import attrs

from raftkafka.simulation.disk_cases.cases import LOG_DIR, Damage, Operation, Place
from raftkafka.simulation.disk_cases.runtime import META_PROPERTIES, METADATA_LOG, Files
from raftkafka.simulation.disk_cases.stored_logs import HEADER, readable_batches

T = TypeVar("T")

_UNCHECKED_POSITIONS = (7, 7, 11, 15)
"""The lowest bytes of a batch's base offset (twice), length and leader epoch. A wrong value in these still looks plausible."""
BLOCK_BYTES = 512
SUFFIX = ".bak"
OUTSIDE = "moved"
"""A directory next to the log directory."""

Contents = Mapping[str, bytes]
"""The bytes of some files of one node, by path."""


@attrs.frozen(kw_only=True)
class Change:
    """What an operation has done to one file or directory."""

    node_id: int
    path: str
    former_contents: Contents
    former_metadata: Contents = attrs.Factory(dict)
    """The node's metadata log just before the change."""
    is_whole_backup: bool = False
    moved_to: str | None = None
    detail: str = ""


class Disks:
    """The files of all nodes, with their backups and the `changes` that have not been undone."""

    def __init__(self, files_of: Callable[[int], Files]) -> None:
        self.changes: list[Change] = []
        self.harmed_by_undo: set[int] = set()
        """The nodes from which an undo has taken newer metadata, or the corrupt directory id by which the quorum may know them."""
        self._files_of = files_of
        self._backups: dict[int, dict[str, bytes]] = {}

    def back_up(self, node_id: int, share: float) -> None:
        """Copies this share of a node's files in alphabetical order, but none that precedes a file that is already copied."""
        backup = self._backups.setdefault(node_id, {})
        last_copied = max(backup, default="")
        contents = list(_contents(self._files_of(node_id), LOG_DIR).items())
        backup |= {path: data for path, data in contents[: round(share * len(contents))] if path > last_copied}

    def apply(self, damage: Damage) -> list[Change]:
        """Performs an operation, and returns its changes. There are none if the node has no such file."""
        source = self._source(damage)
        if damage.operation is Operation.OVERLAP:
            changes = self._overlap(damage, source)
        else:
            changes = [self._apply_to(path, damage, source) for path in _paths(damage, list(source))]
        self.changes += changes
        return changes

    def undo(self, changes: Sequence[Change]) -> None:
        """Moves back what was moved, and replaces everything else with a copy from just before the change."""
        for change in reversed(list(changes)):
            self.changes.remove(change)
            files = self._files_of(change.node_id)
            identity, metadata_bytes = _contents(files, META_PROPERTIES), _metadata_bytes(files)
            files.remove(change.path)
            if change.moved_to is not None and files.below(change.moved_to):
                files.move(change.moved_to, change.path)
            else:
                _write_all(files, change.former_contents)
            has_other_identity = identity and identity != _contents(files, META_PROPERTIES)
            if has_other_identity or _metadata_bytes(files) < metadata_bytes:
                self.harmed_by_undo.add(change.node_id)

    def _source(self, damage: Damage) -> Contents:
        """Returns the files among which an operation selects."""
        if damage.operation in (Operation.RESTORE, Operation.RESTORE_OVER, Operation.PUT_BACK):
            return self._backups[damage.node_id]
        return _contents(self._files_of(damage.peer_id or damage.node_id), LOG_DIR)

    def _overlap(self, damage: Damage, source: Contents) -> list[Change]:
        """Merges three closed segments into the first one, and removes the third."""
        segments = [path for path in source if path.startswith(f"{LOG_DIR}/{damage.topic}-0/") and path.endswith(".log")]
        first_positions = range(len(segments) - 3)
        if not first_positions:
            return []
        first, second, third = segments[_pick(first_positions, damage.which) :][:3]
        files = self._files_of(damage.node_id)
        files.write(first, source[first] + source[second] + source[third])
        files.remove(third)
        return [Change(node_id=damage.node_id, path=path, former_contents={path: source[path]}) for path in (first, third)]

    def _apply_to(self, path: str, damage: Damage, source: Contents) -> Change:
        files = self._files_of(damage.node_id)
        selected = {each: data for each, data in source.items() if each == path or each.startswith(f"{path}/")}
        change = Change(
            node_id=damage.node_id,
            path=path,
            former_contents=_contents(files, path),
            former_metadata=_contents(files, METADATA_LOG),
            is_whole_backup=path == LOG_DIR and damage.operation is Operation.RESTORE,
        )
        match damage.operation:
            case Operation.REMOVE:
                files.remove(path)
            case Operation.RESTORE | Operation.COPY_FROM_PEER:
                files.remove(path)
                _write_all(files, selected)
            case Operation.RESTORE_OVER | Operation.COPY_OVER_FROM_PEER:
                _write_all(files, selected)
            case Operation.PUT_BACK:
                _write_all(files, {each: data for each, data in selected.items() if each.endswith(".log") and not files.below(each)})
            case Operation.COPY_BESIDE:
                _write_all(files, {path + SUFFIX + each.removeprefix(path): data for each, data in selected.items()})
                return attrs.evolve(change, path=path + SUFFIX, former_contents={})
            case Operation.MOVE_AWAY | Operation.MOVE_BESIDE:
                new_path = path + SUFFIX if damage.operation is Operation.MOVE_BESIDE else f"{OUTSIDE}/{len(self.changes)}/{path}"
                files.remove(new_path)
                files.move(path, new_path)
                return attrs.evolve(change, moved_to=new_path)
            case _:
                edits = {each: _edited(each, data, damage) for each, data in selected.items() if data}
                _write_all(files, {each: data for each, (data, _) in edits.items()})
                return attrs.evolve(change, detail=edits[path][1] if path in edits else "")
        return change


def _contents(files: Files, path: str) -> Contents:
    return {each: files.read(each) for each in files.below(path)}


def _write_all(files: Files, contents: Contents) -> None:
    for path, data in contents.items():
        files.write(path, data)


def _paths(damage: Damage, existing: Sequence[str]) -> list[str]:
    """Returns the files or the directory that an operation hits."""
    partition = f"{LOG_DIR}/{damage.topic}-0"

    def one_of(directory: str, suffixes: str | tuple[str, ...] = "") -> list[str]:
        candidates = [path for path in existing if path.rpartition("/")[0] == directory and path.endswith(suffixes)]
        return [_pick(candidates, damage.which)] if candidates else []

    def whole(directory: str) -> list[str]:
        return [directory] if any(path.startswith(f"{directory}/") for path in existing) else []

    match damage.place:
        case Place.SEGMENT:
            return one_of(partition, ".log")
        case Place.SEGMENT_WITH_INDEXES:
            return [path for segment in one_of(partition, ".log") for path in existing if path.startswith(segment.removesuffix("log"))]
        case Place.SEGMENT_WITH_ALL_SNAPSHOTS:
            snapshots = [path for path in existing if path.startswith(f"{partition}/") and path.endswith(".snapshot")]
            return sorted({*_paths(attrs.evolve(damage, place=Place.SEGMENT_WITH_INDEXES), existing), *snapshots})
        case Place.INDEX:
            return one_of(partition, (".index", ".timeindex"))
        case Place.TRANSACTION_INDEX:
            return one_of(partition, ".txnindex")
        case Place.PRODUCER_SNAPSHOT:
            return one_of(partition, ".snapshot")
        case Place.PARTITION_METADATA:
            return one_of(partition, "partition.metadata")
        case Place.PARTITION_CHECKPOINT:
            others = (".log", "index", ".snapshot", "partition.metadata")
            return one_of(partition, tuple(path for path in existing if not path.endswith(others)))
        case Place.PARTITION:
            return whole(partition)
        case Place.NODE_CHECKPOINT:
            return one_of(LOG_DIR)
        case Place.LOG_BOUNDS:
            return one_of(LOG_DIR, "/log-bounds")
        case Place.METADATA_FILE:
            return one_of(METADATA_LOG)
        case Place.METADATA_LOG:
            return whole(METADATA_LOG)
        case Place.NODE:
            return whole(LOG_DIR)
        case _:
            assert_never(damage.place)


def _edited(path: str, data: bytes, damage: Damage) -> tuple[bytes, str]:
    """Returns a file after it was shortened or corrupted, and where that happened. A file without batches has its header at its start."""
    position = int(damage.where * len(data))
    batches = readable_batches(data if path.endswith(".log") else b"")
    batch = next((batch for batch in batches if position < batch.position + batch.size_bytes), None)
    header = 0 if batch is None else batch.position
    of_batch = "" if batch is None else f", in the {'batch' if batch.commits is None else 'marker'} at offset {batch.base_offset}"
    low_digits = int(damage.where * 1_000_000)
    edited = bytearray(data)
    match damage.operation:
        case Operation.SHORTEN | Operation.SHORTEN_TO_BATCH:
            position = position if damage.operation is Operation.SHORTEN else header
            del edited[position:]
        case Operation.FLIP_BIT | Operation.FLIP_HEADER_BIT:
            position = position if damage.operation is Operation.FLIP_BIT else header + low_digits % min(HEADER.size, len(data))
            edited[position] ^= 1 << low_digits % 8
        case Operation.FLIP_UNCHECKED_BIT:
            position = header + _UNCHECKED_POSITIONS[low_digits % len(_UNCHECKED_POSITIONS)]
            edited[position] ^= 1 << low_digits % 7
        case _:
            position, size_bytes = (header, HEADER.size) if damage.operation is Operation.ZERO_HEADER else (position, BLOCK_BYTES)
            edited[position : position + size_bytes] = bytes(min(size_bytes, len(data) - position))
    at_byte = "" if batch is None else f" (its byte {position - header})"
    return bytes(edited), f"at byte {position} of {len(data)}{of_batch}{at_byte}"


def _metadata_bytes(files: Files) -> int:
    return sum(map(len, _contents(files, METADATA_LOG).values()))


def _pick(candidates: Sequence[T], which: float) -> T:
    return candidates[int(which * len(candidates))]
