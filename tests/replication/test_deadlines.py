"""The timer set for waiting requests."""

from __future__ import annotations

from raftkafka.replication.deadlines import Deadlines


def test_waiters_expire_in_deadline_order_and_in_limited_batches() -> None:
    deadlines: Deadlines[str] = Deadlines(granularity_ms=10)
    for waiter, deadline_ms in {"c": 25, "a": 5, "b": 7, "d": 95}.items():
        deadlines.set(waiter, deadline_ms)
    assert deadlines.expire(30, at_most=1) == ["a"]
    assert deadlines.earliest_ms == 10
    deadlines.discard("b")
    assert deadlines.expire(30, at_most=2) == ["c"]
    assert deadlines.expire(30) == []
    assert deadlines.earliest_ms == 100
