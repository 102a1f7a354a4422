"""The node's wall clock follows the system clock at once, and only when the system clock has really stepped."""

from __future__ import annotations

import itertools
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from raftkafka.server.clock import NodeClock

from .fake_node import ECHO, FakeNode
from .harness import running_server

HOUR_MS = 3_600_000


class TimeKeepingNode(FakeNode):
    """Records the wall-clock time of its latest frame."""

    def frame_received(self, conn, frame, now_ms) -> None:
        self.wall_ms = now_ms + self.wall_offset_ms
        super().frame_received(conn, frame, now_ms)


async def test_first_request_after_a_step_sees_the_new_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node, real_ns = TimeKeepingNode(), time.time_ns
    async with running_server(tmp_path, node=node) as server:
        client = await server.connect()
        for hours in (8, -8, 0, 1):
            monkeypatch.setattr(time, "time_ns", lambda hours=hours: real_ns() + hours * HOUR_MS * 1_000_000)
            before_ms = time.time_ns() // 1_000_000
            await client.round_trip(ECHO)
            assert before_ms - 5 <= node.wall_ms <= time.time_ns() // 1_000_000 + 5


@pytest.mark.parametrize("step_ms", [0, HOUR_MS, -HOUR_MS])
@pytest.mark.parametrize("delayed_reading", range(8))
def test_delay_between_reading_the_two_clocks_is_no_step(monkeypatch: pytest.MonkeyPatch, delayed_reading: int, step_ms: int) -> None:
    readings = itertools.count()

    def read_ns() -> int:
        return 0 if next(readings) < delayed_reading else 500_000_000

    fake = SimpleNamespace(time_ns=read_ns, monotonic_ns=read_ns)
    monkeypatch.setattr("raftkafka.server.clock.time", fake)
    clock = NodeClock()
    started_ms = clock.wall_offset_ms(clock.now_ms())
    fake.time_ns = lambda: read_ns() + step_ms * 1_000_000
    assert {clock.wall_offset_ms(clock.now_ms()) for _ in range(4)} == {started_ms + step_ms}
