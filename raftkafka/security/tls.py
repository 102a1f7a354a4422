"""Validates the TLS configs of one listener, and builds `ssl.SSLContext` objects from them.

Invariants
- A listener that requests client certificates needs a trust store. The system's certificate authorities issue certificates to anyone.
- Renegotiation is disabled, and the minimum version is TLS 1.2.

Sources: KIP-12, KIP-684 (client certificates on SASL_SSL); the checks of Apache Kafka's DefaultSslEngineFactory.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping

import attrs

from raftkafka.config.security import SECURITY_CONFIGS, default_of
from raftkafka.security.principal_rules import PrincipalRules, RuleError
from raftkafka.security.stores import PEM, STORE_TYPES, Store, StoreError, load_key, load_trusted
from raftkafka.security.tls_versions import TlsVersions, VersionError, tls_versions

_CLIENT_AUTH = {"none": ssl.CERT_NONE, "requested": ssl.CERT_OPTIONAL, "required": ssl.CERT_REQUIRED}
TLS_KEYS = frozenset(config.name for config in SECURITY_CONFIGS if config.name.startswith("ssl."))
"""The configs that this module reads."""
_CHECKS_HOST_NAME = {"https": True, "ldaps": True, "ldap": True, "": False, "none": False}


class TlsError(ValueError):
    """The TLS configs are invalid, or no context can be built from them. The message begins with the config or the store."""


@attrs.frozen(kw_only=True)
class TlsSettings:
    """The parsed `ssl.` configs of a listener. `rules` map a certificate's subject to a principal."""

    key: Store | None
    trusted: Store | None
    client_auth: ssl.VerifyMode
    versions: TlsVersions
    check_host_name: bool
    rules: PrincipalRules

    @property
    def files(self) -> tuple[str, ...]:
        """The files to watch for a renewed certificate."""
        return tuple(store.location for store in (self.key, self.trusted) if store is not None and store.location)


def tls_settings(keys: Mapping[str, str]) -> TlsSettings:
    """Parses a listener's configs (`listener_keys.tls_keys_of_listener`). Raises `TlsError`."""
    client_auth = (keys.get("ssl.client.auth") or default_of("ssl.client.auth")).strip()
    if client_auth not in _CLIENT_AUTH:
        raise TlsError(f"ssl.client.auth: {client_auth!r} is not one of {', '.join(_CLIENT_AUTH)}.")
    try:
        rules = PrincipalRules.parse(keys.get("ssl.principal.mapping.rules") or default_of("ssl.principal.mapping.rules"))
    except RuleError as error:
        raise TlsError(f"ssl.principal.mapping.rules: {error}") from None
    try:
        versions = tls_versions(keys)
    except VersionError as error:
        raise TlsError(str(error)) from None
    algorithm = keys.get("ssl.endpoint.identification.algorithm", default_of("ssl.endpoint.identification.algorithm")).strip()
    if algorithm.lower() not in _CHECKS_HOST_NAME:
        raise TlsError(
            f"ssl.endpoint.identification.algorithm: {algorithm!r} is unknown. Write https, or leave it empty to skip the check."
        )
    return TlsSettings(
        key=_store(keys, "keystore", inline=("ssl.keystore.key", "ssl.keystore.certificate.chain")),
        trusted=_store(keys, "truststore", inline=("ssl.truststore.certificates",)),
        client_auth=_CLIENT_AUTH[client_auth],
        versions=versions,
        check_host_name=_CHECKS_HOST_NAME[algorithm.lower()],
        rules=rules,
    )


def require_complete(settings: TlsSettings) -> None:
    """Raises `TlsError` if the settings lack a key store or trust store that a listener needs."""
    if settings.key is None:
        raise TlsError("ssl.keystore.location: a listener with TLS needs a key and a certificate. Set this and ssl.keystore.type.")
    if settings.client_auth != ssl.CERT_NONE and settings.trusted is None:
        raise TlsError("ssl.truststore.location: ssl.client.auth needs a trust store. Set this to a file with the CA certificates.")


def server_context(settings: TlsSettings) -> ssl.SSLContext:
    """Returns the context for accepting connections. Raises `TlsError`."""
    require_complete(settings)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _configure(context, settings)
    context.verify_mode = settings.client_auth
    return context


def client_context(settings: TlsSettings) -> ssl.SSLContext:
    """Returns the context for outbound connections, with the client certificate if one is configured. Raises `TlsError`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = settings.check_host_name
    if settings.trusted is None:
        context.load_default_certs()
    _configure(context, settings)
    return context


def check_trusts_itself(settings: TlsSettings) -> None:
    """Raises `TlsError` if two nodes that both have these settings could not complete a handshake."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context(attrs.evolve(settings, check_host_name=False))
    sides = [server_context(settings).wrap_bio(to_server, to_client, server_side=True), client.wrap_bio(to_client, to_server)]
    while sides:
        for side in list(sides):
            try:
                side.do_handshake()
                sides.remove(side)
            except ssl.SSLWantReadError:
                continue
            except ssl.SSLCertVerificationError as error:
                reason = f"{settings.key} is not signed by a CA that {settings.trusted or 'this host'} trusts ({error.verify_message})"
                raise TlsError(f"{reason}: other nodes would not connect to this one.") from None
            except ssl.SSLError as error:
                raise TlsError(f"two nodes with these configs could not complete a TLS handshake: {error.reason}.") from None


def _configure(context: ssl.SSLContext, settings: TlsSettings) -> None:
    context.options |= ssl.OP_NO_RENEGOTIATION
    try:
        settings.versions.restrict(context)
        if settings.key is not None:
            load_key(context, settings.key)
        if settings.trusted is not None:
            load_trusted(context, settings.trusted)
    except (StoreError, VersionError) as error:
        raise TlsError(str(error)) from None


def _store(keys: Mapping[str, str], what: str, *, inline: tuple[str, ...]) -> Store | None:
    """Returns the key store or trust store that the configs name, or None."""
    type_key = f"ssl.{what}.type"
    location_key = f"ssl.{what}.location"
    password_key = f"ssl.{what}.password"
    kind = (keys.get(type_key) or default_of(type_key)).strip().upper()
    location, password = (keys.get(location_key) or "").strip(), keys.get(password_key)
    given = [key for key in inline if keys.get(key)]
    if kind not in STORE_TYPES:
        raise TlsError(f"{type_key}: {kind!r} is not one of {', '.join(STORE_TYPES)}.")
    if not location and not given:
        return None
    if kind != PEM:
        if given:
            raise TlsError(f"{given[0]}: an inline value must be PEM. Set {type_key}=PEM.")
        if not password and what == "keystore":
            raise TlsError(f"{password_key}: a store of type {kind} needs a password.")
        if what == "keystore" and (keys.get("ssl.key.password") or password) != password:
            raise TlsError(
                f"ssl.key.password: in a PKCS12 store, the key must have the store's password. Remove it, or use {password_key}'s value."
            )
        return Store(type=kind, location=location, password=password)
    if location and given:
        raise TlsError(f"{given[0]}: {location_key} is set too. Set only one of them.")
    if password:
        hint = " Use ssl.key.password for the key's password." if what == "keystore" else ""
        raise TlsError(f"{password_key}: a PEM file has no password of its own.{hint}")
    if given and len(given) != len(inline):
        raise TlsError(f"{given[0]}: a key needs its certificate chain. Set {' and '.join(inline)}.")
    key_password = keys.get("ssl.key.password") if what == "keystore" else None
    return Store(type=PEM, location=location, inline="\n".join(keys[key] for key in given), password=key_password)
