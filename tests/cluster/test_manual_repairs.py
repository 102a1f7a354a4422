"""Carries out the repairs of docs/operate/disk-failures.md on real nodes, except those of the section "A replica is damaged"."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
import trio
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from raftkafka.cli.main import main
from raftkafka.cluster.display.status import status_of
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.processes import pid_of, send_signal
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import topics
from tests.cluster.local_folder import LocalFolder, local_folder

pytestmark = [pytest.mark.cluster, pytest.mark.long]

METADATA = "__cluster_metadata-0"
CHECKPOINT = "quorum-checkpoint"
VALUES = [b"record-%d" % number for number in range(20)]
MORE = [b"later"]


class Operator:
    """A local cluster with the topic `orders`, and the commands that the manual uses."""

    def __init__(self, folder: LocalFolder, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder = folder
        self._capsys = capsys

    def create_cluster(self, node_count: int) -> None:
        self.cluster(*self.folder.up_arguments(node_count))
        self.layout = self.folder.layout()
        self.nodes = Nodes(self.layout)
        self.create_topic("orders")
        self.produce(VALUES)
        self.wait_until_healthy()

    def cluster(self, *arguments: str, exit_code: int = 0) -> str:
        """Runs `raftkafka cluster ...`, and returns what it printed."""
        self._capsys.readouterr()
        result = self.folder.run(*arguments)
        output = "".join(self._capsys.readouterr())
        assert result == exit_code, output
        return output

    def raftkafka(self, *arguments: object, exit_code: int = 0) -> str:
        self._capsys.readouterr()
        with pytest.raises(SystemExit) as ended:
            main([str(argument) for argument in arguments])
        output = "".join(self._capsys.readouterr())
        assert (ended.value.code or 0) == exit_code, output
        return output

    def up(self, *, exit_code: int = 0) -> str:
        return self.cluster("up", "--no-console", exit_code=exit_code)

    def kill_all(self) -> None:
        self.nodes.kill(self.nodes.node_ids)

    def data(self, node_id: int) -> Path:
        return self.layout.node(node_id).data_dir

    def segment(self, node_id: int) -> Path:
        return max((self.data(node_id) / METADATA).glob("log-*"))

    def create_topic(self, name: str, *, partitions: int = 1) -> None:
        trio.run(lambda: topics.create(self.layout, name, partitions=partitions, replicas=self.layout.node_count, config={}))

    def produce(self, values: Sequence[bytes], topic: str = "orders", partition: int = 0) -> None:
        producer = Producer({"bootstrap.servers": self.layout.bootstrap, "log_level": 0, "enable.idempotence": True})
        for value in values:
            producer.produce(topic, value, partition=partition)
        assert producer.flush(60) == 0

    def wait_until_healthy(self) -> None:
        wait_until(lambda: json.loads(status_of(self.layout).line)["well"], what="a healthy cluster")

    def require_records(self, values: Sequence[bytes], topic: str = "orders", partition: int = 0) -> None:
        consumer = Consumer({"bootstrap.servers": self.layout.bootstrap, "group.id": "unused", "enable.auto.commit": False, "log_level": 0})
        read: list[bytes | None] = []

        def has_all() -> bool:
            read.extend(message.value() for message in consumer.consume(100, 0.1) if message.error() is None)
            return len(read) >= len(values)

        try:
            consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
            wait_until(has_all, what=f"{len(values)} records of {topic}-{partition}")
        finally:
            consumer.close()
        assert read == list(values)

    def require_recovered(self, values: Sequence[bytes] = VALUES) -> None:
        """Checks that the cluster is healthy, has its records, and accepts new ones."""
        self.wait_until_healthy()
        self.produce(MORE)
        self.require_records([*values, *MORE])


@pytest.fixture
def operator(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Iterator[Operator]:
    with local_folder(tmp_path / "home") as folder:
        yield Operator(folder, capsys)


def restore(backup: Path, directory: Path) -> None:
    shutil.rmtree(directory)
    shutil.copytree(backup, directory)


def lose_last_topic(operator: Operator) -> None:
    """Kills the nodes, and removes the creation of the topic `lost` from every metadata log."""
    sizes = {node_id: operator.segment(node_id).stat().st_size for node_id in operator.nodes.node_ids}
    operator.create_topic("lost")
    operator.produce(VALUES, "lost")
    operator.kill_all()
    for node_id, size in sizes.items():
        os.truncate(operator.segment(node_id), size)


# -- The metadata log is damaged


def test_damaged_majority_recovers_when_all_voters_are_started(operator: Operator) -> None:
    operator.create_cluster(3)
    operator.kill_all()
    shutil.rmtree(operator.data(1) / METADATA)
    os.truncate(operator.segment(2), 0)

    operator.cluster("start", "--node", "1")
    assert re.search(r"(?s)node 2 is damaged.*ALL other voters.*Run:\n.*(NODE=|--node )3\n", operator.cluster("start", "--node", "2"))
    operator.cluster("start", "--node", "3")
    operator.require_recovered()


@pytest.mark.parametrize(("node_count", "restored"), [(1, [1]), (3, [1]), (3, [1, 2]), (3, [1, 2, 3])])
def test_nodes_start_from_a_backup_of_the_running_cluster(operator: Operator, tmp_path: Path, node_count: int, restored: list[int]) -> None:
    operator.create_cluster(node_count)
    for node_id in restored:
        shutil.copytree(operator.data(node_id), tmp_path / str(node_id), ignore=shutil.ignore_patterns("*.replacing"))
    operator.create_topic("later")
    operator.produce(MORE)
    for node_id in restored:  # The copy tool reaches this file last.
        shutil.copy2(operator.data(node_id) / CHECKPOINT, tmp_path / str(node_id))
    operator.kill_all()
    for node_id in restored:
        restore(tmp_path / str(node_id), operator.data(node_id))

    operator.up()
    operator.require_recovered(VALUES if len(restored) == node_count else [*VALUES, *MORE])


@pytest.mark.parametrize(("first_count", "added_count"), [(1, 2), (2, 1)])
def test_voters_from_before_a_scale_out_form_no_quorum_of_their_own(
    operator: Operator, tmp_path: Path, first_count: int, added_count: int
) -> None:
    operator.create_cluster(first_count)
    first_nodes = operator.nodes.node_ids
    operator.cluster("down")
    for node_id in first_nodes:
        shutil.copytree(operator.data(node_id), tmp_path / str(node_id))
    operator.up()
    for _ in range(added_count):
        operator.cluster("scale-out", "--roles", "broker,controller")
    operator.layout = operator.folder.layout()
    operator.cluster("down")
    for node_id in first_nodes:
        restore(tmp_path / str(node_id), operator.data(node_id))

    for node_id in first_nodes:
        assert f"Move {operator.data(node_id) / METADATA} away" in operator.up(exit_code=1)
        (operator.data(node_id) / METADATA).rename(tmp_path / f"outdated-{node_id}")
    operator.up()
    operator.require_recovered()


def test_files_that_were_moved_away_are_put_back(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(3)
    operator.kill_all()
    segment = operator.segment(1)
    segment.rename(tmp_path / "segment")
    operator.cluster("start", "--node", "1")
    assert "the controllers cannot elect a leader" in operator.cluster("start", "--node", "2")

    operator.cluster("stop", "--node", "1")
    (tmp_path / "segment").rename(segment)
    assert "unfenced after" in operator.cluster("start", "--node", "1")
    operator.cluster("start", "--node", "3")
    operator.require_recovered()


@pytest.mark.parametrize("node_count", [1, 3])
def test_recover_quorum_continues_without_the_lost_entries(operator: Operator, node_count: int) -> None:
    operator.create_cluster(node_count)
    assert "no file is changed" in operator.cluster("recover-quorum")
    lose_last_topic(operator)
    advice = r"(?s)is damaged.*recover-quorum` restarts.*This loses the metadata changes from offset \d+ on \(at least \d+ entr"
    assert re.search(advice, operator.up(exit_code=1))
    assert re.search(advice + r".*Run:\n  .* recover-quorum$", status_of(operator.layout).text)

    operator.cluster("recover-quorum")
    operator.require_recovered()
    assert any((operator.data(1) / METADATA / "before-recovery-1").glob("log-*"))
    wait_until(lambda: any(operator.data(1).glob("lost-0.*-stray")), what="the lost topic's stray log")


def test_recover_quorum_elects_no_replica_from_an_outdated_isr(operator: Operator) -> None:
    operator.create_cluster(3)
    view = operator.nodes.view()
    assert view is not None
    (leader,) = [each.leader_id for each in view.partitions if each.topic == "orders"]
    sizes = {node_id: operator.segment(node_id).stat().st_size for node_id in operator.nodes.node_ids}
    operator.nodes.kill([leader])
    operator.produce(VALUES)
    operator.kill_all()
    for node_id, size in sizes.items():
        os.truncate(operator.segment(node_id), size - 1 if node_id == leader else size)
    operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    operator.require_recovered(VALUES * 2)


def test_recover_quorum_accepts_no_loss_of_records(operator: Operator) -> None:
    operator.create_cluster(3)
    lose_last_topic(operator)
    segments = {node_id: operator.data(node_id) / "orders-0" / f"{0:020}.log" for node_id in operator.nodes.node_ids}
    original = segments[1].read_bytes()
    for segment in segments.values():
        os.truncate(segment, 0)
    operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    wait_until(lambda: "offsets 0 to 19" in status_of(operator.layout).text, what="the lost offsets in the status")

    operator.cluster("stop", "--node", "1")
    segments[1].write_bytes(original)
    operator.cluster("start", "--node", "1")
    operator.require_recovered()


def test_recover_quorum_replaces_the_lost_disks_of_a_majority(operator: Operator) -> None:
    operator.create_cluster(3)
    operator.cluster("wipe", "--node", "1")
    operator.kill_all()
    shutil.rmtree(operator.layout.node(2).directory)
    assert "recover-quorum` restarts the cluster with the log of node 3" in operator.up(exit_code=1)
    assert "gets the directory id of voter 2, in its" in operator.cluster("recover-quorum")
    operator.require_recovered()


def test_recover_quorum_accepts_backups_from_before_the_disks_were_replaced(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(3)
    for node_id in (2, 3):
        shutil.copytree(operator.data(node_id), tmp_path / str(node_id))
        operator.cluster("wipe", "--node", str(node_id))
        operator.cluster("start", "--node", str(node_id))
        operator.wait_until_healthy()
    operator.cluster("down")
    for node_id in (2, 3):
        restore(tmp_path / str(node_id), operator.data(node_id))
    assert "Node 2 cannot vote" in operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    operator.require_recovered()


def test_recover_quorum_continues_without_a_voter_that_has_left_since_the_backup(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(3)
    servers = ("--bootstrap-server", operator.layout.node(1).address)
    operator.raftkafka("kafka-topics", *servers, "--delete", "--topic", "orders")
    operator.raftkafka("kafka-topics", *servers, "--create", "--topic", "kept", "--replica-assignment", "1:2")
    operator.produce(VALUES, "kept")
    operator.cluster("down")
    for node_id in (1, 2):
        shutil.copytree(operator.data(node_id), tmp_path / str(node_id))
    operator.up()
    operator.cluster("scale-in", "--node", "3")
    operator.cluster("down")
    for node_id in (1, 2):
        restore(tmp_path / str(node_id), operator.data(node_id))
    assert "recover-quorum` restarts the cluster" in operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    operator.require_records(VALUES, "kept")


def test_backup_whose_other_voters_have_left_is_explained(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(2)
    operator.raftkafka("kafka-topics", "--bootstrap-server", operator.layout.node(1).address, "--delete", "--topic", "orders")
    operator.cluster("down")
    shutil.copytree(operator.data(1), tmp_path / "backup")
    operator.up()
    operator.cluster("scale-in", "--node", "2")
    operator.cluster("down")
    restore(tmp_path / "backup", operator.data(1))
    assert "from before these voters left: 2. The others are no majority" in operator.up(exit_code=1)


def test_recovery_gives_an_observer_with_the_whole_log_its_former_identity(operator: Operator) -> None:
    operator.create_cluster(3)
    operator.cluster("down")
    shutil.rmtree(operator.data(3))
    # Another directory id in an otherwise intact directory is what a replaced disk has until it is a voter again.
    meta = operator.data(2) / "meta.properties"
    meta.write_text(re.sub(r"directory.id=.*", "directory.id=AAAAAAAAAAAAAAAAAAABAA", meta.read_text()))
    (operator.data(2) / CHECKPOINT).unlink()
    output = operator.raftkafka("recover-quorum", operator.data(1), operator.data(2), "--execute")
    assert "gets the directory id of voter 2 instead of AAAAAAAAAAAAAAAAAAABAA" in output
    operator.up()
    operator.require_recovered()


def test_only_voter_without_any_entry_is_restored_from_a_backup(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(1)
    operator.cluster("down")
    shutil.copytree(operator.data(1), tmp_path / "backup")
    shutil.rmtree(operator.data(1) / METADATA)
    assert "No voter has a readable metadata log" in operator.up(exit_code=1)
    assert "No voter has a readable metadata log" in operator.cluster("recover-quorum", exit_code=1)
    restore(tmp_path / "backup", operator.data(1))
    operator.up()
    operator.require_recovered()


def test_controllers_on_different_machines_are_recovered_from_copies(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(3)
    assert "Stop all controllers first" in operator.raftkafka("recover-quorum", operator.data(1), exit_code=1)
    assert "has no meta.properties" in operator.raftkafka("recover-quorum", tmp_path, exit_code=1)
    lose_last_topic(operator)
    copies = {node_id: tmp_path / str(node_id) for node_id in (1, 2, 3)}
    for node_id, copy in copies.items():
        shutil.copytree(operator.data(node_id) / METADATA, copy / METADATA)
        for name in ("meta.properties", CHECKPOINT):
            shutil.copy2(operator.data(node_id) / name, copy)

    assert re.search("(?s)This loses the metadata changes.*No file was changed", operator.raftkafka("recover-quorum", *copies.values()))
    operator.raftkafka("recover-quorum", *copies.values(), "--execute")
    for node_id, copy in copies.items():
        restore(copy / METADATA, operator.data(node_id) / METADATA)
        shutil.copy(copy / "meta.properties", operator.data(node_id))
        (operator.data(node_id) / CHECKPOINT).unlink()
    operator.up()
    operator.require_recovered()


def test_lost_disks_of_a_majority_are_replaced_by_hand(operator: Operator) -> None:
    operator.create_cluster(3)
    operator.kill_all()
    assert "not among the directories: 2, 3" in operator.raftkafka("recover-quorum", operator.data(1), "--execute")
    for node_id in (2, 3):
        shutil.rmtree(operator.data(node_id))
        config = operator.layout.node(node_id).properties_path
        operator.raftkafka(
            "kafka-storage", "format", f"--cluster-id={operator.layout.cluster_id}", "-c", config, "--no-initial-controllers"
        )
    directories = [operator.data(node_id) for node_id in (1, 2, 3)]
    new_identity = (operator.data(2) / "meta.properties").read_text()
    operator.raftkafka("recover-quorum", *directories)
    assert (operator.data(2) / "meta.properties").read_text() == new_identity

    assert "gets the directory id of voter 2" in operator.raftkafka("recover-quorum", *directories, "--execute")
    operator.up()
    operator.require_recovered()


def test_quorum_is_recovered_without_a_voter_that_never_returns(operator: Operator) -> None:
    operator.create_cluster(3)
    operator.kill_all()
    os.truncate(operator.segment(1), 0)
    operator.raftkafka("recover-quorum", operator.data(1), operator.data(2), "--execute")
    operator.cluster("start", "--node", "1")
    assert "unfenced after" in operator.cluster("start", "--node", "2")
    (advice,) = wait_until(lambda: re.findall(r"leader-election --.*", status_of(operator.layout).text), what="the advice")
    operator.raftkafka(*advice.split())
    operator.require_records(VALUES)


@pytest.mark.parametrize("keeps_its_log", [True, False])
def test_broker_that_is_no_voter_supplies_the_lost_entries_or_fetches_the_log(operator: Operator, keeps_its_log: bool) -> None:
    operator.create_cluster(1)
    operator.cluster("scale-out", "--roles", "broker")
    size = operator.segment(1).stat().st_size
    operator.create_topic("lost")
    operator.layout = operator.folder.layout()
    operator.nodes = Nodes(operator.layout)
    operator.kill_all()
    os.truncate(operator.segment(1), size)
    if not keeps_its_log:
        shutil.rmtree(operator.data(2) / METADATA)
    assert f"with the log of node {2 if keeps_its_log else 1}" in operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    operator.require_recovered()


# -- Stray logs


@pytest.mark.parametrize("node_count", [1, 3])
def test_stray_log_is_restored(operator: Operator, node_count: int) -> None:
    operator.create_cluster(node_count)
    lose_last_topic(operator)
    operator.up(exit_code=1)
    operator.cluster("recover-quorum")
    for node_id in operator.nodes.node_ids:
        wait_until(lambda node_id=node_id: any(operator.data(node_id).glob("lost-0.*-stray")), what="a stray log")

    operator.create_topic("lost")
    operator.wait_until_healthy()
    operator.cluster("down")
    for node_id in operator.nodes.node_ids:
        (stray,) = operator.data(node_id).glob("lost-0.*-stray")
        for path in stray.iterdir():
            if path.name != "partition.metadata":
                path.replace(operator.data(node_id) / "lost-0" / path.name)
    operator.up()
    operator.wait_until_healthy()
    operator.produce(MORE, "lost")
    operator.require_records([*VALUES, *MORE], "lost")


def test_stray_log_of_one_broker_is_restored(operator: Operator, tmp_path: Path) -> None:
    operator.create_cluster(3)
    servers = ("--bootstrap-server", operator.layout.node(1).address)
    operator.cluster("stop", "--node", "3")
    operator.raftkafka("kafka-topics", *servers, "--delete", "--topic", "orders")
    operator.cluster("start", "--node", "3")
    (stray,) = wait_until(lambda: list(operator.data(3).glob("orders-0.*-stray")), what="a stray log")

    operator.raftkafka(
        "kafka-topics", *servers, "--create", "--topic", "orders", "--replica-assignment", "3", "--config", "retention.ms=-1"
    )
    operator.cluster("stop", "--node", "3")
    for path in stray.iterdir():
        if path.name != "partition.metadata":
            path.replace(operator.data(3) / "orders-0" / path.name)
    operator.cluster("start", "--node", "3")
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [3, 1, 2]}]}))
    operator.raftkafka("kafka-reassign-partitions", *servers, "--reassignment-json-file", plan, "--execute")
    operator.wait_until_healthy()
    operator.cluster("stop", "--node", "3")
    operator.produce(MORE)
    operator.require_records([*VALUES, *MORE])


# -- A log directory fails


@pytest.fixture
def second_disk(operator: Operator, tmp_path: Path) -> Path:
    """The second log directory of node 1, which holds replicas of the topic `spread`."""
    operator.create_cluster(3)
    operator.cluster("stop", "--node", "1")
    disk, properties = tmp_path / "disk2", operator.layout.node(1).properties_path
    properties.write_text(properties.read_text().replace(f"log.dirs={operator.data(1)}", f"log.dirs={operator.data(1)},{disk}"))
    format_new_disks(operator)
    operator.cluster("start", "--node", "1")
    operator.create_topic("spread", partitions=2)
    for partition in range(2):
        operator.produce(VALUES, "spread", partition)
    operator.wait_until_healthy()
    assert any(disk.glob("spread-?"))
    return disk


def format_new_disks(operator: Operator) -> None:
    config = operator.layout.node(1).properties_path
    operator.raftkafka(
        "storage",
        "format",
        "--ignore-formatted",
        "--no-initial-controllers",
        "--cluster-id",
        operator.layout.cluster_id,
        "--config",
        config,
    )


def inject_disk_fault(operator: Operator, faults: dict[str, object]) -> None:
    (operator.data(1) / "faults.json").write_text(json.dumps(faults))
    send_signal(operator.layout.node(1), signal.SIGUSR1)


def require_complete_replicas(operator: Operator, second_disk: Path, last_value: bytes) -> None:
    operator.wait_until_healthy()
    for partition in range(2):
        (log,) = [path for disk in (operator.data(1), second_disk) for path in disk.glob(f"spread-{partition}/*.log")]
        wait_until(lambda log=log: VALUES[0] in log.read_bytes() and last_value in log.read_bytes(), what="a complete replica")


def test_failed_directory_catches_up_after_a_restart(operator: Operator, second_disk: Path) -> None:
    inject_disk_fault(operator, {"failing_directories": [str(second_disk)]})

    def has_failed() -> bool:
        for partition in range(2):
            operator.produce(MORE, "spread", partition)
        return "log-directory-failed" in operator.layout.node(1).log_path.read_text()

    wait_until(has_failed, what="the failure")
    operator.cluster("stop", "--node", "1")
    (operator.data(1) / "faults.json").unlink()
    operator.cluster("start", "--node", "1")
    require_complete_replicas(operator, second_disk, MORE[0])


def test_replaced_disk_is_formatted_and_catches_up(operator: Operator, second_disk: Path) -> None:
    operator.cluster("stop", "--node", "1")
    shutil.rmtree(second_disk)
    second_disk.mkdir()
    operator.cluster("start", "--node", "1", exit_code=1)
    format_new_disks(operator)
    operator.cluster("start", "--node", "1")
    require_complete_replicas(operator, second_disk, VALUES[-1])


def test_node_with_a_full_disk_is_restarted_when_there_is_space(operator: Operator) -> None:
    operator.create_cluster(3)
    inject_disk_fault(operator, {"free_bytes": 0})
    produced = list(VALUES)

    def has_exited() -> bool:
        operator.produce(MORE)
        produced.extend(MORE)
        return pid_of(operator.layout.node(1)) is None

    wait_until(has_exited, what="node 1 exits")
    (operator.data(1) / "faults.json").unlink()
    operator.cluster("start", "--node", "1")
    operator.require_recovered(produced)
