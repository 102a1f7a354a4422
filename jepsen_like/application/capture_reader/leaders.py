"""Reads which broker led each partition, and until when. The same entries reveal the name of each topic id."""

from __future__ import annotations

import math
from array import array
from bisect import bisect_right
from collections import defaultdict
from itertools import pairwise

import msgpack

from jepsen_like.application import thresholds
from jepsen_like.application.observations import Broker, Leadership, Observations, Partition, grouped
from raftkafka.base.capture_file import Entry


class Topics:
    """Completes a partition's identity. Requests identify a topic by its name or by its id, depending on their version."""

    def __init__(self) -> None:
        self._names: dict[bytes, str] = {}
        self._ids: dict[str, bytes] = {}
        self._partitions: dict[tuple[str, int, bytes], Partition] = {}

    def add(self, name: str, topic_id: bytes) -> None:
        """Notes a topic. A name stands for the topic that was created last."""
        if topic_id not in self._names:
            self._names[topic_id] = name
            self._ids[name] = topic_id

    def partition(self, name: str, topic_id: bytes, number: int) -> Partition:
        """Returns a partition of the topic with this name or, if the name is empty, with this id."""
        if name:
            return self._shared(name, number, self._ids.get(name, b""))
        return self.partition_by_id(topic_id, number)

    def partition_by_id(self, topic_id: bytes, number: int) -> Partition:
        topic_id = bytes(topic_id)
        return self._shared(self._names.get(topic_id, "(unknown topic)"), number, topic_id)

    def _shared(self, name: str, number: int, topic_id: bytes) -> Partition:
        """Returns one object for all observations of a partition, which saves memory."""
        key = (name, number, topic_id)
        return self._partitions.get(key) or self._partitions.setdefault(key, Partition(*key))


class LeaderReader:
    """Adds the leaderships to the observations."""

    def __init__(self, seen: Observations, topics: Topics) -> None:
        self._seen = seen
        self._topics = topics
        self._current: dict[tuple[Broker, Partition], Leadership] = {}
        self._serving_times_s: defaultdict[Broker, array[float]] = defaultdict(lambda: array("d"))
        self._changed: set[Partition] = set()
        """The partitions in which a leadership has begun or ended since the replaced ones were last ended."""
        self._epoch_starts: dict[tuple[int, int], tuple[int, int]] = {}
        """Each leadership lists all earlier epochs, so they share these pairs."""

    def read_leading(self, broker: Broker, entry: Entry) -> None:
        """Begins a leadership, and ends the broker's previous one of that partition."""
        topic, topic_id, number, epoch, epochs, replicas = msgpack.unpackb(entry.payload, use_list=False)
        epochs = tuple(map(self._epoch_starts.setdefault, epochs, epochs))
        self._topics.add(topic, topic_id)
        partition = Partition(topic, number, topic_id)
        self._end(broker, partition, entry.at_s)
        leadership = Leadership(partition=partition, broker=broker, epoch=epoch, epochs=epochs, at_s=entry.at_s, replicas=replicas)
        self._current[broker, partition] = leadership
        self._seen.leaderships.append(leadership)

    def read_resigned(self, broker: Broker, entry: Entry) -> None:
        topic_id, number = msgpack.unpackb(entry.payload)
        self._end(broker, self._topics.partition_by_id(topic_id, number), entry.at_s)

    def read_serving(self, broker: Broker, entry: Entry) -> None:
        self._serving_times_s[broker].append(entry.at_s)

    def end_replaced_leaderships(self) -> None:
        """Ends each replaced leadership when its broker last served. A killed, paused or isolated broker does not resign in time."""
        if not self._changed:
            return
        changed = [leadership for leadership in self._seen.leaderships if leadership.partition in self._changed]
        self._changed.clear()
        for leaderships in grouped(changed, lambda leadership: leadership.partition).values():
            leaderships.sort(key=lambda leadership: leadership.epoch)
            for old, new in pairwise(leaderships):
                old.until_s = self._served_until_s(old, latest_s=min(old.until_s, new.at_s))

    def _served_until_s(self, leadership: Leadership, *, latest_s: float) -> float:
        """Returns `latest_s` if the leader's broker was still serving then, or else the time at which it last did."""
        times_s = self._serving_times_s[leadership.broker]
        next_index = bisect_right(times_s, latest_s)
        last_served_s = leadership.at_s
        if next_index > 0:
            last_served_s = max(last_served_s, times_s[next_index - 1])
        # A broker records at short intervals that it is serving. One that was killed has no further record at all.
        next_served_s = times_s[next_index] if next_index < len(times_s) else math.inf
        kept_serving = next_served_s - last_served_s < thresholds.SERVING_GAP_S
        return latest_s if kept_serving else min(latest_s, last_served_s)

    def _end(self, broker: Broker, partition: Partition, at_s: float) -> None:
        self._changed.add(partition)
        leadership = self._current.pop((broker, partition), None)
        if leadership is not None:
            leadership.until_s = at_s
