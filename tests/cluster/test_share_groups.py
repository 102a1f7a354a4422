"""Tests share groups (KIP-932) with Apache Kafka's `KafkaShareConsumer` and with librdkafka, while members and brokers are killed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest
from confluent_kafka import Producer, ShareConsumer

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from tests.cluster.real_cluster import RealCluster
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
Start = Callable[..., RealCluster]


class MemberEvent(NamedTuple):
    """One line of a member's output."""

    at_ms: int
    what: str
    partition: int
    offset: int

    @property
    def slot(self) -> tuple[int, int]:
        return (self.partition, self.offset)


def prepare(cluster: RealCluster, tool: Callable[..., apache_kafka.ToolResult]) -> None:
    """Creates the topic, and configures the group to read it from the beginning."""
    cluster.create_topic(TOPIC, partitions=PARTITIONS, replicas=3)
    setting = ("--entity-type", "groups", "--entity-name", GROUP, "--add-config", "share.auto.offset.reset=earliest")
    assert tool("kafka-configs", "--bootstrap-server", cluster.bootstrap, "--alter", *setting).exit_code == 0


def write(cluster: RealCluster, count: int) -> None:
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True})
    for number in range(count):
        producer.produce(TOPIC, value=str(number), partition=number % PARTITIONS)
    assert producer.flush(TIMEOUT_S) == 0


def lines_of(paths: Iterable[Path]) -> list[MemberEvent]:
    """Returns the events in the members' output files, in time order."""
    events = []
    for path in paths:
        for line in path.read_text().splitlines():
            words = line.split()
            if len(words) >= 4 and words[1] in ("got", "accepted", "released", "failed"):
                events.append(MemberEvent(int(words[0]), words[1], int(words[2]), int(words[3])))
    return sorted(events)


def outcomes(events: Iterable[MemberEvent]) -> tuple[dict[tuple[int, int], int], set[tuple[int, int]]]:
    """Returns the time at which each record was finally accepted, and the set of records whose outcome is unknown.

    An outcome is unknown if the acknowledgement failed: the broker may have persisted it and been killed before it responded.
    """
    open_releases: Counter[tuple[int, int]] = Counter()
    done: dict[tuple[int, int], int] = {}
    unanswered: set[tuple[int, int]] = set()
    for each in events:
        if each.what == "released":
            open_releases[each.slot] += 1
        elif each.what != "got" and open_releases[each.slot]:
            open_releases[each.slot] -= 1
        elif each.what == "accepted":
            done[each.slot] = each.at_ms
        elif each.what == "failed":
            unanswered.add(each.slot)
    return done, unanswered


@pytest.mark.java
def test_every_record_is_accepted_once_while_members_and_brokers_die(own_cluster: Start, tmp_path: Path) -> None:
    """Kills a member, then the group coordinator, then a partition leader."""
    cluster = own_cluster(node_count=3, settings=QUICK)
    prepare(cluster, apache_kafka.run_tool)
    count = 3_000
    write(cluster, count)
    logs = [tmp_path / f"member{number}.log" for number in range(3)]

    def all_done() -> bool:
        """Records that the killed member received count as done, because it may have accepted them without logging it."""
        done, unanswered = outcomes(lines_of(logs))
        return len(done.keys() | unanswered | {each.slot for each in lines_of(logs[:1])}) == 3 * count

    with ExitStack() as stack:
        members = [
            stack.enter_context(share_member(cluster.bootstrap, log, group=GROUP, topic=TOPIC, pause_ms=20, released_share=0.02))
            for log in logs
        ]
        wait_until(lambda: len(outcomes(lines_of(logs))[0]) > count // 10, what="records are accepted")
        members[0].kill()
        view = cluster.view()
        assert view is not None
        coordinator = cluster.leader_of(OFFSETS_TOPIC, partition_for(GROUP, sum(each.topic == OFFSETS_TOPIC for each in view.partitions)))
        cluster.kill(coordinator)
        write(cluster, count)
        cluster.start(coordinator)
        leader = cluster.leader_of(TOPIC, 0)
        cluster.kill(leader)
        write(cluster, count)
        cluster.start(leader)
        wait_until(all_done, what="everything is accepted")
    done, _ = outcomes(lines_of(logs))
    for each in lines_of(logs):
        assert each.what != "got" or each.at_ms <= done.get(each.slot, each.at_ms), f"{each.slot} was redelivered after it was accepted"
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
        described = run_ours("kafka-share-groups", "--bootstrap-server", cluster.bootstrap, "--describe", "--group", GROUP, "--members")
        return described.stdout.count(f"{TOPIC}:") == len(members)

    wait_until(have_joined, what="an assignment for every member")
    write(cluster, 900)
    wait_until(lambda: poll() == 900, what="everything is read")
    assert max(got.values()) == 1
    for each in members:
        each.close()
