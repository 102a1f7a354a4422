"""Decides which security settings a client accepts, and renames librdkafka's keys to Java's.

Invariant: a security setting that would affect a Java client is either supported or rejected. Settings of brokers, and settings for a
protocol or mechanism that is not selected, have no effect on a Java client either.

Sources: the client configs of Apache Kafka 4.3; CONFIGURATION.md of librdkafka.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from raftkafka.client.oauth_tokens import OAUTH_KEYS
from raftkafka.metadata.config_defs import BROKER_DEFS, nearest_names
from raftkafka.security.tls import TLS_KEYS

SECURITY_PREFIXES = ("security.", "ssl.", "sasl.", "enable.ssl.", "enable.sasl.")

_PACKAGE = "org.apache.kafka.common.security."
_OAUTH = f"{_PACKAGE}oauthbearer."
_SUPPORTED = frozenset(
    ("security.protocol", "sasl.mechanism", "sasl.jaas.config", "sasl.username", "sasl.password", *TLS_KEYS, *OAUTH_KEYS)
)
_FIXED_CHOICES: Mapping[str, tuple[str, ...]] = {
    "security.providers": (),
    "ssl.engine.factory.class": (f"{_PACKAGE}ssl.DefaultSslEngineFactory",),
    "ssl.keymanager.algorithm": ("SunX509", "PKIX", "NewSunX509"),
    "ssl.provider": ("SunJSSE",),
    "ssl.secure.random.implementation": ("NativePRNG", "NativePRNGNonBlocking", "SHA1PRNG", "DRBG"),
    "ssl.trustmanager.algorithm": ("PKIX", "SunX509"),
    "enable.ssl.certificate.verification": ("true",),
    "sasl.client.callback.handler.class": (f"{_PACKAGE}authenticator.SaslClientCallbackHandler",),
    "sasl.login.class": (f"{_PACKAGE}authenticator.DefaultLogin", f"{_OAUTH}internals.OAuthBearerRefreshingLogin"),
    "sasl.login.callback.handler.class": (
        f"{_OAUTH}OAuthBearerLoginCallbackHandler",
        f"{_OAUTH}secured.OAuthBearerLoginCallbackHandler",
        f"{_OAUTH}internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler",
    ),
    "sasl.oauthbearer.jwt.retriever.class": tuple(f"{_OAUTH}{name}JwtRetriever" for name in ("Default", "ClientCredentials", "File")),
    "sasl.oauthbearer.jwt.validator.class": (f"{_OAUTH}DefaultJwtValidator", f"{_OAUTH}ClientJwtValidator"),
    "sasl.oauthbearer.method": ("oidc", "default"),
    "sasl.oauthbearer.assertion.file": (),
    "sasl.oauthbearer.assertion.private.key.file": (),
    "sasl.oauthbearer.assertion.claim.iss": (),
}
"""Keys that select an implementation, with the values that describe what this client does."""
_RENAMED = {
    "sasl.mechanisms": "sasl.mechanism",
    "sasl.oauthbearer.client.id": "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.secret": "sasl.oauthbearer.client.credentials.client.secret",
    "ssl.ca.location": "ssl.truststore.location",
    "ssl.ca.pem": "ssl.truststore.certificates",
    "ssl.certificate.location": "ssl.keystore.location",
    "ssl.certificate.pem": "ssl.keystore.certificate.chain",
    "ssl.key.pem": "ssl.keystore.key",
}


class SecurityError(ValueError):
    """A client's security settings cannot be used. The message names the key and contains no secret."""


def security_keys(settings: Mapping[str, str]) -> dict[str, str]:
    """Returns the security settings under Java's names. Raises `SecurityError` for one that this client cannot honour."""
    keys = _with_java_names({key: value for key, value in settings.items() if key.startswith(SECURITY_PREFIXES)})
    for key, value in keys.items():
        if key in _FIXED_CHOICES:
            choices = _FIXED_CHOICES[key]
            if value and value.lower() not in map(str.lower, choices):
                advice = f"Choose from {', '.join(choices)}, or remove the setting" if choices else "Remove the setting"
                raise SecurityError(f"{key}: {'this value' if choices else 'this setting'} is not supported by this tool. {advice}.")
        elif key not in _SUPPORTED and key not in BROKER_DEFS:
            near = nearest_names(key, [*_SUPPORTED, *_FIXED_CHOICES])
            advice = f"Did you mean {near[0]}?" if near else "Remove it."
            raise SecurityError(f"{key}: this security setting is unknown, or not supported by this tool. {advice}")
    return keys


def _with_java_names(keys: dict[str, str]) -> dict[str, str]:
    key_file = keys.pop("ssl.key.location", "")
    if key_file and key_file != keys.get("ssl.certificate.location"):
        keys["ssl.key.pem"] = _pem_file("ssl.key.location", key_file)
    if keys.get("ssl.key.pem") and keys.get("ssl.certificate.location"):
        keys["ssl.certificate.pem"] = _pem_file("ssl.certificate.location", keys.pop("ssl.certificate.location"))
    for old, new in _RENAMED.items():
        value = keys.pop(old, "")
        if not value:
            continue
        if keys.get(new) not in (None, "", value):
            raise SecurityError(f"{old}: {new} is set to a different value. Remove one of them.")
        keys[new] = value
        if new.startswith("ssl."):
            keys[f"ssl.{new.split('.')[1]}.type"] = "PEM"
    return keys


def _pem_file(key: str, path: str) -> str:
    try:
        return Path(path).read_text(encoding="ascii", errors="replace")
    except OSError as error:
        raise SecurityError(f"{key}: {path} cannot be read: {error.strerror}.") from None
