"""Two nodes that are configured only through variables, and ways to observe what their connections do."""

from __future__ import annotations

import contextlib
import http.server
import itertools
import json
import re
import socket
import ssl
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs
import jwt
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12

from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.base.program import program
from raftkafka.broker.config.environment import variable_of
from raftkafka.client.connection import api_of
from raftkafka.cluster.process_control.environment import isolated_environment
from raftkafka.cluster.security.certificates import CertificateAuthority
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.framing import (
    encode_request,
    encode_response,
    read_message,
    read_request_body,
    read_request_header,
    read_response_header,
)
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, MetaProperties, encode_meta_properties

TIMEOUT_S = 60
PASSWORD = "store-password"
AUTHORITIES = {name: CertificateAuthority.make(name) for name in ("ours", "theirs")}
SERVERS = {name: AUTHORITIES["ours"].issue(name, hosts=["127.0.0.1"]) for name in ("first", "second")}
ISSUERS = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("staff", "partners")}


def write_stores(folder: Path) -> None:
    """Writes the key stores and trust stores that the tests name."""
    encryption = serialization.BestAvailableEncryption(PASSWORD.encode())
    key, certificate = serialization.load_pem_private_key(SERVERS["first"], None), x509.load_pem_x509_certificate(SERVERS["first"])
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    encrypted = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)
    files = {
        **{f"{name}.pem": pem for name, pem in SERVERS.items()},
        **{f"{name}.crt": authority.trusted() for name, authority in AUTHORITIES.items()},
        "client.pem": AUTHORITIES["ours"].issue("carol"),
        "elsewhere.pem": AUTHORITIES["ours"].issue("elsewhere", hosts=["elsewhere.invalid"]),
        "encrypted.pem": encrypted + certificate.public_bytes(serialization.Encoding.PEM),
        "first.p12": pkcs12.serialize_key_and_certificates(b"first", key, certificate, None, encryption),
        "ours.p12": pkcs12.serialize_key_and_certificates(None, None, None, [AUTHORITIES["ours"].certificate], encryption),
    }
    for name, data in files.items():
        (folder / name).write_bytes(data)


@attrs.define(eq=False)
class Node:
    """A node whose properties file is empty. Its listeners may have port 0; `ports` has the ports that they got."""

    directory: Path
    variables: Mapping[str, str]
    process: subprocess.Popen[bytes] = attrs.field(init=False)
    ports: dict[str, int] = attrs.field(factory=dict)

    @classmethod
    def formatted(cls, directory: Path, keys: Mapping[str, str], **variables: str) -> Node:
        (directory / "data").mkdir(parents=True)
        (directory / "server.properties").touch()
        node_id = NodeId(int(keys["node.id"]))
        meta = MetaProperties(node_id=node_id, directory_id=DirectoryId(bytes([node_id]) * 16), cluster_id="MkU3OEVBNTcwNTJENDM2Qg")
        (directory / "data" / META_PROPERTIES_FILE).write_bytes(encode_meta_properties(meta))
        keys = {**keys, "log.dirs": str(directory / "data")}
        return cls(directory, {variable_of(key): value for key, value in keys.items()} | variables)

    def start(self) -> None:
        path = self.directory / "log"
        environ = isolated_environment() | dict(self.variables)
        with path.open("wb") as log:
            self.process = subprocess.Popen(
                program("broker", str(self.directory / "server.properties")), stdout=log, stderr=log, env=environ
            )

        def is_listening() -> bool:
            assert self.process.poll() is None, path.read_text()
            line = re.search(r"listening.*addresses.*\n", path.read_text())
            self.ports = {name: int(port) for name, port in re.findall(r"([A-Z][A-Z0-9_-]*)://127.0.0.1:(\d+)", line[0])} if line else {}
            return bool(self.ports)

        try:
            wait_until(is_listening, timeout_s=TIMEOUT_S, what="the start of the node")
        except BaseException:
            self.kill()
            raise

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), TIMEOUT_S)


def start_tls(sock: socket.socket, *, certificate: Path | None = None) -> ssl.SSLSocket:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cadata=AUTHORITIES["ours"].trusted().decode())
    if certificate is not None:
        context.load_cert_chain(certificate)
    return context.wrap_socket(sock, server_hostname="127.0.0.1")


