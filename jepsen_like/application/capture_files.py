"""Reads the brokers' capture files: all at once for the analysis, or piece by piece while the brokers write them."""

from __future__ import annotations

import contextlib
import heapq
import math
import mmap
import os
import threading
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from jepsen_like.application.capture_reader import CaptureReader
from jepsen_like.application.observations import Broker, Observations, without_garbage_collection
from jepsen_like.application.window import Window
from raftkafka.base.capture_file import SUFFIX, Entry, read_entries, size_of
from raftkafka.base.disk import Buffer

MAX_OTHER_BYTES = 64 << 20
_MAX_COPIED_BYTES = 1 << 20


def read_captures(directory: Path, instances: Mapping[str, int] | None = None, *, until_s: float = math.inf) -> Observations:
    """Reads all capture files in a directory. `CaptureReader` explains the arguments."""
    files = {_broker_of(path): _read_from(path, 0) for path in directory.glob(f"*{SUFFIX}")}
    return decode_captures(files, instances, until_s=until_s)


def decode_captures(
    files: Mapping[Broker, Buffer], instances: Mapping[str, int] | None = None, *, until_s: float = math.inf
) -> Observations:
    """Decodes the contents of capture files."""
    reader = CaptureReader(instances, until_s=until_s)
    with without_garbage_collection():
        for broker, entry in _in_order(files):
            reader.read(broker, entry)
    return reader.observations()


class LiveCaptures:
    """Follows the capture files during a run. Any thread may use it.

    To save memory, it keeps only the records in which the run looks for ids: the input, and those of `kept_topics`. It also keeps up to
    `MAX_OTHER_BYTES` of other records, so that a duplicate among them can be reported at once.
    """

    def __init__(self, directory: Path, instances: Mapping[str, int], *, kept_topics: Collection[str]) -> None:
        self._directory = directory
        self._instances = instances
        self._kept_topics = kept_topics
        self._reader = CaptureReader(instances)
        self._read_bytes: dict[Broker, int] = {}
        self._known_names: set[str] = set()
        self._growing: dict[Broker, Path] = {}
        """The files that may have unread entries. Each start of a broker adds a file, and ends the previous one of its node."""
        self._other_bytes = 0
        self._lock = threading.RLock()

    @contextlib.contextmanager
    def now(self) -> Iterator[Observations]:
        """Yields the observations so far. They do not change within the block."""
        with self._lock:
            seen = self._reader.observations()
            known_send_count = len(seen.sends)
            known_input_count = len(seen.inputs)
            for broker, entry in _in_order({} if seen.gaps else self._new_pieces()):
                self._read_bytes[broker] += size_of(entry)
                self._reader.read(broker, entry)
            # A batch is a view into the piece of its file, which a copy lets go.
            for send in seen.sends[known_send_count:]:
                is_searched = send.partition.topic in self._kept_topics
                self._other_bytes += 0 if is_searched else len(send.batch)
                send.batch = bytes(send.batch) if is_searched or self._other_bytes <= MAX_OTHER_BYTES else b""
            for send in seen.inputs[known_input_count:]:
                send.batch = bytes(send.batch)
            yield self._reader.observations()

    def narrow(self, window: Window) -> None:
        """Drops the events that a window does not have."""
        with self._lock:
            seen = self._reader.observations()
            window.apply_to(seen)
            self._reader.forget_unanswered(window.since_s)
            self._other_bytes = sum(len(send.batch) for send in seen.sends if send.partition.topic not in self._kept_topics)

    def forget(self) -> None:
        """Drops what was read so far. The next call of `now` reads the files from their beginning."""
        with self._lock:
            self._reader = CaptureReader(self._instances)
            self._read_bytes.clear()
            self._known_names.clear()
            self._other_bytes = 0

    def _new_pieces(self) -> dict[Broker, Buffer]:
        for name in set(os.listdir(self._directory)) - self._known_names:
            self._known_names.add(name)
            if name.endswith(SUFFIX):
                path = self._directory / name
                self._growing[_broker_of(path)] = path
        pieces = {broker: _read_from(path, self._read_bytes.setdefault(broker, 0)) for broker, path in self._growing.items()}
        latest = {broker.node_id: broker for broker in sorted(self._growing)}
        self._growing = {broker: self._growing[broker] for broker in latest.values()}
        return pieces


def _broker_of(path: Path) -> Broker:
    node_id, started_ns = path.stem.split("-")
    return Broker(int(node_id), int(started_ns))


def _read_from(path: Path, position: int) -> Buffer:
    """Returns the rest of a file. A large rest is mapped, and not copied."""
    size_bytes = path.stat().st_size - position
    if not size_bytes:
        return b""
    with path.open("rb", buffering=0) as file:
        if size_bytes <= _MAX_COPIED_BYTES:
            return os.pread(file.fileno(), size_bytes, position)
        return memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))[position:]


def _in_order(files: Mapping[Broker, Buffer]) -> Iterator[tuple[Broker, Entry]]:
    def entries(broker: Broker, data: Buffer) -> Iterator[tuple[Broker, Entry]]:
        return ((broker, entry) for entry in read_entries(data))

    def time_of(broker_and_entry: tuple[Broker, Entry]) -> float:
        _, entry = broker_and_entry
        return entry.at_s

    return heapq.merge(*(entries(broker, data) for broker, data in files.items()), key=time_of)
