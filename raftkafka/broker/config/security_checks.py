"""Decides whether a security setting can be enforced. The same checks apply to files, variables, overrides and `kafka-configs`.

Invariants
- A known key is rejected only if ignoring it would leave the node less protected than the configuration says.
- Every other key that has no effect is named in a notice.
- No message contains the value of a password or a JAAS configuration.

Sources: KIP-103, KIP-226, KIP-684.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import attrs

from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
from raftkafka.broker.config.notices import no_effect_notices
from raftkafka.config.ignored import ignored_reason
from raftkafka.metadata.config_defs import BROKER_DEFS, InvalidValue, nearest_names, parse_value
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
_PRINCIPAL_BUILDER = "principal.builder.class"
_PLUGINS: Mapping[str, tuple[str, ...]] = {
    _PRINCIPAL_BUILDER: (f"{_PACKAGE}authenticator.DefaultKafkaPrincipalBuilder",),
    "sasl.oauthbearer.jwt.validator.class": (f"{_PACKAGE}oauthbearer.DefaultJwtValidator", f"{_PACKAGE}oauthbearer.BrokerJwtValidator"),
    "sasl.server.callback.handler.class": (
        f"{_PACKAGE}plain.internals.PlainServerCallbackHandler",
        f"{_PACKAGE}scram.internals.ScramServerCallbackHandler",
        f"{_PACKAGE}oauthbearer.OAuthBearerValidatorCallbackHandler",
        f"{_PACKAGE}oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        f"{_PACKAGE}oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler",
    ),
    "ssl.engine.factory.class": (f"{_PACKAGE}ssl.DefaultSslEngineFactory",),
    "ssl.provider": ("SunJSSE", "Conscrypt"),
    "ssl.trustmanager.algorithm": ("PKIX", "SunPKIX", "SunX509", "X509", "X.509"),
}
"""The keys that name Java code which may reject a client, each with the values that reject no more than this broker does."""
_ADMISSION_KEYS = (CLIENT_AUTH, f"{OAUTH_PREFIX}expected.audience", f"{OAUTH_PREFIX}expected.issuer")
"""The keys without which a listener still works, but lets more clients in."""
_FEATURE_KEYS = (CLIENT_AUTH, JAAS_CONFIG, "sasl.enabled.mechanisms", "ssl.keystore.key", "ssl.keystore.location")
"""With the prefix of a listener, these keys say that the listener uses TLS or SASL."""
_TOKEN_OPTION = re.compile(r"\s(oauth\.|unsecuredValidator)")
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
    """Listeners of other nodes that this node knows of, because it shares their configuration."""
    is_being_secured: bool = False
    """Whether the cluster is between the two rolling restarts that secure it. The authorizer is enabled in the second."""

    def mechanisms(self, listener: str) -> tuple[str, ...]:
        """Returns the SASL mechanisms that are enabled on a listener."""
        return enabled_mechanisms(keys_of_listener(listener, self.keys)) if self.protocols[listener].startswith("SASL") else ()

    def affected_listeners(self, key: ScopedKey) -> list[str]:
        """Returns the listeners that use the protocol and the mechanism that a key configures."""
        mechanism = key.mechanism or ("OAUTHBEARER" if key.name.startswith(OAUTH_PREFIX) else "")
        return [
            name
            for name, protocol in self.protocols.items()
            if key.listener in ("", name) and _feature_of(key.name) in protocol and mechanism in ("", *self.mechanisms(name))
        ]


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
    if scoped.listener and scoped.name in EFFECTIVE_KEYS:
        try:
            parse_value(BROKER_DEFS[scoped.name], value)
        except InvalidValue as error:
            return f"{error}."
    return None


def scope_error(key: str, node: NodeSecurity) -> str | None:
    """Returns the reason why this node would be less protected than a setting says, or None. `setting_error` has accepted the setting."""
    scoped, value = split_key(key), node.keys[key]
    if key == _RESERVED_KEY or scoped.listener in node.foreign_listeners or _promises_nothing(scoped.name, value):
        return None
    if scoped.listener and (error := _listener_error(key, node)):
        return error
    affected = node.affected_listeners(scoped)
    if scoped.name == _PRINCIPAL_BUILDER and not node.keys.get(AUTHORIZER_KEY):
        affected = [name for name in affected if node.protocols[name] != "PLAINTEXT"]
    if scoped.name in _PLUGINS and affected:
        advice = "Use ssl.principal.mapping.rules instead" if scoped.name == _PRINCIPAL_BUILDER else "Remove the key"
        return f"this setting cannot be enforced, because {ignored_reason(scoped.name)}. {advice}."
    if scoped.name == JAAS_CONFIG and not scoped.mechanism and _TOKEN_OPTION.search(value):
        for name in node.affected_listeners(scoped._replace(mechanism="OAUTHBEARER")):
            if (own := f"{prefix_of(name)}oauthbearer.{JAAS_CONFIG}") not in node.keys:
                return f"a broker needs this key for each listener and mechanism. Write {own} instead."
    if key == CLIENT_AUTH and node.inter_broker_listener and not affected:
        return (
            "no listener uses TLS, so no client would be asked for a certificate. Map a listener to SSL in listener.security.protocol.map."
        )
    restricts = (key == SUPER_USERS_KEY and not node.is_being_secured) or (key == ALLOW_KEY and value.lower() == "false")
    if restricts and not node.keys.get(AUTHORIZER_KEY):
        return f"without an authorizer every client may do everything. Set {AUTHORIZER_KEY}={STANDARD_AUTHORIZER}, or remove the key."
    return None


def unused_notices(node: NodeSecurity) -> list[str]:
    """Returns notices about the accepted settings that have no effect on this node."""
    notices = no_effect_notices(node.keys, lambda key: _unused_reason(key, node))
    if node.keys.get(ALLOW_KEY, "").lower() not in ("", "true", "false"):
        notices.append(f"{ALLOW_KEY} is neither true nor false, and counts as false.")
    return notices + [
        f"{SUPER_USERS_KEY}: {principal!r} is not one principal. Write User:<name>, and separate principals with semicolons."
        for principal in filter(None, map(str.strip, node.keys.get(SUPER_USERS_KEY, "").split(";")))
        if not principal.startswith("User:") or ",User:" in principal.replace(" ", "")
    ]


def dynamic_change_error(key: str, value: str, node: NodeSecurity) -> str | None:
    """Returns the reason why a running broker would not enforce this security setting, or None. Only TLS settings are reloaded."""
    if error := setting_error(key, value):
        return error
    name = split_key(key).name
    if name not in TLS_KEYS and (name in EFFECTIVE_KEYS or name not in BROKER_DEFS):
        return "this key cannot be changed while the broker runs. Set it in server.properties and restart."
    static_keys, node = node.keys, attrs.evolve(node, keys={**node.keys, key: value})
    if name not in TLS_KEYS:
        return scope_error(key, node)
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
    scoped = listener, mechanism, name = split_key(key)
    if key == _RESERVED_KEY or (not listener and name not in EFFECTIVE_KEYS):  # `no_effect_notices` names the latter
        return None
    if listener and listener not in node.protocols:
        return f"this {'node' if node.inter_broker_listener else 'controller'} does not open the listener {listener}"
    if name not in EFFECTIVE_KEYS:
        return ignored_reason(name)
    if listener and name in _NODE_WIDE_KEYS:
        return "it can be set only for the whole node"
    outbound = [each for each in (*node.controller_listeners, node.inter_broker_listener) if each and listener in ("", each)]
    if name in _OUTBOUND_TLS_KEYS and not any(node.protocols[each].endswith("SSL") for each in outbound):
        return "it applies only to TLS connections that this node opens to other nodes"
    if name == "sasl.mechanism.inter.broker.protocol" and not node.protocols.get(node.inter_broker_listener, "").startswith("SASL"):
        return "this node does not use SASL between brokers"
    if name == "sasl.mechanism.controller.protocol" and not any(map(node.mechanisms, node.controller_listeners)):
        return "the controller listener does not use SASL"
    if not node.affected_listeners(scoped):
        feature = mechanism or ("OAUTHBEARER" if name.startswith(OAUTH_PREFIX) else _feature_of(name).replace("SSL", "TLS"))
        return f"{feature} is not enabled on {listener}" if listener else f"no listener uses {feature}"
    if name == JAAS_CONFIG and not mechanism:
        return f"a broker reads only {prefix_of('<listener>')}<mechanism>.{JAAS_CONFIG}"
    return None


def _feature_of(name: str) -> str:
    """Returns the part of a security protocol's name that a key configures, or an empty string."""
    return "SSL" if name.startswith("ssl.") else "SASL" if name.startswith("sasl.") or name == MAX_REAUTH_MS else ""


