"""The table of the message types that a plan can hold back. It is derived from the protocols, so a new message needs no row here.

A type is named after its class, such as `VoteRequest`, `AlterPartitionReply` or `WriteTxnMarkersRequest`. A follower's Fetch has its own
types, because it has nothing in common with a consumer's but its format.
"""

from __future__ import annotations

import typing

from raftkafka.broker.quorum.control_frames import ControlMessage, RaftFrame
from raftkafka.faults.kinds import InvalidFault, suggestion
from raftkafka.protocol.registry import APIS
from raftkafka.raft.messages import RaftMessage

REPLICA_FETCH = "ReplicaFetch"
REQUEST, RESPONSE = "Request", "Response"

RAFT_TYPES = tuple(message_class.__name__ for message_class in typing.get_args(RaftMessage))
CONTROL_TYPES = tuple(message_class.__name__ for message_class in typing.get_args(ControlMessage) if message_class is not RaftFrame)
"""The messages between brokers and controllers."""
KAFKA_TYPES = tuple(name + suffix for name in (REPLICA_FETCH, *(api.name for api in APIS.values())) for suffix in (REQUEST, RESPONSE))
MESSAGE_TYPES = (*RAFT_TYPES, *CONTROL_TYPES, *KAFKA_TYPES)

RAFT, CONTROL, REPLICATION, COORDINATION, CLIENTS = PROTOCOLS = ("raft", "control", "replication", "coordination", "clients")
"""The groups of messages. A plan may name one instead of a type. `coordination` is every Kafka API between brokers except Fetch."""


def protocol_of(message_type: str, *, is_between_nodes: bool) -> str:
    """Returns the group of a message."""
    if not is_between_nodes:
        return CLIENTS
    if message_type in RAFT_TYPES:
        return RAFT
    if message_type in CONTROL_TYPES:
        return CONTROL
    return REPLICATION if message_type.startswith(REPLICA_FETCH) else COORDINATION


def is_response(message_type: str) -> bool:
    """Returns whether messages of this type respond to a request."""
    return message_type.endswith((RESPONSE, "Reply"))


def message_type_named(word: str) -> str:
    """Returns the message type or the protocol with this name, in any letter case. Raises `InvalidFault` with a suggestion."""
    for message_type in (*MESSAGE_TYPES, *PROTOCOLS):
        if message_type.lower() == word.lower():
            return message_type
    raise InvalidFault(
        f"there is no message type {word[:200]!r}. {suggestion(word[:200], MESSAGE_TYPES)}The types are the name of an API or "
        f"{REPLICA_FETCH}, followed by {REQUEST} or {RESPONSE}, and: {', '.join((*RAFT_TYPES, *CONTROL_TYPES))}. "
        f"The protocols are: {', '.join(PROTOCOLS)}."
    )
