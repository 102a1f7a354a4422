"""Smoothed partition rates, computed from the traffic that leaders report in heartbeats. Only the active controller keeps them, in memory.

Each rate is an exponentially weighted moving average with a half-life of `HALF_LIFE_MS`. Time before this controller or this broker started
is unknown, and does not count as idle. To achieve that, each average has a *weight* from 0 to 1 that says how much history it covers. The
first report is therefore taken at face value.

Invariants (property tests)
- A rate is never negative and never exceeds the highest rate reported for the partition. After a change to a new steady rate, the error is
  at most an eighth of the difference after three half-lives. Without history the rate is exact immediately.
- The reports define the passage of time. After a pause of the broker or the controller, the next report is an average over the whole gap,
  and it weighs no more than the time since the previous report. Pauses thus cause no spikes, and traffic that is reported twice counts
  once.
- A partition has one load, which follows its leadership. A report with a higher leader epoch takes the load over, and one with a lower
  epoch is ignored. Between two leaders the load stays constant for a while and then decays.
- A partition that its leader does not report is idle. Its load decays to zero and is then dropped. The cost of processing a report is
  proportional to the number of partitions in it.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Sequence

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.controller.balancing.load_balance import PartitionLoad
from raftkafka.metadata.control_messages import PartitionTraffic

HALF_LIFE_MS = 2_000
FAST_HALF_LIFE_MS = 500
"""The half-life of a second, faster average, which shows whether a broker's load has recently dropped."""
STEADY_SHARE = 0.75
"""A fast average above this fraction of the slow average counts as noise, and not as a drop."""
MIN_REPORTS = 3
"""The balancer waits for this many reports from each broker before it acts on them."""

ORPHANED_MS = 2_000
"""How long a partition's load stays constant while its new leader has not reported it yet."""

NEGLIGIBLE_BYTES_PER_SECOND, NEGLIGIBLE_REQUESTS_PER_SECOND = 1.0, 0.01
NO_LOAD = PartitionLoad()


@attrs.define(eq=False)
class _Rates:
    """Smoothed rates, and the weight of the history that they cover."""

    load: PartitionLoad = NO_LOAD
    weight: float = 0.0

    def add(self, counts: tuple[int, int, int], *, counted_ms: int, weighed_ms: int) -> None:
        """Adds counts that were measured over `counted_ms`, giving them the weight of `weighed_ms`."""
        kept = self.weight * _left_after(weighed_ms)
        new = 1.0 - _left_after(weighed_ms)
        self.weight = kept + new
        if self.weight <= 0:
            return
        per_second = [1_000 * count / counted_ms for count in counts]
        old, share = self.load, new / self.weight
        self.load = PartitionLoad(
            bytes_in=old.bytes_in + (per_second[0] - old.bytes_in) * share,
            bytes_out=old.bytes_out + (per_second[1] - old.bytes_out) * share,
            requests=old.requests + (per_second[2] - old.requests) * share,
        )

    def after_idle(self, idle_ms: int) -> PartitionLoad:
        """Returns the rates as they would be after `idle_ms` without traffic."""
        if idle_ms <= 0:
            return self.load
        share, load = self.weight * _left_after(idle_ms) / _weight_of(idle_ms, self.weight), self.load
        return PartitionLoad(bytes_in=load.bytes_in * share, bytes_out=load.bytes_out * share, requests=load.requests * share)

    def idle(self, idle_ms: int) -> None:
        """Decays the rates for `idle_ms` without traffic."""
        if idle_ms > 0:
            self.load = self.after_idle(idle_ms)
            self.weight = _weight_of(idle_ms, self.weight)


def _left_after(elapsed_ms: int) -> float:
    return math.exp2(-elapsed_ms / HALF_LIFE_MS)


def _weight_of(elapsed_ms: int, before: float = 0.0) -> float:
    return 1.0 - (1.0 - before) * _left_after(elapsed_ms)


