"""`make secure`: enables TLS, SASL and ACLs on a running plaintext cluster without downtime.

    plaintext ──`secure`──▶ every node has a plaintext and a secured listener ──`secure ONLY=1`──▶ secured

1. Each node gets a secured listener. The controller listener accepts connections with and without TLS.
2. The nodes authenticate to each other, and the authorizer is enabled. Clients of the plaintext listener are still allowed everything.
3. After the clients have migrated, the plaintext listeners and `allow.everyone.if.no.acl.found` are removed.

Each step ends with a rolling restart.

Invariants
- Each step is idempotent, so an interrupted step is simply repeated.
- The cluster commands use the plaintext listeners for as long as these exist (`securing.is_secured`).
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.text_files import without_bom
from raftkafka.cluster.elastic.rolling import roll
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import FORMAT_VERSION, HOST, ROLL_FILE, ClusterError, ClusterLayout, NodeLayout, read_state, save_layout
from raftkafka.cluster.node_files import CONTROLLER_LISTENER, settings_of, with_value
from raftkafka.cluster.ports import free_range
from raftkafka.cluster.securing import (
    AUTHORITY,
    FOLDER,
    LISTENER,
    MIGRATION_FILE,
    allow_user,
    how_to_connect,
    is_secured,
    node_settings,
    secure,
    write_certificate,
)

PLAINTEXT = "PLAINTEXT"
_TLS_OPTIONAL = "controller.listener.tls.optional=true\n"
_INTER_BROKER = f"inter.broker.listener.name={LISTENER}\n"
_ALLOW_EVERYONE = "allow.everyone.if.no.acl.found=true\n"
_STEP_2_KEYS = ("authorizer.class.name=", "http.listener.password=")
"""The configs that are added only in step 2, when all nodes can authenticate each other."""
_OWN_KEYS = ("ssl.", "sasl.", "listener.name.", "listener.security.protocol.map", "authorizer.", "inter.broker.listener.name")

Rewrite = Callable[[bytes, NodeLayout], bytes]
"""A function that rewrites a node's `server.properties`."""


async def add_secured_listeners(layout: ClusterLayout) -> None:
    """Runs steps 1 and 2."""
    state = layout.directory / FOLDER / MIGRATION_FILE
    if is_secured(layout.directory):
        raise ClusterError(f"cluster {layout.name} is already secured.")
    if not state.exists():
        for node in layout.nodes:
            _require_plain(node)
        first = free_range(layout.node_count)
        state.parent.mkdir(exist_ok=True)
        ports = {str(node.node_id): first + index for index, node in enumerate(layout.nodes)}
        write_atomically(state, json.dumps({"version": FORMAT_VERSION, "ports": ports}) + "\n")
    if not (layout.directory / FOLDER / AUTHORITY).exists():
        secure(layout)
    secured = _with_secured_ports(layout)

    def with_listener(text: bytes, node: NodeLayout) -> bytes:
        if _TLS_OPTIONAL.encode() in text or _INTER_BROKER.encode() in text:
            return text
        listener = f",{LISTENER}://{HOST}:{secured.node(node.node_id).port}"
        for key in ("listeners", "advertised.listeners"):
            text = with_value(text, key, lambda value: value + listener)
        protocols = f"listener.security.protocol.map={PLAINTEXT}:{PLAINTEXT},{LISTENER}:{LISTENER},{CONTROLLER_LISTENER}:SSL\n"
        settings = "".join(line for line in node_settings(layout, node).splitlines(keepends=True) if not line.startswith(_STEP_2_KEYS))
        return text + (settings + protocols + _TLS_OPTIONAL).encode()

    def with_authorizer(text: bytes, node: NodeLayout) -> bytes:
        authorizer = "".join(line for line in node_settings(layout, node).splitlines(keepends=True) if line.startswith(_STEP_2_KEYS))
        return text.replace(_TLS_OPTIONAL.encode(), (_INTER_BROKER + authorizer + _ALLOW_EVERYONE).encode())

    for node in layout.nodes:
        write_certificate(layout, node)
    if any(_INTER_BROKER.encode() not in node.properties_path.read_bytes() for node in layout.nodes):
        await _restart_with(layout, with_listener)
    await _restart_with(layout, with_authorizer)
    print(f"secured    {secured.bootstrap}", *how_to_connect(layout), sep="\n")
    print(
        f"{layout.bootstrap} still accepts unauthenticated clients. When all clients have migrated: {advise(layout.name, 'secure', ONLY=1)}"
    )


async def remove_plaintext_listeners(layout: ClusterLayout) -> None:
    """Runs step 3."""
    state = layout.directory / FOLDER / MIGRATION_FILE
    if state.exists():
        if any(_INTER_BROKER.encode() not in node.properties_path.read_bytes() for node in layout.nodes):
            raise ClusterError(f"not every node has a secured listener yet. First run: {advise(layout.name, 'secure')}")
        layout = _with_secured_ports(layout)
        save_layout(layout)
        state.unlink()
        await allow_user(layout)
    elif not is_secured(layout.directory):
        raise ClusterError(f"cluster {layout.name} has only plaintext listeners. First run: {advise(layout.name, 'secure')}")

    def without_plaintext(text: bytes, _: NodeLayout) -> bytes:
        for key in ("listeners", "advertised.listeners"):
            text = with_value(
                text, key, lambda value: ",".join(each for each in value.split(",") if not each.startswith(f"{PLAINTEXT}://"))
            )
        return text.replace(_ALLOW_EVERYONE.encode(), b"")

    await _restart_with(layout, without_plaintext)
    print(f"secured    {layout.bootstrap}", *how_to_connect(layout), sep="\n")


async def _restart_with(layout: ClusterLayout, change: Rewrite) -> None:
    """Rewrites every node's config, and restarts the nodes that have not been restarted since the change."""
    changed = False
    for node in layout.nodes:
        before = without_bom(node.properties_path.read_bytes())
        after = change(before, node)
        if after != before:
            write_atomically(node.properties_path, after)
            changed = True
    if changed:
        (layout.directory / ROLL_FILE).unlink(missing_ok=True)
    if changed or (layout.directory / ROLL_FILE).exists():
        await roll(layout)


def _with_secured_ports(layout: ClusterLayout) -> ClusterLayout:
    """Returns the layout in which each node's port is that of its secured listener."""
    ports: Mapping[str, int] = read_state(layout.directory / FOLDER / MIGRATION_FILE)["ports"]
    return attrs.evolve(layout, nodes=tuple(attrs.evolve(node, port=ports[str(node.node_id)]) for node in layout.nodes))


def _require_plain(node: NodeLayout) -> None:
    """Raises `ClusterError` if the user has customized the node's listeners or security, which this command would overwrite."""
    settings = settings_of(node)
    own = next((key for key in settings if key.startswith(_OWN_KEYS)), None)
    if own is not None or not settings.get("listeners", "").startswith(f"{PLAINTEXT}://"):
        raise ClusterError(
            f"{node.properties_path} has custom listener or security configs{f' ({own})' if own else ''}. "
            "docs/operate/security.md explains how to secure such a cluster manually."
        )
