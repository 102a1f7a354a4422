"""Tests when a held fault ends."""

from __future__ import annotations

import contextlib
import time
from types import SimpleNamespace
from unittest import mock

import pytest
import time_machine

from jepsen_like.application.faults.holds import Holds
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.measurements import Measurements
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run


@pytest.mark.parametrize(("first_request_s", "expected_end_s"), [(22, 31), (50, 59)])
def test_fault_does_not_wait_for_the_start_that_it_blocks(first_request_s: int, expected_end_s: int) -> None:
    def wait_for_the_instance(_steps) -> None:
        while not held.end.called and time.time() < 100:
            clock.shift(1)
            if time.time() == first_request_s:
                run.request(first_request_s, ApiKey.METADATA)
            watch.poll()

    run = Run()
    run.restart(20)
    captures = SimpleNamespace(now=lambda: contextlib.nullcontext(run.seen))
    watch = Watch(captures, mock.Mock(processes=run.seen.processes), mock.Mock())
    watch.course.measured = Measurements(start_s=3)
    watch.sleep = mock.Mock()
    held = mock.Mock(began_s=19)
    schedule = mock.Mock(active=[], holding=lambda _: contextlib.nullcontext(held), follow=wait_for_the_instance)
    holds = Holds(None, schedule=schedule, watch=watch, loads=mock.Mock())
    with time_machine.travel(21, tick=False) as clock:
        holds.keep_in_effect(SimpleNamespace(duration_s=5), meanwhile=["kill-instance"])
        assert time.time() == expected_end_s
