"""Tests every SASL mechanism with every client, with and without TLS."""

from __future__ import annotations

import asyncio
import json
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import aiokafka
import attrs
import jwt
import pytest
from aiokafka.abc import AbstractTokenProvider as AiokafkaTokens
from aiokafka.helpers import create_ssl_context
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion
from cryptography.hazmat.primitives.asymmetric import ec
from kafka import KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider as KafkaPythonTokens

from raftkafka.cluster import systems
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.security.certificates import CertificateAuthority
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.cluster import secured_system
from tests.cluster.secured_system import ADMIN, PASSWORDS
from tests.java.apache_kafka import java_command

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

TOPIC = "orders"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
KEY = ec.generate_private_key(ec.SECP256R1())
MODULE = "org.apache.kafka.common.security"


@attrs.frozen
class Listener:
    """One of the broker's listeners."""

    protocol: str
    address: str
    folder: Path

    @property
    def authority(self) -> str:
        return str(self.folder / "ca.pem")


def _token() -> str:
    now = int(time.time())
    return jwt.encode({"sub": ADMIN, "aud": "kafka", "iat": now, "exp": now + 600}, KEY, algorithm="ES256", headers={"kid": "one"})


@pytest.fixture(scope="module")
def listeners(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mapping[str, Listener]]:
    folder = tmp_path_factory.mktemp("mechanisms")
    public = json.loads(jwt.algorithms.ECAlgorithm.to_jwk(KEY.public_key()))
    (folder / "keys.json").write_text(json.dumps({"keys": [{**public, "kid": "one", "alg": "ES256"}]}))
    (folder / "token.jwt").write_text(_token())
    authority = CertificateAuthority.make("mechanisms")
    (folder / "ca.pem").write_bytes(authority.trusted())
    (folder / "node.pem").write_bytes(authority.issue("node", hosts=["127.0.0.1", "localhost"]))

    def settings(node: NodeLayout) -> Mapping[str, object]:
        plain, over_tls = secured_system.settings(node), f"SASL_SSL://{systems.second_address(node)}"
        return {
            **plain,
            **{key.replace("sasl_plaintext", "sasl_ssl"): value for key, value in plain.items() if "sasl_plaintext" in key},
            "listeners": f"{plain['listeners']},{over_tls}",
            "advertised.listeners": f"{plain['advertised.listeners']},{over_tls}",
            "listener.security.protocol.map": f"{plain['listener.security.protocol.map']},SASL_SSL:SASL_SSL",
            "sasl.enabled.mechanisms": ",".join(MECHANISMS),
            "sasl.oauthbearer.jwks.endpoint.url": (folder / "keys.json").as_uri(),
            "sasl.oauthbearer.expected.audience": "kafka",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": folder / "node.pem",
        }

    running = systems.raftkafka(folder / "node", 1, settings)
    running.start(running.node_ids)
    try:
        wait_until(lambda: secured_system.is_responding(running), what="a response to the admin user")
        plaintext_listener = Listener("SASL_PLAINTEXT", running.bootstrap, folder)
        admin = AdminClient(_rdkafka(plaintext_listener, "PLAIN"))
        admin.create_topics([NewTopic(TOPIC, 1, 1)])[TOPIC].result(TIMEOUT_S)
        for mechanism in (ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512):
            credential = UserScramCredentialUpsertion(ADMIN, ScramCredentialInfo(mechanism, 4096), PASSWORDS[ADMIN].encode())
            admin.alter_user_scram_credentials([credential])[ADMIN].result(TIMEOUT_S)
        tls_listener = Listener("SASL_SSL", systems.second_address(running.layout.node(1)), folder)
        yield {listener.protocol: listener for listener in (plaintext_listener, tls_listener)}
    finally:
        running.close()


