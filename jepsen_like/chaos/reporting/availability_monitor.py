"""Monitors an existing cluster during faults, and measures how long its partitions were offline or under-replicated."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest

import attrs

from jepsen_like.chaos.recording import Recording
from jepsen_like.checker.availability import FaultSpan
from jepsen_like.checker.outages import faults_during
from jepsen_like.checker.values import Outage
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.view import best_view

SAMPLE_INTERVAL_S = 0.1
WHOLE_RUN = "whole run"


@attrs.frozen(kw_only=True)
class Sample:
    """The numbers of offline and of under-replicated partitions at one moment. Both are None if no node responded.

    A partition is offline if it has no leader, or if its leader does not respond.
    """

    at_s: float
    offline: int | None
    under_replicated: int | None


@attrs.frozen(kw_only=True)
class FaultImpact:
    """The impact of one kind of fault: its number of occurrences, and the longest offline and under-replicated periods."""

    fault: str
    times: int
    offline_s: float
    under_replicated_s: float


class AvailabilityMonitor(threading.Thread):
    """Samples the partition states until the run ends."""

    def __init__(self, *, cluster: Nodes, recording: Recording, stop: threading.Event) -> None:
        super().__init__(name="availability-monitor", daemon=True)
        self.samples: list[Sample] = []
        self.error: BaseException | None = None
        self._cluster = cluster
        self._recording = recording
        self._stop_event = stop

    def run(self) -> None:
        try:
            while not self._stop_event.wait(SAMPLE_INTERVAL_S):
                self.sample()
        except BaseException as error:
            self.error = error

    def sample(self) -> None:
        """Records one sample."""
        at_s = self._recording.elapsed_s()
        views = self._cluster.views()
        view = best_view(views)
        if view is None:
            self.samples.append(Sample(at_s=at_s, offline=None, under_replicated=None))
            return
        offline = sum(views.get(each.leader_id) is None for each in view.partitions)
        self.samples.append(Sample(at_s=at_s, offline=offline, under_replicated=sum(not each.healthy for each in view.partitions)))


def fault_impacts(samples: Sequence[Sample], spans: Iterable[FaultSpan]) -> list[FaultImpact]:
    """Returns the impact of the whole run and of each fault. The recovery after a fault counts towards it until the next fault begins."""
    ordered = sorted(spans, key=lambda span: span.begin_ns)
    end_s = samples[-1].at_s if samples else 0.0
    rows = [_impact(WHOLE_RUN, [samples])]
    periods: dict[str, list[tuple[float, float]]] = {}
    for span, following in zip_longest(ordered, ordered[1:]):
        until_s = end_s if following is None else following.begin_ns / 1e9
        periods.setdefault(span.fault, []).append((span.begin_ns / 1e9, max(until_s, span.end_ns / 1e9)))
    for fault, times in sorted(periods.items()):
        during = [[sample for sample in samples if begin_s <= sample.at_s <= until_s] for begin_s, until_s in times]
        rows.append(_impact(fault, during))
    return rows


def sampled_outages(samples: Sequence[Sample], spans: Sequence[FaultSpan], *, min_s: float) -> tuple[Outage, ...]:
    """Returns the periods of at least `min_s` in which some partition was offline."""
    return tuple(
        Outage(begin_s=begin_s, end_s=end_s, subject="any topic", fault=faults_during(spans, begin_s * 1e9, end_s * 1e9))
        for begin_s, end_s in _periods(samples, "offline")
        if end_s - begin_s >= min_s
    )


def _impact(fault: str, occurrences: Sequence[Sequence[Sample]]) -> FaultImpact:
    return FaultImpact(
        fault=fault,
        times=len(occurrences),
        offline_s=max(_longest(samples, "offline") for samples in occurrences),
        under_replicated_s=max(_longest(samples, "under_replicated") for samples in occurrences),
    )


def _longest(samples: Sequence[Sample], what: str) -> float:
    return max((end_s - begin_s for begin_s, end_s in _periods(samples, what)), default=0.0)


def _periods(samples: Sequence[Sample], what: str) -> Iterator[tuple[float, float]]:
    """Yields the periods in which this count was never zero. A sample without a response counts as nonzero.

    A period lasts until the next sample, which can be seconds later if a node does not respond.
    """
    since_s = None
    for sample in samples:
        if getattr(sample, what) != 0:
            since_s = sample.at_s if since_s is None else since_s
        elif since_s is not None:
            yield since_s, sample.at_s
            since_s = None
    if since_s is not None:
        yield since_s, samples[-1].at_s + SAMPLE_INTERVAL_S
