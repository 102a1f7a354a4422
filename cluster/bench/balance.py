"""Measures how leadership moves affect a producer, and how long leadership stays unbalanced.

A pause is the longest time between two acknowledgements of one partition, for an acks=all producer that writes to every partition every few
milliseconds.
"""

from __future__ import annotations

import bisect
import itertools
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import attrs
from confluent_kafka import Producer

from raftkafka.cluster.balance_demo.run import LIMIT, PARTITIONS, create_topic_with_one_leader, start_skewed_load
from raftkafka.cluster.balance_demo.sampler import LoadSampler, balanced_after_s, peak_to_mean
from raftkafka.cluster.bench.leaders import elect_preferred, leaders_of, prefer, replica_order
from raftkafka.cluster.bench.measures import (
    READY_TIMEOUT_S,
    STEADY_PRODUCER,
    active_controller,
    admin,
    delete_topic,
    in_sync,
    new_topic,
    ready,
    repeated,
)
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import wait_until

SETTLE_S = 1.0
AWAY_S = 5.0
ACK_TIMEOUT_S = 60.0
RETURN_TIMEOUT_S = 400.0
"""Longer than Apache Kafka's leader imbalance check interval of 300 s."""
LAST_SAMPLES = 10


@attrs.define(eq=False)
class Acks:
    """The acknowledgement times of each partition, and the number of records that failed permanently."""

    times: dict[int, list[float]] = attrs.field(factory=dict)
    errors: int = 0

    def pause_s(self, partition: int, *, since: float) -> float:
        """Returns the partition's longest pause that ended after the monotonic time `since`."""
        times = self.times[partition]
        first = max(0, bisect.bisect_right(times, since) - 1)
        return max((later - earlier for earlier, later in itertools.pairwise(times[first:])), default=0.0)

    def longest_pause_s(self, *, since: float) -> float:
        """Returns the longest pause of any partition."""
        return max(self.pause_s(partition, since=since) for partition in self.times)

    def wait_beyond(self, when: float) -> None:
        """Waits until every partition has an acknowledgement after the monotonic time `when`."""
        wait_until(lambda: all(times[-1] > when for times in self.times.values()), timeout_s=ACK_TIMEOUT_S, what="acknowledgements")


@contextmanager
def steady_writes(system: Nodes, topic: str, *, partitions: int) -> Iterator[Acks]:
    """Produces a record to every partition 200 times a second from a thread. Flushes the producer at the end of the block."""
    producer = Producer({**system.client, **STEADY_PRODUCER})
    acks = Acks(times={partition: [] for partition in range(partitions)})

    def delivered(error: Any, message: Any) -> None:
        if error is None:
            acks.times[message.partition()].append(time.monotonic())
        else:
            acks.errors += 1

    def write() -> None:
        for partition in range(partitions):
            producer.produce(topic, value=b"x" * 100, partition=partition, on_delivery=delivered)
        producer.poll(0)
        time.sleep(0.005)

    with repeated(write):
        wait_until(lambda: all(acks.times.values()), timeout_s=60, what="a first acknowledgement of every partition")
        yield acks
    producer.flush(60)


def leader_move_pauses_s(system: Nodes, *, count: int) -> list[float]:
    """Moves a partition's leadership `count` times by preferred leader election, and returns the pause of each move."""
    client = admin(system)
    node_ids = system.node_ids
    topic = new_topic(system, partitions=len(node_ids), min_isr=2)
    pauses = []
    with steady_writes(system, topic, partitions=len(node_ids)) as acks:
        acks.wait_beyond(time.monotonic() + SETTLE_S)
        for _ in range(count):
            target = next(each for each in node_ids if each != leaders_of(client, topic)[0])
            prefer(system, client, topic, {0: replica_order(target, node_ids)})
            acks.wait_beyond(time.monotonic() + SETTLE_S)
            begun = time.monotonic()
            elect_preferred(system, topic, [0])
            wait_until(lambda target=target: leaders_of(client, topic).get(0) == target, timeout_s=60, what="the election")  # type: ignore[misc]
            acks.wait_beyond(time.monotonic() + SETTLE_S)
            pauses.append(acks.pause_s(0, since=begun))
    return pauses


def rolling_restart_pause_s(system: Nodes) -> tuple[float, int]:
    """Runs a rolling restart. Returns the longest pause of any of six partitions, and the number of failed records.

    Each node is stopped with SIGTERM, and must rejoin every ISR before the next one is stopped. The active controller is last.
    """
    client = admin(system)
    partitions = 2 * len(system.node_ids)
    topic = new_topic(system, partitions=partitions, min_isr=2)
    last = active_controller(system)  # Looked up first, because the tool starts a JVM that would disturb the measurement.
    with steady_writes(system, topic, partitions=partitions) as acks:
        acks.wait_beyond(time.monotonic() + SETTLE_S)
        begun = time.monotonic()
        for node_id in sorted(system.node_ids, key=lambda node_id: node_id == last):
            restart(system, node_id)
            wait_until(lambda: in_sync(client, topic, len(system.node_ids)), timeout_s=READY_TIMEOUT_S, what="full ISR")
            acks.wait_beyond(time.monotonic() + SETTLE_S)
    return acks.longest_pause_s(since=begun), acks.errors


def restart(system: Nodes, node_id: int, *, away_s: float = 0.0) -> float:
    """Shuts a node down gracefully and starts it again after `away_s`. Returns the monotonic time of the new launch."""
    system.stop([node_id])
    time.sleep(away_s)
    launched = time.monotonic()
    system.start([node_id])
    wait_until(lambda: ready(system, len(system.node_ids)), timeout_s=READY_TIMEOUT_S, what="the node's return")
    return launched


def return_to_balance_s(system: Nodes) -> float:
    """Returns the seconds from a broker's restart until every partition of a topic is led by its preferred replica again."""
    client = admin(system)
    topic = new_topic(system, partitions=PARTITIONS)
    wanted = leaders_of(client, topic)  # a new topic starts with its preferred leaders
    away = next(node_id for node_id in system.node_ids if node_id != active_controller(system))
    launched = restart(system, away, away_s=AWAY_S)
    wait_until(lambda: leaders_of(client, topic) == wanted, timeout_s=RETURN_TIMEOUT_S, what="the preferred leaders", interval_s=0.01)
    return time.monotonic() - launched


@attrs.frozen(kw_only=True)
class SkewedRun:
    """`balanced_after_s` is None if the load never became balanced. `ratio` is the highest load over the mean in the last seconds."""

    balanced_after_s: float | None
    ratio: float


def skewed_load(system: Nodes, *, seconds: float) -> SkewedRun:
    """Measures whether a Zipf-distributed load spreads when one broker is the leader and preferred leader of all 24 partitions.

    A broker's load is its network traffic, measured from the client side (`raftkafka.cluster.balance_demo.sampler`).
    """
    topic = f"skewed-{time.monotonic_ns()}"
    create_topic_with_one_leader(system.bootstrap, topic=topic)
    load = start_skewed_load(system.bootstrap, topic)
    sampler = LoadSampler(system.bootstrap, topic, load)
    try:
        time.sleep(seconds)
    finally:
        sampler.stop()
        load.stop()
        delete_topic(system, topic)
    return SkewedRun(
        balanced_after_s=balanced_after_s(sampler.samples, limit=LIMIT),
        ratio=peak_to_mean(sampler.samples[-LAST_SAMPLES:]),
    )
