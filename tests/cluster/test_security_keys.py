"""Every `ssl.`, `sasl.`, authorizer and per-listener key either changes what happens on a connection, is rejected, or is named in a notice.

`TABLE` has a row for each key, and a test fails when a key has none. Each value of a row gets its own listener on one shared node, or its
own node if the key applies to a whole node. The nodes are configured through `KAFKA_...` variables only.
"""

from __future__ import annotations

import contextlib
import hashlib
import signal
import socket
import ssl
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs
import pytest

from raftkafka.broker.config.loader import ConfigError, config_from_properties
from raftkafka.broker.config.properties import PropertyEntry
from raftkafka.broker.config.property_checks import key_error
from raftkafka.cluster.waiting import poll_until
from raftkafka.metadata.acls import AclResource, Operation, Permission
from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.protocol.messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest, ScramCredentialUpsertion
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.incremental_alter_configs import AlterableConfig, AlterConfigsResource, IncrementalAlterConfigsRequest
from raftkafka.protocol.messages.metadata import MetadataRequest
from raftkafka.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from raftkafka.protocol.messages.sasl_handshake import SaslHandshakeRequest
from raftkafka.security.authorizer import STANDARD_AUTHORIZER
from raftkafka.security.certificate_names import subject_of
from raftkafka.security.jaas import module_of
from raftkafka.security.listener_keys import AUTHORIZER_KEYS, LISTENER_KEYS, MECHANISMS, keys_of_listener, prefix_of, split_key
from raftkafka.security.sasl import client_exchange
from raftkafka.security.tls import TlsError, server_context, tls_settings
from tests.balancing import NO_BALANCING
from tests.cluster import security_probes as probes
from tests.cluster.security_probes import AUTHORITIES, PASSWORD, SERVERS, FakePeer, JwksServer, Node, authenticate, bearer, call, connect
from tests.ports import unused_ports

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

REJECTED = "the node does not start"
CLOSED = "the connection is closed"
UNSET = None
HOUR_MS = "3600000"
PACKAGE = "org.apache.kafka.common.security"
SCRAM = ("SCRAM-SHA-256", "SCRAM-SHA-512")


@attrs.frozen
class Rig:
    """The running nodes. `peers[n]` receives the inter-broker connections that node n opens."""

    folder: Path
    jwks: JwksServer
    peers: Mapping[int, FakePeer]
    controller_port: int
    nodes: dict[int, Node] = attrs.field(factory=dict)


@attrs.frozen
class Target:
    """The target of a probe: one listener of one node."""

    rig: Rig
    node_id: int
    listener: str

    def connect(self) -> socket.socket:
        return connect(self.rig.nodes[self.node_id].ports[self.listener])

    def connect_tls(self, *, with_certificate: bool = False) -> ssl.SSLSocket:
        with self.connect() as sock:
            return probes.start_tls(sock, certificate=self.rig.folder / "client.pem" if with_certificate else None)


Probe = Callable[[Target], object]


@attrs.frozen
class OnListener:
    """A key with an effect on a listener. `cases` maps its values to what the probe observes; `others` are the listener's other keys."""

    protocol: str
    probe: Probe
    cases: Mapping[str | None, object]
    others: Mapping[str, str] = attrs.field(factory=dict)


@attrs.frozen
class OnNode:
    """A key with an effect on a whole node, or on the connections that it opens. Nodes 1 and 2 get the first and second value."""

    probe: Probe
    values: tuple[str | None, str | None]
    observed: tuple[object, object]
    prefix: str = ""
    rejected: tuple[str | None, ...] = ()


@attrs.frozen
class Rejected:
    """A key that is rejected with `value`. The values in `accepted` describe what the broker does anyway."""

    value: str
    accepted: tuple[str, ...] = ()


@attrs.frozen
class Ignored:
    """A key that is accepted with a notice, because the node is no less protected without it."""

    value: str


def jaas(mechanism: str, options: str = "") -> str:
    return f"{module_of(mechanism)} required {options};"


def server_name(target: Target) -> object:
    with target.connect_tls() as sock:
        return subject_of(sock.getpeercert(binary_form=True) or b"")


def negotiated(index: int) -> Probe:
    def probe(target: Target) -> object:
        with target.connect_tls() as sock:
            return (sock.cipher() or ())[index]

    return probe


