"""The controller's smoothed rates are exact for steady traffic, never exceed the reported peak, and count nothing twice."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.base.ids import NodeId, PartitionKey, TopicId
from raftkafka.controller.balancing.load_balance import PartitionLoad
from raftkafka.controller.balancing.load_reports import HALF_LIFE_MS, LoadReports
from raftkafka.metadata.control_messages import PartitionTraffic
from tests.controller.balance_world import BalanceWorld

TOPIC_ID = TopicId(b"t" * 16)
KEY = PartitionKey(TOPIC_ID, 0)
INTERVAL_MS = 500
ONE, TWO = NodeId(1), NodeId(2)


class ReportsWithClock:
    """`LoadReports` with a clock. A rate is bytes in per second. Bytes out are twice that, and there is one request per 100 bytes in."""

    def __init__(self) -> None:
        self.now_ms = 1_000_000
        self.reports = LoadReports()
        self.reports.begin(self.now_ms)

    def beat(
        self, node_id: int, rates: dict[int, float], *, epoch: int = 1, over_ms: int = INTERVAL_MS, led_ms: int | None = None, at: int = 0
    ) -> None:
        """Advances the clock by `at` milliseconds, then sends a report that covers `over_ms`."""
        self.now_ms += at
        led = over_ms if led_ms is None else led_ms
        traffic = tuple(
            PartitionTraffic(
                topic_id=TOPIC_ID,
                partition=partition,
                leader_epoch=epoch,
                led_ms=led,
                bytes_in=round(rate * led / 1_000),
                bytes_out=2 * round(rate * led / 1_000),
                requests=round(rate * led / 100_000),
                size=10,
            )
            for partition, rate in rates.items()
        )
        self.reports.record_heartbeat(NodeId(node_id), interval_ms=over_ms, traffic=traffic, now_ms=self.now_ms)

    def steady(self, node_id: int, rates: dict[int, float], *, for_ms: int, epoch: int = 1) -> None:
        for _ in range(for_ms // INTERVAL_MS):
            self.beat(node_id, rates, epoch=epoch, at=INTERVAL_MS)

    def rate(self, partition: int = 0) -> float:
        return self.reports.load_of(PartitionKey(TOPIC_ID, partition)).bytes_in


def test_first_report_is_taken_at_face_value() -> None:
    tracker = ReportsWithClock()
    tracker.beat(1, {0: 100_000})
    assert tracker.reports.load_of(KEY) == PartitionLoad(bytes_in=100_000, bytes_out=200_000, requests=1_000)
    assert tracker.reports.size_of(KEY) == 10


@pytest.mark.parametrize(("before", "after"), [(0, 100_000), (100_000, 10_000), (100_000, 0)])
def test_rate_converges_within_three_half_lives(before: float, after: float) -> None:
    tracker = ReportsWithClock()
    tracker.steady(1, {0: before, 1: 1} if before else {1: 1}, for_ms=20_000)
    tracker.steady(1, {0: after, 1: 1} if after else {1: 1}, for_ms=3 * HALF_LIFE_MS)
    assert abs(tracker.rate() - after) <= abs(before - after) / 8 + 1


def test_idle_partition_is_dropped() -> None:
    tracker = ReportsWithClock()
    tracker.steady(1, {0: 1_000, 1: 1_000}, for_ms=5_000)
    tracker.steady(1, {1: 1_000}, for_ms=30_000)
    assert [key.partition for key, _ in tracker.reports.loaded()] == [1]
    assert tracker.rate() == 0


def test_a_pause_makes_no_spike() -> None:
    """The broker or the controller was paused for 5 s, so the next report is an average over that whole time."""
    tracker = ReportsWithClock()
    tracker.steady(1, {0: 100_000}, for_ms=10_000)
    tracker.beat(1, {0: 60_000}, over_ms=5_000, at=5_000)
    assert 60_000 <= tracker.rate() <= 100_000
    tracker.beat(1, {0: 100_000}, over_ms=1, at=0)
    tracker.beat(1, {0: 100_000}, at=INTERVAL_MS)
    assert 60_000 <= tracker.rate() <= 100_000


def test_report_resent_after_lost_response_counts_once() -> None:
    tracker, other = ReportsWithClock(), ReportsWithClock()
    for each in (tracker, other):
        each.steady(1, {0: 10_000}, for_ms=10_000)
    tracker.beat(1, {0: 90_000}, at=500)
    tracker.beat(1, {0: 90_000}, over_ms=1_000, at=500)
    other.beat(1, {0: 90_000}, at=500)
    other.beat(1, {0: 90_000}, at=500)
    assert tracker.rate() == pytest.approx(other.rate())


def test_the_load_moves_with_the_leadership() -> None:
    tracker = ReportsWithClock()
    for _ in range(20):
        tracker.beat(1, {0: 100_000}, at=250)
        tracker.beat(2, {1: 5_000}, at=250)
    tracker.beat(1, {0: 100_000}, led_ms=0, at=250)  # Broker 1 has just lost the leadership.
    assert tracker.rate() == pytest.approx(100_000)
    tracker.beat(2, {0: 100_000}, epoch=2, led_ms=300, at=250)
    assert tracker.rate() == pytest.approx(100_000)
    tracker.beat(1, {0: 100_000}, at=10)  # A delayed report from the old leader.
    tracker.steady(1, {2: 1}, for_ms=5_000)
    assert tracker.rate() == pytest.approx(100_000)
    assert sum(load.bytes_in for key, load in tracker.reports.loaded() if key == KEY) == pytest.approx(100_000)


def test_load_of_lost_brokers_partitions_persists_then_decays() -> None:
    tracker = ReportsWithClock()
    tracker.steady(1, {0: 100_000}, for_ms=5_000)
    tracker.reports.forget(ONE)
    tracker.steady(2, {1: 1_000}, for_ms=2_000)
    assert tracker.rate() == pytest.approx(100_000)
    tracker.steady(2, {1: 1_000}, for_ms=60_000)
    assert tracker.rate() == 0


def test_balancer_needs_three_reports_from_every_broker() -> None:
    tracker = ReportsWithClock()
    tracker.steady(1, {}, for_ms=1_500)
    assert tracker.reports.has_enough_reports([ONE])
    assert not tracker.reports.has_enough_reports([ONE, TWO])
    tracker.steady(2, {}, for_ms=1_500)
    assert tracker.reports.has_enough_reports([ONE, TWO])
    tracker.reports.forget(TWO)  # The broker has restarted.
    tracker.beat(2, {}, over_ms=0)
    assert not tracker.reports.has_enough_reports([ONE, TWO])
    tracker.reports.begin(tracker.now_ms)
    assert not tracker.reports.has_enough_reports([ONE])


def test_unlisted_partitions_are_reported_as_a_sum() -> None:
    tracker = ReportsWithClock()
    tracker.reports.record_heartbeat(ONE, interval_ms=500, traffic=(), rest=(1_000, 3_000, 5), now_ms=tracker.now_ms)
    assert tracker.reports.rest_of(ONE) == PartitionLoad(bytes_in=2_000, bytes_out=6_000, requests=10)
    assert tracker.reports.rest_of(TWO) == PartitionLoad()


BEATS = st.lists(
    st.tuples(
        st.integers(1, 3),  # the broker
        st.integers(0, 3_000),  # the delay before the report
        st.integers(1, 6_000),  # the interval that the report covers
        st.one_of(st.none(), st.integers(0, 700)),  # the part of the interval in which the broker was the leader
        st.integers(1, 4),  # the broker's leader epoch
        st.dictionaries(st.integers(0, 2), st.integers(0, 1_000_000), max_size=3),
        st.booleans(),  # whether the controller then forgets the broker
    ),
    max_size=40,
)


@given(BEATS)
def test_a_rate_is_never_below_zero_nor_above_its_peak(beats: list[tuple[int, int, int, int | None, int, dict[int, int], bool]]) -> None:
    tracker = ReportsWithClock()
    peaks: dict[int, float] = {}
    for node_id, later_ms, over_ms, led_ms, epoch, rates, is_forgotten in beats:
        led = over_ms if led_ms is None else min(led_ms, over_ms)
        for partition, rate in rates.items():
            counted = round(rate * led / 1_000)
            peaks[partition] = max(peaks.get(partition, 0.0), counted * 1_000 / led if led else 0.0)
        tracker.beat(node_id, {key: float(rate) for key, rate in rates.items()}, epoch=epoch, over_ms=over_ms, led_ms=led, at=later_ms)
        for partition, peak in peaks.items():
            assert -1e-9 <= tracker.rate(partition) <= peak * (1 + 1e-9)
        if is_forgotten:
            tracker.reports.forget(NodeId(node_id))


@given(st.lists(st.tuples(st.integers(1, 3), st.integers(0, 900)), min_size=1, max_size=30))
def test_steady_rate_is_unaffected_by_leader_changes_and_report_timing(moves: list[tuple[int, int]]) -> None:
    """The leadership moves repeatedly. The old and the new leader report at different times and over different intervals."""
    tracker = ReportsWithClock()
    leader, epoch, led_since_ms = 1, 1, tracker.now_ms
    last_ms = dict.fromkeys((1, 2, 3), tracker.now_ms)
    tracker.steady(1, {0: 1_000_000}, for_ms=3_000)
    last_ms[1] = tracker.now_ms

    def beat(node_id: int) -> None:
        over_ms = tracker.now_ms - last_ms[node_id]
        last_ms[node_id] = tracker.now_ms
        led_ms = min(over_ms, tracker.now_ms - led_since_ms) if node_id == leader else 0
        known = {0: 1_000_000.0} if node_id == leader or over_ms > tracker.now_ms - led_since_ms else {}
        tracker.beat(node_id, known, epoch=epoch if node_id == leader else epoch - 1, over_ms=over_ms, led_ms=led_ms)

    for target, wait_ms in moves:
        tracker.now_ms += wait_ms
        if target != leader:
            previous, leader, epoch, led_since_ms = leader, target, epoch + 1, tracker.now_ms
            beat(previous)
        tracker.now_ms += 100
        beat(leader)
        assert tracker.rate() == pytest.approx(1_000_000, rel=0.001)


def test_load_of_fenced_brokers_idle_partitions_is_dropped() -> None:
    """The controller must forget a fenced broker's reports, because that broker can no longer report its partitions as idle."""
    world = BalanceWorld()
    world.create("t", [[1, 2, 3]])
    world.write("t", 0, 1_000_000.0)
    world.pass_time(5_000)
    assert [each.partition for each in world.balance().partitions] == [0]
    world.traffic.clear()
    world.kill(1)
    world.silent.add(1)
    world.pass_time(60_000)
    assert world.balance().partitions == []
