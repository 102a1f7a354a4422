"""The nodes of a cluster and their location on disk: `.raftkafka/<name>/`, with one directory per node.

    .raftkafka/dev/cluster.json                 name, cluster id, first port, and each node's id, ports, roles and state
    .raftkafka/dev/node1/server.properties      written once, then yours to edit
    .raftkafka/dev/node1/data/  broker.log  pid

Invariants
- Node i listens for clients on `first_port + i - 1`, or on the next free port if that is in use when the node is added. Its controller port
  is normally 10000 higher (`port_numbers`). Its HTTP port is chosen at startup (`extra_ports`).
- The id of a removed node is never reused, so a stale reference cannot point to a different node.
- A node's state records that it is being added or removed, so that an interrupted command can continue.
- A node is formatted as an initial voter only before the cluster is `formed`. A node that is added later, or restarts with an empty disk,
  is an observer until the quorum adds it.
"""

from __future__ import annotations

import enum
import json
import os
import random
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.formats import NewerFormat, read_own_json
from raftkafka.base.ids import id_to_text, random_id
from raftkafka.cluster.hints import advise
from raftkafka.cluster.network.port_numbers import controller_port_of as controller_port_of

DEFAULT_NODES = 3
DEFAULT_PORT = 9092
MAX_NODES = 25
HOST = "127.0.0.1"

HOME_VARIABLE = "RAFTKAFKA_HOME"
OWN_HOME = ".raftkafka"
"""The directory that holds the clusters, relative to the working directory."""
LAB_SOLUTIONS_FILE = "lab-solutions.json"
"""If a cluster's directory has this file, its nodes run the students' functions in it (`raftkafka lab cluster`)."""
CLUSTER_FILE = "cluster.json"
FORMAT_VERSION = 1
"""The format version of `cluster.json` and of the commands' other state files."""
THROTTLES_FILE = "throttles.json"
ROLL_FILE = "roll.json"
FAULTS_FOLDER = "injected-faults"
"""The journal of the faults that have not been undone (`faults.journal`)."""


class ClusterError(Exception):
    """A cluster operation failed. The message says why, and what to do next."""


class CorruptLayout(ClusterError):
    """The cluster exists, but its `cluster.json` cannot be parsed."""


class NodeState(enum.Enum):
    """Whether a node is a full member, or is being added or removed."""

    MEMBER = "member"
    JOINING = "joining"
    LEAVING = "leaving"


BROKER, CONTROLLER = "broker", "controller"
BOTH_ROLES = (BROKER, CONTROLLER)


@attrs.frozen(kw_only=True)
class NodeLayout:
    """One node's id, ports, roles and files."""

    node_id: int
    port: int
    controller_port: int
    directory: Path
    roles: tuple[str, ...] = BOTH_ROLES
    state: NodeState = NodeState.MEMBER
    http_port: int = 0
    """The port of the HTTP endpoint. It is 0 until one is chosen, and in files from releases without that endpoint."""
    advertised: str = ""
    """The `host:port` for clients on other hosts and in containers. It is empty if the node serves only local clients."""
    listening_host: str = ""
    """The address that the listener for `advertised` binds. It is empty in files from releases that did not record it."""

    @property
    def advertised_host(self) -> str:
        return self.advertised.rpartition(":")[0].strip("[]")

    @property
    def advertised_port(self) -> int:
        """The advertised port, or 0."""
        return int(self.advertised.rpartition(":")[2] or 0)

    @property
    def cluster(self) -> str:
        """The name of its cluster."""
        return self.directory.parent.name

    @property
    def is_controller(self) -> bool:
        return CONTROLLER in self.roles

    @property
    def properties_path(self) -> Path:
        return self.directory / "server.properties"

    @property
    def data_dir(self) -> Path:
        return self.directory / "data"

    @property
    def log_path(self) -> Path:
        return self.directory / "broker.log"

    @property
    def pid_path(self) -> Path:
        return self.directory / "pid"

    @property
    def shutdown_path(self) -> Path:
        """The file that records a graceful shutdown in progress."""
        return self.directory / "shutdown"

    @property
    def faults_path(self) -> Path:
        """The file with the network faults that the node applies. The node reloads it on SIGUSR1."""
        return self.data_dir / "faults.json"

    @property
    def address(self) -> str:
        return f"{HOST}:{self.port}"

    @property
    def controller_address(self) -> str:
        return f"{HOST}:{self.controller_port}"