def over_tls(topic: str, *, with_certificate: bool) -> Probe:
    def probe(target: Target) -> object:
        with target.connect_tls(with_certificate=with_certificate) as sock:
            return probes.may_describe(sock, topic)

    return probe


def as_user(user: str, topic: str) -> Probe:
    def probe(target: Target) -> object:
        with target.connect() as sock:
            return authenticate(sock, "PLAIN", f"\0{user}\0secret".encode()) is not None and probes.may_describe(sock, topic)

    return probe


def with_token(topic: str = "open", **arguments: Any) -> Probe:
    def probe(target: Target) -> object:
        with target.connect() as sock:
            return authenticate(sock, "OAUTHBEARER", bearer(**arguments)) is not None and probes.may_describe(sock, topic)

    return probe


def session_ms(mechanism: str) -> Probe:
    def probe(target: Target) -> object:
        with target.connect() as sock:
            if mechanism not in SCRAM:
                return authenticate(sock, mechanism, b"\0bob\0secret" if mechanism == "PLAIN" else bearer())
            call(sock, SaslHandshakeRequest(mechanism=mechanism), 1)
            exchange = client_exchange(mechanism, {"username": "bob", "password": "secret"}, nonce=b"nonce")
            challenge = call(sock, SaslAuthenticateRequest(auth_bytes=exchange.step(None) or b""), 2).auth_bytes
            return call(sock, SaslAuthenticateRequest(auth_bytes=exchange.step(bytes(challenge)) or b""), 2).session_lifetime_ms

    return probe


def fetches_jwks_again(target: Target) -> object:
    count = target.rig.jwks.requests[target.listener]
    return count > 2 if count else None


def large_login(target: Target) -> object:
    with target.connect() as sock:
        return authenticate(sock, "PLAIN", b"\0bob\0" + b"x" * 5_000)


def outbound(field: str, certificate: str = "first") -> Probe:
    def probe(target: Target) -> object:
        attempts = [each for each in target.rig.peers[target.node_id].attempts if each.certificate == certificate]
        return getattr(attempts[0], field) if attempts else None

    return probe


def registered_brokers(target: Target) -> object:
    with connect(target.rig.nodes[target.node_id].ports["ADMIN"]) as sock:
        return sorted(broker.node_id for broker in call(sock, MetadataRequest(topics=[]), 4).brokers)


def pem_part(server: str, index: int) -> str:
    """Returns the key (0) or the certificate (1) of a server."""
    return "-----BEGIN" + SERVERS[server].decode().split("-----BEGIN")[index + 1]


TLS = {"ssl.keystore.type": "PEM", "ssl.keystore.location": "<dir>/first.pem"}
TRUST = {"ssl.truststore.type": "PEM", "ssl.truststore.location": "<dir>/ours.crt"}
MUTUAL = {**TRUST, "ssl.client.auth": "required"}
INLINE = {"ssl.keystore.location": "", "ssl.keystore.key": pem_part("second", 0), "ssl.keystore.certificate.chain": pem_part("second", 1)}
KEY_P12 = {"ssl.keystore.type": "PKCS12", "ssl.keystore.location": "<dir>/first.p12", "ssl.keystore.password": PASSWORD}
TRUST_P12 = {**MUTUAL, "ssl.truststore.type": "PKCS12", "ssl.truststore.location": "<dir>/ours.p12", "ssl.truststore.password": PASSWORD}
USERS = {"sasl.enabled.mechanisms": "PLAIN", "plain.sasl.jaas.config": jaas("PLAIN", 'user_alice="secret" user_bob="secret"')}
JWKS_URL = "sasl.oauthbearer.jwks.endpoint.url"
BACKOFF = "sasl.oauthbearer.jwks.endpoint.retry.backoff"
OAUTH = {"sasl.enabled.mechanisms": "OAUTHBEARER", JWKS_URL: "<jwks>/staff/<listener>"}
BROKEN_JWKS = {**OAUTH, JWKS_URL: "<jwks>/broken/<listener>"}
ALL_MECHANISMS = {**USERS, **OAUTH, "sasl.enabled.mechanisms": ",".join(MECHANISMS)}
PEERS = prefix_of("peers")
TYPED_VALUES = {"sasl.oauthbearer.assertion.algorithm": "ES256", "sasl.oauthbearer.assertion.claim.jti.include": "true"}
SUPER_USERS = "User:ANONYMOUS;User:node"


