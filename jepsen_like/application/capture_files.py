"""Reads the brokers' capture files: all at once for the analysis, or piece by piece while the brokers write them."""

from __future__ import annotations

import contextlib
import heapq
import math
import mmap
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path

from jepsen_like.application.capture_reader import CaptureReader
from jepsen_like.application.observations import Broker, Observations
from raftkafka.base.capture_file import SUFFIX, Entry, read_entries, size_of
from raftkafka.base.disk import Buffer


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
    """Follows the capture files during a run. Any thread may use it. It keeps the records of only one topic, the application's output."""

    def __init__(self, directory: Path, instances: Mapping[str, int], *, kept_topic: str | None) -> None:
        self._directory = directory
        self._kept_topic = kept_topic
        self._reader = CaptureReader(instances)
        self._read_bytes: dict[Broker, int] = {}
        self._lock = threading.RLock()

    @contextlib.contextmanager
    def now(self) -> Iterator[Observations]:
        """Yields the observations so far. They do not change within the block."""
        with self._lock:
            seen = self._reader.observations()
            sends, inputs = len(seen.sends), len(seen.inputs)
            pieces = {broker: self._rest_of(broker, path) for broker, path in _files(self._directory) if not seen.gaps}
            for broker, entry in _in_order(pieces):
                self._read_bytes[broker] += size_of(entry)
                self._reader.read(broker, entry)
            for each in (*seen.sends[sends:], *seen.inputs[inputs:]):
                each.batch = bytes(each.batch) if each.partition.topic == self._kept_topic else b""
            yield self._reader.observations()

    def _rest_of(self, broker: Broker, path: Path) -> bytes:
        with path.open("rb") as file:
            file.seek(self._read_bytes.setdefault(broker, 0))
            return file.read()


def _files(directory: Path) -> Iterator[tuple[Broker, Path]]:
    return ((Broker(*map(int, path.stem.split("-"))), path) for path in directory.glob(f"*{SUFFIX}"))


def _in_order(files: Mapping[Broker, Buffer]) -> Iterator[tuple[Broker, Entry]]:
    def entries(broker: Broker, data: Buffer) -> Iterator[tuple[Broker, Entry]]:
        return ((broker, entry) for entry in read_entries(data))

    return heapq.merge(*(entries(*each) for each in files.items()), key=lambda each: each[1].at_s)
