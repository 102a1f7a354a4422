"""Topics whose names differ only in case never damage each other, whether or not the file system ignores case."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, TopicId, TopicPartition
from raftkafka.base.observed import ObservedEvent
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.directories.meta_properties import MetaProperties, write_meta_properties
from raftkafka.storage.log_manager import LogManager
from raftkafka.storage.partition_log import PartitionLog
from raftkafka.storage.record_batch import decode_records
from raftkafka.storage.removal import Reason
from tests.storage.log_world import SMALL, execute_effects, produced

CONFIG = attrs.evolve(SMALL, file_delete_delay_ms=50)


class CaseInsensitiveDisk(SimDisk):
    """Preserves the case of the entries of a log directory, and ignores it in lookups, as APFS does."""

    def _stored(self, path: str) -> str:
        parts = path.split("/")
        if len(parts) > 1:
            parts[1] = next((name for name in super().list_dir(parts[0]) if name.lower() == parts[1].lower()), parts[1])
        return "/".join(parts)

    def exists(self, path: str) -> bool:
        return super().exists(self._stored(path))

    def make_dir(self, path: str) -> None:
        super().make_dir(self._stored(path))

    def rename(self, path: str, new_path: str) -> None:
        super().rename(self._stored(path), self._stored(new_path))

    def delete(self, path: str) -> None:
        super().delete(self._stored(path))


class Broker:
    """The logs of one broker. Each topic has one partition, which holds its topic id as the only record."""

    def __init__(self, disk: SimDisk, log_dirs: str = "a") -> None:
        self.disk = disk
        self.log_dirs = list(log_dirs)
        self.keys: dict[str, PartitionKey] = {}
        self.events: list[ObservedEvent] = []
        self.now_ms = 0
        self.rng = random.Random(0)
        for path in log_dirs:
            write_meta_properties(
                disk, path, MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(path.encode() * 16), cluster_id="c")
            )
        self.restart()

    def restart(self) -> None:
        self.disk.kill()
        self.logs = LogManager(disk=self.disk, log_dirs=self.log_dirs, default_config=CONFIG, rng=self.rng)
        self.logs.load(0)
        self.run()

    def run(self, ticks: int = 1) -> None:
        for _ in range(ticks):
            self.now_ms += 20
            self.logs.tick(self.now_ms, self.now_ms)
            execute_effects(self.logs, self.disk, self.events)

    def create(self, topic: str) -> PartitionLog:
        key = PartitionKey(TopicId(self.rng.randbytes(16)), 0)
        log = self.logs.create(key, topic, CONFIG, self.now_ms)
        assert log.log_end_offset == 0
        log.append_as_leader(bytearray(produced(key.topic_id)), leader_epoch=0, wall_ms=1000)
        self.keys[topic] = key
        return log

    def check(self) -> None:
        found = {}
        for log in self.logs:
            data = b"".join(log.read(0, max_bytes=1000).records)
            found[log.topic] = [bytes(record.value or b"") for record in decode_records(data)]
        assert found == {topic: [key.topic_id] for topic, key in self.keys.items()}


def test_a_case_sensitive_disk_keeps_the_directory_names_of_kafka() -> None:
    broker = Broker(SimDisk())
    assert [broker.create(topic).directory for topic in ("orders", "Orders")] == ["a/orders-0", "a/Orders-0"]
    broker.restart()
    broker.check()


def test_the_second_topic_gets_a_directory_of_its_own() -> None:
    broker = Broker(CaseInsensitiveDisk())
    assert [broker.create(topic).directory for topic in ("orders", "Orders")] == ["a/orders-0", "a/Orders~e283f8d8-0"]
    broker.restart()
    broker.check()


def test_a_topic_does_not_take_the_directory_of_the_metadata_log() -> None:
    broker = Broker(CaseInsensitiveDisk())
    broker.disk.make_dir("a/__cluster_metadata-0")
    broker.disk.replace_file("a/__cluster_metadata-0/vote", b"1")
    broker.create("__CLUSTER_METADATA")
    broker.logs.delete(broker.keys["__CLUSTER_METADATA"], 0, Reason.TOPIC_DELETION)
    broker.run(5)
    assert broker.disk.list_dir("a/__cluster_metadata-0") == ["vote"]


def test_a_name_too_long_for_the_checksum_fails_alone() -> None:
    broker = Broker(CaseInsensitiveDisk(), "ab")
    broker.create("x" * 249)
    broker.create("X" * 249)
    broker.logs.move(TopicPartition("X" * 249, 0), "a")
    broker.run(10)
    with pytest.raises(ApiError, match="differs only in case"):
        broker.create("X" + "x" * 248)
    assert "log-move-aborted" in [event.kind for event in broker.events]
    assert len(list(broker.logs.placement.online())) == 2
    broker.check()


@pytest.mark.parametrize("seed", range(3))
def test_creation_deletion_moves_and_restarts_keep_every_topic_intact(seed: int) -> None:
    broker, rng = Broker(CaseInsensitiveDisk(), "ab"), random.Random(seed)
    for _ in range(60):
        topic, action = rng.choice(["orders", "Orders", "ORDERS"]), rng.choice(["create", "delete", "stray", "move", "move", "restart"])
        if topic not in broker.keys or action == "create":
            broker.create(topic)
        elif action == "delete":
            broker.logs.delete(broker.keys.pop(topic), broker.now_ms, Reason.TOPIC_DELETION)
        elif action == "stray":
            broker.logs.set_aside(broker.keys.pop(topic), broker.now_ms, why="a test")
        elif action == "move":
            target = rng.choice("ab")
            broker.logs.move(TopicPartition(topic, 0), target)
            broker.run(6)
            assert broker.logs.placement.of(broker.keys[topic]).path == target
        else:
            broker.restart()
        broker.check()
