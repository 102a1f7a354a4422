"""Decides whether a security setting can be enforced. The same checks apply to files, variables, overrides and `kafka-configs`.

Invariants
- A security key that this broker does not implement is accepted only with a value that describes what the broker does anyway.
- A key is rejected if it names a listener, a protocol or a mechanism that it cannot apply to, because its author relies on it.
- A key that only describes a disabled feature, such as a key store on a node without TLS, is accepted with a notice.
- No message contains the value of a password or a JAAS configuration.

Sources: KIP-103, KIP-226, KIP-684.
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
from raftkafka.broker.config.ignored_configs import ignored_reason
from raftkafka.metadata.config_defs import BROKER_DEFS, InvalidValue, parse_value
from raftkafka.security.authorizer import ALLOW_KEY, AUTHORIZER_KEY, STANDARD_AUTHORIZER, SUPER_USERS_KEY
from raftkafka.security.listener_keys import (
    CLIENT_AUTH,
    JAAS_CONFIG,
    MAX_REAUTH_MS,
    OAUTH_PREFIX,
    ScopedKey,
    is_security_key,
    keys_of_listener,
    prefix_of,
    security_key_error,
    split_key,
    tls_keys_of_listener,
)
from raftkafka.security.sasl import enabled_mechanisms
from raftkafka.security.tls import TLS_KEYS

_OTHER_SECURITY_PREFIXES = ("delegation.token.", "early.start.listeners", "principal.builder.class", "security.providers")
_NODE_WIDE_KEYS = (
    "max.connections",
    "max.connection.creation.rate",
    "sasl.mechanism.controller.protocol",
    "sasl.mechanism.inter.broker.protocol",
    "sasl.server.max.receive.size",
)
_OUTBOUND_TLS_KEYS = ("ssl.endpoint.identification.algorithm", "ssl.protocol")
_PACKAGE = "org.apache.kafka.common.security."
_SERVER_HANDLER = "sasl.server.callback.handler.class"
_SCRAM_HANDLER = f"{_PACKAGE}scram.internals.ScramServerCallbackHandler"
_JWT_VALIDATORS = (f"{_PACKAGE}oauthbearer.DefaultJwtValidator", f"{_PACKAGE}oauthbearer.BrokerJwtValidator")
_BUILT_IN_VALUES: Mapping[tuple[str, str], tuple[str, ...]] = {
    ("", "sasl.kerberos.service.name"): ("kafka",),  # common in files without Kerberos; enabling GSSAPI is what gets rejected
    ("", "sasl.oauthbearer.jwt.validator.class"): _JWT_VALIDATORS,
    ("", "ssl.allow.dn.changes"): ("true",),
    ("", "ssl.allow.san.changes"): ("true",),
    ("", "ssl.engine.factory.class"): (f"{_PACKAGE}ssl.DefaultSslEngineFactory",),
    ("", "ssl.keymanager.algorithm"): ("SunX509", "PKIX", "NewSunX509"),
    ("", "ssl.provider"): ("SunJSSE",),
    ("", "ssl.secure.random.implementation"): ("NativePRNG", "NativePRNGNonBlocking", "SHA1PRNG", "DRBG"),
    ("", "ssl.trustmanager.algorithm"): ("PKIX", "SunX509"),
    ("PLAIN", _SERVER_HANDLER): (f"{_PACKAGE}plain.internals.PlainServerCallbackHandler",),
    ("SCRAM-SHA-256", _SERVER_HANDLER): (_SCRAM_HANDLER,),
    ("SCRAM-SHA-512", _SERVER_HANDLER): (_SCRAM_HANDLER,),
    ("OAUTHBEARER", "sasl.oauthbearer.jwt.validator.class"): _JWT_VALIDATORS,
    ("OAUTHBEARER", _SERVER_HANDLER): (f"{_PACKAGE}oauthbearer.OAuthBearerValidatorCallbackHandler",),
}
"""For keys that are not implemented, by mechanism and name: the values that describe this broker, if not just Kafka's default."""
_REPLACEMENTS: Mapping[str, str] = {
    "principal.builder.class": "ssl.principal.mapping.rules",
}
_RESERVED_KEY = f"{prefix_of('advertised')}plain.{JAAS_CONFIG}"
"""`raftkafka cluster up --secure` writes this key in advance, for the listener that `--advertise` adds."""