def call(sock: socket.socket, request: Any, version: int) -> Any:
    """Sends a request and returns its response. Raises `OSError` if the broker closes the connection."""
    api = api_of(request)
    sock.sendall(encode_request(api.key, version, 1, "probe", request))
    frame = _read_frame(sock)
    return read_message(api.response, version, frame, read_response_header(frame, api.key, version)[1])[0]


def may_describe(sock: socket.socket, topic: str) -> bool:
    request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
    return bool(call(sock, request, 4).topics[0].error_code != 29)


def authenticate(sock: socket.socket, mechanism: str, message: bytes) -> int | None:
    """Runs a one-message SASL exchange. Returns the session lifetime in ms, or None if the broker rejects the client."""
    if call(sock, SaslHandshakeRequest(mechanism=mechanism), 1).error_code:
        return None
    response = call(sock, SaslAuthenticateRequest(auth_bytes=message), 2)
    return None if response.error_code or response.auth_bytes else int(response.session_lifetime_ms)


def bearer(issuer: str = "staff", *, issued_in_s: int = 0, **claims: str) -> bytes:
    """Returns an OAUTHBEARER message. All issuers use the same key id, so only the signature tells them apart."""
    now = int(time.time())
    payload = {"sub": "bob", "iat": now + issued_in_s, "exp": now + 86_400, **claims}
    return f"n,,\x01auth=Bearer {jwt.encode(payload, ISSUERS[issuer], 'ES256', headers={'kid': 'key'})}\x01\x01".encode()


class JwksServer:
    """Serves the keys of an issuer at `/<issuer>/<anything>`, fails for other paths, and counts the requests for each path."""

    def __init__(self) -> None:
        self.requests: Counter[str] = Counter()
        requests = self.requests

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                requests[self.path.rpartition("/")[2]] += 1
                key = ISSUERS.get(self.path.split("/")[1])
                public = {} if key is None else json.loads(jwt.algorithms.ECAlgorithm.to_jwk(key.public_key()))
                body = json.dumps({"keys": [{**public, "kid": "key", "alg": "ES256"}]}).encode()
                self.send_response(503 if key is None else 200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: Any) -> None:
                pass

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self._server.socket.listen(128)
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()


@attrs.frozen
class Attempt:
    """A broker's attempt to authenticate. The fields after `certificate` are empty if the broker aborted the TLS handshake."""

    certificate: str
    tls_version: str = ""
    mechanism: str = ""
    user: str = ""


class FakePeer:
    """Stands in for a broker's inter-broker listener, and records how the other broker connects to it.

    It alternates between a certificate for 127.0.0.1 ("first") and one for another host ("elsewhere").
    """

    def __init__(self, folder: Path) -> None:
        self.attempts: list[Attempt] = []
        self._folder = folder
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.settimeout(0.05)
        self.port = self._listener.getsockname()[1]
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()
        self._listener.close()

    def _serve(self) -> None:
        certificates = itertools.cycle(("first", "elsewhere"))
        while not self._closed.is_set():
            with contextlib.suppress(OSError), self._listener.accept()[0] as sock:
                sock.settimeout(TIMEOUT_S)
                self.attempts.append(self._observe(sock, next(certificates)))

    def _observe(self, sock: socket.socket, certificate: str) -> Attempt:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self._folder / f"{certificate}.pem")
        try:
            secured = context.wrap_socket(sock, server_side=True)
        except ssl.SSLError as error:
            if "ALERT" not in (error.reason or ""):
                raise  # the broker gave up for another reason, such as a timeout
            return Attempt(certificate)
        with secured:
            header, handshake = _read_request(secured)
            secured.sendall(encode_response(header, SaslHandshakeResponse(mechanisms=[handshake.mechanism])))
            user = bytes(_read_request(secured)[1].auth_bytes).decode().split(",")[2].removeprefix("n=")
            return Attempt(certificate, secured.version() or "", handshake.mechanism, user)


@contextlib.contextmanager
def running(node: Node) -> Iterator[Node]:
    node.start()
    try:
        yield node
    finally:
        node.kill()


def _read_request(sock: socket.socket) -> tuple[Any, Any]:
    frame = _read_frame(sock)
    header, offset = read_request_header(frame)
    return header, read_request_body(header, frame, offset)


def _read_frame(sock: socket.socket) -> memoryview:
    return memoryview(_read(sock, int.from_bytes(_read(sock, 4), "big")))


def _read(sock: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (part := sock.recv(size - len(data))):
            raise ConnectionError("the peer closed the connection")
        data += part
    return data
