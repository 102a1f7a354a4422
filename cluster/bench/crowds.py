"""What a producer feels of a crowd: hundreds of group members that start in the same moment and want their partitions.

The members are in processes of their own: this module, which says when all of its members have partitions. They have a lower priority than
the brokers and the producer, since what they themselves need of the processors is not what is measured.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial

import attrs
from confluent_kafka import Consumer, ShareConsumer, TopicPartition

from raftkafka.cluster.bench.measures import latency_ms, new_topic
from raftkafka.cluster.systems import System

PROCESSES = 10
RATE, SECONDS = 200, 30.0
_SETTLED_TIMEOUT_S = 120
_NICENESS = 5
_ROUND_S = 0.05
SETTINGS = {"group.share.max.size": 1_000}
"""For the brokers of both systems: a share group has 200 members unless told otherwise."""


@attrs.frozen(kw_only=True)
class Crowd:
    """`groups`: each member has a group of its own. Nobody is told when a share group has settled."""

    members: int
    partitions: int
    client: Mapping[str, str]
    groups: bool = False
    share: bool = False


CROWDS = {
    "500 consumers, classic": Crowd(members=500, partitions=1_000, client={"group.protocol": "classic"}),
    "500 consumers, new protocol": Crowd(members=500, partitions=1_000, client={"group.protocol": "consumer"}),
    "500 share consumers": Crowd(members=500, partitions=1_000, client={}, share=True),
    "1,000 groups": Crowd(members=1_000, partitions=2, client={"group.protocol": "consumer"}, groups=True),
}


@attrs.frozen(kw_only=True)
class Felt:
    """`settled_s`: from the start until every member had partitions; None when nobody says."""

    p50_ms: float
    p99_ms: float
    settled_s: float | None


def felt(system: System, name: str) -> Felt:
    """Starts a crowd, and writes meanwhile."""
    crowd = CROWDS[name]
    topic, written = new_topic(system, partitions=crowd.partitions), new_topic(system, partitions=3)
    begun = time.monotonic()
    settled: list[float] = []
    with _members(system, topic, name, settled):
        p50, p99 = latency_ms(system, written, rate=RATE, seconds=SECONDS)
        while not crowd.share and len(settled) < PROCESSES:
            if time.monotonic() - begun > _SETTLED_TIMEOUT_S:
                raise TimeoutError(f"{name}: not all had partitions within {_SETTLED_TIMEOUT_S} s")
            time.sleep(_ROUND_S)
    return Felt(p50_ms=p50, p99_ms=p99, settled_s=None if crowd.share else max(settled) - begun)


@contextmanager
def _members(system: System, topic: str, name: str, settled: list[float]) -> Iterator[None]:
    """The crowd, until the block ends; `settled` gets the times at which the processes say so."""
    command = [sys.executable, "-P", "-m", "raftkafka.cluster.bench.crowds", system.bootstrap, topic, name]
    processes = [subprocess.Popen([*command, str(number)], stdout=subprocess.PIPE, text=True) for number in range(PROCESSES)]
    try:
        for process in processes:
            threading.Thread(target=_listen, args=(process, settled), daemon=True).start()
        yield
    finally:
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()


def _listen(process: subprocess.Popen[str], settled: list[float]) -> None:
    assert process.stdout is not None
    settled.extend(float(line) for line in process.stdout)


def main(arguments: Sequence[str]) -> None:
    """A tenth of a crowd: polls its members in turns until it is killed."""
    bootstrap, topic, name, process = arguments
    crowd = CROWDS[name]
    os.nice(_NICENESS)
    numbers = range(crowd.members // PROCESSES)
    group = [f"{topic}-{process}-{number}" if crowd.groups else topic for number in numbers]
    client = {"bootstrap.servers": bootstrap, "log_level": "0", **crowd.client}
    if crowd.share:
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
    is_told = False
    while True:
        for member in members:
            member.poll(0.0)
        if len(have) == len(members) and not is_told:
            print(time.monotonic(), flush=True)
            is_told = True
        time.sleep(_ROUND_S)


def _assigned(have: set[int], number: int, _member: Consumer, partitions: list[TopicPartition]) -> None:
    if partitions:
        have.add(number)


if __name__ == "__main__":
    main(sys.argv[1:])
