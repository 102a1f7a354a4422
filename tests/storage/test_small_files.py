"""The small files of a log directory on a real disk: a replacement is fsynced before its rename, and an unsynced file may end up empty."""

from __future__ import annotations

import os
from pathlib import Path

import attrs
import pytest

from raftkafka.base.disk import Persist
from raftkafka.base.ids import TopicPartition
from raftkafka.server import disk as disk_module
from raftkafka.server.disk import PosixDisk
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import PartitionLog
from tests.storage.log_world import KEY, SMALL, produced
from tests.sync_calls import before_each_sync

CONFIG = attrs.evolve(SMALL, retention_ms=1_000)
DAY_MS = 86_400_000


class SyncedFiles:
    """Tracks which files have been fsynced in their current state."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._synced: set[tuple[int, int]] = set()
        self.renamed_too_early: list[str] = []
        replace = os.replace
        before_each_sync(monkeypatch, self._note)

        def watched(source: str, target: str) -> None:
            if os.path.exists(target) and source not in self:
                self.renamed_too_early.append(target)
            replace(source, target)

        monkeypatch.setattr(disk_module.os, "replace", watched)

    def __contains__(self, path: str | Path) -> bool:
        found = os.stat(path)
        return (found.st_ino, found.st_mtime_ns) in self._synced

    def _note(self, descriptor: int) -> None:
        found = os.fstat(descriptor)
        self._synced.add((found.st_ino, found.st_mtime_ns))


class Broker:
    """The logs of a node on a real disk."""

    def __init__(self, directory: Path) -> None:
        self.disk = PosixDisk(str(directory))
        self.disk.make_dir("data")
        self.logs = LogManager(disk=self.disk, log_dirs=["data"], default_config=CONFIG)
        self.logs.load(0)
        self.process_pending()
        self.log: PartitionLog = self.logs.create(KEY, "events", CONFIG, 0)

    def process_pending(self) -> None:
        while outputs := self.logs.drain():
            for output in outputs:
                if isinstance(output, Persist):
                    self.disk.persist(output)
                    self.logs.persisted(output.token)

    def append(self, count: int, *, epoch: int) -> None:
        for _ in range(count):
            batch = produced(b"x" * 30, producer_id=7, producer_epoch=0, base_sequence=self.log.log_end_offset)
            self.log.append_as_leader(bytearray(batch), leader_epoch=epoch, wall_ms=1_000)
            self.logs.tick(0, 0)
            self.process_pending()

    def state(self) -> tuple[object, ...]:
        log = self.log
        place = TopicPartition(log.topic, log.partition)
        return place, log.log_start_offset, log.log_end_offset, log.epochs.entries, log.producers.encode()


def test_replacements_are_synced_and_recovery_needs_no_unsynced_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced = SyncedFiles(monkeypatch)
    broker = Broker(tmp_path)
    for epoch in (1, 2, 3):
        broker.append(15, epoch=epoch)
        broker.logs.checkpoint({KEY: broker.log.log_end_offset})
        broker.process_pending()
    broker.logs.tick(10_000_000, DAY_MS)  # retention
    broker.process_pending()
    assert broker.log.log_start_offset > 0
    broker.append(10, epoch=4)
    assert synced.renamed_too_early == []
    before = broker.state()
    small = [path for path in tmp_path.rglob("*") if path.is_file() and path.suffix != ".log"]
    emptied = [path for path in small if path not in synced and path.stat().st_size]
    for path in emptied:
        path.write_bytes(b"")
    assert emptied, "the active segment has indexes that are not durable yet"
    assert Broker(tmp_path).state() == before
