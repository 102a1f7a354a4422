"""The heartbeat scheduler spreads simultaneous heartbeats over time, and never exceeds a member's maximum interval."""

from __future__ import annotations

from collections import Counter

from raftkafka.group.heartbeat_scheduler import BUCKET_MS, SLOTS_PER_BUCKET, HeartbeatScheduler


def test_simultaneous_heartbeats_are_spread() -> None:
    heartbeat_scheduler = HeartbeatScheduler()
    for round_number in range(1, 4):
        now_ms = 5_000 * round_number
        due = [now_ms + heartbeat_scheduler.take(now_ms, soonest_ms=5_000, latest_ms=5_000) for _ in range(400)]
        assert max(Counter(at_ms // BUCKET_MS for at_ms in due).values()) <= SLOTS_PER_BUCKET + 1
        assert all(now_ms + 4_000 - BUCKET_MS <= at_ms <= now_ms + 5_000 for at_ms in due)


def test_long_intervals_do_not_take_the_slots_of_short_ones() -> None:
    heartbeat_scheduler = HeartbeatScheduler()
    late = [heartbeat_scheduler.take(0, soonest_ms=2_000, latest_ms=5_000) for _ in range(500)]
    assert min(late) == 2_000 and max(late) <= 3_000
    assert heartbeat_scheduler.take(0, soonest_ms=100, latest_ms=5_000) == 100
    assert [heartbeat_scheduler.take(0, soonest_ms=100, latest_ms=200) for _ in range(200)][-1] == 200
