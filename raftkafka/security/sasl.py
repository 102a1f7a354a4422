"""Parses a listener's `sasl.` configs: the mechanisms and users that it accepts, and this node's credentials for other nodes.

Sources: KIP-103 (per-listener configs), KIP-255, KIP-368, KIP-768. The defaults are Apache Kafka's.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import attrs

from raftkafka.config.security import default_of
from raftkafka.security.exchange import ClientExchange, ServerExchange
from raftkafka.security.jaas import JaasConfig, JaasError, module_of, parse_jaas
from raftkafka.security.listener_keys import MECHANISMS
from raftkafka.security.oauth import OAuthServer, TokenKeys, TokenRules
from raftkafka.security.plain import PlainClient, PlainServer
from raftkafka.security.scram import ScramClient, ScramCredential, ScramServer
from raftkafka.security.scram_decoys import Decoys

SCRAM = tuple(name for name in MECHANISMS if name.startswith("SCRAM"))
CredentialOf = Callable[[str, str], ScramCredential | None]
"""Returns the SCRAM credential for a mechanism and a user name, or None."""


class SaslError(ValueError):
    """The SASL configs are invalid. The message begins with the config's name."""


@attrs.frozen(kw_only=True)
class SaslSettings:
    """The SASL settings of one listener."""

    mechanisms: tuple[str, ...]
    lines: Mapping[str, JaasConfig] = attrs.field(repr=False)
    """The JAAS config of each mechanism that has one."""
    token_rules: TokenRules
    token_keys_url: str
    token_keys_refresh_ms: int
    token_keys_backoff_ms: int
    token_keys_backoff_max_ms: int
    max_reauth_ms: Mapping[str, int]
    """The longest session for each mechanism; 0 for no limit."""

    def server(
        self, mechanism: str, *, credential_of: CredentialOf, token_keys: TokenKeys, nonce: bytes, decoys_of: Callable[[str], Decoys]
    ) -> ServerExchange:
        """Returns the server side of a new authentication with this mechanism."""
        if mechanism == "PLAIN":
            return PlainServer(self.lines["PLAIN"].users)
        if mechanism == "OAUTHBEARER":
            return OAuthServer(token_keys, self.token_rules)
        return ScramServer(mechanism, lambda user: credential_of(mechanism, user), nonce=nonce, decoys=decoys_of(mechanism))

    def client(self, mechanism: str, *, nonce: bytes) -> ClientExchange:
        """Returns the client side of this node's authentication to another node. Raises `SaslError` if no credentials are configured."""
        line = self.lines.get(mechanism)
        if line is None or "username" not in line.options or "password" not in line.options:
            raise SaslError(f'{mechanism.lower()}.sasl.jaas.config: it needs username="..." password="..." to authenticate to other nodes.')
        return client_exchange(mechanism, line.options, nonce=nonce)


def client_exchange(mechanism: str, options: Mapping[str, str], *, nonce: bytes) -> ClientExchange:
    """Begins a PLAIN or SCRAM authentication with the options of a JAAS config. Raises `SaslError`."""
    user, password = options.get("username"), options.get("password")
    if not user or not password:
        raise SaslError('sasl.jaas.config: it needs username="..." and password="...".')
    if mechanism == "PLAIN":
        return PlainClient(user, password)
    if mechanism in SCRAM:
        return ScramClient(mechanism, user, password, nonce=nonce)
    raise SaslError(f"sasl.mechanism: {mechanism} cannot authenticate with a password. Choose from PLAIN, {', '.join(SCRAM)}.")


def enabled_mechanisms(keys: Mapping[str, str]) -> tuple[str, ...]:
    """Returns the mechanisms that a listener's configs enable. Kafka's default is GSSAPI, which `sasl_settings` rejects."""
    key = "sasl.enabled.mechanisms"
    return tuple(name.strip().upper() for name in keys.get(key, "").split(",") if name.strip()) or (default_of(key),)


