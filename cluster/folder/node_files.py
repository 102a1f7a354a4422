"""The files that a node needs before its first start: `server.properties` and a formatted data directory.

The configs follow Kafka's quickstart for a development cluster: up to three replicas, and no initial rebalance delay. `min.insync.replicas`
keeps Kafka's default of 1, so that a partition with one replica left still accepts writes.

The controllers form a dynamic quorum (KIP-853). Those of a new cluster are formatted as its initial voters, each with a directory id. A
controller that is added later, or restarts with an empty disk, starts as an observer and joins automatically
(`controller.quorum.auto.join.enable`).

Invariant: a directory id is never reused, because an empty disk with the id of a former voter would have forgotten its votes. So a node is
formatted as an initial voter only before the cluster is `formed`, and only while it has no `server.properties`, which is written last.
"""

from __future__ import annotations

import os
import random
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import DirectoryId, NodeId, id_from_text, random_id
from raftkafka.base.java_properties import read_properties_text
from raftkafka.base.text_files import UnreadableText, without_bom
from raftkafka.broker.bootstrap.metadata_files import contains_metadata_log, has_empty_voter_set
from raftkafka.broker.config.properties import PropertiesError, parse_properties, path_value, split_paths
from raftkafka.cluster.layout import HOST, ClusterError, ClusterLayout, NodeLayout
from raftkafka.cluster.options.racks import rack_settings
from raftkafka.cluster.options.settings import escaped
from raftkafka.cluster.security.securing import LISTENER as SECURED_LISTENER
from raftkafka.cluster.security.securing import file_value, is_secured, node_settings, trusts_own_authority, write_certificate
from raftkafka.storage.directories.meta_properties import (
    META_PROPERTIES_FILE,
    METADATA_DIRECTORY,
    MetaProperties,
    decode_meta_properties,
    encode_meta_properties,
)

if TYPE_CHECKING:  # imported at run time only to format a new node
    from raftkafka.raft.voters import VoterSet

CONTROLLER_LISTENER = "CONTROLLER"
HTTP_LISTENER_KEY = "http.listener"
SERVERS_KEY = "controller.quorum.bootstrap.servers"
_LOG_DIRS_KEY = "log.dirs"


def server_properties(layout: ClusterLayout, node: NodeLayout) -> str:
    """The text of a node's `server.properties`."""
    replicas = min(3, layout.node_count)
    # A broker's own value would override the controllers' for the topics that it creates automatically.
    topic_replicas = f"default.replication.factor={replicas}\n" if node.is_controller else ""
    controller_listener = f",{CONTROLLER_LISTENER}://{HOST}:{node.controller_port}" if node.is_controller else ""
    secured = is_secured(layout.directory)
    listener = SECURED_LISTENER if secured else "PLAINTEXT"
    protocols = f"\nlistener.security.protocol.map={listener}:{listener},{CONTROLLER_LISTENER}:SSL" if secured else ""
    return f"""\
# Node {node.node_id} of cluster {layout.name}, written when it was first started. You can edit this file. The cluster commands update only
# the addresses in {SERVERS_KEY} when controllers change, and the paths when this directory moves.

node.id={node.node_id}
process.roles={",".join(node.roles)}

listeners={listener}://{HOST}:{node.port}{controller_listener}
advertised.listeners={listener}://{HOST}:{node.port}
controller.listener.names={CONTROLLER_LISTENER}{protocols}
{_quorum_keys(layout, node)}

{_LOG_DIRS_KEY}={path_value(str(node.data_dir))}

# As many replicas as there are brokers, three at most.
{topic_replicas}offsets.topic.replication.factor={replicas}
transaction.state.log.replication.factor={replicas}

# Kafka waits three seconds for more consumers of a new group: useful in production, but slow in development.
group.initial.rebalance.delay.ms=0
{node_settings(layout, node) if secured else ""}"""


def _quorum_keys(layout: ClusterLayout, node: NodeLayout) -> str:
    """Returns the configs that locate the controllers, and that let a controller join the voters automatically."""
    joining = "\ncontroller.quorum.auto.join.enable=true" if node.is_controller else ""
    return f"{SERVERS_KEY}={_servers(layout)}{joining}"


