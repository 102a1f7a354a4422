"""Tests that a rolling upgrade from a released version loses no data under load."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path

import pytest

from jepsen_like.chaos.clients.keys import TOPIC
from jepsen_like.chaos.clients.load import Load as ChaosLoad
from jepsen_like.chaos.clients.steady import history_options
from jepsen_like.chaos.clients.worker import Target, WorkloadSettings
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.recording import Recording
from jepsen_like.checker import Outcome, check
from jepsen_like.history import read_history
from raftkafka.cluster.waiting import wait_until
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import Load
from tests.released.releases import RELEASES, checkout, running_from
from tests.sweeps import with_sweep

VERSION_2_RELEASES = [release for release in RELEASES if release != "0.1.0"]
STEADY = WorkloadSettings(workers=2, steady_records_per_s=300)

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


def start_release(cluster: RealCluster, release: str, directory: Path) -> None:
    """Starts the cluster with the code of a release. A node that restarts afterwards runs this checkout."""
    with running_from(checkout(release, directory), cluster):
        cluster.up()


def upgrade(cluster: RealCluster, wait_for_progress: Callable[[], None]) -> None:
    """Restarts each node with this version, and requires progress before, during and after every restart."""
    wait_for_progress()
    for node_id in cluster.node_ids:
        cluster.stop(node_id)
        wait_for_progress()
        cluster.start(node_id)
        cluster.wait_healed()
        wait_for_progress()


def wait_for_every_client(load: ChaosLoad, recording: Recording) -> None:
    """Waits until a transaction has been committed and each of the three groups has read new records."""
    load.check()

    def counts() -> dict[str, int]:
        read = {group: sum(len(recording.values_read(group, key)) for key in STEADY.keys) for group in recording.groups()}
        return {"transactions": recording.progress.transactions, **read}

    wait_until(lambda: len(recording.groups()) == 3, what="three groups")
    for name, before in counts().items():
        wait_until(lambda name=name, before=before: counts()[name] > before, what=f"progress of {name}")


@pytest.mark.long
def test_an_upgrade_from_version_1_under_a_producer_and_a_group_loses_nothing(tmp_path: Path) -> None:
    cluster = RealCluster(tmp_path / "home")
    load = None
    try:
        start_release(cluster, "0.1.0", tmp_path / "old")
        load = Load(cluster)
        upgrade(cluster, load.wait_for_acks)
        load.finish_and_verify()
    finally:
        if load is not None:
            load.abandon()
        cluster.close()


@pytest.mark.long
@pytest.mark.parametrize("release", with_sweep(VERSION_2_RELEASES, sample=[VERSION_2_RELEASES[0], VERSION_2_RELEASES[-1]]))
def test_an_upgrade_from_version_2_under_transactions_and_all_kinds_of_group_loses_nothing(release: str, tmp_path: Path) -> None:
    """The transactional clients use librdkafka, and thus the original protocol, in which many transactions share a producer epoch."""
    cluster = RealCluster(tmp_path / "home")
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(cluster.close)
        start_release(cluster, release, tmp_path / "old")
        ports = {node.node_id: node.port for node in cluster.layout.nodes}
        target = Target(client={"bootstrap.servers": cluster.bootstrap}, ports=ports, directory=str(cluster.layout.directory), topic=TOPIC)
        load = ChaosLoad(target, STEADY, seed=1, reaper=cleanup.enter_context(Reaper(tmp_path / "scratch")), log=tmp_path / "clients.log")
        cleanup.callback(load.close)
        load.prepare()
        recording = Recording(tmp_path / "history.jsonl", history_options(STEADY))
        cleanup.callback(recording.close)
        load.start(recording)
        upgrade(cluster, lambda: wait_for_every_client(load, recording))
        assert (load.finish(), load.notes) == (None, [])
    verdict = check(read_history(tmp_path / "history.jsonl"))
    assert verdict.outcome is Outcome.VALID, [anomaly.text for anomaly in verdict.anomalies[:5]]
