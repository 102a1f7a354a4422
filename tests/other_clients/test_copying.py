"""Tests Go and Node.js clients on a secured cluster. Each copies a topic exactly once, with minimal ACLs, while brokers are killed.

Each folder has a program that copies the topic and aborts every second transaction. It reads the environment variables BOOTSTRAP, LOGIN and
PASSWORD, and VARIANT if it supports two modes.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import trio
from confluent_kafka import Consumer, ConsumerGroupType, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.client.cluster import open_cluster
from raftkafka.cluster.security.securing import ADMIN, ADMIN_NAME, FOLDER, TRUSTED, USER, USER_NAME, security_of
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.metadata.acls import AclResource, Operation
from tests.cluster.real_cluster import RealCluster
from tests.cluster.secured_system import allow

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

NAME = "copier"
"""The program's group id and transactional id."""
PARTITIONS = 3
RECORDS_PER_KILL = 30
SETTINGS = {
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.min.session.timeout.ms": "6000",
    "group.consumer.session.timeout.ms": "6000",
}


@pytest.fixture
def command(request: pytest.FixtureRequest, tmp_path: Path) -> list[str]:
    """Builds a client's program outside the checkout, and returns the command that runs it."""
    folder = shutil.copytree(Path(__file__).parent / request.param, tmp_path / "program")
    if (folder / "go.mod").exists():
        build, run = ["go", "build", "-o", NAME], [str(folder / NAME)]
    else:
        build, run = ["npm", "install", "--no-audit", "--ignore-scripts"], ["node", str(folder / "main.js")]
    if shutil.which(build[0]) is None:
        pytest.skip(f"{build[0]} is not installed")
    built = subprocess.run(build, cwd=folder, capture_output=True, text=True, timeout=600)
    if re.search("requires go >=|invalid go version", built.stderr):
        pytest.skip(f"Go is too old for {request.param}: {built.stderr}")
    assert built.returncode == 0, built.stderr
    return run


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RealCluster]:
    with closing(RealCluster(tmp_path, secured=True, settings=SETTINGS)) as secured_cluster:
        secured_cluster.up()
        trio.run(allow_copying, secured_cluster)
        yield secured_cluster


async def allow_copying(cluster: RealCluster) -> None:
    async with open_cluster(cluster.bootstrap, security=security_of(cluster.layout.directory)) as client:
        await allow(client, USER_NAME, Operation.READ, AclResource.TOPIC, "source")
        await allow(client, USER_NAME, Operation.READ, AclResource.GROUP, NAME)
        await allow(client, USER_NAME, Operation.WRITE, AclResource.TOPIC, "copy")
        await allow(client, USER_NAME, Operation.WRITE, AclResource.TRANSACTIONAL_ID, NAME)


def password_in(path: Path) -> str:
    return re.findall('password="([^"]*)"', path.read_text())[0]


@pytest.mark.parametrize(
    ("command", "variant"),
    [
        pytest.param("sarama", "usual", marks=pytest.mark.go),
        pytest.param("sarama", "oldest-handshake", marks=pytest.mark.go),
        pytest.param("franz-go", "usual", marks=pytest.mark.go),
        pytest.param("franz-go", "consumer-protocol", marks=pytest.mark.go),
        pytest.param("kafkajs", "usual", marks=pytest.mark.node),
    ],
    indirect=["command"],
)
def test_a_topic_is_copied_exactly_once_while_each_broker_is_killed(command: list[str], variant: str, cluster: RealCluster) -> None:
    keys = cluster.layout.directory / FOLDER
    trusted = str(keys / TRUSTED)
    as_admin = {
        "bootstrap.servers": cluster.bootstrap,
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "PLAIN",
        "sasl.username": ADMIN_NAME,
        "sasl.password": password_in(keys / ADMIN),
        "ssl.ca.location": trusted,
        "reconnect.backoff.max.ms": 200,
        "log_level": 0,
    }
    as_user = {"BOOTSTRAP": cluster.bootstrap, "LOGIN": USER_NAME, "PASSWORD": password_in(keys / USER), "VARIANT": variant}
    admin = AdminClient(as_admin)
    for created in admin.create_topics([NewTopic(topic, PARTITIONS, 3) for topic in ("source", "copy")]).values():
        created.result(TIMEOUT_S)
    producer = Producer(as_admin | {"enable.idempotence": True})
    written: list[int] = []
    copied: list[int] = []

    def write_more() -> None:
        for number in range(len(written), len(written) + RECORDS_PER_KILL):
            producer.produce("source", str(number), partition=number % PARTITIONS)
            written.append(number)
        assert producer.flush(TIMEOUT_S) == 0

    def wait_for_copies(count: int) -> None:
        def are_there() -> bool:
            copied.extend(int(message.value()) for message in reader.consume(100, 0.01) if not message.error())
            assert [number for number, copies in Counter(copied).items() if copies > 1] == [], "these records were copied twice"
            return len(copied) >= count

        wait_until(are_there, what=f"{count} records are copied")

    with ExitStack() as stack:
        reader = stack.enter_context(closing(Consumer(as_admin | {"group.id": "checker", "enable.auto.commit": False})))
        reader.assign([TopicPartition("copy", partition, 0) for partition in range(PARTITIONS)])
        environment = os.environ | as_user | {"SSL_CERT_FILE": trusted, "NODE_EXTRA_CA_CERTS": trusted}
        stack.callback(stack.enter_context(subprocess.Popen(command, env=environment)).kill)
        for node_id in cluster.node_ids:
            write_more()
            wait_for_copies(len(written) - RECORDS_PER_KILL + 1)
            cluster.kill(node_id)
            cluster.start(node_id)
            cluster.wait_healed()
        write_more()
        wait_for_copies(len(written))
        assert sorted(copied) == written
        protocol = ConsumerGroupType.CONSUMER if variant == "consumer-protocol" else ConsumerGroupType.CLASSIC
        assert admin.describe_consumer_groups([NAME])[NAME].result(TIMEOUT_S).type == protocol
