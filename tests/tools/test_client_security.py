"""Java's client security settings in both kinds of tools: those on our own client, and those on librdkafka."""

from __future__ import annotations

import base64
import http.server
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import attrs
import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12

from raftkafka.client.oauth_tokens import TokenError, TokenSource
from raftkafka.client.security import ClientSecurity, SecurityError
from raftkafka.cluster import systems
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.security.certificates import LOCAL_HOSTS, CertificateAuthority
from raftkafka.cluster.waiting import wait_until
from raftkafka.security.jaas import module_of
from raftkafka.tools.command_line.properties_file import librdkafka_settings, read_untrimmed_properties
from raftkafka.tools.errors import ToolError
from tests.cluster import secured_system
from tests.cluster.secured_system import ADMIN, PASSWORDS
from tests.ports import free_first_port
from tests.tools.compare import run_ours

AUTHORITY = CertificateAuthority.make("clients")
NODE_PEM = AUTHORITY.issue("node", hosts=LOCAL_HOSTS)
SIGNING_KEY = ec.generate_private_key(ec.SECP256R1())
OAUTH = f"{module_of('OAUTHBEARER')} required"
URL_KEY = "sasl.oauthbearer.token.endpoint.url"
PLAIN_LOGIN = secured_system.client_keys(ADMIN, "sesame")


def signed_token() -> str:
    now = int(time.time())
    return jwt.encode({"sub": ADMIN, "aud": "kafka", "iat": now, "exp": now + 3600}, SIGNING_KEY, "ES256", {"kid": "one"})


@attrs.define
class Issuer:
    """A token endpoint over HTTPS. It sends the queued responses first, then tokens."""

    url: str
    trust_options: str
    responses: list[tuple[int, bytes]] = attrs.field(factory=list)
    requests: list[tuple[str, str]] = attrs.field(factory=list)

    def settings(self, options: str = 'clientId="app" clientSecret="sesame"') -> dict[str, str]:
        login = {"sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": f"{OAUTH} {options} {self.trust_options};", URL_KEY: self.url}
        return {"security.protocol": "SASL_PLAINTEXT", **login}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("client-security")
    (folder / "ca.pem").write_bytes(AUTHORITY.trusted())
    (folder / "node.pem").write_bytes(NODE_PEM)
    return folder


@pytest.fixture
def issuer(folder: Path) -> Iterator[Issuer]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            form = self.rfile.read(int(self.headers["Content-Length"])).decode()
            state.requests.append((base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode(), form))
            status, body = state.responses.pop(0) if state.responses else (200, json.dumps({"access_token": signed_token()}).encode())
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *arguments: object) -> None:
            pass

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "node.pem")
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        state = Issuer(
            f"https://127.0.0.1:{server.server_port}/token", f'ssl.truststore.type=PEM ssl.truststore.location="{folder}/ca.pem"'
        )
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield state
        server.shutdown()


def tokens_of(settings: Mapping[str, str]) -> TokenSource:
    tokens = ClientSecurity.of(settings).tokens
    assert tokens is not None
    return tokens


@pytest.mark.slow
def test_a_token_request_is_retried_and_does_not_send_loopback_to_a_proxy(issuer: Issuer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{free_first_port(1)}")
    monkeypatch.setenv("no_proxy", "")
    issuer.responses.append((503, b""))
    more = {"sasl.oauthbearer.client.credentials.client.secret": "a&b", "sasl.oauthbearer.header.urlencode": "true"}
    tokens = tokens_of(
        issuer.settings('clientId=app scope="read write" extension_cluster=east') | more | {"sasl.login.retry.backoff.max.ms": "600000"}
    )
    assert tokens.token() == tokens.token()
    assert issuer.requests == [("app:a%26b", "grant_type=client_credentials&scope=read+write")] * 2
    assert tokens.extensions == {"cluster": "east"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("status", "body", "reason"),
    [
        (401, b'{"error": "invalid_client", "error_description": "sesame is wrong"}', r"HTTP status 401 \(invalid_client\)"),
        (200, b"<html>sesame</html>", "not JSON with an access_token"),
        (200, b'{"access_token": "sesame\\u0001"}', "characters that a bearer token cannot have"),
    ],
)
def test_a_failed_token_request_ends_the_tool_without_secrets(issuer: Issuer, status: int, body: bytes, reason: str) -> None:
    issuer.responses.append((status, body))
    with pytest.raises(ToolError, match=reason) as raised:
        librdkafka_settings(issuer.settings())
    assert "sesame" not in str(raised.value) and len(issuer.requests) == 1


def test_a_token_is_replaced_before_it_expires_and_kept_while_that_fails() -> None:
    now_s, available = 0.0, ["second", "first"]

    def retrieve() -> str:
        if not available:
            raise TokenError("the identity provider is down")
        return available.pop()

    tokens = TokenSource(retrieve=retrieve, extensions={}, refresh_factor=0.5, clock=lambda: now_s)
    seen = []
    for now_s in (0, 1799, 1800, 5399):  # noqa: B007
        seen.append(tokens.token().value)
    assert seen == ["first", "first", "second", "second"]
    now_s = 5400
    with pytest.raises(TokenError):
        tokens.token()


def test_an_unsecured_token_has_the_claims_of_the_options() -> None:
    jaas = f'{OAUTH} unsecuredLoginStringClaim_sub=alice unsecuredLoginListClaim_scope="|a|b" unsecuredLoginLifetimeSeconds="60";'
    token = tokens_of({"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.jaas.config": jaas}).token()
    claims = jwt.decode(token.value, options={"verify_signature": False})
    assert (claims["sub"], claims["scope"], claims["exp"] - claims["iat"]) == ("alice", ["a", "b"], 60)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("security.protocl", "SSL"),
        ("ssl.truststore.pasword", "sesame"),
        ("ssl.engine.factory.class", "com.example.Factory"),
        ("sasl.client.callback.handler.class", "com.example.Handler"),
        ("sasl.oauthbearer.assertion.file", "assertion.jwt"),
        ("sasl.mechanism", "GSSAPI"),
        ("sasl.jaas.config", f'{module_of("PLAIN")} required username="a" password="sesame"'),
        ("sasl.jaas.config", f'{module_of("PLAIN")} required username="a" password="sesame" tokenauth=true;'),
    ],
)
def test_both_clients_reject_a_setting_that_they_cannot_honour(key: str, value: str) -> None:
    with pytest.raises(SecurityError, match=f"^{key}: ") as ours:
        ClientSecurity.of(PLAIN_LOGIN | {key: value})
    with pytest.raises(ToolError) as librdkafkas:
        librdkafka_settings(PLAIN_LOGIN | {key: value})
    assert str(ours.value) == str(librdkafkas.value) and "sesame" not in str(ours.value)


