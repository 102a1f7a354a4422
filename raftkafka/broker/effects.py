"""The effects that a node returns to its runtime (the server or the simulator). The runtime executes them in order."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NewType

import attrs

from raftkafka.base.disk import Buffer, Persist
from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.network.connection import Connection

LinkId = NewType("LinkId", str)
"""The id of an outbound connection, which names its purpose: `control/2` (to the controller listener of node 2) or `fetch/2`."""


@attrs.define  # not frozen: one is created per response, and a frozen class is twice as slow to construct
class Flush:
    """Send `connection.out` and clear it."""

    connection: Connection


@attrs.frozen
class CloseConnection:
    connection: Connection
    reason: str
    resets: bool = False
    """Whether the peer gets a TCP reset instead of the end of the stream."""


@attrs.frozen
class OpenLink:
    """Connect, then call `link_opened` or `link_closed`. The node never opens a link that is already open or connecting."""

    link_id: LinkId
    host: str
    port: int


@attrs.define
class SendOnLink:
    """Send a frame, including its length prefix, on an open link. The frame is dropped if the link has closed."""

    link_id: LinkId
    buffers: Sequence[Buffer]


@attrs.frozen
class CloseLink:
    link_id: LinkId


@attrs.frozen
class Halt:
    """Stop the process, because the node cannot continue safely. For example, its metadata log has failed."""

    reason: str


NodeEffect = Flush | CloseConnection | OpenLink | SendOnLink | CloseLink | Persist | ObservedEvent | Halt
