"""A single broker that requires SASL authentication: ours or Apache Kafka's, with the same configs."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import attrs
import trio

from raftkafka.base.errors import PeerError
from raftkafka.client.cluster import ClusterClient, open_cluster
from raftkafka.client.connection import RequestFailed
from raftkafka.client.security import ClientSecurity
from raftkafka.cluster import systems
from raftkafka.cluster.layout import NodeLayout
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.metadata.acls import AclResource, Permission
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest

ADMIN, BOB, CAROL = "admin", "bob", "carol"
PASSWORDS = {ADMIN: "a-secret", BOB: "b-secret", CAROL: "c-secret"}
_PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SMALL_HEAP = ("-Xms128m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")


def client_keys(user: str, password: str | None = None) -> dict[str, str]:
    """Returns the security configs for a client that authenticates as `user`."""
    return {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": f'{_PLAIN} username="{user}" password="{password or PASSWORDS[user]}";',
    }


def settings(node: NodeLayout) -> Mapping[str, object]:
    users = " ".join(f'user_{user}="{password}"' for user, password in PASSWORDS.items())
    scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    return {
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config": scram,
        "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config": scram,
        "listeners": f"SASL_PLAINTEXT://{node.address},CONTROLLER://{node.controller_address}",
        "advertised.listeners": f"SASL_PLAINTEXT://{node.address}",
        "listener.security.protocol.map": "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "SASL_PLAINTEXT",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{_PLAIN} username="{ADMIN}" password="{PASSWORDS[ADMIN]}" {users};',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": f"User:{ADMIN};User:ANONYMOUS",  # ANONYMOUS is the principal on the controller's plaintext listener
        "offsets.topic.num.partitions": 2,
        "transaction.state.log.num.partitions": 2,
        "auto.create.topics.enable": "false",
    }


@contextlib.contextmanager
def secured_system(kind: str, directory: Path, **more: object) -> Iterator[Nodes]:
    """Starts a broker and yields it once it responds to the admin user.

    `kind` is "ours" or "apache". `more` holds extra configs, with underscores in place of dots.
    """

    def all_settings(node: NodeLayout) -> Mapping[str, object]:
        return {**settings(node), **{key.replace("_", "."): value for key, value in more.items()}}

    if kind == "ours":
        system = systems.raftkafka(directory, 1, all_settings)
    else:
        system = systems.apache_kafka(directory, 1, all_settings, jvm_flags=SMALL_HEAP)
    system.start(system.node_ids)
    try:
        wait_until(lambda: is_responding(system), what="a response to the admin user")
        yield system
    finally:
        system.close()


def is_responding(system: Nodes) -> bool:
    async def ask(client: ClusterClient) -> bool:
        return bool(await client.brokers())

    try:
        return bool(as_user(system, ADMIN, ask, timeout_s=2))
    except (RequestFailed, PeerError):
        return False


def as_user(system: Nodes, user: str, work: Any, *, timeout_s: float = TIMEOUT_S) -> Any:
    """Calls `work` with a client that is authenticated as `user`, and returns the result."""

    async def run() -> Any:
        security = attrs.evolve(ClientSecurity.of(client_keys(user)), cluster_id=system.layout.cluster_id)
        async with open_cluster(system.bootstrap, client_id="acl-test", timeout_s=timeout_s, security=security) as client:
            return await work(client)

    return trio.run(run)


async def allow(client: ClusterClient, user: str, operation: int, resource_type: AclResource, name: str, **other: Any) -> None:
    """Creates an ALLOW ACL for a user. `other` holds further fields of the ACL."""
    rule = {"principal": f"User:{user}", "host": "*", "operation": operation, "permission_type": Permission.ALLOW, **other}
    creation = AclCreation(resource_type=resource_type, resource_name=name, **rule)
    response = await client.send_to_controller(CreateAclsRequest(creations=[creation]))
    assert [result.error_code for result in response.results] == [0], response


async def delete_acls_of(client: ClusterClient, user: str) -> None:
    """Deletes all ACLs of a user."""
    wanted = DeleteAclsFilter(
        resource_type_filter=1, pattern_type_filter=1, principal_filter=f"User:{user}", operation=1, permission_type=1
    )
    response = await client.send_to_controller(DeleteAclsRequest(filters=[wanted]))
    assert [result.error_code for result in response.filter_results] == [0], response
