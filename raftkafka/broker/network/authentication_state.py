"""The SASL state of one connection. `authentication.py` runs the exchange that changes it."""

from __future__ import annotations

import attrs

from raftkafka.base.never import NEVER_MS
from raftkafka.security.exchange import ServerExchange
from raftkafka.security.oauth import TokenKeys
from raftkafka.security.sasl import SaslSettings

MIN_REAUTH_MS = 1_000
"""The broker rejects a client that starts to re-authenticate more often than this."""


@attrs.define(eq=False)
class SaslState:
    """The authentication state of one connection. On the controller listener, SASL requests are the only Kafka requests."""

    settings: SaslSettings
    token_keys: TokenKeys
    is_controller_listener: bool
    mechanism: str = ""
    raw: bool = False
    exchange: ServerExchange | None = None
    principal: str = ""
    begun_ms: int = -MIN_REAUTH_MS
    ends_ms: int = NEVER_MS
