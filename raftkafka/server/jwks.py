"""Keeps the public keys of an OAUTHBEARER listener current by fetching its JSON Web Key Set (JWKS).

The keys are fetched at startup, after every refresh interval, and when a token names an unknown key, which happens after a key rotation.

Invariants
- Nothing that the JWKS server sends, or fails to send, stops or stalls the node. A failed fetch keeps the current keys and is retried.
- Tokens with unknown keys cause at most one fetch per `COOLDOWN_SECONDS`, because anyone can send them.
"""

from __future__ import annotations

import json
import math

import trio

from raftkafka.client.http_fetch import fetch
from raftkafka.security.oauth import PublicKeys, TokenKeys, public_keys
from raftkafka.server.log import ServerLog

MAX_BYTES = 1 << 20
TIMEOUT_SECONDS = 20.0
POLL_SECONDS = 0.25
COOLDOWN_SECONDS = 10.0


async def refresh_jwks(
    keys: TokenKeys, *, url: str, refresh_ms: int, log: ServerLog, retry_backoff_ms: int, retry_backoff_max_ms: int
) -> None:
    """Runs until it is cancelled. The pause after a failed fetch doubles from `retry_backoff_ms` up to `retry_backoff_max_ms`."""
    # A fetch that hangs, for example in DNS, must not use up the default threads, which run fsync.
    own_thread = trio.CapacityLimiter(1)
    backoff_ms, cooldown_ends = 0, -math.inf
    keys.can_refresh = True
    while True:
        on_demand = keys.wanted and keys.can_refresh
        keys.wanted = False
        try:
            with trio.fail_after(TIMEOUT_SECONDS):
                keys.by_id = await trio.to_thread.run_sync(_fetch_keys, url, abandon_on_cancel=True, limiter=own_thread)
            backoff_ms = 0
        except Exception as error:  # the HTTP, JSON and cryptography libraries raise many types for bad input
            reason = f"no response within {TIMEOUT_SECONDS:g} s" if isinstance(error, trio.TooSlowError) else str(error)[:300]
            log.warning("token-keys-not-fetched", url=url, reason=reason)
            backoff_ms = max(1, min(max(2 * backoff_ms, retry_backoff_ms), retry_backoff_max_ms))
        if on_demand:
            keys.can_refresh, cooldown_ends = False, trio.current_time() + COOLDOWN_SECONDS
        due = trio.current_time() + (backoff_ms or refresh_ms) / 1_000
        while True:
            await trio.sleep(POLL_SECONDS)
            keys.can_refresh = trio.current_time() >= cooldown_ends
            if trio.current_time() >= due or (keys.wanted and keys.can_refresh):
                break


def _fetch_keys(url: str) -> PublicKeys:
    return public_keys(json.loads(fetch(url, max_bytes=MAX_BYTES, timeout_s=TIMEOUT_SECONDS)))
