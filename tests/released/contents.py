"""Fills a cluster with the data of format version 1 (records, committed offsets and configs), and reads it back for comparison.

`version2.py` reads what later releases added.

python -m tests.released.contents fill BOOTSTRAP FILE       fills a cluster, and writes its contents to FILE
python -m tests.released.contents check BOOTSTRAP FILE      compares with FILE; prints any differences and exits with 1
"""

from __future__ import annotations

import hashlib
import json
import sys
import time
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until

TOPICS: Mapping[str, tuple[int, dict[str, str]]] = {
    "orders": (6, {}),
    "hello.kafka": (1, {"retention.ms": "172800000000000"}),
    "table": (
        2,
        {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "segment.ms": "1000", "delete.retention.ms": "600000000"},
    ),
    "zstd": (1, {"compression.type": "zstd"}),
    "gzip": (1, {"compression.type": "gzip"}),
    "lz4": (1, {}),
    "snappy": (1, {}),
    "stamped": (1, {"message.timestamp.type": "LogAppendTime"}),
    "safe": (3, {"min.insync.replicas": "2"}),
    "rolled": (1, {"segment.bytes": "1048576"}),
}
GROUPS = {"billing": 0.5, "reports": 1.0}
"""The fraction of its topics that each group has consumed."""

PLAIN_TOPICS = ("orders", "hello.kafka", "table", "stamped", "safe", "rolled")
PRODUCERS = (("none", False), ("none", True), ("lz4", True), ("snappy", True), ("zstd", True), ("gzip", True))
CLEANING_S = 20
READ_TO_THE_END: Mapping[str, object] = {
    "group.id": "describe",
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
    "enable.partition.eof": True,
    "fetch.wait.max.ms": 10,  # the end of a partition is reported only after an empty fetch
}


def fill(bootstrap: str) -> None:
    """Creates the topics, produces records, commits offsets, deletes records and alters configs."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    _wait(admin.create_topics([NewTopic(topic, count, 3, config=config) for topic, (count, config) in TOPICS.items()]))
    for codec, is_idempotent in PRODUCERS:
        _produce(bootstrap, codec, is_idempotent)
    for group, share in GROUPS.items():
        _commit(bootstrap, group, share)
    _wait(admin.delete_records([TopicPartition("lz4", 0, 100)]))
    for kind, name, key, value in (
        (ResourceType.TOPIC, "orders", "max.message.bytes", "2000000"),
        (ResourceType.BROKER, "1", "message.max.bytes", "3000000"),
    ):
        change = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
        _wait(admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=[change])]))
    time.sleep(CLEANING_S)


def describe(bootstrap: str, *, skipped_topics: Collection[str] = ()) -> dict[str, dict[str, Any]]:
    """Returns the cluster's contents: each partition's records, the groups' offsets, and the configs of the topics and of broker 1."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    consumer = Consumer({"bootstrap.servers": bootstrap, **READ_TO_THE_END})
    topics = {
        f"{name}-{number}": _partition(consumer, name, number, sorted(partition.replicas))
        for name, topic in admin.list_topics(timeout=TIMEOUT_S).topics.items()
        if not name.startswith("__") and name not in skipped_topics
        for number, partition in topic.partitions.items()
    }
    consumer.close()
    groups = {}
    for group in GROUPS:
        offsets = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(TIMEOUT_S).topic_partitions
        groups[group] = {f"{each.topic}-{each.partition}": [each.offset, each.metadata] for each in offsets}
    configs = {}
    for kind, name in [*((ResourceType.TOPIC, topic) for topic in TOPICS), (ResourceType.BROKER, "1")]:
        # the ConfigSource values of dynamic topic configs (1), and of dynamic per-broker (2) and cluster-wide (3) configs
        own = (1,) if kind is ResourceType.TOPIC else (2, 3)
        (described,) = admin.describe_configs([ConfigResource(kind, name)]).values()
        configs[f"{kind.name}:{name}"] = {key: entry.value for key, entry in described.result(TIMEOUT_S).items() if entry.source in own}
    return {"topics": topics, "groups": groups, "configs": configs}