@attrs.define(eq=False, kw_only=True)
class _Reporter:
    """A broker that sends reports. `clock_ms` is the total time that its reports cover, without counting any period twice."""

    clock_ms: int = 0
    heard_ms: int | None = None
    reports: int = 0
    rest: _Rates = attrs.field(factory=_Rates)
    swept_ms: int = 0
    fast_average: float = 0.0
    slow_average: float = 0.0
    """The broker's total leader traffic in bytes per second, as a fast and a slow moving average."""

    def count_all(self, bytes_per_second: float, elapsed_ms: int) -> None:
        """Adds a report's total traffic to both averages."""
        if self.reports == 0:
            self.fast_average = self.slow_average = bytes_per_second
        self.fast_average += (bytes_per_second - self.fast_average) * (1.0 - math.exp2(-elapsed_ms / FAST_HALF_LIFE_MS))
        self.slow_average += (bytes_per_second - self.slow_average) * (1.0 - _left_after(elapsed_ms))


@attrs.define(eq=False, kw_only=True)
class _TrackedPartition:
    """The load of one partition. `reporter` is the leader that last reported it, or None if that broker is no longer the leader."""

    rates: _Rates
    leader_epoch: int
    reporter: NodeId | None
    at_ms: int
    """The reporter's clock at its last report. Without a reporter, the controller's time at which the partition lost it."""

    size: int
    heard_ms: int = 0
    """The controller's time of the last report."""
    all_isr_fetched: bool = True


