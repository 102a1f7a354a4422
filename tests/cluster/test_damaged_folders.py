"""Tests the cluster commands after files were deleted or edited, and in folders with unusual names.

By default, a few paths are deleted. `DELETE_EVERY_PATH=1` deletes each path of a secured cluster, while it runs and while it is stopped.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio
from confluent_kafka import KafkaError, Producer

from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.elastic.rolling import Restarted
from raftkafka.cluster.folder.repair import deleted_logs_of
from raftkafka.cluster.view import view_of
from raftkafka.cluster.waiting import wait_until
from raftkafka.raft.checkpoint import read_checkpoint
from raftkafka.server.disk import PosixDisk
from raftkafka.testing import topics
from tests.cluster.local_folder import LocalFolder, local_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

METADATA = "node1/data/__cluster_metadata-0"
LOST = "The metadata log of node 1 was deleted"
CAUSES = {
    "cluster.json": "",
    "security": "",
    "security/admin.properties": "",
    "security/authority.pem": "",
    "security/ca.pem": "",
    "security/client.properties": "",
    "node1/broker.log": "",
    "node1/node.pem": "",
    "node1/pid": "",
    "node1/server.properties": "",
    "node1/data/.lock": "",
    "node1/data/meta.properties": "",
    f"{METADATA}/initial-voters": "",
    f"{METADATA}/vote": "",
    METADATA: LOST,
    "node1/data": LOST,
    "node1": LOST,
}
"""The error that `up` reports in a one-node cluster after each deletion. Without one, it recovers."""
USUAL = [("cluster.json", True), ("security", True), ("node1/pid", True), ("node1/data/meta.properties", False), ("node1/data", True)]
DELETIONS = [(path, runs) for path in CAUSES for runs in (True, False)] if os.environ.get("DELETE_EVERY_PATH") else USUAL


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The home of a stopped, secured cluster with one topic."""
    with local_folder(tmp_path_factory.mktemp("saved") / "a, b") as folder:
        assert folder.run(*folder.up_arguments(1, "--secure")) == 0
        trio.run(lambda: topics.create(folder.layout(), "orders", partitions=1, replicas=1, config={}))
        assert folder.run("down") == 0
        return folder.home.rename(folder.home.with_name("moved"))


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[LocalFolder]:
    with local_folder(tmp_path / "home") as made:
        yield made


@pytest.mark.parametrize(("deleted", "is_running"), DELETIONS)
def test_next_start_recovers_or_names_the_cause(
    deleted: str, is_running: bool, saved: Path, folder: LocalFolder, capsys: pytest.CaptureFixture[str]
) -> None:
    shutil.copytree(saved, folder.home)
    password = re.findall('password="(.*)"', (folder.directory / "security/client.properties").read_text())
    assert not is_running or folder.run("up", "--no-console") == 0
    path = folder.directory / deleted
    shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)
    if deleted == "security" and is_running:
        assert folder.run("status") == 1
        assert "were deleted, so no client can verify the certificates. `make cluster-down` and then" in capsys.readouterr().err
        assert folder.run("down") == 0
    assert folder.run("up", "--no-console") == (1 if CAUSES[deleted] else 0)
    assert CAUSES[deleted] in capsys.readouterr().err
    if not CAUSES[deleted]:
        view = trio.run(lambda: view_of(folder.layout().nodes[0], with_partitions=True, timeout_s=60))
        assert view is not None
        assert [(each.topic, each.leader_id) for each in view.partitions] == [("orders", 1)]
        assert re.findall('password="(.*)"', (folder.directory / "security/client.properties").read_text()) == password
    assert len(folder.pids()) == (0 if CAUSES[deleted] else 1)
    assert folder.run("clean") == 0
    assert (folder.pids(), folder.directory.exists()) == (set(), False)


def test_broker_acknowledges_no_write_after_its_folder_was_deleted(folder: LocalFolder) -> None:
    assert folder.run(*folder.up_arguments(1)) == 0
    producer = Producer({"bootstrap.servers": folder.layout().bootstrap, "retries": 0, "linger.ms": 0, "log_level": 0})
    errors: list[KafkaError | None] = []
    trio.run(lambda: topics.create(folder.layout(), "orders", partitions=1, replicas=1, config={}))
    producer.produce("orders", b"before", on_delivery=lambda error, _: errors.append(error))
    assert (producer.flush(60), errors) == (0, [None])
    shutil.rmtree(folder.directory / "node1/data/orders-0")
    producer.produce("orders", b"after", on_delivery=lambda error, _: errors.append(error))
    producer.flush(2)
    producer.purge()
    producer.flush(60)
    assert all(error is not None for error in errors[1:])