@attrs.frozen(kw_only=True)
class NodeSecurity:
    """The listeners of a node and the security configs that apply to them."""

    protocols: Mapping[str, str]
    """The security protocol of each listener that the node opens or connects to."""
    keys: Mapping[str, str] = attrs.field(repr=False)
    controller_listeners: tuple[str, ...]
    inter_broker_listener: str
    """Empty on a dedicated controller."""
    foreign_listeners: tuple[str, ...] = ()
    """Listeners of brokers that a dedicated controller knows of, because it shares their configuration."""
    is_being_secured: bool = False
    """Whether the cluster is between the two rolling restarts that secure it. The authorizer is enabled in the second."""

    def mechanisms(self, listener: str) -> tuple[str, ...]:
        """Returns the SASL mechanisms that are enabled on a listener."""
        return enabled_mechanisms(keys_of_listener(listener, self.keys)) if self.protocols[listener].startswith("SASL") else ()


def is_security_setting(key: str) -> bool:
    """Whether the checks of this module apply to a key."""
    return is_security_key(key) or (key in BROKER_DEFS and key.startswith(_OTHER_SECURITY_PREFIXES))


def setting_error(key: str, value: str) -> str | None:
    """Returns the reason why no node can enforce this security setting, or None if a node with suitable listeners can."""
    if is_security_key(key) and (unknown := security_key_error(key)):
        return unknown
    scoped = split_key(key)
    if key == AUTHORIZER_KEY and value not in ("", STANDARD_AUTHORIZER):
        return f"{value} is a Java class. Write {STANDARD_AUTHORIZER}, which is built in, or remove the key."
    if key == ALLOW_KEY:
        return None if value.lower() in ("", "true", "false") else "the value must be true or false."
    if key == SUPER_USERS_KEY:
        return _super_users_error(value)
    if scoped.listener and scoped.name in _NODE_WIDE_KEYS:
        return f"this key cannot be set for a single listener. Set {scoped.name} for the whole node instead."
    if scoped.name not in EFFECTIVE_KEYS:
        return _unsupported_error(scoped, value)
    if scoped.listener:
        try:
            parse_value(BROKER_DEFS[scoped.name], value)
        except InvalidValue as error:
            return f"{error}."
    return None


def scope_error(key: str, node: NodeSecurity) -> str | None:
    """Returns the reason why this node would not enforce a setting that `setting_error` accepts, or None if it would."""
    scoped, value = split_key(key), node.keys[key]
    if scoped.listener:
        return None if key == _RESERVED_KEY else _listener_error(scoped, node)
    sasl_listeners = [name for name in node.protocols if node.mechanisms(name)]
    if key == JAAS_CONFIG and value and sasl_listeners:
        return _jaas_prefix_error(sasl_listeners[0], node)
    if key == CLIENT_AUTH and value != "none" and node.inter_broker_listener and not _has_tls(node):
        return (
            "no listener uses TLS, so no client would be asked for a certificate. Map a listener to SSL in listener.security.protocol.map."
        )
    restricts = (key == SUPER_USERS_KEY and value and not node.is_being_secured) or (key == ALLOW_KEY and value.lower() == "false")
    if restricts and not node.keys.get(AUTHORIZER_KEY):
        return f"without an authorizer every client may do everything. Set {AUTHORIZER_KEY}={STANDARD_AUTHORIZER}, or remove the key."
    return None


def unused_notices(node: NodeSecurity) -> list[str]:
    """Returns notices that list the accepted settings of disabled features."""
    grouped: dict[str, list[str]] = {}
    for key in sorted(node.keys):
        if reason := _unused_reason(key, node):
            grouped.setdefault(reason, []).append(key)
    return [f"accepted but ignored, because {reason}: {', '.join(keys)}" for reason, keys in grouped.items()]


def dynamic_change_error(key: str, value: str, node: NodeSecurity) -> str | None:
    """Returns the reason why a running broker would not enforce this security setting, or None. Only TLS settings are reloaded."""
    if error := setting_error(key, value):
        return error
    name = split_key(key).name
    if name not in TLS_KEYS:
        is_read_at_start = name in EFFECTIVE_KEYS or name not in BROKER_DEFS
        return "this key cannot be changed while the broker runs. Set it in server.properties and restart." if is_read_at_start else None
    static_keys, node = node.keys, attrs.evolve(node, keys={**node.keys, key: value})
    if error := scope_error(key, node) or _controller_tls_error(key, node, static_keys):
        return error
    if key == CLIENT_AUTH and value != "none" and "SSL" not in node.protocols.values():
        return f"this key does not apply to SASL_SSL listeners. Set {prefix_of('<listener>')}{CLIENT_AUTH} instead."
    reason = _unused_reason(key, node)
    return reason and f"it would have no effect, because {reason}."


