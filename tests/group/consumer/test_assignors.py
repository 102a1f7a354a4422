"""The server-side assignors: balance, stickiness, and agreement with Apache Kafka's assignors."""

from __future__ import annotations

import json
import random
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.scheduler import run_to_completion
from raftkafka.group.consumer import assignors
from raftkafka.group.consumer.assignors import ASSIGNORS, MemberSubscription
from raftkafka.group.modern.values import Partitions
from tests.java import apache_kafka

T1, T2, T3, T4 = (TopicId(number.to_bytes(16)) for number in (2, 3, 4, 5))
ORACLE = Path(apache_kafka.__file__).with_name("AssignorOracle.java")


def parts(*numbers: int, topic: TopicId = T1) -> Partitions:
    return frozenset(PartitionKey(topic, number) for number in numbers)


def group(wishes: Mapping[str, tuple[TopicId, ...]], previous: Mapping[str, Partitions] | None = None) -> list[MemberSubscription]:
    return [
        MemberSubscription(member_id=name, instance_id=None, topics=frozenset(topics), previous=(previous or {}).get(name, frozenset()))
        for name, topics in wishes.items()
    ]


def assign_uniform(subscriptions: list[MemberSubscription], counts: Mapping[TopicId, int]) -> dict[str, Partitions]:
    return run_to_completion(assignors.assign_uniform(subscriptions, counts))


def assign_range(subscriptions: list[MemberSubscription], counts: Mapping[TopicId, int]) -> dict[str, Partitions]:
    return run_to_completion(assignors.assign_range(subscriptions, counts))


@pytest.mark.parametrize("topics_of_b", [(T1,), (T1, T2)], ids=["equal subscriptions", "different subscriptions"])
def test_uniform_keeps_no_partition_that_does_not_exist(topics_of_b: tuple[TopicId, ...]) -> None:
    assigned = assign_uniform(group({"A": (T1,), "B": topics_of_b}, {"A": parts(5), "B": parts(0)}), {T1: 2, T2: 0})
    assert assigned == {"A": parts(1), "B": parts(0)}


def test_uniform_is_sticky() -> None:
    """Members join one by one, and then the topic grows. The expected values come from Apache Kafka's assignor."""
    counts = {T1: 4}
    previous = assign_uniform(group({"A": (T1,)}), counts)
    assert previous == {"A": parts(0, 1, 2, 3)}
    previous = assign_uniform(group({"A": (T1,), "B": (T1,)}, previous), counts)
    assert previous == {"A": parts(0, 1), "B": parts(2, 3)}
    previous = assign_uniform(group({"A": (T1,), "B": (T1,), "C": (T1,)}, previous), counts)
    assert previous == {"A": parts(0, 1), "B": parts(2), "C": parts(3)}
    previous = assign_uniform(group({"A": (T1,), "B": (T1,), "C": (T1,)}, previous), {T1: 6})
    assert previous == {"A": parts(0, 1), "B": parts(2, 4), "C": parts(3, 5)}


def test_range_co_partitions_topics() -> None:
    counts = {T1: 3, T2: 3}
    given = assign_range(group({"A": (T1, T2), "B": (T1, T2)}), counts)
    assert given == {"A": parts(0, 1) | parts(0, 1, topic=T2), "B": parts(2) | parts(2, topic=T2)}


def test_range_orders_static_members_first() -> None:
    subscriptions = [
        MemberSubscription(member_id="a", instance_id=None, topics=frozenset({T1}), previous=frozenset()),
        MemberSubscription(member_id="z", instance_id="one", topics=frozenset({T1}), previous=frozenset()),
    ]
    assert assign_range(subscriptions, {T1: 3}) == {"z": parts(0, 1), "a": parts(2)}


@pytest.mark.java
def test_results_match_apache_kafka() -> None:
    """The groups change randomly, and both implementations start each assignment from the previous one."""
    home = apache_kafka.kafka_home()
    command = ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", f"{home / 'lib'}/*", str(ORACLE)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as oracle:
        assert oracle.stdin is not None and oracle.stdout is not None
        for seed in range(400):
            rng = random.Random(seed)
            previous: dict[str, Partitions] = {}
            name, same = rng.choice(sorted(ASSIGNORS)), rng.random() < 0.5
            counts = {topic: rng.randrange(1, 9) for topic in (T1, T2, T3, T4)}
            for _ in range(4):
                members = sorted(rng.sample("ABCDEFGHIJ", rng.randrange(1, 9)))
                every = tuple(rng.sample(sorted(counts), rng.randrange(1, 5)))
                subscribed = {member: every if same else tuple(rng.sample(sorted(counts), rng.randrange(1, 5))) for member in members}
                subscriptions = group(subscribed, previous)
                wanted = {topic: count for topic, count in counts.items() if any(topic in wish for wish in subscribed.values())}
                print(json.dumps(_question(name, subscriptions, wanted)), file=oracle.stdin, flush=True)
                response = {
                    member: frozenset(
                        PartitionKey(TopicId(int(topic).to_bytes(16)), each) for topic, found in given.items() for each in found
                    )
                    for member, given in json.loads(oracle.stdout.readline()).items()
                }
                previous = run_to_completion(ASSIGNORS[name](subscriptions, wanted))
                assert previous == response, f"seed {seed}: {name} {subscriptions} {wanted}"
                if rng.random() < 0.5:
                    counts = {topic: count + rng.randrange(3) for topic, count in counts.items()}
        oracle.stdin.close()


def _question(name: str, subscriptions: list[MemberSubscription], counts: Mapping[TopicId, int]) -> dict[str, object]:
    def numbered(partitions: Partitions) -> dict[str, list[int]]:
        numbers: dict[str, list[int]] = {}
        for topic, partition in sorted(partitions):
            numbers.setdefault(str(int.from_bytes(topic)), []).append(partition)
        return numbers

    return {
        "assignor": name,
        "counts": {str(int.from_bytes(topic)): count for topic, count in counts.items()},
        "members": {
            each.member_id: {"instance": None, "topics": [int.from_bytes(topic) for topic in each.topics], "had": numbered(each.previous)}
            for each in subscriptions
        },
    }
