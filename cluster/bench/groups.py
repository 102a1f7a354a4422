"""Measures rebalance times with both group protocols: when a second consumer joins, and when it crashes.

The second consumer is a child process that executes this module, so that it can be killed without leaving the group. It prints a timestamp
when it starts and when it gets its first record. A producer writes to all partitions throughout. All times come from the host's monotonic
clock.
"""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager

import attrs
from confluent_kafka import Consumer, Producer

from raftkafka.cluster.bench.measures import STEADY_PRODUCER, collect_timestamps, new_topic, repeated
from raftkafka.cluster.nodes import Nodes

PARTITIONS = 6
SESSION_MS = 6_000
PROTOCOLS: Mapping[str, Mapping[str, object]] = {
    "classic": {"group.protocol": "classic", "session.timeout.ms": SESSION_MS},
    "consumer": {"group.protocol": "consumer"},  # the broker sets the session timeout
}
SETTINGS = {"group.consumer.min.session.timeout.ms": SESSION_MS, "group.consumer.session.timeout.ms": SESSION_MS}
"""Broker configs for both systems."""
_WRITE_EVERY_S = 0.01
_TIMEOUT_S = 60


@attrs.frozen(kw_only=True)
class RebalanceTimes:
    """`joined_s` is the time from the second consumer's start until both consumers receive records. `taken_over_s` is the time from its
    crash until the first consumer receives records of all partitions.
    """

    joined_s: float
    taken_over_s: float


def measure_rebalance(system: Nodes, protocol: str) -> RebalanceTimes:
    """Starts a second consumer, lets it consume, kills it, and returns both rebalance times."""
    topic = new_topic(system, partitions=PARTITIONS)
    with _written(system, topic), _consumer(system.bootstrap, topic, protocol) as first:
        _poll_until(first, lambda seen: len(seen) == PARTITIONS, what="one consumer has all partitions")
        command = [sys.executable, "-P", "-m", "raftkafka.cluster.bench.groups", system.bootstrap, topic, protocol]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as second:
            try:
                output: list[float] = []
                collect_timestamps(second, output)
                share = PARTITIONS // 2
                _poll_until(first, lambda seen: len(output) == 2 and len(first.assignment()) == share and bool(seen), what="both consume")
                joined_s = max(output[1], time.monotonic()) - output[0]
                _poll_until(first, lambda seen: len(seen) == share, what="the first consumes its part")
            finally:
                second.send_signal(signal.SIGKILL)
            died = time.monotonic()
            _poll_until(first, lambda seen: len(seen) == PARTITIONS, what="the first has all partitions again")
            return RebalanceTimes(joined_s=joined_s, taken_over_s=time.monotonic() - died)


def _poll_until(consumer: Consumer, enough: Callable[[set[int]], bool], *, what: str) -> None:
    """Polls until `enough` accepts the set of partitions that have delivered records during this call."""
    seen: set[int] = set()
    deadline = time.monotonic() + _TIMEOUT_S
    while not enough(seen):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{what}: not within {_TIMEOUT_S} s")
        for message in consumer.consume(500, 0.01):
            partition = message.partition()
            if message.error() is None and partition is not None:
                seen.add(partition)


@contextmanager
def _written(system: Nodes, topic: str) -> Iterator[None]:
    """Produces a record to every partition every few milliseconds during the block."""
    producer = Producer({**system.client, **STEADY_PRODUCER})

    def write() -> None:
        time.sleep(_WRITE_EVERY_S)
        for partition in range(PARTITIONS):
            producer.produce(topic, b"x", partition=partition)
        producer.poll(0)

    with repeated(write):
        yield
    producer.flush(_TIMEOUT_S)


@contextmanager
def _consumer(bootstrap: str, topic: str, protocol: str) -> Iterator[Consumer]:
    settings = {"bootstrap.servers": bootstrap, "group.id": topic, "auto.offset.reset": "latest", "log_level": 0}
    consumer = Consumer({**settings, **PROTOCOLS[protocol]})
    consumer.subscribe([topic])
    try:
        yield consumer
    finally:
        consumer.close()


def main(arguments: Sequence[str]) -> None:
    """Runs the second consumer until it is killed. Prints the time of its start and of its first record."""
    print(time.monotonic(), flush=True)
    with _consumer(*arguments) as consumer:
        _poll_until(consumer, bool, what="a record")
        print(time.monotonic(), flush=True)
        while True:
            consumer.consume(500, 1.0)


if __name__ == "__main__":
    main(sys.argv[1:])