@pytest.mark.parametrize("state", ["shut down", "killed", "running"])
def test_node_whose_partition_was_deleted_copies_it_again(state: str, folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    assert folder.run(*folder.up_arguments(3, "--set", "min.insync.replicas=2")) == 0
    layout = folder.layout()
    trio.run(lambda: topics.create(layout, "orders", partitions=3, replicas=3, config={}))
    producer = Producer({"bootstrap.servers": layout.bootstrap, "log_level": 0})
    for partition in range(3):
        producer.produce("orders", b"precious", partition=partition)
    assert producer.flush(60) == 0
    checkpoint = layout.node(1).data_dir / "replication-offset-checkpoint"
    wait_until(lambda: checkpoint.exists() and checkpoint.read_text().count("orders") == 3, what="a checkpoint")
    if state == "shut down":
        assert folder.run("down") == 0
    elif state == "killed":
        for pid in folder.pids():
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not folder.pids(), what="the nodes exit")
    for partition in range(3):
        shutil.rmtree(layout.node(1).data_dir / f"orders-{partition}")
    if state == "running":
        folder.run("status")
        status = capsys.readouterr().out
        assert "were deleted from" in status
        assert "every replica is in sync" not in status
        assert folder.run("up", "--no-console") == 1
        assert "while node 1 is running. `make kill NODE=1` and then `make start NODE=1`" in capsys.readouterr().err
        assert folder.run("kill", "--node", "1") == 0
    assert folder.run("up", "--no-console") == 0
    logs = [node.data_dir / f"orders-{partition}/{0:020}.log" for node in layout.nodes for partition in range(3)]
    wait_until(lambda: all(log.exists() and b"precious" in log.read_bytes() for log in logs), what="nine replicas")
    assert re.search("the logs of orders-.* were deleted from .*node1/data", capsys.readouterr().err)
    assert folder.run("status") == 0
    assert "node 1, replicas since its start: incomplete or recreated: orders-0, orders-1, orders-2." in capsys.readouterr().out


def test_node_whose_metadata_log_was_deleted_rejoins_and_keeps_its_only_replica(
    folder: LocalFolder, capsys: pytest.CaptureFixture[str]
) -> None:
    assert folder.run(*folder.up_arguments(3)) == 0
    layout = folder.layout()
    node = layout.node(2)
    trio.run(lambda: topics.create(layout, "single", partitions=3, replicas=1, config={}))
    producer = Producer({"bootstrap.servers": layout.bootstrap, "log_level": 0})
    for partition in range(3):
        producer.produce("single", b"precious", partition=partition)
    assert producer.flush(60) == 0
    assert folder.run("kill", "--node", "2") == 0
    shutil.rmtree(node.data_dir / "__cluster_metadata-0")

    assert folder.run("start", "--node", "2") == 0
    assert "notice: the metadata log of node 2 was deleted. The node keeps its partitions" in capsys.readouterr().err
    wait_until(lambda: "rejoined-quorum" in node.log_path.read_text(), what="node 2 rejoins")
    (segment,) = node.data_dir.glob("single-?/*.log")
    assert b"precious" in segment.read_bytes()
    assert read_checkpoint(PosixDisk("/"), str(node.data_dir / "__cluster_metadata-0")).directory_stamp, "it would not notice a restore"

    # Without its `initial-voters` file, the node still restarts as a voter.
    assert (folder.run("kill", "--node", "1"), folder.run("kill", "--node", "2"), folder.run("start", "--node", "2")) == (0, 0, 0)
    assert "unfenced after" in capsys.readouterr().out


