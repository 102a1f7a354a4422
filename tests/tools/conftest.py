"""Fixtures for the tests of the tools: stored output of Apache Kafka's tools, three raftkafka brokers, and one Apache Kafka broker."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from raftkafka.cluster import systems
from raftkafka.cluster.bench.measures import start_and_wait
from raftkafka.cluster.nodes import Nodes
from tests.cluster.conftest import balancing_cluster as balancing_cluster
from tests.cluster.conftest import fresh_name as fresh_name
from tests.cluster.conftest import own_cluster as own_cluster
from tests.cluster.real_cluster import RealCluster
from tests.java import stored_output, tool_server
from tests.java.apache_kafka import kafka_home


@pytest.fixture(autouse=True)
def _stored_output(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    """Gives a test that is marked `stored_output` its transcript."""
    mode = request.config.getoption("apache_tools")
    if request.node.get_closest_marker("stored_output") and mode != "live":
        transcript = stored_output.Transcript(
            path=stored_output.FOLDER / f"{request.path.stem}.json",
            test_name=request.node.name,
            temporary_root=tmp_path_factory.getbasetemp(),
            is_recording=mode == "record",
        )
        monkeypatch.setattr(tool_server, "transcript", transcript)


@pytest.fixture(scope="module")
def our_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """Three raftkafka brokers shared by one test module. Tests may change data and configs, but must not stop nodes."""
    cluster = RealCluster(tmp_path_factory.mktemp("ours"))
    try:
        cluster.up()
        yield cluster
    finally:
        cluster.close()


@pytest.fixture(scope="session")
def apache_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    """One Apache Kafka 4.3.1 broker that allows everything for resources without ACLs. Tests are skipped if it is unavailable."""
    kafka_home()
    authorizer = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    flags = ("-Xms256m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")
    system = systems.apache_kafka(tmp_path_factory.mktemp("apache"), 1, lambda *_: authorizer, jvm_flags=flags)
    try:
        start_and_wait(system)
        yield system
    finally:
        system.close()
