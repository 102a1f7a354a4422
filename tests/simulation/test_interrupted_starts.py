"""A broker still knows which of its logs are complete after its start is interrupted, at whichever point."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Generator, Iterator

import pytest

from raftkafka.simulation.disk import KilledMidStep, SimDisk, _OpenFile
from raftkafka.storage.log_manager import LogManager
from tests.simulation.damaged_cluster import DAMAGES, DIRECTORY, NODES, VALUES, DamagedCluster
from tests.sweeps import with_sweep

pytestmark = pytest.mark.long

Interruption = Callable[[DamagedCluster, int], bool]
"""Starts node 1, and ends its process at the point with this number. Returns false if the node was unfenced before that point."""


def is_unfenced(cluster: DamagedCluster) -> bool:
    lifecycle = cluster.components(1).lifecycle
    return lifecycle is not None and not lifecycle.fenced


def kill_after_a_file_change(cluster: DamagedCluster, point: int) -> bool:
    """The points are the creations, renames and deletions of files and directories, and the appends."""
    machine = cluster.machine(1)
    changes = itertools.count()

    def counted(method: Callable[..., None]) -> Callable[..., None]:
        def change(target: SimDisk | _OpenFile, *arguments: object) -> None:
            method(target, *arguments)
            disk = target._disk if isinstance(target, _OpenFile) else target
            if disk is machine.disk and next(changes) >= point:
                raise KilledMidStep("another file")

        return change

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SimDisk, "_change", counted(SimDisk._change))
        patch.setattr(_OpenFile, "append", counted(_OpenFile.append))
        try:
            machine.start()
            cluster.wait(lambda: machine.process is None or is_unfenced(cluster))
        except KilledMidStep:  # The machine does not expect it during an fsync, which runs outside the node.
            machine.kill()
    return machine.process is None


def stop_after_an_event(cluster: DamagedCluster, point: int) -> bool:
    """The points are the different events that the node logs."""

    def event_count() -> int:
        return len({line.partition(" n1 ")[2] for line in cluster.lines if " n1 " in line})

    cluster.lines.clear()
    cluster.machine(1).start()
    cluster.wait(lambda: event_count() > point or is_unfenced(cluster))
    if is_unfenced(cluster):
        return False
    cluster.stop([1])
    return True


def stop_while_loading(cluster: DamagedCluster, point: int) -> bool:
    """The only point is the response to the registration, which a broker with many logs gets before they are open."""
    if point > 0:
        return False

    def loading(logs: LogManager) -> Generator[int, None, None]:
        while not logs._stopping:
            yield 500

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LogManager, "loading", loading)
        cluster.start(1)
        cluster.wait(lambda: cluster.components(1).lifecycle.broker_epoch >= 0)
        cluster.stop([1])
    return True


INTERRUPTIONS: dict[str, Interruption] = {
    "killed again": kill_after_a_file_change,
    "stopped again": stop_after_an_event,
    "stopped while loading": stop_while_loading,
}


def interrupted_at_each_point(prepare: Callable[[], DamagedCluster], interruption: str) -> Iterator[DamagedCluster]:
    """Yields a new cluster for each point, in which node 1 is down after an interrupted start."""
    for point in itertools.count():
        cluster = prepare()
        if not INTERRUPTIONS[interruption](cluster, point):
            assert point > 0
            return
        print(f"point {point}")
        yield cluster


def assert_keeps(cluster: DamagedCluster, values: list[bytes]) -> None:
    """Starts node 1 before node 2, and asserts that both end up with the records."""
    cluster.start(1, run_ms=3_000)
    cluster.start(2)
    cluster.wait_until_healthy()
    assert cluster.values(1) == cluster.values(2) == values


def all_nodes_are_killed() -> DamagedCluster:
    """Node 1 is still the leader in the metadata."""
    cluster = DamagedCluster((1, 2))
    cluster.kill(NODES)
    cluster.start(3)
    return cluster


def leader_stops_last() -> DamagedCluster:
    """Node 1 is the only eligible replica, so only a comparison of the logs finds the records."""
    cluster = DamagedCluster((1, 2), min_isr=1)
    cluster.stop([2, 1])
    return cluster


OUTAGES = {"killed": all_nodes_are_killed, "stopped": leader_stops_last}
LOSSES = ("directory removed", "last segment removed", "last batch removed", "last segment cut inside a batch", "last segment zeroed")


def cases() -> Iterator[str]:
    for outage, loss, evidence, interruption in itertools.product(OUTAGES, LOSSES, ("", " and log-bounds removed"), INTERRUPTIONS):
        yield f"{outage}; {loss}{evidence}; {interruption}"


@pytest.mark.parametrize("case", with_sweep(cases(), sample=["killed; directory removed and log-bounds removed; killed again"]))
def test_incomplete_log_does_not_replace_the_intact_one(case: str) -> None:
    outage, damages, interruption = case.split("; ")

    def prepare() -> DamagedCluster:
        cluster = OUTAGES[outage]()
        for damage in damages.split(" and "):
            DAMAGES[damage](cluster.machine(1).disk)
        return cluster

    for cluster in interrupted_at_each_point(prepare, interruption):
        assert_keeps(cluster, VALUES)


@pytest.mark.parametrize("is_restored_first", [False, True], ids=["restored afterwards", "restored before"])
@pytest.mark.parametrize("interruption", with_sweep(INTERRUPTIONS, sample=["stopped while loading"]))
def test_older_log_bounds_do_not_vouch_for_an_older_log(interruption: str, is_restored_first: bool) -> None:
    backup: dict[str, bytes] = {}

    def restore(cluster: DamagedCluster) -> None:
        cluster.kill([2])
        disk = cluster.machine(1).disk
        disk.remove_externally(DIRECTORY)
        disk.make_dir(DIRECTORY)
        for path, data in backup.items():
            disk.replace_file(path, data)

    def prepare() -> DamagedCluster:
        cluster = DamagedCluster((1, 2))
        disk = cluster.machine(1).disk
        cluster.stop([1])
        backup.update({path: disk.stored_bytes(path) for path in ["data/log-bounds", *disk.files_in(DIRECTORY)]})
        cluster.start(1)
        cluster.wait_until_healthy()
        cluster.produce(b"late")
        cluster.stop([1])
        if is_restored_first:
            restore(cluster)
        return cluster

    for cluster in interrupted_at_each_point(prepare, interruption):
        if not is_restored_first:
            restore(cluster)
        assert_keeps(cluster, [*VALUES, b"late"])


@pytest.mark.parametrize("interruption", with_sweep(INTERRUPTIONS, sample=["stopped while loading"]))
def test_intact_log_stays_eligible_beside_an_incomplete_one(interruption: str) -> None:
    """Node 2 stays down, so node 1 can lead only as a member of the ELR."""

    def prepare() -> DamagedCluster:
        cluster = DamagedCluster((2, 1), older_topics=1)
        cluster.stop([1])
        cluster.kill([2])
        cluster.machine(1).disk.remove_externally("data/older0-0")
        return cluster

    for cluster in interrupted_at_each_point(prepare, interruption):
        cluster.start(1)
        cluster.wait(lambda cluster=cluster: cluster.partition.leader == 1)