def differences(before: Mapping[str, Mapping[str, Any]], now: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Returns one line for each entry that has changed."""
    return [
        f"{part} {key}: was {before[part].get(key)}, is {now[part].get(key)}"
        for part in before
        for key in sorted({*before[part], *now[part]})
        if before[part].get(key) != now[part].get(key)
    ]


def _produce(bootstrap: str, codec: str, is_idempotent: bool) -> None:
    settings = {
        "bootstrap.servers": bootstrap,
        "acks": "all",
        "enable.idempotence": is_idempotent,
        "compression.type": codec,
        "linger.ms": 5,
    }
    producer = Producer(settings)
    for topic in PLAIN_TOPICS if codec == "none" else (codec, "orders"):
        for number in range(2000 if topic == "rolled" else 300):
            value: bytes | None = f"{codec}-{is_idempotent}-{number}-{'가' * (number % 5)}".encode()
            if topic == "rolled":
                value = (value or b"") + b"x" * 900
            if topic == "table" and number % 97 == 0:
                value = None
            producer.produce(
                topic,
                value,
                f"k{number % 40}".encode() if topic != "hello.kafka" else None,
                headers=[("n", str(number).encode()), ("empty", None)] if number % 3 == 0 else None,
                timestamp=1_700_000_000_000 + number * 1000 if topic == "orders" else 0,
            )
            producer.poll(0)
    producer.flush(60)


def _commit(bootstrap: str, group: str, share: float) -> None:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "enable.auto.commit": False})
    for topic in ("orders", "safe"):
        for number in range(TOPICS[topic][0]):
            low, high = _ends(consumer, TopicPartition(topic, number))
            offset = TopicPartition(topic, number, low + int((high - low) * share), metadata=f"{group} was here")
            consumer.commit(offsets=[offset], asynchronous=False)
    consumer.close()


def _partition(consumer: Consumer, topic: str, number: int, replicas: list[int]) -> dict[str, Any]:
    """Returns a digest of a partition's records. For a compacted topic it covers only the latest values, because cleaning may continue."""
    low, high = _ends(consumer, TopicPartition(topic, number))
    consumer.assign([TopicPartition(topic, number, low)])
    digest, count, table = hashlib.sha256(), 0, {}
    while True:
        message = consumer.poll(TIMEOUT_S)
        assert message is not None, f"{topic}-{number} does not end"
        if message.error():
            break
        count += 1
        table[message.key()] = message.value()
        digest.update(repr((message.offset(), message.key(), message.value(), message.timestamp(), message.headers())).encode())
    if topic in TOPICS and TOPICS[topic][1].get("cleanup.policy") == "compact":
        live = sorted((key, value) for key, value in table.items() if value is not None)
        return {"end": high, "table": hashlib.sha256(repr(live).encode()).hexdigest()}
    return {"start": low, "end": high, "replicas": replicas, "count": count, "sha256": digest.hexdigest()}


def _ends(consumer: Consumer, partition: TopicPartition) -> tuple[int, int]:
    """Returns the start and end offsets of a partition. Retries, because the client does not do so after a leader change."""

    def ends() -> tuple[int, int] | None:
        try:
            low, high = consumer.get_watermark_offsets(partition, timeout=10)
            return low, high
        except KafkaException:
            # If the client has cached that the partition has no leader, it does not request metadata again by itself.
            consumer.list_topics(partition.topic, timeout=TIMEOUT_S)
            return None

    return wait_until(ends, what=f"a leader of {partition.topic}-{partition.partition}")


def _wait(futures: Mapping[Any, Future[Any]]) -> None:
    for future in futures.values():
        future.result(TIMEOUT_S)


def _fill_and_write(bootstrap: str, path: Path) -> int:
    fill(bootstrap)
    path.write_text(json.dumps(describe(bootstrap), indent=1, ensure_ascii=False, sort_keys=True))
    return 0


def _check(bootstrap: str, path: Path) -> int:
    found = differences(json.loads(path.read_text()), describe(bootstrap))
    print("\n".join(found) or "no differences")
    return 1 if found else 0


COMMANDS: Mapping[str, Callable[[str, Path], int]] = {"fill": _fill_and_write, "check": _check}

if __name__ == "__main__":
    sys.exit(COMMANDS[sys.argv[1]](sys.argv[2], Path(sys.argv[3])))