def tls(probe: Probe, cases: Mapping[str | None, object], others: Mapping[str, str] | None = None) -> OnListener:
    return OnListener("SSL", probe, cases, {**TLS, **TRUST, **(others or {})})


def sasl(probe: Probe, cases: Mapping[str | None, object], others: Mapping[str, str] = OAUTH) -> OnListener:
    return OnListener("SASL_PLAINTEXT", probe, cases, others)


trusts_carol = over_tls("open", with_certificate=True)

TABLE: dict[str, OnListener | OnNode | Rejected | Ignored] = {
    # TLS
    "ssl.cipher.suites": tls(
        negotiated(0),
        {
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": "ECDHE-ECDSA-AES128-GCM-SHA256",
            "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
            "TLS_NO_SUCH_WITH_SUITE": REJECTED,
        },
    ),
    "ssl.client.auth": tls(over_tls("open", with_certificate=False), {"required": CLOSED, UNSET: True, "": REJECTED, "true": REJECTED}),
    "ssl.enabled.protocols": tls(negotiated(1), {"TLSv1.2": "TLSv1.2", UNSET: "TLSv1.3", "TLSv1.1": REJECTED}),
    "ssl.endpoint.identification.algorithm": OnNode(outbound("user", "elsewhere"), ("", UNSET), ("one", ""), PEERS, rejected=("htps",)),
    "ssl.key.password": tls(server_name, {PASSWORD: "CN=first", "wrong": REJECTED}, {"ssl.keystore.location": "<dir>/encrypted.pem"}),
    "ssl.keystore.certificate.chain": tls(server_name, {pem_part("second", 1): "CN=second", pem_part("first", 1): REJECTED}, INLINE),
    "ssl.keystore.key": tls(server_name, {pem_part("second", 0): "CN=second", pem_part("first", 0): REJECTED}, INLINE),
    "ssl.keystore.location": tls(server_name, {"<dir>/first.pem": "CN=first", "<dir>/second.pem": "CN=second", UNSET: REJECTED}),
    "ssl.keystore.password": tls(server_name, {PASSWORD: "CN=first", "wrong": REJECTED}, KEY_P12),
    "ssl.keystore.type": tls(server_name, {"PKCS12": "CN=first", "PEM": REJECTED}, KEY_P12),
    "ssl.principal.mapping.rules": tls(over_tls("locked", with_certificate=True), {"RULE:^CN=carol$/alice/": True, UNSET: False}, MUTUAL),
    "ssl.protocol": OnNode(outbound("tls_version"), ("TLSv1.2", UNSET), ("TLSv1.2", "TLSv1.3"), PEERS, rejected=("TLSv1.1",)),
    "ssl.truststore.certificates": tls(
        trusts_carol,
        {AUTHORITIES["ours"].trusted().decode(): True, AUTHORITIES["theirs"].trusted().decode(): CLOSED},
        {**MUTUAL, "ssl.truststore.location": ""},
    ),
    "ssl.truststore.location": tls(trusts_carol, {"<dir>/ours.crt": True, "<dir>/theirs.crt": CLOSED, UNSET: REJECTED}, MUTUAL),
    "ssl.truststore.password": tls(trusts_carol, {PASSWORD: True, "wrong": REJECTED}, TRUST_P12),
    "ssl.truststore.type": tls(trusts_carol, {"PKCS12": True, "PEM": REJECTED}, TRUST_P12),
    "ssl.allow.dn.changes": Ignored("false"),
    "ssl.allow.san.changes": Ignored("false"),
    "ssl.engine.factory.class": Rejected("example.Factory"),
    "ssl.keymanager.algorithm": Ignored("Other"),
    "ssl.provider": Rejected("BCJSSE", ("SunJSSE",)),
    "ssl.secure.random.implementation": Ignored("PKCS11"),
    "ssl.trustmanager.algorithm": Rejected("Other", ("PKIX",)),
    # SASL
    "sasl.enabled.mechanisms": sasl(as_user("bob", "open"), {"PLAIN": True, "SCRAM-SHA-256": False, "GSSAPI": REJECTED}, USERS),
    "sasl.jaas.config": Ignored(jaas("PLAIN", 'user_bob="secret"')),
    "plain.sasl.jaas.config": sasl(
        as_user("bob", "open"), {jaas("PLAIN", 'user_bob="secret"'): True, jaas("PLAIN", 'user_bob="other"'): False, UNSET: REJECTED}, USERS
    ),
    "scram-sha-256.sasl.jaas.config": OnNode(
        outbound("user"), (jaas(SCRAM[0], 'username="one" password="p"'), UNSET), ("one", "two"), PEERS
    ),
    "scram-sha-512.sasl.jaas.config": OnNode(
        outbound("user"), (UNSET, jaas(SCRAM[1], 'username="two" password="p"')), ("one", "two"), PEERS
    ),
    "oauthbearer.sasl.jaas.config": Rejected(jaas("OAUTHBEARER", 'unsecuredValidatorRequiredScope="admin"'), (jaas("OAUTHBEARER"),)),
    "sasl.mechanism.controller.protocol": OnNode(registered_brokers, ("PLAIN", "plain"), ([1, 2], [1, 2]), rejected=(UNSET, SCRAM[0])),
    "sasl.mechanism.inter.broker.protocol": OnNode(outbound("mechanism"), SCRAM, SCRAM, rejected=(UNSET,)),
    "sasl.server.max.receive.size": OnNode(large_login, (UNSET, "4000"), (None, CLOSED)),
    "connections.max.reauth.ms": sasl(session_ms("PLAIN"), {"70000": 70_000, UNSET: 0, "soon": REJECTED}, USERS),
    **{
        f"{mechanism.lower()}.connections.max.reauth.ms": sasl(
            session_ms(mechanism), {"60000": 60_000, UNSET: 90_000}, {**ALL_MECHANISMS, "connections.max.reauth.ms": "90000"}
        )
        for mechanism in MECHANISMS
    },
    # OAUTHBEARER
    "sasl.oauthbearer.clock.skew.seconds": sasl(with_token(issued_in_s=3_600), {"7200": True, UNSET: False}),
    "sasl.oauthbearer.expected.audience": sasl(with_token(aud="shop"), {"bank,shop": True, "bank": False}),
    "sasl.oauthbearer.expected.issuer": sasl(with_token(iss="staff"), {"staff": True, "partners": False}),
    "sasl.oauthbearer.jwks.endpoint.refresh.ms": sasl(fetches_jwks_again, {"100": True, UNSET: False}),
    f"{BACKOFF}.ms": sasl(fetches_jwks_again, {"1": True, HOUR_MS: False}, {**BROKEN_JWKS, f"{BACKOFF}.max.ms": HOUR_MS}),
    f"{BACKOFF}.max.ms": sasl(fetches_jwks_again, {"1": True, HOUR_MS: False}, {**BROKEN_JWKS, f"{BACKOFF}.ms": HOUR_MS}),
    JWKS_URL: sasl(with_token(issuer="partners"), {"<jwks>/partners/<listener>": True, "<jwks>/staff/<listener>": False, UNSET: REJECTED}),
    "sasl.oauthbearer.sub.claim.name": sasl(with_token("locked", email="alice"), {"email": True, UNSET: False}),
    "sasl.oauthbearer.jwt.validator.class": Rejected("example.Validator", (f"{PACKAGE}.oauthbearer.BrokerJwtValidator",)),
    # Authorization
    "allow.everyone.if.no.acl.found": OnNode(as_user("bob", "open"), ("true", UNSET), (True, False)),
    "authorizer.class.name": OnNode(as_user("bob", "locked"), (STANDARD_AUTHORIZER,) * 2, (False, False), rejected=(UNSET, "example.Acls")),
    "super.users": OnNode(as_user("alice", "locked"), (f"{SUPER_USERS};User:alice", SUPER_USERS), (True, False)),
    "early.start.listeners": Ignored("USERS"),
    "principal.builder.class": Rejected("example.Builder", (f"{PACKAGE}.authenticator.DefaultKafkaPrincipalBuilder",)),
    "security.providers": Ignored("example.Provider"),
    # Limits, which can only be set for a whole node
    "max.connections": Rejected("7"),
    "max.connection.creation.rate": Rejected("7"),
    # Java plugins
    **{
        f"{prefix}sasl.{name}.class": Rejected("example.Plugin") if name.startswith("server") else Ignored("example.Plugin")
        for prefix in ("", *(f"{mechanism.lower()}." for mechanism in MECHANISMS))
        for name in ("client.callback.handler", "login", "login.callback.handler", "server.callback.handler")
    },
    "oauthbearer.sasl.server.callback.handler.class": Rejected(
        "example.Handler",
        (f"{PACKAGE}.oauthbearer.OAuthBearerValidatorCallbackHandler",),
    ),
    # Delegation tokens, Kerberos, and a broker's own OAuth login
    **{
        key: Ignored(TYPED_VALUES.get(key, "7"))
        for key in (
            *(f"delegation.token.{name}" for name in ("expiry.check.interval.ms", "expiry.time.ms", "max.lifetime.ms", "secret.key")),
            *(f"sasl.kerberos.{name}" for name in ("kinit.cmd", "min.time.before.relogin", "principal.to.local.rules", "service.name")),
            *(f"sasl.kerberos.ticket.renew.{name}" for name in ("jitter", "window.factor")),
            *(f"sasl.login.{name}.ms" for name in ("connect.timeout", "read.timeout", "retry.backoff", "retry.backoff.max")),
            *(f"sasl.login.refresh.{name}" for name in ("buffer.seconds", "min.period.seconds", "window.factor", "window.jitter")),
            *(f"sasl.oauthbearer.assertion.{name}" for name in ("algorithm", "file", "template.file")),
            *(f"sasl.oauthbearer.assertion.claim.{name}" for name in ("aud", "exp.seconds", "iss", "jti.include", "nbf.seconds", "sub")),
            *(f"sasl.oauthbearer.assertion.private.key.{name}" for name in ("file", "passphrase")),
            *(f"sasl.oauthbearer.client.credentials.client.{name}" for name in ("id", "secret")),
            *(f"sasl.oauthbearer.{name}" for name in ("jwt.retriever.class", "scope", "scope.claim.name", "token.endpoint.url")),
        )
    },
}
# An OAuth key may also have the mechanism's prefix, and then does the same.
TABLE |= {f"oauthbearer.{key}": row for key, row in TABLE.items() if key.startswith("sasl.oauthbearer.")}

