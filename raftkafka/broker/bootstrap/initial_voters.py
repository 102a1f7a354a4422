"""The initial voters of a dynamic quorum: `--standalone`, `--initial-controllers` and `--no-initial-controllers` (KIP-853).

Source: kafka-storage of Apache Kafka 4.3.1. The error messages for `--initial-controllers` are copied from it.
"""

from __future__ import annotations

import attrs

from raftkafka.base.ids import DirectoryId, NodeId, id_from_text
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.raft.voters import Endpoint, Voter, VoterSet


class InvalidVoters(Exception):
    """An `--initial-controllers` value is invalid. The message says why."""


@attrs.frozen(kw_only=True)
class InitialVoters:
    """The voters to store in the metadata directory. If this node is one of them, `directory_id` is the id that its directory must get."""

    voters: VoterSet
    directory_id: DirectoryId | None


def standalone(config: BrokerConfig, directory_id: DirectoryId) -> InitialVoters:
    """Returns a voter set that contains only this controller."""
    endpoint = config.controller_endpoint
    assert endpoint is not None, "--standalone requires the controller role"
    voter = Voter(directory_id=directory_id, endpoints=((endpoint.name, endpoint.host, endpoint.port),))
    return InitialVoters(voters={config.node_id: voter}, directory_id=directory_id)


def without_voters() -> InitialVoters:
    """Returns an empty voter set. The node starts as an observer and learns the voters from the quorum."""
    return InitialVoters(voters={}, directory_id=None)


def parse_initial_controllers(text: str, *, node_id: NodeId, listener: str) -> InitialVoters:
    """Parses a comma-separated list of `id@host:port:directory id`, which must be the same on every controller. Raises `InvalidVoters`."""
    voters: dict[NodeId, Voter] = {}
    for part in filter(None, (each.strip() for each in text.split(","))):
        voter_id, voter = _voter(part, listener)
        if voter_id in voters:
            raise InvalidVoters(f"Node id {voter_id} was specified more than once.")
        voters[voter_id] = voter
    if not voters:
        raise InvalidVoters("No voters given.")
    own = voters.get(node_id)
    directory_id = own.directory_id if own is not None else None
    return InitialVoters(voters=voters, directory_id=DirectoryId(directory_id) if directory_id is not None else None)


def _voter(text: str, listener: str) -> tuple[NodeId, Voter]:
    number, at, rest = text.partition("@")
    if not at:
        raise InvalidVoters("No @ found in dynamic voter string.")
    if not number.isdecimal() or int(number) >= 2**31:
        raise InvalidVoters("Failed to parse node id in dynamic voter string.")
    host, rest = _host(rest)
    port_text, colon, directory = rest.partition(":")
    if not colon:
        raise InvalidVoters("No colon following port could be found.")
    try:
        port = int(port_text)
    except ValueError:
        raise InvalidVoters("Failed to parse port in dynamic voter string.") from None
    if not 0 <= port <= 65_535:
        raise InvalidVoters(f"Invalid port {port} in dynamic voter string.")
    endpoint: Endpoint = (listener, host, port)
    return NodeId(int(number)), Voter(directory_id=_directory_id(directory), endpoints=(endpoint,))


def _host(text: str) -> tuple[str, str]:
    """Returns the host and the text after its colon. An IPv6 address is in brackets."""
    if not text.startswith("["):
        host, colon, rest = text.partition(":")
        if not colon:
            raise InvalidVoters("No colon following hostname could be found.")
        return host, rest
    host, bracket, rest = text[1:].partition("]")
    if not bracket:
        raise InvalidVoters("Hostname began with left bracket, but no right bracket was found.")
    if not rest.startswith(":"):
        raise InvalidVoters("Port section must start with a colon.")
    return host, rest[1:]


def _directory_id(text: str) -> bytes:
    try:
        return id_from_text(text)
    except ValueError:
        raise InvalidVoters("Failed to parse directory ID in dynamic voter string.") from None
