"""The broker configs of TLS, SASL and the authorizer.

Each listener can have its own values, so `security` parses them for one listener at a time (`security.listener_keys`).
"""

from __future__ import annotations

from raftkafka.config.definition import (
    INT,
    LIST,
    LONG,
    PASSWORD,
    PER_BROKER,
    STRING,
    ConfigDef,
)

SECURITY_CONFIGS = (
    ConfigDef(
        "authorizer.class.name",
        STRING,
        "",
        "non-null string",
        doc="The name of Kafka's StandardAuthorizer class to enforce ACLs, or empty to allow every request.",
    ),
    ConfigDef(
        "connections.max.reauth.ms",
        LONG,
        0,
        doc="How long a SASL session lasts before the client must authenticate again, or 0 for no limit.",
    ),
    ConfigDef(
        "sasl.enabled.mechanisms", LIST, ("GSSAPI",), mode=PER_BROKER, doc="The SASL mechanisms with which clients may authenticate."
    ),
    ConfigDef(
        "sasl.jaas.config",
        PASSWORD,
        None,
        mode=PER_BROKER,
        doc="The JAAS login configuration of a SASL mechanism on a listener, including its credentials.",
    ),
    ConfigDef(
        "sasl.oauthbearer.clock.skew.seconds",
        INT,
        30,
        doc="The clock difference that the broker tolerates when it checks the validity period of a JWT.",
    ),
    ConfigDef("sasl.oauthbearer.expected.audience", LIST, (), doc="The audiences of which a JWT must name at least one."),
    ConfigDef("sasl.oauthbearer.expected.issuer", STRING, None, doc="The issuer that a JWT must name."),
    ConfigDef("sasl.oauthbearer.jwks.endpoint.refresh.ms", LONG, 3_600_000, doc="How often the broker reloads the JWKS."),
    ConfigDef(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        LONG,
        10_000,
        doc="The longest wait before the broker retries a failed request for the JWKS.",
    ),
    ConfigDef(
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
        LONG,
        100,
        doc="The first wait after a failed request for the JWKS, which then doubles.",
    ),
    ConfigDef(
        "sasl.oauthbearer.jwks.endpoint.url", STRING, None, doc="The URL of the JWKS with which the broker verifies the signatures of JWTs."
    ),
    ConfigDef("sasl.oauthbearer.sub.claim.name", STRING, "sub", doc="The claim of a JWT that contains the name of the principal."),
    ConfigDef(
        "ssl.cipher.suites", LIST, (), mode=PER_BROKER, doc="The TLS cipher suites that may be negotiated, or empty for the defaults."
    ),
    ConfigDef(
        "ssl.client.auth",
        STRING,
        "none",
        "[required, requested, none]",
        mode=PER_BROKER,
        doc="Whether a client certificate is required, requested, or not used (none).",
    ),
    ConfigDef("ssl.enabled.protocols", LIST, ("TLSv1.2", "TLSv1.3"), mode=PER_BROKER, doc="The TLS versions that may be negotiated."),
    ConfigDef(
        "ssl.endpoint.identification.algorithm",
        STRING,
        "https",
        mode=PER_BROKER,
        doc="Whether this node checks the host name in the certificate of a node that it connects to (https) or not (empty).",
    ),
    ConfigDef("ssl.key.password", PASSWORD, None, mode=PER_BROKER, doc="The password of the private key."),
    ConfigDef("ssl.keystore.certificate.chain", PASSWORD, None, mode=PER_BROKER, doc="The certificate chain of this node as PEM text."),
    ConfigDef("ssl.keystore.key", PASSWORD, None, mode=PER_BROKER, doc="The private key of this node as PEM text."),
    ConfigDef(
        "ssl.keystore.location",
        STRING,
        None,
        mode=PER_BROKER,
        doc="The file that contains the private key and the certificate chain of this node.",
    ),
    ConfigDef("ssl.keystore.password", PASSWORD, None, mode=PER_BROKER, doc="The password of the key store file."),
    ConfigDef("ssl.keystore.type", STRING, "JKS", mode=PER_BROKER, doc="The format of the key store."),
    ConfigDef(
        "ssl.principal.mapping.rules",
        STRING,
        "DEFAULT",
        doc="The rules that turn the distinguished name of a client certificate into a principal name.",
    ),
    ConfigDef(
        "ssl.protocol",
        STRING,
        "TLSv1.3",
        mode=PER_BROKER,
        doc="The newest TLS version that this node offers to other nodes if ssl.cipher.suites is not set.",
    ),
    ConfigDef(
        "ssl.truststore.certificates",
        PASSWORD,
        None,
        mode=PER_BROKER,
        doc="The certificates of the trusted certificate authorities as PEM text.",
    ),
    ConfigDef(
        "ssl.truststore.location",
        STRING,
        None,
        mode=PER_BROKER,
        doc="The file that contains the certificates of the trusted certificate authorities.",
    ),
    ConfigDef("ssl.truststore.password", PASSWORD, None, mode=PER_BROKER, doc="The password of the trust store file."),
    ConfigDef("ssl.truststore.type", STRING, "JKS", mode=PER_BROKER, doc="The format of the trust store."),
)
_DEFAULTS = {config.name: config.default for config in SECURITY_CONFIGS}


def default_of(name: str) -> str:
    """Returns the default of a security config, or "" if it has none."""
    return _DEFAULTS[name] or ""