LISTENER_ROWS = {key: row for key, row in TABLE.items() if isinstance(row, OnListener)}
NODE_ROWS = {key: row for key, row in TABLE.items() if isinstance(row, OnNode)}
REJECTED_ROWS = {key: row for key, row in TABLE.items() if isinstance(row, Rejected)}


def listener_name(key: str, value: str | None) -> str:
    """Returns the name of the listener for this key and value. The name has an underscore and a hyphen, which variables must encode."""
    return f"KEY_{list(TABLE).index(key)}-{list(LISTENER_ROWS[key].cases).index(value)}"


def listener_keys(rig: Rig, key: str, value: str | None) -> dict[str, str]:
    """Returns the configs of the listener for this key and value, without the listener prefix."""
    spellings = (key, key.replace("oauthbearer.sasl.", "sasl."))
    keys = {name: text for name, text in LISTENER_ROWS[key].others.items() if name not in spellings}
    keys |= {} if value is None else {key: value}
    listener = listener_name(key, value)
    return {
        name: text.replace("<dir>", str(rig.folder)).replace("<jwks>", rig.jwks.url).replace("<listener>", listener)
        for name, text in keys.items()
    }


def node_keys(rig: Rig, node_id: int, listeners: Mapping[str, tuple[str, Mapping[str, str]]]) -> dict[str, str]:
    """Returns the configuration of a node that has the common listeners plus `listeners`, which maps names to a protocol and configs."""
    stores = {key: value.replace("<dir>", str(rig.folder)) for key, value in (TLS | TRUST).items()}
    node_login = jaas("PLAIN", 'username="node" password="secret" user_node="secret"')
    listeners = {
        "ADMIN": ("PLAINTEXT", {}),
        "USERS": ("SASL_PLAINTEXT", {**ALL_MECHANISMS, JWKS_URL: f"{rig.jwks.url}/staff/USERS"}),
        "PEERS": ("SASL_SSL", {**stores, "sasl.enabled.mechanisms": ",".join(SCRAM)}),
        "RELOADED": ("SSL", stores),
        "CONTROLLER": ("SASL_PLAINTEXT", {"sasl.enabled.mechanisms": "PLAIN", "plain.sasl.jaas.config": node_login}),
        **listeners,
    }
    ports = {name: rig.controller_port if name == "CONTROLLER" else 0 for name in listeners if node_id == 1 or name != "CONTROLLER"}
    # Each node advertises the fake peer that records the other node's connections.
    advertised = {"PEERS": rig.peers[3 - node_id].port}
    return {
        "node.id": str(node_id),
        "process.roles": "broker,controller" if node_id == 1 else "broker",
        "controller.quorum.voters": f"1@127.0.0.1:{rig.controller_port}",
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "PEERS",
        "listeners": ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items()),
        "advertised.listeners": ",".join(f"{name}://127.0.0.1:{advertised.get(name, 0)}" for name in ports if name != "CONTROLLER"),
        "listener.security.protocol.map": ",".join(f"{name}:{protocol}" for name, (protocol, _) in listeners.items()),
        **{prefix_of(name) + key: value for name, (_, keys) in listeners.items() for key, value in keys.items()},
        **{row.prefix + key: value for key, row in NODE_ROWS.items() if (value := row.values[node_id - 1]) is not None},
    }


