"""Simulated clusters survive what operators do to their disks (`simulation.disk_cases`)."""

from __future__ import annotations

import pytest

from raftkafka.simulation.disk_cases.draw import draw_case
from raftkafka.simulation.disk_cases.simulated import run_case, run_seed

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("seed", [5, 7, 10, 18, 23])
def test_seed_passes(seed: int) -> None:
    run_seed(seed)


def test_seed_repeats_its_run() -> None:
    first: list[str] = []
    second: list[str] = []
    for lines in (first, second):
        run_case(draw_case(7), sink=lines.append)
    assert first == second