TLS_CLIENT = """
import json, sys
from confluent_kafka import Producer
from raftkafka.tools.command_line.properties_file import librdkafka_settings
producer = Producer(librdkafka_settings(json.loads(sys.argv[1])) | {"bootstrap.servers": sys.argv[2]})
sys.stdin.read()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "negotiated"),
    [
        ({}, "TLSv1.3"),
        ({"ssl.protocol": "TLSv1.2"}, "TLSv1.2"),
        ({"ssl.enabled.protocols": "TLSv1.2,TLSv1.1,TLSv1"}, "TLSv1.2"),
        ({"ssl.cipher.suites": "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}, "ECDHE-ECDSA-AES128-GCM-SHA256"),
        ({"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384"}, "TLS_AES_256_GCM_SHA384"),
    ],
)
def test_librdkafka_obeys_tls_limits(folder: Path, tmp_path: Path, limit: dict[str, str], negotiated: str) -> None:
    settings = {"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": str(folder / "ca.pem")} | limit
    (tmp_path / "node.pem").write_bytes(NODE_PEM)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "node.pem")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        command = [sys.executable, "-c", TLS_CLIENT, json.dumps(settings), f"127.0.0.1:{listener.getsockname()[1]}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE), context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            assert negotiated in connection.cipher()


@pytest.mark.slow
def test_a_tls_limit_is_rejected_when_librdkafka_cannot_be_restricted(folder: Path) -> None:
    settings = {"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": str(folder / "ca.pem")}
    command = [sys.executable, "-c", TLS_CLIENT, json.dumps(settings | {"ssl.protocol": "TLSv1.2"}), ""]
    done = subprocess.run(command, env=os.environ | {"OPENSSL_CONF": os.devnull}, input="", capture_output=True, text=True)
    assert done.returncode == 1
    assert "ssl.protocol: this tool uses librdkafka" in done.stderr


def test_a_stray_line_of_a_private_key_is_not_printed(capsys: pytest.CaptureFixture[str]) -> None:
    librdkafka_settings({"MIGHAgEAMBMGByqGSM49": ""})
    assert capsys.readouterr().err.startswith("WARNING: a setting with an invalid name is ignored")


def test_a_separator_keeps_its_whitespace(tmp_path: Path) -> None:
    (tmp_path / "formatter.properties").write_text("key.separator=\\t\nheaders.separator=, \n")
    assert read_untrimmed_properties(str(tmp_path / "formatter.properties")) == {"key.separator": "\t", "headers.separator": ", "}


@pytest.fixture(scope="module")
def address(folder: Path) -> Iterator[str]:
    """A SASL_SSL listener that also requires a client certificate."""
    public = jwt.algorithms.ECAlgorithm.to_jwk(SIGNING_KEY.public_key(), as_dict=True)
    (folder / "keys.json").write_text(json.dumps({"keys": [{**public, "kid": "one", "alg": "ES256"}]}))
    own = {
        "sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
        "plain.sasl.jaas.config": f'{module_of("PLAIN")} required user_{ADMIN}="{PASSWORDS[ADMIN]}";',
        "sasl.oauthbearer.jwks.endpoint.url": (folder / "keys.json").as_uri(),
        "sasl.oauthbearer.expected.audience": "kafka",
        "ssl.client.auth": "required",
        "ssl.cipher.suites": "TLS_AES_256_GCM_SHA384",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": folder / "node.pem",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": folder / "ca.pem",
    }

    def settings(node: NodeLayout) -> Mapping[str, object]:
        plain, address = secured_system.settings(node), systems.second_address(node)
        return {
            **plain,
            **{f"listener.name.sasl_ssl.{key}": value for key, value in own.items()},
            "listeners": f"{plain['listeners']},SASL_SSL://{address}",
            "advertised.listeners": f"{plain['advertised.listeners']},SASL_SSL://{address}",
            "listener.security.protocol.map": f"{plain['listener.security.protocol.map']},SASL_SSL:SASL_SSL",
        }

    running = systems.raftkafka(folder / "node", 1, settings)
    running.start(running.node_ids)
    try:
        wait_until(lambda: secured_system.is_responding(running), what="a response to the administrator")
        yield systems.second_address(running.layout.node(1))
    finally:
        running.close()


def key_store(form: str, folder: Path) -> dict[str, str]:
    key, certificate = serialization.load_pem_private_key(NODE_PEM, None), x509.load_pem_x509_certificate(NODE_PEM)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    encryption = serialization.BestAvailableEncryption(b"sesame")
    if form == "pkcs12":
        (folder / "client.p12").write_bytes(pkcs12.serialize_key_and_certificates(b"client", key, certificate, None, encryption))
        return {"ssl.keystore.location": f"{folder}/client.p12", "ssl.keystore.password": "sesame", "ssl.enabled.protocols": "TLSv1.3"}
    key_text = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption).decode()
    chain = certificate.public_bytes(serialization.Encoding.PEM).decode()
    if form == "librdkafka":
        (folder / "client.key").write_text(key_text)
        (folder / "client.crt").write_text(chain)
        return {
            "ssl.key.location": f"{folder}/client.key",
            "ssl.certificate.location": f"{folder}/client.crt",
            "ssl.key.password": "sesame",
        }
    return {"ssl.keystore.type": "PEM", "ssl.keystore.key": key_text, "ssl.keystore.certificate.chain": chain, "ssl.key.password": "sesame"}


@pytest.mark.cluster
@pytest.mark.slow
@pytest.mark.parametrize(("store", "login"), [("inline", "endpoint"), ("pkcs12", "provider"), ("librdkafka", "token-file")])
def test_one_config_file_works_for_both_kinds_of_tools(
    address: str, folder: Path, issuer: Issuer, monkeypatch: pytest.MonkeyPatch, store: str, login: str
) -> None:
    monkeypatch.setenv("APP_PASSWORD", PASSWORDS[ADMIN])
    (folder / "token.jwt").write_text(signed_token() + "\n")
    logins = {
        "endpoint": issuer.settings('clientId="app" clientSecret="sesame" extension_cluster="east"'),
        "token-file": issuer.settings("") | {URL_KEY: (folder / "token.jwt").as_uri()},
        "provider": {
            **secured_system.client_keys(ADMIN, "${env:APP_PASSWORD}"),
            "config.providers": "env",
            "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        },
    }
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": AUTHORITY.trusted().decode()}
    settings = logins[login] | key_store(store, folder) | trust | {"security.protocol": "SASL_SSL"}
    path = folder / f"{store}.properties"
    path.write_text("".join(key + "=" + value.strip().replace("\n", " \\\n") + "\n" for key, value in settings.items()))
    common = ("--bootstrap-server", address, "--command-config", str(path), "--topic", store)
    created = run_ours("kafka-topics", *common, "--create")
    assert created.exit_code == 0, created.stderr
    produced = run_ours("kafka-console-producer", *common, stdin="hello\n")
    assert produced.exit_code == 0, produced.stderr
    consumed = run_ours(
        "kafka-console-consumer", *common, "--partition", "0", "--offset", "0", "--max-messages", "1", "--timeout-ms", "60000"
    )
    assert consumed.stdout == "hello\n", consumed.stderr


@pytest.mark.cluster
@pytest.mark.slow
def test_a_change_of_voters_authenticates(address: str, folder: Path) -> None:
    trust = {"ssl.ca.location": f"{folder}/ca.pem", "security.protocol": "SASL_SSL"}
    settings = secured_system.client_keys(ADMIN) | key_store("pkcs12", folder) | trust
    (folder / "admin.properties").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    common = ("--bootstrap-server", address, "--command-config", str(folder / "admin.properties"))
    removed = run_ours("kafka-metadata-quorum", *common, "remove-controller", "-i", "9", "-d", "3kFHlYBASI2ehLdkxqIQRA")
    assert "org.apache.kafka.common.errors." in removed.stderr, "the controller should have rejected the unknown voter"
