"""Tests real brokers with two log directories each: one directory fails under load and recovers, and logs move between directories."""

from __future__ import annotations

import json
import random
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, random_id
from raftkafka.client.cluster import open_cluster
from raftkafka.cluster.process_control.processes import send_signal
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.messages.alter_replica_log_dirs import AlterReplicaLogDir, AlterReplicaLogDirsRequest, AlterReplicaLogDirTopic
from raftkafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, MetaProperties, encode_meta_properties
from tests.cluster.real_cluster import RealCluster
from tests.cluster.workload import Load, load_on
from tests.java.tool_server import run_tool

pytestmark = pytest.mark.cluster

TOPIC, PARTITIONS = "orders", 6


class Cluster(RealCluster):
    """Three brokers, each with a second log directory that does not hold the metadata log."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        for node in self.layout.nodes:
            second = self.second(node.node_id)
            second.mkdir()
            meta = MetaProperties(
                node_id=NodeId(node.node_id),
                directory_id=DirectoryId(random_id(random.SystemRandom())),
                cluster_id=self.layout.cluster_id,
            )
            (second / META_PROPERTIES_FILE).write_bytes(encode_meta_properties(meta))
            text = node.properties_path.read_text()
            node.properties_path.write_text(text.replace(f"log.dirs={node.data_dir}", f"log.dirs={node.data_dir},{second}"))

    def second(self, node_id: int) -> Path:
        data_dir = self.node(node_id).data_dir
        return data_dir.with_name(f"{data_dir.name}-2")

    def fail_second(self, node_id: int, *, fails: bool = True) -> None:
        """Injects or clears a failure of the second directory, through the same faults file as `make partition`."""
        faults = {"failing_directories": [str(self.second(node_id))] if fails else []}
        (self.node(node_id).data_dir / "faults.json").write_text(json.dumps(faults))
        if fails:
            send_signal(self.node(node_id), signal.SIGUSR1)

    def describe(self, node_id: int) -> dict[str, DescribeLogDirsResult]:
        async def send() -> DescribeLogDirsResponse:
            async with open_cluster(self.bootstrap, client_id="test") as client:
                response: DescribeLogDirsResponse = await client.send(DescribeLogDirsRequest(topics=None), node_id)
                return response

        return {result.log_dir: result for result in trio.run(send).results}

    def partitions_in(self, node_id: int, path: Path) -> list[int]:
        return sorted(
            p.partition_index for topic in self.describe(node_id)[str(path)].topics if topic.name == TOPIC for p in topic.partitions
        )

    def move(self, node_id: int, partition: int, path: Path) -> ErrorCode:
        async def send() -> ErrorCode:
            topic = AlterReplicaLogDirTopic(name=TOPIC, partitions=[partition])
            request = AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=str(path), topics=[topic])])
            async with open_cluster(self.bootstrap, client_id="test") as client:
                response = await client.send(request, node_id)
                return ErrorCode(response.results[0].partitions[0].error_code)

        return trio.run(send)

    def isr_of(self, partition: int) -> list[int]:
        view = self.view()
        found = [each.isr for each in view.partitions if (each.topic, each.partition) == (TOPIC, partition)] if view is not None else []
        return sorted(found[0]) if found else []


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(tmp_path)
    try:
        cluster.up()
        yield cluster
    finally:
        cluster.close()


@pytest.fixture
def load(cluster: Cluster) -> Iterator[Load]:
    with load_on(cluster, topic=TOPIC, partitions=PARTITIONS, **{"linger.ms": 50}) as load:
        yield load


def replicas_of(cluster: Cluster, partition: int) -> list[int]:
    view = cluster.view()
    assert view is not None
    (replicas,) = [each.replicas for each in view.partitions if (each.topic, each.partition) == (TOPIC, partition)]
    return list(replicas)


@pytest.mark.java
def test_directory_fails_under_load_recovers_and_logs_move(cluster: Cluster, load: Load, tmp_path: Path) -> None:
    inside = wait_until(lambda: cluster.partitions_in(2, cluster.second(2)), what="replicas in the second directory")
    outside = cluster.partitions_in(2, cluster.node(2).data_dir)
    assert sorted((*inside, *outside)) == list(range(PARTITIONS))

    cluster.fail_second(2)
    load.wait_for_acks()
    for partition in inside:
        wait_until(lambda partition=partition: cluster.isr_of(partition) == [1, 3], what=f"partition {partition} without broker 2")
    for partition in outside:
        assert cluster.isr_of(partition) == [1, 2, 3]
    load.wait_for_acks()
    output = run_tool("kafka-log-dirs", "--bootstrap-server", cluster.bootstrap, "--describe", "--broker-list", "2", "--topic-list", TOPIC)
    (directories,) = [broker["logDirs"] for broker in json.loads(output.stdout.splitlines()[-1])["brokers"]]
    errors = {each["logDir"]: each["error"] for each in directories}
    assert errors == {
        str(cluster.node(2).data_dir): None,
        str(cluster.second(2)): "org.apache.kafka.common.errors.KafkaStorageException",
    }

    cluster.stop(2)
    cluster.start(2)  # the directory is still failing
    load.wait_for_acks()
    assert cluster.describe(2)[str(cluster.second(2))].error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert [cluster.isr_of(partition) for partition in inside] == [[1, 3]] * len(inside)
    cluster.stop(2)
    cluster.fail_second(2, fails=False)
    cluster.start(2)
    for partition in range(PARTITIONS):
        wait_until(lambda partition=partition: cluster.isr_of(partition) == [1, 2, 3], what=f"partition {partition} with broker 2 again")
    assert cluster.partitions_in(2, cluster.second(2)) == inside

    for partition in range(PARTITIONS):
        assert cluster.move(2, partition, cluster.second(2)) == ErrorCode.NONE
    load.wait_for_acks()
    wait_until(lambda: cluster.partitions_in(2, cluster.second(2)) == list(range(PARTITIONS)), what="all logs in the second directory")
    plan = tmp_path / "plan.json"
    replicas = replicas_of(cluster, 0)
    where = [str(cluster.node(2).data_dir) if node_id == 2 else "any" for node_id in replicas]
    back = {"topic": TOPIC, "partition": 0, "replicas": replicas, "log_dirs": where}
    plan.write_text(json.dumps({"version": 1, "partitions": [back]}))
    arguments = ("--bootstrap-server", cluster.bootstrap, "--reassignment-json-file", str(plan))
    executed = run_tool("kafka-reassign-partitions", *arguments, "--execute")
    assert (
        f"Successfully started moving log directory to {cluster.node(2).data_dir} for replica orders-0 with broker 2" in executed.stdout
    ), executed
    done = "Reassignment of replica orders-0-2 completed successfully."
    wait_until(lambda: done in run_tool("kafka-reassign-partitions", *arguments, "--verify").stdout, what="the end of the move")
    assert cluster.partitions_in(2, cluster.node(2).data_dir) == [0]
    cluster.kill(1)
    cluster.start(1)
    load.wait_for_acks()
    load.finish_and_verify()
    assert not load.producer_errors


def test_missing_directory_goes_offline_and_the_broker_restarts_without_it(cluster: Cluster, load: Load) -> None:
    """This uses no fault injection. A regular file replaces the directory, which simulates a lost device."""
    second, away = cluster.second(3), cluster.second(3).with_name("away")
    second.rename(away)
    second.write_text("nothing")

    def is_offline() -> bool:
        load.wait_for_acks(10)
        return cluster.describe(3)[str(second)].error_code == ErrorCode.KAFKA_STORAGE_ERROR

    wait_until(is_offline, what="the failure")
    cluster.stop(3)
    cluster.start(3)
    assert is_offline()
    second.unlink()
    away.rename(second)
    cluster.stop(3)
    cluster.start(3)
    for partition in range(PARTITIONS):
        wait_until(lambda partition=partition: cluster.isr_of(partition) == [1, 2, 3], what=f"partition {partition} with broker 3 again")
    load.finish_and_verify()
    assert not load.producer_errors
