"""Tests that a broker survives a bug in a request handler: it returns an error, logs the exception and keeps serving."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from raftkafka.base.errors import ErrorCode
from raftkafka.client.connection import connect
from raftkafka.cluster.display.screen import failures_report
from raftkafka.cluster.process_control.processes import pid_of
from raftkafka.cluster.view import view_over, with_failures
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from raftkafka.protocol.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from raftkafka.protocol.messages.metadata import MetadataRequest
from tests.cluster.real_cluster import RealCluster

pytestmark = pytest.mark.cluster

FAULTY = """
import sys

if "broker" in sys.orig_argv:
    from raftkafka.broker.handlers import describe_client_quotas
    from raftkafka.storage.partition_log import PartitionLog

    def fail(*args, **kwargs):
        raise StopIteration("injected bug")

    describe_client_quotas.handle = PartitionLog.offset_of_max_timestamp = fail
"""


def test_broker_keeps_serving_after_unexpected_exceptions(
    own_cluster: Callable[..., RealCluster], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "sitecustomize.py").write_text(FAULTY)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    cluster = own_cluster(node_count=1)
    cluster.create_topic("t")
    node = cluster.node(1)
    pid = pid_of(node)
    latest = ListOffsetsTopic(name="t", partitions=[ListOffsetsPartition(partition_index=0, timestamp=-3)])

    async def ask() -> str:
        async with connect("127.0.0.1", node.port, client_id="test", timeout_s=TIMEOUT_S) as connection:
            quotas = await connection.request(DescribeClientQuotasRequest())
            assert quotas.error_code == ErrorCode.UNKNOWN_SERVER_ERROR
            offsets = await connection.request(ListOffsetsRequest(replica_id=-1, topics=[latest]))
            assert offsets.topics[0].partitions[0].error_code == ErrorCode.UNKNOWN_SERVER_ERROR
            assert (await connection.request(MetadataRequest(topics=None))).topics
            view = await with_failures(await view_over(connection, with_partitions=False), connection)
        return failures_report(cluster.layout, {1: view})

    assert "node 1: 2 x unexpected error" in trio.run(ask)
    assert pid_of(node) == pid
    log = node.log_path.read_text()
    assert log.count("unexpected-failure") == log.count("Traceback") == 2
    assert "StopIteration: injected bug" in log
