"""Tests SASL re-authentication under load, and authentication with a JWT (OAUTHBEARER)."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import aiokafka
import jwt
import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from cryptography.hazmat.primitives.asymmetric import ec
from kafka import KafkaProducer

from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster import systems
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tests.cluster import secured_system
from tests.cluster.secured_system import ADMIN, BOB, PASSWORDS, allow, as_user
from tests.java.tool_server import run_tool

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

TOPIC, COUNTED = "orders", "counted"
SESSION_MS = 1_500
_PLAIN = {
    "security_protocol": "SASL_PLAINTEXT",
    "sasl_mechanism": "PLAIN",
    "sasl_plain_username": BOB,
    "sasl_plain_password": PASSWORDS[BOB],
}
KEY = ec.generate_private_key(ec.SECP256R1())


@pytest.fixture(scope="module")
def system(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    directory = tmp_path_factory.mktemp("sessions")
    public = json.loads(jwt.algorithms.ECAlgorithm.to_jwk(KEY.public_key()))
    (directory / "keys.json").write_text(json.dumps({"keys": [{**public, "kid": "one", "alg": "ES256"}]}))

    def settings(node: NodeLayout) -> Mapping[str, object]:
        return {
            **secured_system.settings(node),
            "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
            "sasl.oauthbearer.jwks.endpoint.url": (directory / "keys.json").as_uri(),
            "sasl.oauthbearer.expected.audience": "kafka",
            "connections.max.reauth.ms": SESSION_MS,
        }

    running = systems.raftkafka(directory / "node", 1, settings)
    running.start(running.node_ids)
    try:
        wait_until(lambda: secured_system.is_responding(running), what="a response to the admin user")

        async def prepare(client: ClusterClient) -> None:
            topics = [CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in (TOPIC, COUNTED)]
            await client.send_to_controller(CreateTopicsRequest(topics=topics))
            await allow(client, BOB, Operation.WRITE, AclResource.TOPIC, TOPIC)
            await allow(client, BOB, Operation.ALL, AclResource.TOPIC, COUNTED)

        as_user(running, ADMIN, prepare)
        yield running
    finally:
        running.close()


def _write_for(producer: Producer, seconds: float) -> tuple[int, list[KafkaError]]:
    """Produces for this many seconds. Returns the number of acknowledged records and the delivery errors."""
    acknowledged, rejected = [], []

    def on_delivery(error: KafkaError | None, message: Any) -> None:
        (rejected if error else acknowledged).append(error)

    producer.list_topics(timeout=TIMEOUT_S)  # The session begins now.
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        producer.produce(TOPIC, b"x", on_delivery=on_delivery)
        producer.poll(0.01)
    assert producer.flush(TIMEOUT_S) == 0
    return len(acknowledged), [error for error in rejected if error]


def _settings(system: Nodes, **other: Any) -> dict[str, Any]:
    return {"bootstrap.servers": system.bootstrap, "security.protocol": "SASL_PLAINTEXT", "log_level": 0, **other}


def test_confluent_kafka_reauthenticates_while_producing(system: Nodes) -> None:
    login = {"sasl.mechanism": "PLAIN", "sasl.username": BOB, "sasl.password": PASSWORDS[BOB]}
    acknowledged, rejected = _write_for(Producer(_settings(system, **login)), 3 * SESSION_MS / 1000)
    assert acknowledged and not rejected


def test_kafka_python_reauthenticates_while_producing(system: Nodes) -> None:
    producer = KafkaProducer(bootstrap_servers=system.bootstrap, retries=0, enable_idempotence=False, **_PLAIN)
    end, sent = time.monotonic() + 3 * SESSION_MS / 1000, []
    while time.monotonic() < end:
        sent.append(producer.send(TOPIC, b"x"))
        time.sleep(0.01)
    assert {future.get(timeout=TIMEOUT_S).topic for future in sent} == {TOPIC}
    producer.close()


def test_aiokafka_reconnects_instead_of_reauthenticating_and_loses_nothing(system: Nodes) -> None:
    async def write_and_read() -> tuple[list[bytes], list[bytes]]:
        producer = aiokafka.AIOKafkaProducer(bootstrap_servers=system.bootstrap, enable_idempotence=True, **_PLAIN)
        consumer = aiokafka.AIOKafkaConsumer(bootstrap_servers=system.bootstrap, auto_offset_reset="earliest", **_PLAIN)
        await producer.start()
        await consumer.start()
        try:
            consumer.assign([aiokafka.TopicPartition(COUNTED, 0)])
            end, sent, read = time.monotonic() + 3 * SESSION_MS / 1000, [], []
            while time.monotonic() < end or len(sent) <= 50:
                sent.append(str(len(sent)).encode())
                await producer.send_and_wait(COUNTED, sent[-1])
                await asyncio.sleep(0.01)
            while len(read) < len(sent):
                read.append((await asyncio.wait_for(consumer.getone(), TIMEOUT_S)).value)
            return sent, read
        finally:
            await consumer.stop()
            await producer.stop()

    sent, read = asyncio.run(write_and_read())
    assert read == sent


@pytest.mark.java
def test_java_client_reauthenticates_while_producing(system: Nodes, tmp_path: Path) -> None:
    login = tmp_path / "bob.properties"
    login.write_text("".join(f"{key}={value}\n" for key, value in secured_system.client_keys(BOB).items()))
    amount = ("--num-records", str(3 * SESSION_MS // 10), "--throughput", "100", "--record-size", "10")
    done = run_tool(
        "kafka-producer-perf-test", "--bootstrap-server", system.bootstrap, "--command-config", str(login), "--topic", TOPIC, *amount
    )
    assert done.exit_code == 0 and f"{3 * SESSION_MS // 10} records sent" in done.stdout, done
    assert "Exception" not in done.stdout + done.stderr, done


def _token(**claims: Any) -> str:
    now = int(time.time())
    return jwt.encode({"sub": BOB, "aud": "kafka", "iat": now, "exp": now + 3600} | claims, KEY, algorithm="ES256", headers={"kid": "one"})


def _bearer(system: Nodes, token: str) -> Producer:
    def fresh(_: str) -> tuple[str, float]:
        return token, time.time() + 60

    return Producer(_settings(system, **{"sasl.mechanism": "OAUTHBEARER", "oauth_cb": fresh}))


def test_valid_jwt_authenticates_a_producer(system: Nodes) -> None:
    acknowledged, rejected = _write_for(_bearer(system, _token()), 0.3)
    assert acknowledged and not rejected


def test_jwt_with_wrong_audience_or_no_signature_is_rejected(system: Nodes, tmp_path: Path) -> None:
    for token in (
        _token(aud="others"),
        jwt.encode({"sub": ADMIN, "aud": "kafka", "iat": 1, "exp": int(time.time()) + 60}, None, algorithm="none"),
    ):
        with pytest.raises(KafkaException):
            _bearer(system, token).list_topics(timeout=2)
