"""The fault `damage-replica`: how it changes files, when it is skipped, and how it combines with other faults."""

from __future__ import annotations

import random

import attrs
import pytest

from raftkafka.base.errors import CorruptRecord, DiskError
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.faults.file_damage import damage_file
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import Result, run_seed
from raftkafka.storage.record_batch import validate
from tests.storage.log_world import replicated

SEGMENT = "orders-0/00000000000000000000.log"


def test_open_file_stays_usable_after_its_directory_is_removed() -> None:
    disk = SimDisk()
    disk.make_dir("orders-0")
    file = disk.open(SEGMENT, create=True)
    file.append([b"old"])
    disk.remove_externally("orders-0")
    file.append([b"new"])
    assert file.read(0, 6) == disk.peek(SEGMENT) == b"oldnew"
    with pytest.raises(DiskError):
        disk.open(SEGMENT)
    disk.crash(random.Random(0))
    assert not disk.exists("orders-0") and disk.peek(SEGMENT) == b""


def test_shortened_file_gets_a_hole_only_from_a_process_that_had_it_open() -> None:
    disk = SimDisk()
    file = disk.open("a", create=True)
    file.append([b"1234"])
    disk.shorten_externally("a", 2)
    assert (file.size_bytes, file.read(0, 4)) == (4, b"12")
    file.append([b"5"])
    assert (disk.read_file("a"), disk.peek("a")) == (b"12\0\x005", b"12345")

    disk.shorten_externally("a", 1)
    disk.kill()
    disk.open("a").append([b"6"])
    assert disk.read_file("a") == disk.peek("a") == b"16"


def test_every_changed_batch_fails_validation() -> None:
    batches = [replicated(offset, 3, b"value") for offset in range(1, 4)]
    for seed in range(300):
        disk = SimDisk()
        disk.make_dir("orders-0")
        disk.replace_file(SEGMENT, b"".join(batches))
        damage_file(disk, SEGMENT, random.Random(seed))
        data, position = disk.stored_bytes(SEGMENT), 0
        for batch in batches:
            if data[position : position + len(batch)] != batch:
                with pytest.raises(CorruptRecord):
                    validate(data, position)
            position += len(batch)


def run(plan: str, *, min_insync_replicas: int = 2) -> tuple[Result, str]:
    """Runs a plan, and returns the result and the trace."""
    profile = load_profile("default")
    workload = attrs.evolve(profile.workload, min_insync_replicas=min_insync_replicas)
    properties = {"min.insync.replicas": str(min_insync_replicas)}
    profile = attrs.evolve(profile, duration_ms=2_500, liveness_ms=15_000, workload=workload, properties=properties)
    lines: list[str] = []
    result = run_seed(1, profile=profile, plan=FaultPlan.parse(plan), sink=lines.append)
    return result, "\n".join(lines)


@pytest.mark.slow
def test_node_that_another_fault_holds_down_is_not_started() -> None:
    """The amounts 1 and 4 kill a running node. The first fault finds n1 down, and `kill` takes n1 over from the second."""
    result, trace = run("300 ms +500 kill n1\n400 ms +10 damage-replica n1 1\n1400 ms +100 damage-replica n1 4\n1450 ms +500 kill n1")
    assert result.violations == ()
    events = [line for line in trace.splitlines() if " n1 " in line and ("fault ends" in line or line.endswith(" starts"))]
    assert [line.split()[-1] for line in events[1:7]] == ["1", "n1", "starts", "4", "n1", "starts"]
    assert trace.count("is damaged while killed") == trace.count("has recovered from the damage") == 2


@pytest.mark.slow
def test_no_other_node_loses_data_before_the_repair() -> None:
    result, trace = run("500 ms +1000 damage-replica n1 18\n600 ms +10 damage-replica n2 18\n700 ms +10 power-off n3")
    assert result.violations == ()
    assert trace.count("is damaged while") == 1
    assert trace.count("earlier damage to a disk is not repaired yet") == 2


@pytest.mark.slow
def test_replica_that_may_be_the_only_complete_one_is_spared() -> None:
    _, trace = run("500 ms +10 damage-replica n1 18", min_insync_replicas=1)
    assert "skips damage-replica" in trace and "is damaged while" not in trace


@pytest.mark.slow
def test_voter_rejoins_after_its_directory_was_removed_while_all_nodes_were_down() -> None:
    result, trace = run("500 ms +1500 kill-all all\n600 ms +0 damage-replica n1 17")
    assert result.violations == ()
    assert "__cluster_metadata-0 is removed" in trace and "rejoined-quorum" in trace