@attrs.frozen(kw_only=True)
class ClusterLayout:
    """A cluster's name, id and nodes, in the order of their ids."""

    name: str
    cluster_id: str
    first_port: int
    directory: Path
    nodes: tuple[NodeLayout, ...]
    next_id: int
    """The id of the next node that is added."""
    formed: bool = True
    """Whether the cluster has started successfully once. After that, only the quorum changes the voter set."""
    first_voters: Mapping[int, str] = attrs.field(factory=dict)
    """The directory ids of the initial voters, by node id. It is empty in older clusters that have a static voter set."""
    advertised_host: str = ""
    """The name by which remote clients reach this host. It is empty if the cluster serves only local clients."""
    settings: Mapping[str, str] = attrs.field(factory=dict)
    """The broker configs from `--set` and `--like-kafka`, which every new node gets."""
    racks: tuple[str, ...] = ()
    """The racks from `--racks`, which the nodes get in turn."""
    secured: bool = False
    """Whether nodes must be secured although their files do not say so, because those are not written yet or were deleted."""

    @property
    def node_count(self) -> int:
        return len(self.nodes)

    @property
    def controllers(self) -> tuple[NodeLayout, ...]:
        return tuple(node for node in self.nodes if node.is_controller)

    @property
    def bootstrap(self) -> str:
        return ",".join(node.address for node in self.nodes)

    def node(self, node_id: int) -> NodeLayout:
        """Returns the node with this id. Raises a `ClusterError` that lists the existing nodes."""
        for node in self.nodes:
            if node.node_id == node_id:
                return node
        raise ClusterError(f"cluster {self.name} has no node {node_id}. Its nodes are {_listed([each.node_id for each in self.nodes])}.")

    def with_node(self, node: NodeLayout) -> ClusterLayout:
        """Returns the layout with this node added, or replacing the node with the same id."""
        others = [each for each in self.nodes if each.node_id != node.node_id]
        nodes = sorted([*others, node], key=lambda each: each.node_id)
        return attrs.evolve(self, nodes=tuple(nodes), next_id=max(self.next_id, node.node_id + 1))

    def without_node(self, node_id: int) -> ClusterLayout:
        """Returns the layout without a node. Its id is not reused."""
        return attrs.evolve(self, nodes=tuple(each for each in self.nodes if each.node_id != node_id))

    def in_state(self, state: NodeState) -> tuple[NodeLayout, ...]:
        """Returns the nodes in this state."""
        return tuple(node for node in self.nodes if node.state is state)


def clusters_home() -> Path:
    """Returns the directory of all clusters: $RAFTKAFKA_HOME, or `.raftkafka` in the working directory."""
    return Path(os.environ.get(HOME_VARIABLE) or OWN_HOME)


def cluster_directory(name: str, *, home: Path | None = None) -> Path:
    """Returns a cluster's directory, which need not exist. Rejects invalid names, so that the path stays inside the clusters' home."""
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", name):
        raise ClusterError(f"{name!r} is not a cluster name: use letters, digits, - and _.")
    directory = ((home or clusters_home()) / name).absolute()
    if os.path.lexists(directory) and name not in (names := os.listdir(directory.parent)):
        for other in names:
            if other.lower() == name.lower():
                raise ClusterError(
                    f"the name {name} collides with cluster {other} because this file system ignores case. Use another name."
                )
    return directory


def load_layout(name: str, *, home: Path | None = None) -> ClusterLayout | None:
    """Returns the layout of a cluster in `home`, by default `clusters_home()`, or None if it does not exist."""
    return read_layout(cluster_directory(name, home=home) / CLUSTER_FILE)


def read_layout(path: Path) -> ClusterLayout | None:
    """Returns the layout in this file of a cluster's directory, or None if the file does not exist."""
    name = path.parent.name
    try:
        return _layout_from(read_state(path), name, path.parent)
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        reason = f"{error} is missing" if isinstance(error, KeyError) else error
        raise CorruptLayout(
            f"{path} is corrupt: {reason}. Correct it, or delete the cluster, data included, with `{advise(name, 'cluster-clean')}`."
        ) from None


def cluster_id_in(directory: Path) -> str:
    """Returns the id of the cluster in a directory, or an empty string if it has no readable `cluster.json`."""
    try:
        return str(read_state(directory / CLUSTER_FILE)["cluster_id"])
    except (OSError, ValueError, KeyError):
        return ""


def read_state(path: Path) -> dict[str, Any]:
    """Reads a state file. Raises `ClusterError` if a newer version wrote it, and `ValueError` if it is corrupt."""
    try:
        return read_own_json(path, newest=FORMAT_VERSION)
    except NewerFormat as error:
        raise ClusterError(f"{error}.") from None


def nodes_found(directory: Path) -> tuple[NodeLayout, ...]:
    """Returns the nodes that have a directory, for use when `cluster.json` is corrupt or missing."""
    numbers = sorted(int(path.name.removeprefix("node")) for path in directory.glob("node*") if re.fullmatch(r"node[1-9][0-9]*", path.name))
    return tuple(node_in(directory, number) for number in numbers)


def node_in(directory: Path, node_id: int) -> NodeLayout:
    """Returns the files of a node of the cluster in this directory. Its ports are unknown."""
    return NodeLayout(node_id=node_id, port=0, controller_port=0, directory=_node_directory(directory, node_id))


