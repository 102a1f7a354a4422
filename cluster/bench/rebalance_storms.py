"""Measures produce latency during a rebalance storm, in which hundreds of group members start at the same moment.

The members run in child processes that execute this module. Each prints a timestamp when all its members have partitions. They run at a
lower priority than the brokers and the producer, so that their own CPU use does not distort the measurement.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial

import attrs
from confluent_kafka import Consumer, ShareConsumer, TopicPartition

from raftkafka.cluster.bench.measures import collect_timestamps, latency_ms, new_topic
from raftkafka.cluster.nodes import Nodes

PROCESSES = 10
RATE, SECONDS = 200, 30.0
_SETTLED_TIMEOUT_S = 120
_NICENESS = 5
_ROUND_S = 0.05
SETTINGS = {"group.share.max.size": 1_000}
"""Broker configs for both systems. By default a share group has at most 200 members."""


@attrs.frozen(kw_only=True)
class RebalanceStorm:
    """A set of members that start together. With `groups`, each member has its own group. Share consumers do not report assignments."""

    members: int
    partitions: int
    client: Mapping[str, str]
    groups: bool = False
    share: bool = False


STORMS = {
    "500 consumers, classic protocol": RebalanceStorm(members=500, partitions=1_000, client={"group.protocol": "classic"}),
    "500 consumers, consumer protocol": RebalanceStorm(members=500, partitions=1_000, client={"group.protocol": "consumer"}),
    "500 share consumers": RebalanceStorm(members=500, partitions=1_000, client={}, share=True),
    "1,000 groups": RebalanceStorm(members=1_000, partitions=2, client={"group.protocol": "consumer"}, groups=True),
}


@attrs.frozen(kw_only=True)
class StormLatency:
    """Produce latencies during a rebalance storm.

    `settled_s` is the time until every group member had partitions, or None for a share group.
    """

    p50_ms: float
    p99_ms: float
    settled_s: float | None


def measure_storm(system: Nodes, name: str) -> StormLatency:
    """Starts the members of a scenario, and measures produce latency while they join."""
    storm = STORMS[name]
    topic, written = new_topic(system, partitions=storm.partitions), new_topic(system, partitions=3)
    begun = time.monotonic()
    settled: list[float] = []
    with _members(system, topic, name, settled):
        p50, p99 = latency_ms(system, written, rate=RATE, seconds=SECONDS)
        while not storm.share and len(settled) < PROCESSES:
            if time.monotonic() - begun > _SETTLED_TIMEOUT_S:
                raise TimeoutError(f"{name}: not all members had partitions within {_SETTLED_TIMEOUT_S} s")
            time.sleep(_ROUND_S)
    return StormLatency(p50_ms=p50, p99_ms=p99, settled_s=None if storm.share else max(settled) - begun)


@contextmanager
def _members(system: Nodes, topic: str, name: str, settled: list[float]) -> Iterator[None]:
    """Runs the members until the block ends. Appends to `settled` the time at which each process has all its assignments."""
    command = [sys.executable, "-P", "-m", "raftkafka.cluster.bench.rebalance_storms", system.bootstrap, topic, name]
    processes = [subprocess.Popen([*command, str(number)], stdout=subprocess.PIPE, text=True) for number in range(PROCESSES)]
    try:
        for process in processes:
            collect_timestamps(process, settled)
        yield
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


def main(arguments: Sequence[str]) -> None:
    """Runs one process's share of the members, and polls them in turn until it is killed."""
    bootstrap, topic, name, process = arguments
    storm = STORMS[name]
    os.nice(_NICENESS)
    numbers = range(storm.members // PROCESSES)
    group = [f"{topic}-{process}-{number}" if storm.groups else topic for number in numbers]
    client = {"bootstrap.servers": bootstrap, "log_level": "0", **storm.client}
    if storm.share:
        sharing = [ShareConsumer({**client, "group.id": group[number]}) for number in numbers]
        for each in sharing:
            each.subscribe([topic])
        while True:
            for each in sharing:
                each.poll(0.0)
            time.sleep(_ROUND_S)
    have: set[int] = set()
    members = [Consumer({**client, "group.id": group[number]}) for number in numbers]
    for number, member in enumerate(members):
        member.subscribe([topic], on_assign=partial(_assigned, have, number))
    has_reported = False
    while True:
        for member in members:
            member.poll(0.0)
        if len(have) == len(members) and not has_reported:
            print(time.monotonic(), flush=True)
            has_reported = True
        time.sleep(_ROUND_S)


def _assigned(have: set[int], number: int, _member: Consumer, partitions: list[TopicPartition]) -> None:
    if partitions:
        have.add(number)


if __name__ == "__main__":
    main(sys.argv[1:])