def expect(probe: Probe, target: Target, expected: object) -> None:
    """Waits until a probe has this result. On timeout, the failure shows the result that it has instead."""
    if not poll_until(lambda: observe(probe, target) == expected, timeout_s=probes.TIMEOUT_S, interval_s=0.05):
        assert observe(probe, target) == expected, target.listener


def observe(probe: Probe, target: Target) -> object:
    try:
        return probe(target)
    except (ssl.SSLError, ConnectionError):
        return CLOSED


def alter(rig: Rig, key: str, value: str, *, node_id: int = 1, validate_only: bool = True) -> str:
    """Changes a config of a running broker, and returns the error message, which is empty on success."""
    resource = AlterConfigsResource(
        resource_type=4, resource_name=str(node_id), configs=[AlterableConfig(name=key, config_operation=0, value=value)]
    )
    with connect(rig.nodes[node_id].ports["ADMIN"]) as sock:
        (response,) = call(sock, IncrementalAlterConfigsRequest(resources=[resource], validate_only=validate_only), 1).responses
    return str(response.error_message) if response.error_code else ""


def startup_error(keys: Mapping[str, str]) -> str:
    """Returns the error that would stop a node with these configs from starting, or an empty string."""
    try:
        config = config_from_properties(keys)
        for name in (name for name, protocol in config.protocols.items() if protocol.endswith("SSL")):
            server_context(tls_settings(keys_of_listener(name, config.security_keys)))
    except (ConfigError, TlsError) as error:
        return str(error)
    return ""


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    folder = tmp_path_factory.mktemp("keys")
    probes.write_stores(folder)
    with contextlib.ExitStack() as stack:
        peers = {node_id: stack.enter_context(contextlib.closing(FakePeer(folder))) for node_id in (1, 2)}
        rig = Rig(folder, stack.enter_context(contextlib.closing(JwksServer())), peers, *unused_ports(1))
        listeners = {
            listener_name(key, value): (row.protocol, listener_keys(rig, key, value))
            for key, row in LISTENER_ROWS.items()
            for value, expected in row.cases.items()
            if expected != REJECTED
        }
        for node_id in (1, 2):
            keys = node_keys(rig, node_id, listeners if node_id == 1 else {}) | NO_BALANCING
            rig.nodes[node_id] = stack.enter_context(probes.running(Node.formatted(folder / f"node{node_id}", keys)))
        expect(registered_brokers, Target(rig, 1, "ADMIN"), [1, 2])
        _create_acl_and_users(rig)
        _make_the_nodes_follow_each_other(rig)
        yield rig


