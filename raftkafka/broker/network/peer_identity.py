"""Tells the connections of other nodes from those of clients, by the first request after authentication.

A node names itself in `Hello` on the controller listener, in the replica id of a Fetch, or in the client id of a request between
coordinators and leaders. The source address says nothing, because nodes and clients may share a host.

Any client can send such a request, so the claim counts only if the connection has authenticated (where the listener requires that) and its
principal has the ClusterAction permission. Without an authorizer, every client that gets this far has all permissions anyway.
"""

from __future__ import annotations

import enum

from raftkafka.base import helper_clients
from raftkafka.base.errors import DecodeError
from raftkafka.base.ids import NO_NODE, NodeId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.inter_broker_client import CLIENT_PREFIX as PEER_CLIENT_PREFIX
from raftkafka.broker.quorum.control_frames import Hello, decode_control
from raftkafka.protocol.api_keys import FETCH_KEY, ApiKey
from raftkafka.protocol.fetch_codec import decode_fetch_request
from raftkafka.protocol.framing import read_request_header
from raftkafka.protocol.registry import APIS
from raftkafka.security.authorizer import Authorizer, may_act_for_cluster

NODE_CLIENT_ID = "raftkafka-node"
"""The client id of a node's SASL requests."""
SASL_KEYS = (ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
"""SaslHandshake and SaslAuthenticate."""


class NotAPeer(enum.Enum):
    """Why a request does not identify another node."""

    CLIENT = enum.auto()
    """The connection belongs to a client. Later requests need no check."""
    HELPER = enum.auto()
    """The connection belongs to a client of the test API, to which no injected fault applies. Later requests need no check."""
    AUTHENTICATING = enum.auto()
    """The request is part of a SASL exchange that may be a node's."""
    UNAUTHORIZED = enum.auto()
    """The principal lacks the permission. That can change, for example when a starting broker has loaded its ACLs."""


def identify_peer(
    connection: Connection, frame: memoryview, *, controller_listener: str, authorizer: Authorizer | None
) -> NodeId | NotAPeer:
    """Returns the node that sent this request, or the reason why the request identifies none."""
    try:
        if connection.sasl is not None and not connection.sasl.principal:
            header, _ = read_request_header(frame)
            return NotAPeer.AUTHENTICATING if header.api_key in SASL_KEYS and header.client_id == NODE_CLIENT_ID else NotAPeer.CLIENT
        claimed = _id_in_hello(frame) if connection.listener == controller_listener else _id_in_request(frame)
    except Exception:  # the node reports a malformed request when it handles it
        return NotAPeer.CLIENT
    if claimed < 0:
        return NotAPeer.CLIENT
    return claimed if may_act_for_cluster(authorizer, connection.principal, connection.client_host) else NotAPeer.UNAUTHORIZED


def exempt_helpers(identity: NodeId | NotAPeer, frame: memoryview) -> NodeId | NotAPeer:
    """Returns `HELPER` in place of `CLIENT` if the request is from the test API. Only the nodes of a temporary cluster use this."""
    if identity is not NotAPeer.CLIENT:
        return identity
    try:
        header, _ = read_request_header(frame)
    except DecodeError:  # the node reports a malformed request when it handles it
        return identity
    return NotAPeer.HELPER if header.client_id in helper_clients.ALL else identity


def _id_in_hello(frame: memoryview) -> NodeId:
    message, _ = decode_control(frame)
    return NodeId(int(message.node_id)) if isinstance(message, Hello) else NO_NODE


def _id_in_request(frame: memoryview) -> NodeId:
    header, offset = read_request_header(frame)
    if header.client_id is not None and header.client_id.startswith(PEER_CLIENT_PREFIX):
        return NodeId(int(header.client_id.removeprefix(PEER_CLIENT_PREFIX).partition("/")[0]))
    if header.api_key == FETCH_KEY and APIS[FETCH_KEY].supports(header.api_version):
        return NodeId(decode_fetch_request(frame, offset, header.api_version).replica_id)
    return NO_NODE