def _promises_nothing(name: str, value: str) -> bool:
    """Whether a value is empty, is Kafka's default, or demands nothing else that could keep a client out."""
    default = BROKER_DEFS[name].default if name in BROKER_DEFS else None
    harmless = ("", default or "", *_PLUGINS.get(name, ()), *(["requested"] if name == CLIENT_AUTH else []))
    return value.lower() in map(str.lower, harmless)


def _listener_error(key: str, node: NodeSecurity) -> str | None:
    scoped, value = split_key(key), node.keys[key]
    listener, _, name = scoped
    if listener not in node.protocols:
        # The key is harmless if its listener was removed, but not if it is meant for a listener whose name is spelled differently.
        rest = key.removeprefix(prefix_of(listener))
        lacking = [each for each in node.protocols if prefix_of(each) + rest not in node.keys and node.keys.get(name) != value]
        would_restrict = name in _ADMISSION_KEYS and set(lacking) & set(node.affected_listeners(scoped._replace(listener="")))
        if not would_restrict and not nearest_names(listener, lacking, likeness=0.8):
            return None
        return f"this node has no listener {listener}. Its listeners are {', '.join(node.protocols)}. Correct the name, or remove the key."
    protocol, needed = node.protocols[listener], _feature_of(name)
    if needed not in protocol and name in _FEATURE_KEYS:
        return f"the listener {listener} uses {protocol}, without {needed}. Change listener.security.protocol.map, or remove the key."
    if not node.affected_listeners(scoped):
        return None
    if name in _NODE_WIDE_KEYS:
        used = node.keys.get(name) or BROKER_DEFS[name].default or ""
        if int(value) < int(used) if value.isdecimal() and used.isdecimal() else value.upper() != used.upper():
            return f"this key cannot be set for a single listener. Set {name} for the whole node instead."
    if name == MAX_REAUTH_MS and listener in node.controller_listeners:
        return "sessions on a controller listener do not expire, because nodes do not re-authenticate. Remove the key."
    return None
