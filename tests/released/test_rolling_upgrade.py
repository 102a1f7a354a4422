"""Tests that a rolling upgrade from a released version loses no data under load."""

from __future__ import annotations

import contextlib
import io
import subprocess
import sys
import tarfile
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.session import TOPIC, copies_of
from jepsen_like.chaos.share_worker import reset_share_group_to_earliest
from jepsen_like.chaos.steady import SteadyLoad, history_options
from jepsen_like.chaos.transactional_worker import COPY_KEYS
from jepsen_like.chaos.worker import SharedState, WorkerContext, WorkloadSettings
from jepsen_like.checker import Outcome, check
from jepsen_like.history import read_history
from raftkafka.cluster.layout import NodeLayout
from raftkafka.launcher import fault_signal_ignored
from tests.cluster.real_cluster import RealCluster, eventually
from tests.cluster.workload import Load

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

REPOSITORY = Path(__file__).parents[2]
RELEASES = {"1": "dea369a", "2": "9f1aef9"}
"""The release commit of each format version."""


def checkout(commit: str, target: Path) -> Path:
    """Extracts the source code of a commit into `target`. Skips the test if the clone does not have the commit."""
    done = subprocess.run(
        ["git", "archive", commit, "raftkafka", "cluster", "jepsen_like"], cwd=REPOSITORY, capture_output=True, check=False
    )
    if done.returncode:
        pytest.skip(f"this clone does not have commit {commit}: {done.stderr.decode().strip()}")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as tar:
        tar.extractall(target, filter="data")
    return target


def starter(source: Path) -> Callable[[NodeLayout], None]:
    """Returns a function that starts a node with the code in `source` instead of this checkout."""

    def start(node: NodeLayout) -> None:
        command = [sys.executable, "-m", "raftkafka.cli.main", "broker", str(node.properties_path)]
        with node.log_path.open("ab") as log, fault_signal_ignored():
            process = subprocess.Popen(command, cwd=source, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        node.pid_path.write_text(f"{process.pid}\n")

    return start


def upgrade(cluster: RealCluster, wait_for_progress: Callable[[], None]) -> None:
    """Restarts each node with this version, and requires progress before, during and after every restart."""
    wait_for_progress()
    for node_id in cluster.node_ids:
        cluster.stop(node_id)
        wait_for_progress()
        cluster.start(node_id)
        cluster.wait_healed()
        wait_for_progress()


def steady_context(cluster: RealCluster, history_path: Path) -> WorkerContext:
    """Creates the topics of a steady load and opens its history."""
    settings = WorkloadSettings(workers=2, steady_records_per_s=300)
    client = {"bootstrap.servers": cluster.bootstrap}
    for topic, partitions in ((TOPIC, settings.partitions), (copies_of(TOPIC), len(COPY_KEYS))):
        cluster.create_topic(topic, partitions=partitions, replicas=3, config={"min.insync.replicas": "2"})
    reset_share_group_to_earliest(client, TOPIC)
    recording = Recording(history_path, history_options(settings))
    return WorkerContext(
        seed=1, client=client, topic=TOPIC, settings=settings, known=SharedState(), recording=recording, stop=threading.Event()
    )


def wait_for_every_client(context: WorkerContext) -> None:
    """Waits until a transaction has been committed and each of the three groups has read new records."""
    recording = context.recording

    def counts() -> dict[str, int]:
        read = {group: sum(len(recording.values_read(group, key)) for key in context.settings.keys) for group in recording.groups()}
        return {"transactions": recording.progress.transactions, **read}

    eventually(lambda: len(recording.groups()) == 3, what="three groups")
    for name, before in counts().items():
        eventually(lambda name=name, before=before: counts()[name] > before, timeout_s=90, what=f"progress of {name}")


def test_an_upgrade_from_version_1_under_a_producer_and_a_group_loses_nothing(tmp_path: Path) -> None:
    start_old = starter(checkout(RELEASES["1"], tmp_path / "old"))
    cluster = RealCluster(tmp_path / "home")
    load = None
    try:
        cluster.up(start_old)
        load = Load(cluster, topic="load", config={"min.insync.replicas": "2"})
        upgrade(cluster, load.writer.wait_for_acks)
        load.finish_and_verify()
    finally:
        if load is not None:
            load.stop()
        cluster.close()


def test_an_upgrade_from_version_2_under_transactions_and_all_kinds_of_group_loses_nothing(tmp_path: Path) -> None:
    start_old = starter(checkout(RELEASES["2"], tmp_path / "old"))
    cluster = RealCluster(tmp_path / "home")
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(cluster.close)
        cluster.up(start_old)
        context = steady_context(cluster, tmp_path / "history.jsonl")
        cleanup.callback(context.recording.close)
        load = SteadyLoad(context)
        cleanup.callback(load.stop)
        for worker in load.workers:
            worker.start()
        upgrade(cluster, lambda: wait_for_every_client(context))
        assert load.finish() == []
    verdict = check(read_history(tmp_path / "history.jsonl"))
    assert verdict.outcome is Outcome.VALID, [anomaly.text for anomaly in verdict.anomalies[:5]]
