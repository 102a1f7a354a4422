"""Tests adding and removing voters one at a time under load, with kafka-metadata-quorum and with auto-join (KIP-853)."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.process_control.processes import send_signal, start_process, wait_until_exited
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.run import run_tool
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import load_on
from tests.java.tool_server import run_tool as apache_run_tool
from tests.ports import unused_ports

pytestmark = [pytest.mark.cluster, pytest.mark.slow]


@contextmanager
def joining_node(cluster: RealCluster, directory: Path, node_id: int, *, joins: bool = False) -> Iterator[NodeLayout]:
    """Starts a node that knows only the addresses of two controllers. It stays an observer unless `joins` enables auto-join."""
    port, controller_port = unused_ports(2)
    node = NodeLayout(node_id=node_id, port=port, controller_port=controller_port, directory=directory)
    directory.mkdir()
    contacts = ",".join(f"127.0.0.1:{cluster.node(known).controller_port}" for known in cluster.node_ids[:2])
    node.properties_path.write_text(
        f"node.id={node_id}\nprocess.roles=broker,controller\n"
        f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\ncontroller.listener.names=CONTROLLER\n"
        f"controller.quorum.bootstrap.servers={contacts}\nlog.dirs={node.data_dir}\n"
        f"controller.quorum.auto.join.enable={str(joins).lower()}\n"
    )
    formatting = ["format", "-t", cluster.layout.cluster_id, "-c", str(node.properties_path), "--no-initial-controllers"]
    assert run_tool("storage", formatting) == 0
    start_process(node)
    try:
        yield node
    finally:
        send_signal(node, signal.SIGKILL)
        wait_until_exited(node, timeout_s=TIMEOUT_S)


@contextmanager
def changing_settings(cluster: RealCluster, *, at: int) -> Iterator[list[Exception | None]]:
    """Alters a topic config in a loop, through broker `at`. Yields a list with the error of each change, or None for a success."""
    admin = AdminClient({"bootstrap.servers": cluster.node(at).address})
    outcomes: list[Exception | None] = []
    ended = threading.Event()

    def change() -> None:
        while not ended.is_set():
            entry = ConfigEntry("retention.ms", str(10**9 + len(outcomes)), incremental_operation=AlterConfigOpType.SET)
            resource = ConfigResource(ConfigResource.Type.TOPIC, "load", incremental_configs=[entry])
            outcomes.append(admin.incremental_alter_configs([resource], broker=at)[resource].exception(20))

    thread = threading.Thread(target=change)
    thread.start()
    try:
        wait_until(lambda: len(outcomes) > 20, what="changes")
        yield outcomes
    finally:
        ended.set()
        thread.join()


class Quorum:
    """Runs kafka-metadata-quorum against a broker and parses its output."""

    def __init__(self, bootstrap: str, capsys: pytest.CaptureFixture[str]) -> None:
        self.bootstrap = bootstrap
        self._capsys = capsys

    def run(self, *arguments: str, settings: Path | None = None) -> tuple[int, str]:
        self._capsys.readouterr()
        before = ["--command-config", str(settings)] if settings is not None else []
        code = run_tool("metadata-quorum", ["--bootstrap-server", self.bootstrap, *before, *arguments])
        printed = self._capsys.readouterr()
        return code, printed.out + printed.err

    def endpoints(self) -> str:
        return next(line for line in self.run("describe", "--status")[1].splitlines() if line.startswith("CurrentVoters:"))

    def replicas(self) -> dict[int, tuple[str, str]]:
        """Returns the directory id and the role (Leader, Follower or Observer) for each node id."""
        code, text = self.run("describe", "--replication")
        rows = [line.split() for line in text.splitlines()] if code == 0 else []
        return {int(row[0]): (row[1], row[-1]) for row in rows if row and row[0].isdigit()}

    def voters(self) -> list[int]:
        return sorted(node_id for node_id, (_, role) in self.replicas().items() if role != "Observer")


def test_a_node_joins_the_quorum_and_its_leader_leaves_under_load(
    own_cluster: Callable[..., RealCluster], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = own_cluster()
    cluster.create_topic("load", partitions=3, replicas=3)
    failed: list[object] = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "acks": "all", "enable.idempotence": True})

    def produce() -> None:
        for _ in range(50):
            producer.produce("load", b"x", on_delivery=lambda error, message: failed.append(error) if error else None)
        assert producer.flush(TIMEOUT_S) == 0

    with joining_node(cluster, tmp_path / "joining", 4) as node:
        quorum = Quorum(f"127.0.0.1:{node.port}", capsys)
        wait_until(lambda: quorum.replicas().get(4, ("", ""))[1] == "Observer", what="node 4 observes")
        produce()
        code, text = quorum.run("add-controller", settings=node.properties_path)
        assert (code, text.startswith("Added controller 4 with directory id ")) == (0, True), text
        assert quorum.voters() == [1, 2, 3, 4]
        code, text = quorum.run("add-controller", settings=node.properties_path)
        assert (code, "DuplicateVoterException" in text) == (1, True), text
        produce()

        leader, (directory, _) = next((node_id, row) for node_id, row in quorum.replicas().items() if row[1] == "Leader")
        code, text = quorum.run("remove-controller", "--controller-id", str(leader), "--controller-directory-id", directory)
        assert code == 0, text
        left = [node_id for node_id in (1, 2, 3, 4) if node_id != leader]
        wait_until(lambda: quorum.voters() == left and quorum.replicas().get(leader, ("", ""))[1] == "Observer", what="the leader is gone")
        produce()

        # The three remaining voters form the quorum, so it tolerates the loss of one of them.
        victim = next(node_id for node_id in left if node_id != 4)
        cluster.kill(victim)
        wait_until(lambda: quorum.run("describe", "--status")[0] == 0 and quorum.replicas().get(4), what="a quorum without one")
        cluster.create_topic("afterwards", partitions=1, replicas=1)
        produce()
    assert failed == []


@pytest.mark.java
def test_leader_loses_its_disk_and_a_node_auto_joins_and_changes_its_port(
    own_cluster: Callable[..., RealCluster], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = own_cluster()
    with load_on(cluster) as load:
        # The Raft leader hands over leadership on graceful shutdown, so concurrent config changes wait briefly and do not fail.
        stopped = cluster.controller_id()
        with changing_settings(cluster, at=next(node_id for node_id in cluster.node_ids if node_id != stopped)) as changes:
            cluster.stop(stopped)
            done = len(changes)
            wait_until(lambda: len(changes) > done + 20, what="changes after the leader has stopped")
        assert set(changes) == {None}
        cluster.start(stopped)

        leader = cluster.controller_id()
        quorum = Quorum(",".join(cluster.node(node_id).address for node_id in cluster.node_ids if node_id != leader), capsys)
        lost, _ = quorum.replicas()[leader]
        cluster.wipe(leader, kill=True)
        load.wait_for_acks()
        assert quorum.replicas()[leader][0] == lost, "a node that is down must stay a voter"
        cluster.start(leader)
        wait_until(lambda: quorum.voters() == [1, 2, 3] and quorum.replicas()[leader][0] != lost, what="the new directory id is a voter")
        load.wait_for_acks()

        # Apache Kafka's tools report the same quorum as ours.
        described = apache_run_tool("kafka-metadata-quorum", "--bootstrap-server", quorum.bootstrap, "describe", "--replication")
        rows = [line.split() for line in described.stdout.splitlines() if line[:1].isdigit()]
        assert {int(row[0]): (row[1], row[-1]) for row in rows} == quorum.replicas()
        features = apache_run_tool("kafka-features", "--bootstrap-server", quorum.bootstrap, "describe").stdout
        assert [line.split()[7] for line in features.splitlines() if "kraft.version" in line] == ["1"], features

        with joining_node(cluster, tmp_path / "joining", 4, joins=True) as node:
            wait_until(lambda: quorum.voters() == [1, 2, 3, 4], what="node 4 is a voter")
            moved = unused_ports(1)[0]
            send_signal(node, signal.SIGTERM)
            assert wait_until_exited(node, timeout_s=TIMEOUT_S)
            text = node.properties_path.read_text()
            node.properties_path.write_text(
                text.replace(f"CONTROLLER://127.0.0.1:{node.controller_port}", f"CONTROLLER://127.0.0.1:{moved}")
            )
            start_process(node)
            wait_until(lambda: f"CONTROLLER://127.0.0.1:{moved}" in quorum.endpoints(), what="the voter set has the new endpoint of node 4")

            # A running node that an administrator has removed does not auto-join again.
            directory, _ = quorum.replicas()[4]
            code, text = quorum.run("remove-controller", "--controller-id", "4", "--controller-directory-id", directory)
            assert code == 0, text
            time.sleep(2)
            assert quorum.replicas()[4] == (directory, "Observer")
        load.finish_and_verify()
        assert not load.producer_errors