def sasl_settings(keys: Mapping[str, str], *, serves: bool = True) -> SaslSettings:
    """Parses a listener's configs (`listener_keys.keys_of_listener`). Raises `SaslError`.

    `serves` is true if this node has the listener itself, and false if it only connects to it.
    """
    mechanisms = enabled_mechanisms(keys)
    unknown = [name for name in mechanisms if serves and name not in MECHANISMS]
    if unknown:
        raise SaslError(f"sasl.enabled.mechanisms: {', '.join(unknown)} is not supported. Choose from {', '.join(MECHANISMS)}.")
    lines = {}
    for name in MECHANISMS:
        key = f"{name.lower()}.sasl.jaas.config"
        if keys.get(key):
            try:
                lines[name] = parse_jaas(keys[key], mechanism=name)
            except JaasError as error:
                raise SaslError(f"{key}: {error}") from None
    if serves and "PLAIN" in mechanisms and not (lines.get("PLAIN") and lines["PLAIN"].users):
        example = f'{module_of("PLAIN")} required user_alice="<password>";'
        raise SaslError(f"plain.sasl.jaas.config: PLAIN is enabled but has no users. Set this key for the listener to {example}")
    if "OAUTHBEARER" in lines and any(option.startswith("unsecuredValidator") for option in lines["OAUTHBEARER"].options):
        raise SaslError(
            "oauthbearer.sasl.jaas.config: the unsecuredValidator options are for unsigned tokens, which are never accepted. "
            "Use sasl.oauthbearer.expected.audience and sasl.oauthbearer.sub.claim.name instead."
        )
    if "OAUTHBEARER" in lines and "OAUTHBEARER" in mechanisms:
        _check_oauth_options(lines["OAUTHBEARER"].options)
    url = (keys.get("sasl.oauthbearer.jwks.endpoint.url") or "").strip()
    if serves and "OAUTHBEARER" in mechanisms and not url.startswith(("file:", "http://", "https://")):
        raise SaslError("sasl.oauthbearer.jwks.endpoint.url: OAUTHBEARER needs the issuer's JWKS, as a file:, http: or https: URL.")
    max_reauth_ms = _number(keys, "connections.max.reauth.ms")
    return SaslSettings(
        mechanisms=mechanisms,
        lines=lines,
        token_rules=TokenRules(
            issuer=keys.get("sasl.oauthbearer.expected.issuer") or None,
            audience=tuple(name.strip() for name in (keys.get("sasl.oauthbearer.expected.audience") or "").split(",") if name.strip()),
            clock_skew_s=_number(keys, "sasl.oauthbearer.clock.skew.seconds"),
            name_claim=keys.get("sasl.oauthbearer.sub.claim.name") or default_of("sasl.oauthbearer.sub.claim.name"),
        ),
        token_keys_url=url,
        token_keys_refresh_ms=_number(keys, "sasl.oauthbearer.jwks.endpoint.refresh.ms"),
        token_keys_backoff_ms=_number(keys, "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"),
        token_keys_backoff_max_ms=_number(keys, "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"),
        max_reauth_ms={name: _number(keys, f"{name.lower()}.connections.max.reauth.ms", max_reauth_ms) for name in mechanisms},
    )


def _check_oauth_options(options: Mapping[str, str]) -> None:
    """Rejects JAAS options that would restrict which tokens or JWKS servers a broker trusts, because they are not enforced."""
    if any(option.startswith("oauth.") for option in options):
        raise SaslError(
            "oauthbearer.sasl.jaas.config: the oauth.* options belong to Strimzi's plugin, which is not supported. Replace them with "
            "sasl.oauthbearer.jwks.endpoint.url, sasl.oauthbearer.expected.issuer and sasl.oauthbearer.expected.audience."
        )
    if any(option.startswith("ssl.") for option in options):
        raise SaslError(
            "oauthbearer.sasl.jaas.config: ssl.* options for the JWKS server are not supported. Remove them, and name a PEM file with "
            "its certificate authority in the environment variable SSL_CERT_FILE."
        )


def _number(keys: Mapping[str, str], key: str, default: int | None = None) -> int:
    text = (keys.get(key) or "").strip()
    if not text:
        return int(default_of(key)) if default is None else default
    if not text.isdecimal():
        raise SaslError(f"{key}: {text!r} is not a non-negative integer.")
    return int(text)