def test_start_and_status_say_that_a_damaged_voter_needs_all_others(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    assert (folder.run(*folder.up_arguments(3)), folder.run("kill", "--node", "2"), folder.run("kill", "--node", "3")) == (0, 0, 0)
    node = folder.layout().node(2)
    segment = min(node.data_dir.glob("__cluster_metadata-0/log-*"))
    os.truncate(segment, segment.stat().st_size // 2)
    explanation = "(?s)The metadata log of node 2 is damaged: .*ALL other voters must be running.*Run:\n  make start NODE=3\n"
    capsys.readouterr()

    assert folder.run("start", "--node", "2") == 0
    assert re.search(explanation, capsys.readouterr().out)
    folder.run("status")
    assert re.search(explanation, capsys.readouterr().out)

    assert folder.run("kill", "--node", "2") == 0  # as if its registration had timed out
    assert (folder.run("start", "--node", "3"), folder.run("start", "--node", "2")) == (0, 0)
    wait_until(lambda: "rejoined-quorum" in node.log_path.read_text(), what="node 2 rejoins")
    wait_until(lambda: "is damaged" not in status_of(folder.layout()).text, what="the status reports no damage")


def test_start_names_an_emptied_node_and_an_unfinished_rolling_restart(folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    assert (folder.run(*folder.up_arguments(3)), folder.run("stop", "--node", "1"), folder.run("up", "--no-console")) == (0, 0, 0)
    assert not re.search("starts empty|was interrupted", capsys.readouterr().err)
    assert folder.run("stop", "--node", "1") == 0
    shutil.rmtree(folder.directory / "node1")
    Restarted(folder.layout()).save()
    assert folder.run("up", "--no-console") == 0
    assert re.search("(?s)rolling restart was interrupted.*node 1 has no data and starts empty", capsys.readouterr().err)


def test_idle_broker_exits_when_its_folder_is_deleted(folder: LocalFolder) -> None:
    assert folder.run(*folder.up_arguments(1)) == 0
    with folder.layout().nodes[0].log_path.open() as log:
        (folder.directory / "node1/data/meta.properties").unlink()
        wait_until(lambda: not folder.pids(), what="the broker exits")
        assert "meta.properties was deleted or moved" in log.read()


def test_roll_stops_no_node_that_could_not_start_again(saved: Path, folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
    shutil.copytree(saved, folder.home)
    assert folder.run("up", "--no-console") == 0
    node, pids = folder.layout().nodes[0], folder.pids()
    good = node.properties_path.read_text()
    with socket.create_server(("127.0.0.1", 0)) as holder:
        port = holder.getsockname()[1]
        for edited, cause in (
            (f"{good}num.partitions=many\n", "num.partitions"),
            (good.replace("node.id=1", "node.id=7"), "belongs to node 1"),
            (good.replace("/node.pem", "/missing.pem"), "missing.pem"),
            (good.replace(f",CONTROLLER://{node.controller_address}", f",CONTROLLER://127.0.0.1:{port}"), f"port {port} is in use"),
        ):
            node.properties_path.write_text(edited)
            assert folder.run("roll") == 1
            assert cause in capsys.readouterr().err
            assert folder.pids() == pids


@pytest.mark.linux("macOS accepts only UTF-8 in file names")
@pytest.mark.parametrize(("name", "locale", "code"), [("größe\n'$x\\ ,%s", "C", 0), ("caf\udce9", "C.UTF-8", 1)])
def test_folder_name_causes_no_traceback(name: str, locale: str, code: int, tmp_path: Path) -> None:
    with local_folder(tmp_path / name) as folder:
        for arguments, expected in ((folder.up_arguments(1, "--secure"), code), (["list"], 0), (["clean"], 0)):
            process = folder.begin(*arguments, LC_ALL=locale, PYTHONIOENCODING="ascii:strict")
            output = process.communicate()[0]
            assert (process.returncode, "Traceback" in output) == (expected, False), output
        assert (folder.pids(), folder.directory.exists()) == (set(), False)


@pytest.mark.parametrize(("start_offset", "is_deleted"), [(5, True), (9, False)])
def test_log_without_a_segment_counts_as_deleted_only_if_it_has_records(tmp_path: Path, start_offset: int, is_deleted: bool) -> None:
    (tmp_path / "orders-0").mkdir()
    (tmp_path / "replication-offset-checkpoint").write_text("0\n1\norders 0 9\n")
    (tmp_path / "log-start-offset-checkpoint").write_text(f"0\n1\norders 0 {start_offset}\n")
    assert bool(deleted_logs_of(Mock(data_dir=tmp_path))) == is_deleted
