"""Measures the cost of TLS: throughput over a TLS listener, and new connections per second.

In both systems the nodes use a plaintext listener among themselves, so only client traffic is encrypted.
"""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import attrs

from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.security.certificates import LOCAL_HOSTS, CertificateAuthority
from raftkafka.cluster.systems import second_address
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request
from raftkafka.protocol.messages.api_versions import ApiVersionsRequest

_API_VERSIONS = encode_request(
    ApiKey.API_VERSIONS, 3, 1, "bench", ApiVersionsRequest(client_software_name="bench", client_software_version="1")
)


def encrypted(make: Callable[..., Nodes], directory: Path, node_count: int) -> Nodes:
    """Returns a cluster whose client listener uses TLS with a P-256 key."""
    directory.mkdir(parents=True)
    authority = CertificateAuthority.make("bench")
    (directory / "ca.pem").write_bytes(authority.trusted())
    (directory / "node.pem").write_bytes(authority.issue("node", hosts=LOCAL_HOSTS))

    def settings(node: NodeLayout) -> Mapping[str, object]:
        listeners = f"SSL://{node.address},BETWEEN://{second_address(node)}"
        return {
            "listeners": f"{listeners},CONTROLLER://{node.controller_address}",
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "SSL:SSL,BETWEEN:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "BETWEEN",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": directory / "node.pem",
        }

    system = make(directory / "nodes", node_count, settings)
    return attrs.evolve(system, security={"security.protocol": "SSL", "ssl.ca.location": str(directory / "ca.pem")})


def connections_per_second(system: Nodes, *, seconds: float) -> float:
    """Returns the rate of sequential connections, each of which completes a TLS handshake and an ApiVersions request."""
    context = ssl.create_default_context(cafile=system.security["ssl.ca.location"])
    port, count, begin = system.node(1).port, 0, time.monotonic()
    while time.monotonic() < begin + seconds:
        with (
            socket.create_connection(("127.0.0.1", port), timeout=10) as plain,
            context.wrap_socket(plain, server_hostname="127.0.0.1") as connection,
        ):
            connection.sendall(_API_VERSIONS)
            if not connection.recv(4):
                raise TimeoutError(f"{system.name} has closed a new connection")
        count += 1
    return count / (time.monotonic() - begin)