def _controller_tls_error(key: str, node: NodeSecurity, static_keys: Mapping[str, str]) -> str | None:
    """Rejects a dynamic change of a controller listener's TLS. A restarted node uses that listener before it has its dynamic configs."""
    for listener in node.controller_listeners:
        protocol = node.protocols[listener]
        before, after = (tls_keys_of_listener(listener, protocol, keys) for keys in (static_keys, node.keys))
        if protocol.endswith("SSL") and before != after:
            scoped = split_key(key)
            other = "" if scoped.listener else f" For another listener, set {prefix_of('<listener>')}{scoped.name}."
            return (
                f"this would change the controller listener {listener}, which a restarted node uses before it can load dynamic configs. "
                f"Set the key in server.properties and restart. To renew a store, replace its file; that needs no restart.{other}"
            )
    return None


def _unused_reason(key: str, node: NodeSecurity) -> str | None:
    listener, mechanism, name = split_key(key)
    if name not in EFFECTIVE_KEYS or key == _RESERVED_KEY:
        return None
    if listener in node.foreign_listeners:
        return f"this controller does not open the listener {listener}"
    outbound = [each for each in (*node.controller_listeners, node.inter_broker_listener) if each and listener in ("", each)]
    if name in _OUTBOUND_TLS_KEYS and not any(node.protocols[each].endswith("SSL") for each in outbound):
        return "it applies only to TLS connections that this node opens to other nodes"
    if name == "sasl.mechanism.inter.broker.protocol" and not node.protocols.get(node.inter_broker_listener, "").startswith("SASL"):
        return "this node does not use SASL between brokers"
    if name == "sasl.mechanism.controller.protocol" and not any(map(node.mechanisms, node.controller_listeners)):
        return "the controller listener does not use SASL"
    if listener:
        return f"{mechanism} is not enabled on {listener}" if mechanism and mechanism not in node.mechanisms(listener) else None
    enabled = {each for listener in node.protocols for each in node.mechanisms(listener)}
    if name.startswith("ssl.") and not _has_tls(node):
        return "no listener uses TLS"
    if (name.startswith("sasl.") or name == MAX_REAUTH_MS) and not enabled:
        return "no listener uses SASL"
    if name.startswith(OAUTH_PREFIX) and "OAUTHBEARER" not in enabled:
        return "no listener uses OAUTHBEARER"
    return None


def _has_tls(node: NodeSecurity) -> bool:
    return any(protocol.endswith("SSL") for protocol in node.protocols.values())


def _super_users_error(value: str) -> str | None:
    for principal in filter(None, map(str.strip, value.split(";"))):
        if not principal.startswith("User:") or ",User:" in principal.replace(" ", ""):
            return f"{principal!r} is not one principal. Write User:<name>, and separate principals with semicolons."
    return None


def _unsupported_error(scoped: ScopedKey, value: str) -> str | None:
    definition = BROKER_DEFS[scoped.name]
    default = () if definition.default is None else (definition.default,)
    accepted = _BUILT_IN_VALUES.get((scoped.mechanism, scoped.name), default)
    if value.lower() in map(str.lower, accepted) or not value:
        return None
    advice = f"Use {_REPLACEMENTS[scoped.name]} instead" if scoped.name in _REPLACEMENTS else "Remove the key"
    alternative = f", or set it to {accepted[0]}" if accepted else ""
    return f"this setting cannot be enforced, because {ignored_reason(scoped.name)}. {advice}{alternative}."


def _listener_error(scoped: ScopedKey, node: NodeSecurity) -> str | None:
    listener, mechanism, name = scoped
    if listener in node.foreign_listeners:
        return None
    if listener not in node.protocols:
        return f"this node has no listener {listener}. Its listeners are {', '.join(node.protocols)}. Correct the name, or remove the key."
    protocol = node.protocols[listener]
    needed = "SSL" if name.startswith("ssl.") else "SASL" if name.startswith("sasl.") or name == MAX_REAUTH_MS else ""
    if needed not in protocol:
        return f"the listener {listener} uses {protocol}, without {needed}. Change listener.security.protocol.map, or remove the key."
    if name == MAX_REAUTH_MS and listener in node.controller_listeners:
        return "sessions on a controller listener do not expire, because nodes do not re-authenticate. Remove the key."
    if name == JAAS_CONFIG:
        # The users of a disabled mechanism cannot authenticate, so nothing is left unprotected.
        return None if mechanism else _jaas_prefix_error(listener, node)
    mechanism = mechanism or ("OAUTHBEARER" if name.startswith(OAUTH_PREFIX) else "")
    if mechanism and mechanism not in node.mechanisms(listener):
        return f"{mechanism} is not enabled on the listener {listener}. Add it to sasl.enabled.mechanisms, or remove the key."
    return None


def _jaas_prefix_error(listener: str, node: NodeSecurity) -> str:
    mechanism = next((name for name in node.mechanisms(listener) if name != "GSSAPI"), "PLAIN")
    return f"a broker needs this key for each listener and mechanism. Write {prefix_of(listener)}{mechanism.lower()}.{JAAS_CONFIG} instead."
