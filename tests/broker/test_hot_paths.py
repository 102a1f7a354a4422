"""Limits the cost of the hot paths, measured in Python function calls so that the result is the same on every host.

Each limit is slightly above the current count. Lower it after an optimization, and raise it only for a good reason. The simulator
replaces `server/`; `python -m tests.server.call_count` counts on real nodes.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Mapping
from pathlib import Path
from types import FrameType, FunctionType, MethodType
from typing import Any

import attrs
import pytest

import raftkafka
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Run

PRODUCT = str(Path(raftkafka.__file__).parent)
OF_THE_SIMULATOR = f"{PRODUCT}/simulation"
QUIET = {
    "topics": 1,
    "partitions": 1,
    "producers": 0,
    "consumers": 0,
    "group_members": 0,
    "admin_interval_ms": 0,
    "max_records_per_batch": 1,
    "max_in_flight": 1,
}


def calls(workload: Mapping[str, Any], *, duration_ms: int = 250) -> tuple[int, int]:
    """Runs a cluster without faults. Returns the number of function calls on all nodes, and the number of acknowledged batches."""
    profile = Profile(duration_ms=5_000, workload=attrs.evolve(Profile().workload, **QUIET | dict(workload)))
    run = Run(1, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    run.world.checks.clear()
    run.world.machine_checks.clear()
    run._start()
    run.world.run_for(1_000)
    count = 0

    def called(frame: FrameType, event: str, _: object) -> None:
        nonlocal count
        if event == "call":
            path = frame.f_code.co_filename
            count += path.startswith(PRODUCT) and not path.startswith(OF_THE_SIMULATOR)

    before = run.clients.recording.acknowledged_count
    sys.setprofile(called)
    try:
        run.world.run_for(duration_ms)
    finally:
        sys.setprofile(None)
    return count, run.clients.recording.acknowledged_count - before


def test_cost_of_three_idle_nodes() -> None:
    """Whole heartbeat intervals are counted, so that the result does not depend on where the heartbeats fall."""
    count, _ = calls({}, duration_ms=2_000)
    assert count < 15_500


def test_cost_of_one_record_with_three_replicas() -> None:
    count, batches = calls({"producers": 1, "batches_per_second": 2_000})
    assert batches > 100
    assert count / batches < 460, "with what the nodes do at rest"


@pytest.mark.slow
def test_serving_requests_creates_no_reference_cycles() -> None:
    """A garbage collection pauses the broker in proportion to its heap. Without reference cycles, collections can be rare."""
    clients = {
        "producers": 2,
        "consumers": 2,
        "group_members": 6,
        "consumer_protocol_share": 0.5,
        "share_members": 2,
        "transactional_writers": 1,
    }
    profile = Profile(duration_ms=10_000, workload=attrs.evolve(Profile().workload, admin_interval_ms=0, **clients))
    run = Run(1, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    run._start()
    run.world.run_for(2_000)
    gc.collect()
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        run.world.run_for(1_500)
        gc.collect()
        found = [each for each in gc.garbage if isinstance(each, FunctionType | MethodType)]
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
    assert {f"{each.__module__}.{each.__qualname__}" for each in found if ".simulation." not in each.__module__} == set()
