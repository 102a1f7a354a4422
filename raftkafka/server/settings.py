"""The server's settings: where to listen, and the resource limits for each peer and for all peers together."""

from __future__ import annotations

import socket
from collections.abc import Mapping

import attrs

from raftkafka.config.broker import BrokerSettings

KIB = 1024
MIB = 1024 * KIB


@attrs.frozen(kw_only=True)
class ListenerAddress:
    """The address that a listener binds to. Port 0 selects any free port, which tests use."""

    name: str
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.name}://{self.host}:{self.port}"


@attrs.frozen(kw_only=True)
class ServerSettings:
    """The server's limits. A field that is derived from a Kafka config names that config."""

    listeners: tuple[ListenerAddress, ...]
    config: BrokerSettings = attrs.field(factory=BrokerSettings)
    inherited: Mapping[tuple[str, int], socket.socket] = attrs.field(factory=dict)
    """The sockets that the parent process has bound for this node, by IP address and port."""
    max_unauthenticated_frame_bytes: Mapping[str, int] = attrs.field(factory=dict)
    """`sasl.server.max.receive.size` for each SASL listener. It limits frames until the client has authenticated."""
    in_flight_bytes: int | None = None
    """`queued.max.request.bytes` (KIP-72): the total size of the partially received frames, or None for no limit."""
    max_connections: int = 10_000
    """Clients are admitted up to this number of connections and links (`descriptors.py`). `max.connections` may admit fewer."""
    max_beyond_limits: int = 128
    """The number of additional connections for other nodes, links and provisional connections."""
    persist_threads: int = 16
    """The number of `Persist` effects that run concurrently. Further ones wait for a thread."""
    provisional_timeout_ms: int = 2_000
    """The time within which a provisional connection must identify itself as a node."""
    frame_deadline_ms: int = 30_000
    """A frame must arrive within this time, plus one second for every `frame_bytes_per_second` received. This stops slowloris attacks."""
    frame_bytes_per_second: int = 64 * KIB
    receive_buffer_bytes: int = -1
    """`socket.receive.buffer.bytes`. With -1, the kernel tunes the size for each connection."""
    send_buffer_bytes: int = -1
    """`socket.send.buffer.bytes`"""
    pause_above_bytes: int = MIB
    """The server stops reading from a connection that has more unsent bytes than this."""
    max_pending_requests: int = 1_000
    max_pending_bytes: int = MIB
    """The server stops reading from a connection whose pending requests exceed this size or reach `max_pending_requests`."""
    serves_one_request_at_a_time: bool = False
    """`like.kafka`: the server reads a client's next request only after it has responded to the previous one, as Apache Kafka does."""
    max_response_bytes: int = 4 * MIB
    """The limit on the records in a response, minus the connection's unsent bytes. The consumer gets the rest with its next fetch."""
    max_unsent_bytes: int = 256 * MIB
    """The limit for all connections together. Above it, the one with the most unsent bytes is closed. Responses shrink well before that."""
    max_unsent_bytes_per_link: int = 256 * MIB
    """A link is closed when it has more unsent bytes than this."""
    shutdown_timeout_ms: int = 60_000
    """How long a graceful shutdown may go without progress."""