def _servers(layout: ClusterLayout) -> str:
    return ",".join(each.controller_address for each in layout.controllers)


def write_node_files(layout: ClusterLayout, node: NodeLayout) -> None:
    """Creates a node's missing files.

    In an existing `server.properties`, it updates only the controller addresses, and the paths if the cluster's directory was moved or
    copied.
    """
    node.data_dir.mkdir(parents=True, exist_ok=True)
    has_keys = is_secured(layout.directory) or trusts_own_authority(settings_of(node))
    if has_keys:
        write_certificate(layout, node)
    if not (node.data_dir / META_PROPERTIES_FILE).exists():
        _format(layout, node)
    if not node.properties_path.exists():
        text = server_properties(layout, node).encode(errors="surrogateescape")
        settings = {**layout.settings, **rack_settings(layout.racks, node.node_id, layout.settings)}
        write_atomically(node.properties_path, _with_settings(text, settings))
        return
    try:  # The file is edited as bytes, which preserves the user's comments in any encoding.
        before = without_bom(node.properties_path.read_bytes())
    except UnreadableText:
        return  # the broker will report the problem
    followed = with_value(before, SERVERS_KEY, lambda _: _servers(layout))
    followed = with_value(
        followed, _LOG_DIRS_KEY, lambda value: path_value(str(node.data_dir)) if _is_previous_data_dir(_paths_of(value), node) else value
    )
    if has_keys:
        followed = with_value(followed, "ssl.keystore.location", lambda value: _in_this_folder(value, node.directory))
        followed = with_value(followed, "ssl.truststore.location", lambda value: _in_this_folder(value, layout.directory))
    if followed != before:
        write_atomically(node.properties_path, followed)


def write_settings(node: NodeLayout, settings: Mapping[str, str]) -> None:
    """Sets these configs in a node's existing `server.properties`, and keeps the rest of the file."""
    try:
        before = without_bom(node.properties_path.read_bytes())
    except UnreadableText as error:
        raise ClusterError(f"{node.properties_path}: {error}.") from None
    write_atomically(node.properties_path, _with_settings(before, settings))


def _with_settings(properties: bytes, settings: Mapping[str, str]) -> bytes:
    for key, value in settings.items():
        properties = _with_entry(properties, key, escaped(value))
    return properties


def _with_entry(properties: bytes, key: str, value: str) -> bytes:
    if _entry_pattern(key).search(properties):
        return with_value(properties, key, lambda _: value)
    return properties + (b"" if properties.endswith(b"\n") else b"\n") + f"{key}={value}\n".encode()


def log_directories(node: NodeLayout) -> tuple[Path, ...]:
    """Returns the log directories in a node's config, or none if the config is unreadable."""
    paths = tuple(map(Path, split_paths(settings_of(node).get(_LOG_DIRS_KEY, ""))))
    return (node.data_dir,) if _is_previous_data_dir(paths, node) else paths


def has_own_data_dir(node: NodeLayout) -> bool:
    """Whether the node's metadata log is in the data directory that the cluster has created for it."""
    return log_directories(node)[:1] in ((), (node.data_dir,)) and not settings_of(node).get("metadata.log.dir")


def has_metadata_log(node: NodeLayout) -> bool:
    """Whether the node's own data directory has a segment or a snapshot of the metadata log."""
    return contains_metadata_log(node.data_dir)


def is_formatted_as_observer(node: NodeLayout) -> bool:
    """Whether a controller was formatted without initial voters, so that it learns them from the quorum."""
    return has_empty_voter_set(node.data_dir)


def meta_of(node: NodeLayout) -> MetaProperties | None:
    """Returns the identity of the node's own data directory, or None if it is unreadable."""
    try:
        return decode_meta_properties((node.data_dir / META_PROPERTIES_FILE).read_bytes())
    except (OSError, CorruptRecord, NewerFormat):
        return None


def is_generated(node: NodeLayout) -> bool:
    """Whether a cluster command has written the node's `server.properties`."""
    try:
        return f"# Node {node.node_id} of cluster ".encode() in node.properties_path.read_bytes()
    except OSError:
        return False


def http_address(node: NodeLayout) -> str:
    """Returns the `host:port` of a node's HTTP endpoint, from its config or else from the layout. It is empty if there is none."""
    return settings_of(node).get(HTTP_LISTENER_KEY, f"{HOST}:{node.http_port}" if node.http_port else "")


