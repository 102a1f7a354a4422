"""A node's computation takes virtual time, and a node that computes for longer than its session timeout is fenced."""

from __future__ import annotations

from collections.abc import Iterator

import attrs
import pytest

from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.broker.node import BrokerNode
from raftkafka.simulation.cluster_queries import newest_image
from raftkafka.simulation.cpu_time import BYTES_PER_US, MIN_BUSY_US, CpuTime
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.preload import PreloadSettings
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.world import Violation


def test_scheduler_tasks_take_time() -> None:
    def long(bits: int) -> Iterator[int]:
        for _ in range(bits):
            yield MIN_BUSY_US

    heap, disk, scheduler = EventHeap(), SimDisk(), CooperativeScheduler()
    work = CpuTime(heap=heap, disk=disk, scheduler=scheduler)
    assert work.take(1) == 0
    scheduler.add(long(3))
    scheduler.run(0)
    assert work.take(10) == 30 * MIN_BUSY_US
    heap.now_us += 30 * MIN_BUSY_US
    scheduler.add(long(1))
    scheduler.run(0)
    assert work.take(1) == MIN_BUSY_US
    scheduler.add(long(1))
    scheduler.run(0)
    assert work.take(1) == 2 * MIN_BUSY_US, "the previous work has not finished"


def test_disk_io_takes_time() -> None:
    disk = SimDisk()
    work = CpuTime(heap=EventHeap(), disk=disk, scheduler=None)
    disk.replace_file("file", bytes(2 * BYTES_PER_US * MIN_BUSY_US))
    assert work.take(1) == 2 * MIN_BUSY_US
    disk.open("file").read(0, BYTES_PER_US * MIN_BUSY_US)
    assert work.take(1) == 3 * MIN_BUSY_US


def test_small_costs_accumulate_before_they_take_time() -> None:
    scheduler = CooperativeScheduler()
    work = CpuTime(heap=EventHeap(), disk=SimDisk(), scheduler=scheduler)
    taken = []
    for _ in range(4):
        scheduler.spent_us += MIN_BUSY_US // 4
        taken.append(work.take(1))
    assert taken == [0, 0, 0, MIN_BUSY_US]


def test_a_node_that_computes_for_longer_than_its_session_lasts_is_fenced() -> None:
    profile = Profile(duration_ms=8_000, workload=attrs.evolve(Profile().workload, producers=0, consumers=0, group_members=0))
    run = Run(1, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    world = run.world
    world.start()
    world.run_for(1_000)
    machine = world.machines["n2"]
    assert machine.process is not None

    def fenced() -> bool:
        image = newest_image(world)
        return image is not None and any(broker.fenced for broker in image.brokers.values())

    assert not fenced()
    assert isinstance(machine.process.node, BrokerNode)
    machine.slowness = 1_000
    machine.process.node.components.scheduler.spent_us += 5_000
    assert world.run_until(fenced, timeout_ms=4_500)
    assert world.run_until(lambda: not fenced(), timeout_ms=4_500)


def test_step_that_exceeds_its_budget_is_a_violation() -> None:
    run = Run(1, profile=Profile(), plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    run.world.start()
    run.world.run_for(1_000)
    process = run.world.machines["n2"].process
    assert process is not None
    assert isinstance(process.node, BrokerNode)
    process.node.components.scheduler.spent_us += 50_000
    with pytest.raises(Violation, match="one step did 50000 µs of cooperative work"):
        run.world.run_for(1_000)


@pytest.mark.slow
def test_preloaded_data_is_written_to_every_replica() -> None:
    past = PreloadSettings(archive_partitions=3, archive_kb=5, offsets_kb=5)
    profile = Profile(duration_ms=500, past=past, workload=attrs.evolve(Profile().workload, admin_interval_ms=0))
    run = Run(1, profile=profile, plan=FaultPlan(), broken_rules=(), sink=None, detailed=False)
    assert run.run().violations == ()
    sizes = {
        len(machine.disk.read_file(f"data/{name}/{0:020d}.log"))
        for machine in run.world.machines.values()
        for name in ("archive-0", "archive-1", "archive-2")
    }
    assert len(sizes) == 1
    assert min(sizes) > 5_000
