"""Test clusters with ACLs: `secure=True`, and an authorizer in `settings`."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

import aiokafka
import kafka as kafka_python
import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, AdminClient, NewTopic, ResourcePatternType, ResourceType

from raftkafka.base.program import program
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster, ClusterError
from raftkafka.testing.plugin import Kafka
from tests.balancing import NO_BALANCING

pytestmark = pytest.mark.cluster

AUTHORIZER = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}


def produce(config: dict[str, str], topic: str) -> int | None:
    """Sends one record, and returns its error code or None."""
    errors = []
    producer = Producer({**config, "client.id": "application", "linger.ms": 0, "log_level": 0})
    producer.produce(topic, value="a", on_delivery=lambda error, _: errors.append(error and error.code()))
    assert producer.flush(60) == 0
    return errors[0]


def test_each_client_library_connects_with_its_settings(secure_kafka: Kafka) -> None:
    topic = secure_kafka.topic()
    assert produce(secure_kafka.confluent_config(), topic) is None

    producer = kafka_python.KafkaProducer(**secure_kafka.kafka_python_config())
    assert producer.send(topic, b"b").get(60).offset == 1
    producer.close()

    async def with_aiokafka() -> int:
        async with aiokafka.AIOKafkaProducer(**secure_kafka.aiokafka_config()) as producer:
            return (await producer.send_and_wait(topic, b"c")).offset

    assert asyncio.run(with_aiokafka()) == 2

    arguments = ["--bootstrap-server", secure_kafka.bootstrap_servers, "--command-config", str(secure_kafka.properties_file())]
    assert topic in subprocess.run(program("kafka-topics", *arguments, "--list"), capture_output=True, text=True, timeout=120).stdout


def test_records_are_produced_and_read_on_a_secured_cluster(secure_kafka: Kafka) -> None:
    topic = secure_kafka.topic()
    secure_kafka.produce(topic, "a")
    assert [record.text for record in secure_kafka.read(topic)] == ["a"]


def test_only_the_admin_may_manage_acls(secure_kafka: Kafka) -> None:
    topic = secure_kafka.topic()
    acl = AclBinding(ResourceType.TOPIC, topic, ResourcePatternType.LITERAL, "User:alice", "*", AclOperation.WRITE, AclPermissionType.DENY)
    user, admin = AdminClient(secure_kafka.confluent_config()), AdminClient(secure_kafka.confluent_config("admin"))
    with pytest.raises(KafkaException, match="CLUSTER_AUTHORIZATION_FAILED"):
        user.create_acls([acl])[acl].result()
    admin.create_acls([acl])[acl].result()
    wait_until(lambda: produce(secure_kafka.confluent_config(), topic) == KafkaError.TOPIC_AUTHORIZATION_FAILED)
    with pytest.raises(ClusterError, match="Its users are alice and admin"):
        secure_kafka.confluent_config("bob")


def use_every_method(cluster: Cluster, client: dict[str, str], film: Path) -> None:
    topic = cluster.create_topic("every-method", replication_factor=3)
    cluster.elect_leader(2, topic)
    assert cluster.isr_of(topic) == [1, 2, 3] and cluster.controller() in (1, 2, 3)
    with cluster.inject_error("Produce", "INVALID_RECORD", client="application"):
        assert produce(client, topic) == KafkaError.INVALID_RECORD
    with cluster.drop_response("Produce", client="application") as lost, cluster.delay_responses("Produce", ms=1) as late:
        assert produce(client, topic) is None
        assert lost.count == 1 and late.count >= 1
    cluster.isolate(2)
    wait_until(lambda: cluster.leader_of(topic) != 2)
    cluster.heal()
    cluster.delay(1, ms=1)
    cluster.pause(3)
    cluster.resume(3)
    cluster.restart(3)
    cluster.kill(1)
    cluster.restore()
    assert produce(client, topic) is None
    assert "every-method-0" in cluster.write_trace(film).read_text(encoding="utf-8")
    cluster.delete_topic(topic)


def test_every_method_works_on_a_secured_cluster(secure_kafka: Kafka, tmp_path: Path) -> None:
    use_every_method(secure_kafka.cluster, secure_kafka.confluent_config(), tmp_path / "film.html")


def test_with_an_authorizer_acls_restrict_the_application_but_no_method(tmp_path: Path) -> None:
    with Cluster(settings={**NO_BALANCING, **AUTHORIZER, "super.users": "User:somebody-else"}, record=True) as cluster:
        anonymous = {"bootstrap.servers": cluster.bootstrap_servers}
        assert produce(anonymous, cluster.create_topic("forbidden")) == KafkaError.TOPIC_AUTHORIZATION_FAILED
        acl = AclBinding(
            ResourceType.TOPIC, "every", ResourcePatternType.PREFIXED, "User:ANONYMOUS", "*", AclOperation.WRITE, AclPermissionType.ALLOW
        )
        admin = AdminClient({**cluster.confluent_config("admin"), "log_level": 0})
        admin.create_acls([acl])[acl].result()
        use_every_method(cluster, anonymous, tmp_path / "film.html")


async def test_super_users_and_mechanisms_from_the_settings_are_added_to_those_of_the_brokers() -> None:
    settings = {**AUTHORIZER, "super.users": "User:ANONYMOUS", "sasl.enabled.mechanisms": "SCRAM-SHA-256"}
    async with Cluster(nodes=1, settings=settings) as cluster:
        admin = AdminClient({**cluster.confluent_config(), "log_level": 0})
        admin.create_topics([NewTopic("orders", 1)])["orders"].result()
        assert await cluster.leader_of("orders") == 1
        assert "sasl.username" not in cluster.confluent_config() and "sasl.username" in cluster.confluent_config("admin")


def test_listeners_in_the_settings_are_rejected_at_once() -> None:
    with pytest.raises(ClusterError, match="use secure=True"):
        Cluster(settings={"listeners": "SASL_SSL://127.0.0.1:9093"}).open()
