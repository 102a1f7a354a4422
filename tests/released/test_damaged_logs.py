"""Tests that this version opens the logs that release 0.6.0 has marked as damaged or patched. `damaged_logs.py` describes them."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest

from tests.cluster.real_cluster import RealCluster
from tests.released import damage, damaged_logs
from tests.released.damage import Records
from tests.released.releases import checkout, unpacked

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def check_upgrade(cluster: RealCluster, *, readable: Records, committed: Records) -> None:
    """Starts all nodes with this version. Only the topics of `LOST` may need the operator's consent."""
    cluster.up()
    damage.wait_for_holes_only_in(cluster, damaged_logs.LOST)
    assert damage.wrong_records_of_any_replica(cluster, readable=readable, committed=committed) == []
    assert not list(cluster.layout.directory.rglob("*.patched"))

    damage.accept_loss(cluster)
    assert damage.wrong_records_of_any_replica(cluster, readable=readable, committed=committed) == []

    cluster.stop(*cluster.node_ids)
    cluster.start(*cluster.node_ids)
    damage.wait_for_holes_only_in(cluster, ())
    assert damage.wrong_records_of_any_replica(cluster, readable=readable, committed=committed) == [], "after a restart by this version"
    assert list(cluster.layout.directory.rglob("*.corrupt")), "only an operator deletes these files"


@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_stored_logs_serve_every_readable_record_and_no_aborted_one(end: str, tmp_path: Path) -> None:
    with contextlib.closing(unpacked(damaged_logs.FOLDER / f"{end}.tar.xz", tmp_path)) as cluster:
        check_upgrade(cluster, **damaged_logs.stored_records())


@pytest.mark.sweep
@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_logs_that_are_upgraded_in_place_do_the_same(end: str, tmp_path: Path) -> None:
    """A broker recognizes unpacked files as a copy, and then trusts neither their `log-bounds` nor their place in the ISR."""
    with contextlib.closing(RealCluster(tmp_path / "home", settings=damaged_logs.SETTINGS)) as cluster:
        expected = damaged_logs.make(cluster, checkout("0.6.0", tmp_path / "old"))
        (cluster.stop if end == "stopped" else cluster.kill)(1, 2)
        check_upgrade(cluster, **expected)
