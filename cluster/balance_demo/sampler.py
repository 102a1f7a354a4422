"""Measures each broker's load from the client side, using the clients' byte counts and the leaders in the metadata.

The load is a broker's network traffic. A leader receives the produced bytes, sends them to each follower, and sends the consumed bytes. A
follower receives the produced bytes. The controller balances traffic and request counts, so this is an independent check of its result.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Mapping

import attrs
from confluent_kafka.admin import AdminClient

from raftkafka.cluster.workload import Workload

SAMPLE_S = 0.5
WINDOW = 3


@attrs.frozen(kw_only=True)
class Sample:
    """Each broker's load in bytes per second during the `SAMPLE_S` before `at_s`. `moved` lists the partitions whose leader changed."""

    at_s: float
    loads: Mapping[int, float]
    moved: tuple[int, ...]


class LoadSampler:
    """Takes samples in a thread until `stop`."""

    def __init__(self, bootstrap: str, topic: str, load: Workload) -> None:
        self.samples: list[Sample] = []
        self.leaders: dict[int, int] = {}
        self._admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
        self._topic = topic
        self._load = load
        self.began = time.monotonic()
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    @property
    def now_s(self) -> float:
        """The seconds since sampling started."""
        return time.monotonic() - self.began

    def stop(self) -> None:
        self._is_over.set()
        self._thread.join()

    def between(self, began_s: float, ended_s: float = math.inf) -> list[Sample]:
        """Returns the samples within this time range."""
        return [sample for sample in self.samples if sample.at_s - SAMPLE_S >= began_s - 0.01 and sample.at_s <= ended_s]

    def _run(self) -> None:
        before = self._counts()
        before_s = self.now_s
        while not self._is_over.wait(max(0.0, before_s + SAMPLE_S - self.now_s)):
            counts, now_s = self._counts(), self.now_s
            live, replicas, moved = self._read_leaders()
            loads = dict.fromkeys(live, 0.0)
            for partition, brokers in replicas.items():
                bytes_in = (counts[0][partition] - before[0][partition]) / (now_s - before_s)
                bytes_out = (counts[1][partition] - before[1][partition]) / (now_s - before_s)
                for broker in filter(loads.__contains__, brokers):
                    loads[broker] += bytes_in * len(brokers) + bytes_out if broker == self.leaders[partition] else bytes_in
            self.samples.append(Sample(at_s=now_s, loads=loads, moved=moved))
            before, before_s = counts, now_s

    def _counts(self) -> tuple[list[int], list[int]]:
        """Returns the produced and the consumed bytes of each partition."""
        partitions, size = self._load.ledger.partitions, self._load.record_bytes
        return [size * each.acknowledged for each in partitions], [size * each.read for each in partitions]

    def _read_leaders(self) -> tuple[list[int], dict[int, list[int]], tuple[int, ...]]:
        """Returns the live brokers, the replicas of each partition, and the partitions whose leader changed since the last call."""
        metadata = self._admin.list_topics(self._topic, timeout=10)
        found = metadata.topics[self._topic].partitions
        leaders = {partition: each.leader for partition, each in sorted(found.items())}
        moved = tuple(partition for partition, leader in leaders.items() if self.leaders.get(partition, leader) != leader)
        self.leaders = leaders
        return sorted(metadata.brokers), {partition: list(each.replicas) for partition, each in sorted(found.items())}, moved


def peak_to_mean(samples: list[Sample]) -> float:
    """Returns the ratio of the highest broker load to the mean load, averaged over the samples. 1 means perfect balance."""
    brokers = sorted({broker for sample in samples for broker in sample.loads})
    totals = [sum(sample.loads.get(broker, 0.0) for sample in samples) for broker in brokers]
    return max(totals, default=0.0) * len(totals) / (sum(totals) or 1.0)


def balanced_after_s(samples: list[Sample], *, limit: float) -> float | None:
    """Returns the seconds after which the load ratio stays within `limit`, or None if the last samples are still unbalanced.

    The ratio is averaged over `WINDOW` samples, because a single sample contains too few batches.
    """
    balanced_s: float | None = None
    for end in range(WINDOW, len(samples) + 1):
        if peak_to_mean(samples[end - WINDOW : end]) > limit:
            balanced_s = None
        elif balanced_s is None:
            balanced_s = samples[end - 1].at_s - samples[0].at_s + SAMPLE_S
    return balanced_s