def _make_the_nodes_follow_each_other(rig: Rig) -> None:
    """Creates a partition in each direction, and another pair if a slow machine moves a leader before the fake peers have seen enough."""
    assignments = [CreatableReplicaAssignment(partition_index=index, broker_ids=ids) for index, ids in enumerate(([1, 2], [2, 1]))]

    def has_seen_enough() -> bool:
        return all(len({attempt.certificate for attempt in list(peer.attempts)}) == 2 for peer in rig.peers.values())

    for number in range(probes.TIMEOUT_S // 3):
        topic = CreatableTopic(name=f"replicated-{number}", num_partitions=-1, replication_factor=-1, assignments=assignments, configs=[])
        with contextlib.suppress(TimeoutError, ConnectionError), Target(rig, 1, "ADMIN").connect() as sock:
            call(sock, CreateTopicsRequest(topics=[topic]), 4)
            if poll_until(has_seen_enough, timeout_s=3):
                return


def _create_acl_and_users(rig: Rig) -> None:
    """Restricts the topic `locked` to super users, and creates SCRAM credentials for bob."""
    acl = AclCreation(
        resource_type=AclResource.TOPIC,
        resource_name="locked",
        principal="User:*",
        host="*",
        operation=Operation.ALL,
        permission_type=Permission.DENY,
    )
    users = [
        ScramCredentialUpsertion(
            name="bob", mechanism=code, iterations=4096, salt=b"salt", salted_password=hashlib.pbkdf2_hmac(digest, b"secret", b"salt", 4096)
        )
        for code, digest in ((1, "sha256"), (2, "sha512"))
    ]
    admin = Target(rig, 1, "ADMIN")

    def succeeds(request: object, version: int) -> None:
        def probe(target: Target) -> object:
            with target.connect() as sock:
                return call(sock, request, version).results[0].error_code

        expect(probe, admin, 0)

    succeeds(CreateAclsRequest(creations=[acl]), 1)
    for user in users:
        succeeds(AlterUserScramCredentialsRequest(deletions=[], upsertions=[user]), 0)


def test_every_security_key_has_a_row() -> None:
    prefixes = ("ssl.", "sasl.", "authorizer.", "delegation.", "early.start.", "principal.", "security.providers")
    assert set(TABLE) == {*(key for key in BROKER_DEFS if key.startswith(prefixes)), *AUTHORIZER_KEYS, *LISTENER_KEYS}


@pytest.mark.parametrize("prefix", ["", "plain.", "gssapi.", "scram-sha-1."])
def test_a_per_listener_key_without_a_row_is_rejected(prefix: str) -> None:
    for name in {prefix + key for key in (*BROKER_DEFS, *AUTHORIZER_KEYS)} - set(LISTENER_KEYS):
        if not prefix or name.startswith((f"{prefix}ssl.", f"{prefix}sasl.j", f"{prefix}conn")):
            assert key_error(PropertyEntry(prefix_of("users") + name, "1", "test")), name


@pytest.mark.parametrize("key", LISTENER_ROWS)
def test_key_changes_what_a_listener_does(rig: Rig, key: str) -> None:
    row = LISTENER_ROWS[key]
    assert len(set(row.cases.values())) > 1
    for value, expected in row.cases.items():
        listener, keys = listener_name(key, value), listener_keys(rig, key, value)
        if expected == REJECTED:
            assert startup_error(node_keys(rig, 1, {listener: (row.protocol, keys)})), value
        else:
            expect(row.probe, Target(rig, 1, listener), expected)


@pytest.mark.parametrize("key", [key for key in LISTENER_ROWS if key in BROKER_DEFS])
def test_key_without_the_listener_prefix_does_the_same(rig: Rig, key: str) -> None:
    row = LISTENER_ROWS[key]
    value = next(iter(row.cases))
    keys = listener_keys(rig, key, value)
    others = {name: text for name, text in keys.items() if name != key}
    config = config_from_properties(node_keys(rig, 1, {"TESTED": (row.protocol, others)}) | {key: keys[key]} | _overrides(key))
    assert keys_of_listener("TESTED", config.security_keys).items() >= keys.items()


def _overrides(key: str) -> dict[str, str]:
    """Keeps a key that is set for all listeners from clashing with the key stores of the listeners that every node has."""
    clashes = key.startswith(("ssl.keystore.", "ssl.truststore.")) and not key.endswith((".type", ".location"))
    return {prefix_of(name) + key: "" for name in ("PEERS", "RELOADED") if clashes}


@pytest.mark.parametrize("key", NODE_ROWS)
def test_key_changes_what_a_node_does(rig: Rig, key: str) -> None:
    row = NODE_ROWS[key]
    assert row.observed[0] != row.observed[1] or UNSET in row.rejected
    for node_id, expected in enumerate(row.observed, start=1):
        expect(row.probe, Target(rig, node_id, "USERS"), expected)
    keys = node_keys(rig, 1, {})
    for value in row.rejected:
        changed = {**keys, row.prefix + key: value}
        assert key in startup_error({name: text for name, text in changed.items() if text is not None}), value
    if not row.prefix:
        value_that_differs = SCRAM[1] if key.startswith("sasl.mechanism.") else row.values[0] or row.values[1] or ""
        assert prefix_of("users") + key in startup_error({**keys, prefix_of("users") + key: value_that_differs})


def test_ignored_keys_are_named_in_notices(rig: Rig) -> None:
    rows = {key: row.value for key, row in TABLE.items() if isinstance(row, Ignored)}
    keys = {key: value for key, value in rows.items() if key in BROKER_DEFS}
    keys |= {prefix_of("users") + key: value for key, value in rows.items() if key in LISTENER_KEYS}
    notices = config_from_properties(node_keys(rig, 1, {}) | keys).notices
    assert {name for notice in notices for name in notice.rpartition(": ")[2].split(", ")} >= keys.keys()


@pytest.mark.parametrize("key", REJECTED_ROWS)
def test_key_is_rejected(rig: Rig, key: str) -> None:
    row, keys = REJECTED_ROWS[key], node_keys(rig, 1, {})
    listener = PEERS if key.startswith("ssl.") else prefix_of("users")
    is_global = key in BROKER_DEFS and not key.startswith("max.")
    for name in [*([key] if is_global else []), *([listener + key] if key in LISTENER_KEYS else [])]:
        assert key in startup_error({**keys, name: row.value})
        assert key in alter(rig, name, row.value)
        for value in row.accepted:
            assert startup_error({**keys, name: value}) == ""


@pytest.mark.parametrize("key", [key for key in (*LISTENER_ROWS, *NODE_ROWS) if not key.startswith("ssl.")])
def test_key_that_is_read_only_at_startup_cannot_be_changed_on_a_running_broker(rig: Rig, key: str) -> None:
    row = TABLE[key]
    assert isinstance(row, OnListener | OnNode)
    value = next(value for value in (row.cases if isinstance(row, OnListener) else row.values) if value is not None)
    for name in [prefix_of("users") + key, *([] if split_key(prefix_of("users") + key).mechanism else [key])]:
        assert name in alter(rig, name, value)


@pytest.mark.parametrize(
    ("key", "value", "says"),
    [
        ("listener.name.relaoded.ssl.client.auth", "required", "this node has no listener RELAODED"),
        ("listener.name.admin.ssl.client.auth", "required", "the listener ADMIN uses PLAINTEXT, without SSL"),
        ("listener.name.reloaded.sasl.enabled.mechanisms", "PLAIN", "listener.name.reloaded.sasl.enabled.mechanisms"),
        ("listener.name.controller.connections.max.reauth.ms", "1", "listener.name.controller.connections.max.reauth.ms"),
    ],
)
def test_key_for_a_listener_that_it_cannot_apply_to_is_rejected(rig: Rig, key: str, value: str, says: str) -> None:
    assert says in startup_error({**node_keys(rig, 1, {}), key: value})
    assert says in alter(rig, key, value)


def test_dynamic_tls_config_is_enforced_from_the_first_connection_after_a_restart(rig: Rig) -> None:
    target, anonymous = Target(rig, 2, "RELOADED"), over_tls("open", with_certificate=False)
    expect(anonymous, target, True)
    expect(lambda _: alter(rig, "listener.name.reloaded.ssl.client.auth", "required", node_id=2, validate_only=False), target, "")
    expect(anonymous, target, CLOSED)
    rig.nodes[2].kill()
    rig.nodes[1].process.send_signal(signal.SIGSTOP)  # so that the restarted broker cannot fetch metadata yet
    try:
        rig.nodes[2].start()
        early = target.connect()
    finally:
        rig.nodes[1].process.send_signal(signal.SIGCONT)
    with early, pytest.raises((ssl.SSLError, ConnectionError)), probes.start_tls(early) as sock:
        probes.may_describe(sock, "open")
    expect(over_tls("open", with_certificate=True), target, False)
