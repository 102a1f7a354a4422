"""Translates a client's security settings for librdkafka. `ClientSecurity` parses them, so they mean the same in every tool.

Source: CONFIGURATION.md of librdkafka 2.16.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from raftkafka.client.oauth_tokens import TokenError, TokenSource
from raftkafka.client.security import ClientSecurity, SecurityError
from raftkafka.security.stores import PEM, StoreError, key_pem, trusted_pem
from raftkafka.security.tls import TlsSettings
from raftkafka.security.tls_versions import TLS_1_2, TLS_1_3, TLS_1_3_SUITES
from raftkafka.tools.errors import ToolError
from raftkafka.tools.librdkafka.tls13 import restrict_tls_1_3

_NATIVE_TLS_KEYS = frozenset(
    """
    enable.ssl.certificate.verification ssl.ca.certificate.stores ssl.ca.location ssl.ca.pem ssl.certificate.location ssl.certificate.pem
    ssl.crl.location ssl.curves.list ssl.engine.location ssl.key.location ssl.key.pem ssl.providers ssl.sigalgs.list
    """.split()  # noqa: SIM905
)
"""librdkafka's own keys, which it receives unchanged."""
_NO_TLS_1_2_SUITE = "PSK-AES256-GCM-SHA384"
"""librdkafka has no setting for TLS versions. This suite needs a pre-shared key, so listing only it switches TLS 1.2 off."""


def librdkafka_security(settings: Mapping[str, str]) -> dict[str, Any]:
    """Returns librdkafka's security settings. Raises `ToolError` for a setting that is invalid or that librdkafka cannot honour."""
    native = {key: value for key, value in settings.items() if key in _NATIVE_TLS_KEYS}
    shared = {key: value for key, value in settings.items() if key not in native}
    protocol = settings.get("security.protocol", "")
    if protocol.upper().startswith("SASL_") and _has_native_login(settings):
        native |= {key: shared.pop(key) for key in settings if key.startswith(("sasl.", "enable.sasl."))}
        shared["security.protocol"] = protocol.upper().removeprefix("SASL_")
    try:
        security = ClientSecurity.of(shared)
        translated: dict[str, Any] = {"security.protocol": protocol} if protocol else {}
        if security.tls is not None:
            translated |= _tls_limits(security.tls, settings) | _stores(security.tls)
            translated |= {key: settings[key] for key in ("ssl.key.password",) if key in settings and key not in translated}
        if security.tokens is not None:
            security.tokens.token()  # librdkafka would retry a failed token request forever
            translated |= {"sasl.mechanism": security.mechanism, "oauth_cb": _token_callback(security.tokens)}
        elif security.mechanism:
            translated |= {f"sasl.{name}": security.options[name] for name in ("username", "password")}
            translated["sasl.mechanism"] = security.mechanism
    except (SecurityError, StoreError, TokenError) as error:
        raise ToolError(str(error)) from None
    return translated | native


def _has_native_login(settings: Mapping[str, str]) -> bool:
    """Whether the settings describe a login that only librdkafka has: its Kerberos client, or its unsigned tokens."""
    keys = ("sasl.kerberos.principal", "sasl.kerberos.keytab", "sasl.kerberos.service.name", "enable.sasl.oauthbearer.unsecure.jwt")
    return "sasl.jaas.config" not in settings and any(key in settings for key in keys)


def _tls_limits(tls: TlsSettings, settings: Mapping[str, str]) -> dict[str, str]:
    versions = tls.versions
    suites_1_3 = versions.suites_1_3 if TLS_1_3 in versions.client else ()
    if set(suites_1_3) != set(TLS_1_3_SUITES) and not restrict_tls_1_3(suites_1_3):
        keys = " and ".join(key for key in ("ssl.protocol", "ssl.enabled.protocols", "ssl.cipher.suites") if settings.get(key))
        raise ToolError(
            f"{keys}: this tool uses librdkafka, whose TLS 1.3 settings could not be restricted in this process. "
            f"Unset OPENSSL_CONF if it is set, or allow TLS 1.3 with {', '.join(TLS_1_3_SUITES)}."
        )
    suites = versions.suites_1_2 if TLS_1_2 in versions.client else _NO_TLS_1_2_SUITE
    limits = {"ssl.endpoint.identification.algorithm": "https" if tls.check_host_name else "none"}
    return limits | ({"ssl.cipher.suites": suites} if suites else {})


def _stores(tls: TlsSettings) -> dict[str, str]:
    stores = {} if tls.trusted is None else {"ssl.ca.pem": trusted_pem(tls.trusted)}
    key = tls.key
    if key is None:
        return stores
    if key.password:
        stores["ssl.key.password"] = key.password
    if key.type == PEM and key.location:
        return stores | {"ssl.certificate.location": key.location, "ssl.key.location": key.location}
    pem = key_pem(key)
    return stores | {"ssl.certificate.pem": pem, "ssl.key.pem": pem}


def _token_callback(tokens: TokenSource) -> Callable[[str], tuple[str, float, str, dict[str, str]]]:
    def current_token(_: str) -> tuple[str, float, str, dict[str, str]]:
        try:
            token = tokens.token()
        except TokenError as error:
            raise ToolError(str(error)) from None
        return token.value, token.expires_s, "", dict(tokens.extensions)

    return current_token
