"""The growth of counters over the last minute, which is computed only at a scrape."""

from __future__ import annotations

from raftkafka.broker.metrics.counter_history import CounterHistory


def test_window_is_one_minute_with_frequent_scrapes() -> None:
    history, counts = CounterHistory(), {"a": 0}
    for second in range(1, 301):
        counts["a"] = 3 * second if second <= 100 else 300 + 5 * (second - 100)
        grown = history.growth("x", counts, started_ms=0, now_ms=1_000 * second)
        assert grown.span_ms <= 70_000
    assert grown.per_second("a") == 5
    assert grown.span_ms >= 60_000


def test_window_reaches_back_to_the_last_scrape_with_rare_scrapes() -> None:
    history = CounterHistory()
    assert history.growth("x", {"a": 10}, started_ms=0, now_ms=600_000) == ({"a": 10}, 600_000)
    assert history.growth("x", {"a": 16, "b": 1}, started_ms=0, now_ms=900_000) == ({"a": 6, "b": 1}, 300_000)
    assert history.growth("x", {"a": 16, "b": 1}, started_ms=0, now_ms=1_200_000) == ({}, 300_000)


def test_rate_is_zero_right_after_startup() -> None:
    assert CounterHistory().growth("x", {"a": 10}, started_ms=5, now_ms=5).per_second("a") == 0
