"""The names of security configs, and the rules for which of them apply to a listener.

The prefix `listener.name.<listener>.` limits a key to one listener, and a further prefix `<mechanism>.` limits it to one SASL mechanism.

Invariant: an unknown security key is rejected, with or without these prefixes, and the error suggests the nearest known name.
Sources: KIP-103, KIP-684.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from raftkafka.metadata.config_defs import BROKER_DEFS, LISTENER_PREFIX, nearest_names

SECURITY_PREFIXES = ("ssl.", "sasl.", LISTENER_PREFIX)
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")
CLIENT_AUTH = "ssl.client.auth"
JAAS_CONFIG = "sasl.jaas.config"
MAX_REAUTH_MS = "connections.max.reauth.ms"
OAUTH_PREFIX = "sasl.oauthbearer."
AUTHORIZER_KEYS = ("authorizer.class.name", "super.users", "allow.everyone.if.no.acl.found")

_SSL_AND_SASL_KEYS = tuple(key for key in BROKER_DEFS if key.startswith(("ssl.", "sasl.")))
_MECHANISM_KEYS = (
    JAAS_CONFIG,
    MAX_REAUTH_MS,
    "sasl.client.callback.handler.class",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.server.callback.handler.class",
)
LISTENER_KEYS = (
    *_SSL_AND_SASL_KEYS,
    MAX_REAUTH_MS,
    "max.connections",
    "max.connection.creation.rate",
    "principal.builder.class",
    *(f"{mechanism.lower()}.{key}" for mechanism in MECHANISMS for key in _MECHANISM_KEYS),
    *(f"oauthbearer.{key}" for key in _SSL_AND_SASL_KEYS if key.startswith(OAUTH_PREFIX)),
)
"""The names that may follow `listener.name.<listener>.`. `broker.config.security_checks` decides which values they may have."""


class ScopedKey(NamedTuple):
    """A key without its prefixes. `listener` and `mechanism` are in upper case, and empty if the key does not name one."""

    listener: str
    mechanism: str
    name: str


def is_security_key(key: str) -> bool:
    """Whether the listeners or the authorizer read this key from `BrokerConfig.security_keys`."""
    return key.startswith(SECURITY_PREFIXES) or key in (*AUTHORIZER_KEYS, MAX_REAUTH_MS)


def split_key(key: str) -> ScopedKey:
    """Separates the listener and mechanism prefixes from a key."""
    if not key.startswith(LISTENER_PREFIX):
        return ScopedKey("", "", key)
    listener, _, rest = key.removeprefix(LISTENER_PREFIX).partition(".")
    mechanism, _, name = rest.partition(".")
    if mechanism.upper() in MECHANISMS:
        return ScopedKey(listener.upper(), mechanism.upper(), name)
    return ScopedKey(listener.upper(), "", rest)


def keys_of_listener(listener: str, keys: Mapping[str, str]) -> dict[str, str]:
    """Returns the keys that apply to a listener, without the listener prefix. The most specific spelling of a key wins."""
    prefix = prefix_of(listener)
    common = {key: value for key, value in keys.items() if not key.startswith(LISTENER_PREFIX)}
    own = {key.removeprefix(prefix): value for key, value in keys.items() if key.startswith(prefix)}
    oauth = {key.removeprefix("oauthbearer."): value for key, value in own.items() if key.startswith(f"oauthbearer.{OAUTH_PREFIX}")}
    return {**common, **own, **oauth}


def tls_keys_of_listener(listener: str, protocol: str, keys: Mapping[str, str]) -> dict[str, str]:
    """Returns the keys that apply to a listener's TLS. A SASL_SSL listener uses only its own `ssl.client.auth` (KIP-684)."""
    if protocol == "SASL_SSL":
        keys = {key: value for key, value in keys.items() if key != CLIENT_AUTH}
    return keys_of_listener(listener, keys)


def prefix_of(listener: str) -> str:
    """Returns the prefix of a listener's own keys."""
    return f"{LISTENER_PREFIX}{listener.lower()}."


def security_key_error(key: str) -> str | None:
    """Returns the error message for a security key with an unknown name, or None if the name is known."""
    if not key.startswith(LISTENER_PREFIX):
        known = (*_SSL_AND_SASL_KEYS, *AUTHORIZER_KEYS, MAX_REAUTH_MS)
        return None if key in known else _unknown(key, "", known)
    listener, _, rest = key.removeprefix(LISTENER_PREFIX).partition(".")
    prefix = prefix_of(listener)
    if not rest:
        return f"a key must follow the listener name, for example {prefix}ssl.keystore.location."
    if not key.startswith(prefix):
        return f"the listener name must be in lower case. Write {prefix}{rest}."
    if rest.startswith("gssapi."):
        return f"Kerberos is not supported. Use one of {', '.join(MECHANISMS)}."
    return None if rest in LISTENER_KEYS else _unknown(rest, prefix, LISTENER_KEYS)


def _unknown(key: str, prefix: str, known: tuple[str, ...]) -> str:
    near = nearest_names(key, known)
    hint = f"Did you mean {prefix}{near[0]}?" if near else "`raftkafka config keys` lists the known ones."
    return f"unknown key. {hint}"
