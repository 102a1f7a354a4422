"""Produces at a fixed rate, and measures the brokers' CPU time, the latency, and whether the cluster keeps up."""

from __future__ import annotations

import itertools
import math
import statistics
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial

import attrs
from confluent_kafka import Producer

from raftkafka.cluster.bench.measures import delete_topic, new_topic, polled, total_cpu_s
from raftkafka.cluster.nodes import Nodes

PARTITIONS = 6
SUSTAINED_MS = 50.0
"""A rate is sustained if the median latency of the last tenth of a sample's records is below this: no queue has built up."""
_MAX_QUEUED_S = 0.5
"""The producer skips records while this much load is unacknowledged, so that an overloaded cluster is soon ready for the next sample."""
_DRAIN_TIMEOUT_S = 120


@attrs.frozen
class Load:
    size_bytes: int
    config: Mapping[str, int]


LONE = Load(100, {"linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 5})
"""One record per request, with as many requests in flight as the Java producer allows."""
BATCHED = Load(1024, {})
"""librdkafka's default batching."""


@attrs.frozen(kw_only=True)
class Sample:
    cpu_us: float
    """The CPU time of all brokers per acknowledged record."""
    p50_ms: float
    p99_ms: float
    is_sustained: bool


@contextmanager
def paced_producer(system: Nodes, load: Load) -> Iterator[Callable[[int, float], Sample]]:
    """Creates a topic, and yields a function that produces to it at a given rate for a given number of seconds, with acks=all."""
    topic = new_topic(system, partitions=PARTITIONS)
    producer = Producer({**system.client, "acks": "all", "log_level": 0, **load.config})
    for partition in range(PARTITIONS):
        producer.produce(topic, value=b"connect", partition=partition)
    producer.flush(_DRAIN_TIMEOUT_S)
    with polled(producer):
        yield partial(_sample, system, producer, topic, load)
    delete_topic(system, topic)


def _sample(system: Nodes, producer: Producer, topic: str, load: Load, rate: int, seconds: float) -> Sample:
    latencies: list[float] = []

    def delivered(sent_at: float, error: object, _message: object) -> None:
        if error is None:
            latencies.append(1000 * (time.perf_counter() - sent_at))

    value, count = b"x" * load.size_bytes, int(rate * seconds)
    # Lone records go to each partition in turn. For batches, librdkafka stays with one partition for a while.
    partitions = itertools.cycle(range(PARTITIONS) if load is LONE else (-1,))
    cpu_before, begin = total_cpu_s(system), time.perf_counter()
    for number in range(count):
        due = begin + number / rate
        if (early := due - time.perf_counter()) > 0:
            time.sleep(early)
        if len(producer) < rate * _MAX_QUEUED_S:
            # The latency counts from when the record was due, so that a late producer does not hide a slow cluster.
            producer.produce(topic, value=value, partition=next(partitions), on_delivery=partial(delivered, due))
    if producer.flush(_DRAIN_TIMEOUT_S) or not latencies:
        raise TimeoutError(f"{system.name} did not acknowledge the records within {_DRAIN_TIMEOUT_S} s")
    ordered = sorted(latencies)
    return Sample(
        cpu_us=1e6 * (total_cpu_s(system) - cpu_before) / len(latencies),
        p50_ms=statistics.median(ordered),
        p99_ms=ordered[int(len(ordered) * 0.99)],
        is_sustained=len(latencies) == count and statistics.median(latencies[-max(1, count // 10) :]) < SUSTAINED_MS,
    )


def highest_sustained_rate(sustains: Callable[[int], bool], *, first: int) -> int:
    """Searches by doubling and then by bisection, to within 10 %. Returns 0 if even 20 records per second are too many."""
    low, high = 0, first
    while sustains(high):
        low, high = high, 2 * high
    while high > max(20, 1.1 * low):
        middle = round(math.sqrt(low * high)) if low else high // 2
        low, high = (middle, high) if sustains(middle) else (low, middle)
    return low