def _layout_from(stored: dict[str, Any], name: str, directory: Path) -> ClusterLayout:
    """Parses `cluster.json`. Older files have a node count instead of a list of nodes."""
    first_port = int(stored["port"])
    if isinstance(stored["nodes"], int):
        nodes = _first_nodes(stored["nodes"], first_port, directory)
    else:
        nodes = tuple(_node_from(each, directory) for each in stored["nodes"])
    return ClusterLayout(
        name=name,
        cluster_id=str(stored["cluster_id"]),
        first_port=first_port,
        directory=directory,
        nodes=nodes,
        next_id=int(stored.get("next_id", len(nodes) + 1)),
        formed=bool(stored.get("formed", True)),
        first_voters={int(node_id): str(text) for node_id, text in stored.get("first_voters", {}).items()},
        advertised_host=str(stored.get("advertised_host", "")),
        settings={str(key): str(value) for key, value in stored.get("settings", {}).items()},
        racks=tuple(map(str, stored.get("racks", ()))),
        secured=bool(stored.get("secured", False)),
    )


def _node_from(stored: dict[str, Any], directory: Path) -> NodeLayout:
    return NodeLayout(
        node_id=int(stored["id"]),
        port=int(stored["port"]),
        controller_port=int(stored["controller_port"]),
        directory=_node_directory(directory, int(stored["id"])),
        roles=tuple(str(role) for role in stored["roles"]),
        state=NodeState(stored["state"]),
        http_port=int(stored.get("http_port", 0)),
        advertised=str(stored.get("advertised", "")),
        listening_host=str(stored.get("listening_host", "")),
    )


def _first_nodes(count: int, first_port: int, directory: Path) -> tuple[NodeLayout, ...]:
    return tuple(
        NodeLayout(
            node_id=node_id,
            port=first_port + node_id - 1,
            controller_port=controller_port_of(first_port + node_id - 1),
            directory=_node_directory(directory, node_id),
        )
        for node_id in range(1, count + 1)
    )


def _node_directory(directory: Path, node_id: int) -> Path:
    return directory / f"node{node_id}"


def existing_layout(name: str) -> ClusterLayout:
    """Returns the layout of a cluster. Raises `ClusterError` if it does not exist."""
    layout = load_layout(name)
    if layout is None:
        raise no_such_cluster(name)
    return layout


def no_such_cluster(name: str) -> ClusterError:
    """Returns the error for a cluster that does not exist."""
    return ClusterError(f"there is no cluster {name} here. Start one with `{advise(name, 'cluster')}`.")


def new_layout(*, name: str, node_count: int, first_port: int, home: Path | None = None) -> ClusterLayout:
    """Returns the layout of a new cluster with a random cluster id. Writes nothing."""
    if not 1 <= node_count <= MAX_NODES:
        raise ClusterError(f"a cluster on one machine has 1 to {MAX_NODES} nodes, not {node_count}.")
    if not 1024 <= first_port <= 65_535 - node_count + 1:
        raise ClusterError(f"PORT={first_port} leaves no room for {node_count} nodes. Choose one from 1024 to {65_535 - node_count + 1}.")
    rng = random.SystemRandom()
    directory = cluster_directory(name, home=home)
    return ClusterLayout(
        name=name,
        cluster_id=id_to_text(random_id(rng)),
        first_port=first_port,
        directory=directory,
        nodes=_first_nodes(node_count, first_port, directory),
        next_id=node_count + 1,
        formed=False,
        first_voters={node_id: id_to_text(random_id(rng)) for node_id in range(1, node_count + 1)},
    )


def added_node(layout: ClusterLayout, *, port: int, roles: Sequence[str]) -> NodeLayout:
    """Returns the cluster's next node, in the joining state."""
    if layout.node_count >= MAX_NODES:
        raise ClusterError(f"cluster {layout.name} has {layout.node_count} nodes; on one machine there are {MAX_NODES} at most.")
    node_id = layout.next_id
    return NodeLayout(
        node_id=node_id,
        port=port,
        controller_port=controller_port_of(port),
        directory=_node_directory(layout.directory, node_id),
        roles=tuple(roles),
        state=NodeState.JOINING,
    )


def save_layout(layout: ClusterLayout) -> None:
    """Writes `cluster.json` atomically."""
    layout.directory.mkdir(parents=True, exist_ok=True)
    stored = {
        "version": FORMAT_VERSION,
        "name": layout.name,
        "cluster_id": layout.cluster_id,
        "port": layout.first_port,
        "formed": layout.formed,
        "first_voters": layout.first_voters,
        "next_id": layout.next_id,
        "advertised_host": layout.advertised_host,
        "settings": layout.settings,
        "racks": layout.racks,
        "secured": layout.secured,
        "nodes": [
            {
                "id": node.node_id,
                "port": node.port,
                "controller_port": node.controller_port,
                "http_port": node.http_port,
                "advertised": node.advertised,
                "listening_host": node.listening_host,
                "roles": node.roles,
                "state": node.state.value,
            }
            for node in layout.nodes
        ],
    }
    write_atomically(layout.directory / CLUSTER_FILE, json.dumps(stored, indent=2) + "\n")


def _listed(node_ids: Sequence[int]) -> str:
    return ", ".join(map(str, node_ids)) or "none"
