"""A request that waits for its response."""

from __future__ import annotations

from typing import Any

import attrs

from jepsen_like.application.observations import Commit, Partition, Request, Send
from raftkafka.protocol.framing import RequestHeader


@attrs.define(kw_only=True)
class Pending:
    """A decoded request, with the observations that its response will complete."""

    request: Request
    header: RequestHeader
    body: Any
    sends: dict[Partition, Send] = attrs.field(factory=dict)
    commits: dict[Partition, Commit] = attrs.field(factory=dict)

    def note_error(self, error: int) -> None:
        """Notes an error code of the response. The request keeps the first one that is not 0."""
        if not self.request.error:
            self.request.error = error