def settings_of(node: NodeLayout) -> Mapping[str, str]:
    """Returns the entries of a node's `server.properties`, or none if the file is unreadable."""
    try:
        entries = parse_properties(read_properties_text(node.properties_path), source=str(node.properties_path))
    except (OSError, UnreadableText, PropertiesError):
        return {}
    return {entry.key: entry.value for entry in entries}


def with_value(properties: bytes, key: str, change: Callable[[str], str]) -> bytes:
    """Returns the file content with `change` applied to every value of a key."""

    def changed(match: re.Match[bytes]) -> bytes:
        return match[1] + change(os.fsdecode(match[2])).encode(errors="surrogateescape")

    return _entry_pattern(key).sub(changed, properties)


def _entry_pattern(key: str) -> re.Pattern[bytes]:
    """Returns a pattern for the entries of a key. The second group is the value."""
    name, value = re.escape(key.encode()), rb"(?:\\(?:\r\n|[\s\S])|[^\\\r\n])*"
    return re.compile(rb"(?m)^([ \t\f]*%s(?:[ \t\f]*[=:]|[ \t\f])[ \t\f]*)(%s)" % (name, value))


def _paths_of(value: str) -> tuple[Path, ...]:
    """Parses a raw `log.dirs` value, with its escapes, into paths."""
    return tuple(Path(path) for entry in parse_properties(f"{_LOG_DIRS_KEY}={value}", source="") for path in split_paths(entry.value))


def _in_this_folder(value: str, directory: Path) -> str:
    """Returns the new path of a file in `directory` if the directory has moved, or else the unchanged value."""
    path = Path(parse_properties(f"location={value}", source="")[0].value)
    for here in (directory / path.name, directory / path.parent.name / path.name):
        if not path.exists() and here.exists():
            return file_value(here)
    return value


def _is_previous_data_dir(paths: Sequence[Path], node: NodeLayout) -> bool:
    """Whether `paths` is the node's data directory at the cluster's previous location."""
    here = node.data_dir
    if len(paths) != 1 or paths[0] == here or paths[0].parts[-3:] != here.parts[-3:]:
        return False
    return not paths[0].exists() or paths[0].parts[-4:] == here.parts[-4:]


def _format(layout: ClusterLayout, node: NodeLayout) -> None:
    from raftkafka.raft.checkpoint import CHECKPOINT_FILE
    from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters

    voters = _first_voters(layout) if not layout.formed and not node.properties_path.exists() else {}
    voter = voters.get(NodeId(node.node_id))
    directory_id = voter.directory_id if voter is not None else None
    if has_metadata_log(node):  # Only `meta.properties` was deleted, so the node still knows its votes.
        if node.node_id in layout.first_voters and not is_formatted_as_observer(node):
            directory_id = id_from_text(layout.first_voters[node.node_id])
    elif node.is_controller and not has_static_voters(node):
        directory = node.data_dir / METADATA_DIRECTORY
        directory.mkdir(exist_ok=True)
        (node.data_dir / CHECKPOINT_FILE).unlink(missing_ok=True)  # It describes the metadata log of the node's former identity.
        write_atomically(directory / INITIAL_VOTERS_FILE, encode_initial_voters(voters))
    meta = MetaProperties(
        node_id=NodeId(node.node_id),
        directory_id=DirectoryId(directory_id if directory_id is not None else random_id(random.SystemRandom())),
        cluster_id=layout.cluster_id,
    )
    write_atomically(node.data_dir / META_PROPERTIES_FILE, encode_meta_properties(meta))


def _first_voters(layout: ClusterLayout) -> VoterSet:
    from raftkafka.raft.voters import Voter

    return {
        NodeId(node.node_id): Voter(
            directory_id=id_from_text(layout.first_voters[node.node_id]), endpoints=((CONTROLLER_LISTENER, HOST, node.controller_port),)
        )
        for node in layout.controllers
        if node.node_id in layout.first_voters
    }


def has_static_voters(node: NodeLayout) -> bool:
    """Whether the node's config has a static voter set, as in older clusters."""
    return "controller.quorum.voters" in settings_of(node)