class LoadReports:
    """The loads that brokers have reported to this controller."""

    def __init__(self) -> None:
        self._reporters: dict[NodeId, _Reporter] = {}
        self._known: dict[PartitionKey, _TrackedPartition] = {}
        self._now_ms = 0

    def begin(self, now_ms: int) -> None:
        """Discards all reports when this controller becomes active."""
        self._reporters.clear()
        self._known.clear()
        self._now_ms = now_ms

    def record_heartbeat(
        self, node_id: NodeId, *, interval_ms: int, traffic: Sequence[PartitionTraffic], rest: tuple[int, ...] = (), now_ms: int
    ) -> None:
        """Records the traffic in a heartbeat from the broker's current process. An `interval_ms` of 0 means that it has no report."""
        self._now_ms = max(self._now_ms, now_ms)
        if interval_ms <= 0:
            return
        reporter = self._reporters.setdefault(node_id, _Reporter())
        elapsed_ms = interval_ms if reporter.heard_ms is None else min(interval_ms, max(0, now_ms - reporter.heard_ms))
        reporter.heard_ms = now_ms
        counted = sum(each.bytes_in + each.bytes_out for each in traffic) + sum(rest[:2])
        reporter.count_all(1_000 * counted / interval_ms, elapsed_ms)
        reporter.reports += 1
        reporter.clock_ms += elapsed_ms
        reporter.rest.add(_counts(rest), counted_ms=interval_ms, weighed_ms=elapsed_ms)
        for each in traffic:
            self._take(node_id, reporter, each, elapsed_ms)
        if reporter.clock_ms - reporter.swept_ms >= HALF_LIFE_MS:
            reporter.swept_ms = reporter.clock_ms
            self._sweep()

    def _take(self, node_id: NodeId, reporter: _Reporter, traffic: PartitionTraffic, elapsed_ms: int) -> None:
        key = PartitionKey(traffic.topic_id, traffic.partition)
        known = self._known.get(key)
        if known is not None and traffic.leader_epoch < known.leader_epoch:
            return  # A newer leader has already reported this partition.
        if traffic.led_ms <= 0:
            if known is not None and known.reporter == node_id:
                self._orphan(known, reporter.clock_ms - elapsed_ms)
            return
        weighed_ms = min(elapsed_ms, traffic.led_ms)
        before_ms = reporter.clock_ms - weighed_ms
        if known is None:
            idle = _Rates(weight=_weight_of(before_ms))
            known = self._known[key] = _TrackedPartition(rates=idle, leader_epoch=-1, reporter=node_id, at_ms=before_ms, size=0)
        if known.reporter == node_id:
            known.rates.idle(before_ms - known.at_ms)
        else:
            known.rates = _Rates(self._load(known), known.rates.weight)
            known.reporter = node_id
        counts = (traffic.bytes_in, traffic.bytes_out, traffic.requests)
        known.rates.add(counts, counted_ms=traffic.led_ms, weighed_ms=weighed_ms)
        known.leader_epoch = traffic.leader_epoch
        known.at_ms = reporter.clock_ms
        known.size = traffic.size
        known.heard_ms = self._now_ms
        known.all_isr_fetched = traffic.all_isr_fetched

    def _orphan(self, known: _TrackedPartition, idle_until_ms: int) -> None:
        """Marks a partition as having no reporter. The partition counts as idle until `idle_until_ms` on the old reporter's clock."""
        known.rates.idle(idle_until_ms - known.at_ms)
        known.reporter, known.at_ms = None, self._now_ms

    def _load(self, known: _TrackedPartition) -> PartitionLoad:
        if known.reporter is None:
            return known.rates.after_idle(self._now_ms - known.at_ms - ORPHANED_MS)
        return known.rates.after_idle(self._reporters[known.reporter].clock_ms - known.at_ms)

    def _sweep(self) -> None:
        for key in [key for key, known in self._known.items() if _is_negligible(self._load(known))]:
            del self._known[key]

    def forget(self, node_id: NodeId) -> None:
        """Forgets a broker that is down or has restarted. Its partitions have no reporter until their new leaders report them."""
        reporter = self._reporters.pop(node_id, None)
        if reporter is not None:
            for known in self._known.values():
                if known.reporter == node_id:
                    self._orphan(known, reporter.clock_ms)

    def has_enough_reports(self, brokers: Collection[NodeId]) -> bool:
        """Returns whether each of these brokers has sent enough reports."""
        return all(node_id in self._reporters and self._reporters[node_id].reports >= MIN_REPORTS for node_id in brokers)

    def is_changing_leader(self, key: PartitionKey, leader_epoch: int) -> bool:
        """Returns whether a partition with recent traffic lacks a report that every ISR member has fetched in this leader epoch.

        A follower that has not fetched may still have records that the former leader has truncated and rejected. If it were elected, the
        producer's retry would duplicate them.
        """
        known = self._known[key]
        has_recent_traffic = self._now_ms - known.heard_ms < ORPHANED_MS
        return has_recent_traffic and (known.leader_epoch < leader_epoch or not known.all_isr_fetched)

    def load_of(self, key: PartitionKey) -> PartitionLoad:
        """Returns a partition's rates, which are zero if it is idle or unknown."""
        known = self._known.get(key)
        return NO_LOAD if known is None else self._load(known)

    def size_of(self, key: PartitionKey) -> int:
        """Returns the last reported size of the partition's log in bytes, or 0 if it is unknown."""
        known = self._known.get(key)
        return 0 if known is None else known.size

    def loaded(self) -> Iterator[tuple[PartitionKey, PartitionLoad]]:
        """Returns the partitions with traffic and their loads, in the order in which they were first reported."""
        return ((key, self._load(known)) for key, known in self._known.items())

    def remaining_fraction(self, node_id: NodeId) -> float:
        """Returns the fraction of the broker's smoothed load that is still present. This is 1 unless the load has recently dropped."""
        reporter = self._reporters.get(node_id)
        if reporter is None or reporter.fast_average >= STEADY_SHARE * reporter.slow_average:
            return 1.0
        return reporter.fast_average / reporter.slow_average

    def rest_of(self, node_id: NodeId) -> PartitionLoad:
        """Returns the combined load of the partitions that the broker leads but does not list individually in its reports."""
        reporter = self._reporters.get(node_id)
        return NO_LOAD if reporter is None else reporter.rest.load


def _counts(rest: tuple[int, ...]) -> tuple[int, int, int]:
    return (rest[0], rest[1], rest[2]) if len(rest) == 3 else (0, 0, 0)


def _is_negligible(load: PartitionLoad) -> bool:
    return load.bytes_in + load.bytes_out < NEGLIGIBLE_BYTES_PER_SECOND and load.requests < NEGLIGIBLE_REQUESTS_PER_SECOND
