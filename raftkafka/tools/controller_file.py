"""Reads a controller's id, directory id and endpoints from its properties and metadata directory, for kafka-metadata-quorum."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from raftkafka.base.errors import CorruptRecord
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import ZERO_ID
from raftkafka.broker.config.properties import split_paths
from raftkafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, decode_meta_properties
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.numbers import parse_integer

_NO_CONTROLLER_FILE = "file. Is this a valid controller configuration file?"


def add_voter_request(settings: Mapping[str, str], *, timeout_ms: int) -> AddRaftVoterRequest:
    """Returns the request that makes the controller with these configs a voter.

    Raises `ToolError` if the node is no controller or its directory is not formatted.
    """
    node_id = _node_id(settings)
    directory = settings.get("metadata.log.dir") or next(iter(split_paths(settings.get("log.dirs", ""))), "")
    if not directory:
        raise ToolError("Neither metadata.log.dir nor log.dirs were found. Is this a valid controller configuration file?")
    return AddRaftVoterRequest(
        cluster_id=None,
        timeout_ms=timeout_ms,
        voter_id=node_id,
        voter_directory_id=_directory_id(directory),
        listeners=_endpoints(settings),
    )


def _node_id(settings: Mapping[str, str]) -> int:
    text = settings.get("node.id")
    if text is None:
        raise ToolError(f"node.id not found in configuration {_NO_CONTROLLER_FILE}")
    node_id = parse_integer(text)
    if node_id < 0:
        raise ToolError(f"node.id was negative in configuration {_NO_CONTROLLER_FILE}")
    if "controller" not in settings.get("process.roles", ""):
        raise ToolError(f"process.roles did not contain 'controller' in configuration {_NO_CONTROLLER_FILE}")
    return node_id


def _directory_id(directory: str) -> bytes:
    try:
        meta = decode_meta_properties((Path(directory) / META_PROPERTIES_FILE).read_bytes())
    except NewerFormat as error:
        raise ToolError(f"{directory}: {error}.") from None
    except (OSError, CorruptRecord):
        raise ToolError(f"Unable to read meta.properties from {directory}") from None
    if meta.directory_id == ZERO_ID:
        raise ToolError(f"No directory id found in {directory}")
    return meta.directory_id


def _endpoints(settings: Mapping[str, str]) -> list[Listener]:
    by_name = {
        endpoint.name: endpoint for key in ("listeners", "advertised.listeners") for endpoint in _parse_listeners(settings.get(key, ""))
    }
    names = settings.get("controller.listener.names")
    if names is None:
        raise ToolError("controller.listener.names was not found. Is this a valid controller configuration file?")
    found = []
    for name in (part.strip().upper() for part in names.split(",")):
        if name not in by_name:
            raise ToolError(f"Cannot find information about controller listener name: {name}")
        found.append(by_name[name])
    return found


def _parse_listeners(text: str) -> list[Listener]:
    endpoints = []
    for part in filter(None, (each.strip() for each in text.split(","))):
        name, _, address = part.partition("://")
        host, _, port = address.rpartition(":")
        if not port.isdecimal():
            raise ToolError(f"Unable to parse {part} to a broker endpoint")
        endpoints.append(Listener(name=name.upper(), host=host.strip("[]") or "localhost", port=int(port)))
    return endpoints
