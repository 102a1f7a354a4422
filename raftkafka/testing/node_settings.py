"""The `server.properties` of a test cluster's nodes, and the settings with which its clients connect. There are three kinds of cluster:

    kind                            the application's listener          the listener of the brokers and the supervisor
    plaintext                       PLAINTEXT                           the same
    `secure=True`                   SASL_SSL                            the same
    an authorizer in `settings`     PLAINTEXT, as User:ANONYMOUS        SASL_SSL

Invariant: wherever ACLs apply, the brokers and the supervisor authenticate as super users. The test's ACLs therefore restrict its
application, but never replication or the methods of `Cluster`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping

import attrs

from raftkafka.cluster.folder.node_files import settings_of, write_node_files
from raftkafka.cluster.layout import ClusterError, ClusterLayout, NodeLayout, save_layout
from raftkafka.cluster.security import securing
from raftkafka.cluster.systems import SECOND_PORT_OFFSET, second_address

TEST_DEFAULTS: Mapping[str, str] = {"offsets.topic.num.partitions": "5", "group.initial.rebalance.delay.ms": "0"}
"""These make a new consumer group usable at once."""

_SUPER_USERS = "super.users"
_MECHANISMS = "sasl.enabled.mechanisms"
_PROTOCOLS = "listener.security.protocol.map"


def with_http_ports(layout: ClusterLayout) -> ClusterLayout:
    """Gives each node the second port beside its broker port for its HTTP endpoint, and saves the layout."""
    layout = attrs.evolve(layout, nodes=tuple(attrs.evolve(node, http_port=node.port + SECOND_PORT_OFFSET) for node in layout.nodes))
    save_layout(layout)
    return layout


def write_cluster_files(layout: ClusterLayout, *, settings: Mapping[str, str], secure: bool) -> dict[str, dict[str, str]]:
    """Writes the files of all nodes and clients. Returns the fields of a `ClientSettings` by user; "" is the default user."""
    if "listeners" in settings:
        raise ClusterError("settings cannot change listeners, because the cluster chooses free ports. For TLS and SASL use secure=True.")
    secured = secure or bool(settings.get("authorizer.class.name", "").strip())
    if secured:
        securing.secure(layout)
    for node in layout.nodes:
        write_node_files(layout, node)
        generated = settings_of(node)
        added = {**TEST_DEFAULTS, **settings}
        if secured and _SUPER_USERS in settings:
            added[_SUPER_USERS] = f"{generated[_SUPER_USERS]};{settings[_SUPER_USERS]}"
        if secured and _MECHANISMS in settings:  # The brokers, the supervisor and the ready client settings use PLAIN.
            own_key = f"listener.name.{securing.LISTENER.lower()}.{_MECHANISMS}"
            added[own_key] = ",".join(dict.fromkeys(["PLAIN", *settings[_MECHANISMS].replace(",", " ").split()]))
        if secured and not secure:
            added |= _with_plaintext_listener(node, generated, settings)
        with node.properties_path.open("a", encoding="utf-8") as file:
            file.writelines(f"{key}={value}\n" for key, value in added.items())
    if not secured:
        return {"": _plaintext_client(layout, layout.bootstrap)}
    user = _authenticated_client(layout, securing.USER_NAME, securing.USER)
    return {
        "": user if secure else _plaintext_client(layout, ",".join(map(second_address, layout.nodes))),
        securing.USER_NAME: user,
        securing.ADMIN_NAME: _authenticated_client(layout, securing.ADMIN_NAME, securing.ADMIN),
    }


def _with_plaintext_listener(node: NodeLayout, generated: Mapping[str, str], settings: Mapping[str, str]) -> dict[str, str]:
    """Adds the application's listener to a secured node. The test's settings may change the security protocol of that listener only."""
    listener = f"PLAINTEXT://{second_address(node)}"
    protocols = f"PLAINTEXT:PLAINTEXT,{settings.get(_PROTOCOLS, '')},{generated[_PROTOCOLS]}"
    by_listener = {entry.partition(":")[0].strip().upper(): entry for entry in protocols.split(",") if entry.strip()}
    return {
        "listeners": f"{generated['listeners']},{listener}",
        "advertised.listeners": f"{generated['advertised.listeners']},{listener}",
        _PROTOCOLS: ",".join(by_listener.values()),
        "inter.broker.listener.name": securing.LISTENER,
    }


def _plaintext_client(layout: ClusterLayout, bootstrap: str) -> dict[str, str]:
    path = layout.directory / "plaintext.properties"
    path.write_text(f"bootstrap.servers={bootstrap}\nsecurity.protocol=PLAINTEXT\n")
    return {"bootstrap_servers": bootstrap, "properties_file": os.fspath(path)}


def _authenticated_client(layout: ClusterLayout, username: str, file_name: str) -> dict[str, str]:
    folder = layout.directory / securing.FOLDER
    with (folder / file_name).open("a") as file:
        file.write(f"bootstrap.servers={layout.bootstrap}\n")
    return {
        "bootstrap_servers": layout.bootstrap,
        "properties_file": os.fspath(folder / file_name),
        "username": username,
        "password": securing.password_in(folder / file_name),
        "ca_file": os.fspath(folder / securing.TRUSTED),
    }
