"""Reads the brokers' capture files: all at once for the analysis, or piece by piece while the brokers write them."""

from __future__ import annotations

import contextlib
import heapq
import math
import mmap
import threading
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from jepsen_like.application.capture_reader import CaptureReader
from jepsen_like.application.observations import Broker, Observations
from raftkafka.base.capture_file import SUFFIX, Entry, read_entries, size_of
from raftkafka.base.disk import Buffer

MAX_OTHER_BYTES = 64 << 20


def read_captures(directory: Path, instances: Mapping[str, int] | None = None, *, until_s: float = math.inf) -> Observations:
    """Reads all capture files in a directory. They are mapped, and not copied. `CaptureReader` explains the arguments."""
    files: dict[Broker, Buffer] = {}
    for broker, path in _files(directory):
        if path.stat().st_size:
            with path.open("rb") as file:
                files[broker] = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ))
    return decode_captures(files, instances, until_s=until_s)


def decode_captures(
    files: Mapping[Broker, Buffer], instances: Mapping[str, int] | None = None, *, until_s: float = math.inf
) -> Observations:
    """Decodes the contents of capture files."""
    reader = CaptureReader(instances, until_s=until_s)
    for broker, entry in _in_order(files):
        reader.read(broker, entry)
    return reader.observations()


class LiveCaptures:
    """Follows the capture files during a run. Any thread may use it.

    To save memory, it keeps only the records in which the run looks for ids: the input, and those of `kept_topics`. It also keeps the first
    `MAX_OTHER_BYTES` of other records, so that a duplicate among them can be reported at once.
    """

    def __init__(self, directory: Path, instances: Mapping[str, int], *, kept_topics: Collection[str]) -> None:
        self._directory = directory
        self._instances = instances
        self._kept_topics = kept_topics
        self._reader = CaptureReader(instances)
        self._read_bytes: dict[Broker, int] = {}
        self._other_bytes = 0
        self._lock = threading.RLock()

    @contextlib.contextmanager
    def now(self) -> Iterator[Observations]:
        """Yields the observations so far. They do not change within the block."""
        with self._lock:
            seen = self._reader.observations()
            known_send_count = len(seen.sends)
            known_input_count = len(seen.inputs)
            pieces = {broker: self._rest_of(broker, path) for broker, path in _files(self._directory) if not seen.gaps}
            for broker, entry in _in_order(pieces):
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

    def forget(self) -> None:
        """Drops what was read so far."""
        with self._lock:
            self._reader = CaptureReader(self._instances)
            self._read_bytes.clear()

    def _rest_of(self, broker: Broker, path: Path) -> bytes:
        with path.open("rb") as file:
            file.seek(self._read_bytes.setdefault(broker, 0))
            return file.read()


def _files(directory: Path) -> Iterator[tuple[Broker, Path]]:
    for path in directory.glob(f"*{SUFFIX}"):
        node_id, started_ns = path.stem.split("-")
        yield Broker(int(node_id), int(started_ns)), path


def _in_order(files: Mapping[Broker, Buffer]) -> Iterator[tuple[Broker, Entry]]:
    def entries(broker: Broker, data: Buffer) -> Iterator[tuple[Broker, Entry]]:
        return ((broker, entry) for entry in read_entries(data))

    def time_of(broker_and_entry: tuple[Broker, Entry]) -> float:
        _, entry = broker_and_entry
        return entry.at_s

    return heapq.merge(*(entries(broker, data) for broker, data in files.items()), key=time_of)
