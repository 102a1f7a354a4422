"""A change of `log.cleaner.io.max.bytes.per.second` applies immediately, even to a round that is waiting."""

from __future__ import annotations

import pytest

from raftkafka.config.broker import BrokerSettings
from tests.storage.compact_world import CompactWorld


@pytest.mark.parametrize(("rate", "finishes"), [(float("inf"), True), (1e9, True), (1, False)])
def test_a_waiting_round_follows_the_new_rate(rate: float, finishes: bool) -> None:
    world = CompactWorld(cleaner=BrokerSettings(log_cleaner_backoff_ms=10, log_cleaner_io_max_bytes_per_second=1))
    for number in range(300):
        world.append((b"key", b"%d" % number))
    for _ in range(50):
        world.pass_time(2)
    cleaner = world.manager.cleaner
    assert cleaner.cleaning is not None and cleaner.next_deadline_ms() > world.now_ms + 60_000
    cleaner.configure(BrokerSettings(log_cleaner_backoff_ms=10, log_cleaner_io_max_bytes_per_second=rate))
    for _ in range(500):
        world.pass_time(2)
    assert any(event.kind == "log-cleaned" for event in world.observed) == finishes