def _rdkafka(listener: Listener, mechanism: str) -> dict[str, Any]:
    login: dict[str, Any] = {"sasl.username": ADMIN, "sasl.password": PASSWORDS[ADMIN]}
    if mechanism == "OAUTHBEARER":
        login = {"oauth_cb": lambda _: (_token(), time.time() + 60)}
    common = {"bootstrap.servers": listener.address, "security.protocol": listener.protocol, "sasl.mechanism": mechanism, "log_level": 0}
    return {**common, "ssl.ca.location": listener.authority, **login}


def with_confluent_kafka(listener: Listener, mechanism: str) -> None:
    producer, written = Producer(_rdkafka(listener, mechanism)), []
    producer.produce(TOPIC, b"x", on_delivery=lambda error, _: written.append(error))
    assert producer.flush(TIMEOUT_S) == 0
    assert written == [None]


class _Tokens(KafkaPythonTokens):  # type: ignore[misc]
    def token(self) -> str:
        return _token()


class _AsyncTokens(AiokafkaTokens):  # type: ignore[misc]
    async def token(self) -> str:
        return _token()


def _python_login(listener: Listener, mechanism: str, tokens: object) -> dict[str, Any]:
    login = {"bootstrap_servers": listener.address, "security_protocol": listener.protocol, "sasl_mechanism": mechanism}
    if mechanism == "OAUTHBEARER":
        return login | {"sasl_oauth_token_provider": tokens}
    return login | {"sasl_plain_username": ADMIN, "sasl_plain_password": PASSWORDS[ADMIN]}


def with_kafka_python(listener: Listener, mechanism: str) -> None:
    producer = KafkaProducer(**_python_login(listener, mechanism, _Tokens()), ssl_cafile=listener.authority)
    assert producer.send(TOPIC, b"x").get(timeout=TIMEOUT_S).topic == TOPIC
    producer.close()


def with_aiokafka(listener: Listener, mechanism: str) -> None:
    async def write() -> None:
        context = create_ssl_context(cafile=listener.authority) if listener.protocol == "SASL_SSL" else None
        producer = aiokafka.AIOKafkaProducer(**_python_login(listener, mechanism, _AsyncTokens()), ssl_context=context)
        await producer.start()
        try:
            await producer.send_and_wait(TOPIC, b"x")
        finally:
            await producer.stop()

    asyncio.run(write())


def with_apaches_tools(listener: Listener, mechanism: str) -> None:
    token = (listener.folder / "token.jwt").as_uri()
    kind = "plain.Plain" if mechanism == "PLAIN" else "scram.Scram"
    login = f'sasl.jaas.config={MODULE}.{kind}LoginModule required username="{ADMIN}" password="{PASSWORDS[ADMIN]}";'
    if mechanism == "OAUTHBEARER":
        login = f"""\
sasl.jaas.config={MODULE}.oauthbearer.OAuthBearerLoginModule required;
sasl.login.callback.handler.class={MODULE}.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.jwt.retriever.class={MODULE}.oauthbearer.FileJwtRetriever
sasl.oauthbearer.token.endpoint.url={token}"""
    properties = listener.folder / f"{listener.protocol}-{mechanism}.properties"
    trust = f"ssl.truststore.type=PEM\nssl.truststore.location={listener.authority}"
    properties.write_text(f"security.protocol={listener.protocol}\nsasl.mechanism={mechanism}\n{trust}\n{login}\n")
    command = java_command("kafka-topics", "--bootstrap-server", listener.address, "--command-config", str(properties), "--list")
    command.insert(1, f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={token}")
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 and TOPIC in done.stdout.split(), done


@pytest.mark.parametrize("mechanism", MECHANISMS)
@pytest.mark.parametrize("protocol", ["SASL_PLAINTEXT", "SASL_SSL"])
@pytest.mark.parametrize(
    "run_client",
    [with_confluent_kafka, with_kafka_python, with_aiokafka, pytest.param(with_apaches_tools, marks=[pytest.mark.java])],
)
def test_clients_authenticate(
    listeners: Mapping[str, Listener], run_client: Callable[[Listener, str], None], protocol: str, mechanism: str
) -> None:
    run_client(listeners[protocol], mechanism)
