"""Tests share groups (KIP-932) with Apache Kafka's `KafkaShareConsumer` and with librdkafka, while members and brokers are killed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, ShareConsumer, TopicPartition

from raftkafka.cluster.waiting import TIMEOUT_S, poll_until, wait_until
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from tests.cluster.real_cluster import RealCluster
from tests.cluster.share_events import Slot, accepted_values, confirmation_times, events_of, other_output
from tests.java import apache_kafka
from tests.java.applications import share_member
from tests.tools.compare import run_ours

pytestmark = pytest.mark.cluster

GROUP, TOPIC, PARTITIONS = "workers", "jobs", 3
QUICK = {
    "group.share.min.session.timeout.ms": "1000",
    "group.share.session.timeout.ms": "6000",
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.record.lock.duration.ms": "5000",
}
REPORTED_RECORDS = REPORTED_LINES = 20
Start = Callable[..., RealCluster]


def prepare(cluster: RealCluster, tool: Callable[..., apache_kafka.ToolResult]) -> None:
    """Creates the topic, and configures the group to read it from the beginning."""
    cluster.create_topic(TOPIC, partitions=PARTITIONS, replicas=3)
    setting = ("--entity-type", "groups", "--entity-name", GROUP, "--add-config", "share.auto.offset.reset=earliest")
    assert tool("kafka-configs", "--bootstrap-server", cluster.bootstrap, "--alter", *setting).exit_code == 0


def write(cluster: RealCluster, values: range) -> dict[int, Slot]:
    """Produces one record for each value, and returns where the brokers acknowledged it."""
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True})
    results = []
    for value in values:
        producer.produce(TOPIC, value=str(value), partition=value % PARTITIONS, on_delivery=lambda *result: results.append(result))
    assert producer.flush(TIMEOUT_S) == 0
    assert [error for error, _ in results if error is not None] == []
    return {int(message.value()): (message.partition(), message.offset()) for _, message in results}


def read_log(cluster: RealCluster) -> dict[Slot, int]:
    """Returns the values that a plain consumer finds in the topic."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader", "enable.partition.eof": True})
    consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
    values: dict[Slot, int] = {}
    ended = set()

    def has_read_all() -> bool:
        for message in consumer.consume(10_000, 0.2):
            if message.error() is None:
                values[message.partition(), message.offset()] = int(message.value())
            elif message.error().code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
        return len(ended) == PARTITIONS

    with closing(consumer):
        wait_until(has_read_all, what="the end of every partition")
    return values


def describe_group(cluster: RealCluster, *options: str) -> str:
    described = run_ours("kafka-share-groups", "--bootstrap-server", cluster.bootstrap, "--describe", "--group", GROUP, *options)
    return described.stdout + described.stderr


def start_offsets(cluster: RealCluster) -> dict[int, str]:
    """Returns the group's durable start offset in each partition, as the tool prints it."""
    rows = (line.split() for line in describe_group(cluster).splitlines())
    return {int(row[2]): row[3] for row in rows if row[:2] == [GROUP, TOPIC]}


def failure_report(cluster: RealCluster, missing: Mapping[int, Slot], logs: Sequence[Path]) -> str:
    """Names the records that no member has accepted, and says whether they are in the log and what the group's state is."""
    in_log, events = read_log(cluster), events_of(logs)
    lost = [value for value, slot in missing.items() if in_log.get(slot) != value]
    lines = [f"Not accepted (value: partition and offset): {dict(missing)}", f"Of these, not in the log: {lost}"]
    for value, slot in list(missing.items())[:REPORTED_RECORDS]:
        history = "; ".join(str(event) for event in events if event.slot == slot)
        lines.append(f"value {value} at {slot}: {history or 'never delivered'}")
    lines += ["A record below the start offset was archived or skipped. Any other is stuck.", describe_group(cluster)]
    lines.append(describe_group(cluster, "--members"))
    lines += [f"{log.stem}: {line}" for log in logs for line in other_output(log)[-REPORTED_LINES:]]
    return "\n".join(lines)


@pytest.mark.java
def test_every_record_is_accepted_once_while_members_and_brokers_die(own_cluster: Start, tmp_path: Path) -> None:
    """Kills a member, then the group coordinator, then a partition leader."""
    cluster = own_cluster(node_count=3, settings=QUICK)
    prepare(cluster, apache_kafka.run_tool)
    count = 3_000
    written = write(cluster, range(count))
    logs = [tmp_path / f"member{number}.log" for number in range(3)]

    def missing() -> dict[int, Slot]:
        accepted = accepted_values(events_of(logs), killed=logs[0].stem)
        return {value: slot for value, slot in written.items() if value not in accepted}

    with ExitStack() as stack:
        members = [
            stack.enter_context(share_member(cluster.bootstrap, log, group=GROUP, topic=TOPIC, pause_ms=20, released_share=0.02))
            for log in logs
        ]
        wait_until(lambda: len(confirmation_times(events_of(logs))) > count // 10, what="records are accepted")
        members[0].kill()
        view = cluster.view()
        assert view is not None
        coordinator = cluster.leader_of(OFFSETS_TOPIC, partition_for(GROUP, sum(each.topic == OFFSETS_TOPIC for each in view.partitions)))
        cluster.kill(coordinator)
        written |= write(cluster, range(count, 2 * count))
        cluster.start(coordinator)
        leader = cluster.leader_of(TOPIC, 0)
        cluster.kill(leader)
        written |= write(cluster, range(2 * count, 3 * count))
        cluster.start(leader)
        end_offsets = dict.fromkeys(range(PARTITIONS), str(3 * count // PARTITIONS))
        is_done = poll_until(lambda: not missing() and start_offsets(cluster) == end_offsets, timeout_s=TIMEOUT_S, interval_s=0.5)
        assert is_done, failure_report(cluster, missing(), logs)
    events = events_of(logs)
    confirmed = confirmation_times(events)
    for each in events:
        is_repeated = each.what == "got" and each.at_ms > confirmed.get(each.slot, each.at_ms)
        assert not is_repeated, f"{each.slot} was redelivered after it was accepted: {[str(e) for e in events if e.slot == each.slot]}"
    assert cluster.leader_of(SHARE_STATE_TOPIC, 0) > 0


def test_librdkafka_members_receive_each_record_once(own_cluster: Start) -> None:
    cluster = own_cluster(node_count=3, settings={"group.share.record.lock.duration.ms": "60000"})

    def member(name: str) -> ShareConsumer:
        consumer = ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": GROUP, "client.id": name})
        consumer.subscribe([TOPIC])
        return consumer

    prepare(cluster, run_ours)
    members = [member(f"m{number}") for number in range(3)]
    got: Counter[tuple[int, int]] = Counter()

    def poll() -> int:
        for each in members:
            for message in each.poll(0.1) or []:
                assert message.error() is None
                got[message.partition(), message.offset()] += 1
        return len(got)

    def have_joined() -> bool:
        poll()
        return describe_group(cluster, "--members").count(f"{TOPIC}:") == len(members)

    wait_until(have_joined, what="an assignment for every member")
    write(cluster, range(900))
    wait_until(lambda: poll() == 900, what="everything is read")
    assert max(got.values()) == 1
    for each in members:
        each.close()
