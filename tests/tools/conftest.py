"""Cluster fixtures for the tests of the tools: three raftkafka brokers, and one Apache Kafka broker."""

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
from tests.java.apache_kafka import kafka_home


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
