"""Parses `ssl.enabled.protocols`, `ssl.protocol` and `ssl.cipher.suites` with Java's meaning.

Java accepts obsolete protocols and cipher suites in these lists but never uses them. It uses a TLS version only if at least one listed
cipher suite belongs to that version.

Invariant: a connection never uses a version or a cipher suite that the lists exclude.

Sources: Java Security Standard Algorithm Names; the default of `jdk.tls.disabledAlgorithms`.
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Mapping

import attrs

from raftkafka.base.java_text import split_list, trim

TLS_1_2, TLS_1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
TLS_1_3_SUITES = ("TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256")
"""The TLS 1.3 cipher suites, in OpenSSL's order of preference."""

_VERSIONS = {"TLSV1.2": TLS_1_2, "TLSV1.3": TLS_1_3}
_OBSOLETE_VERSIONS = ("TLSV1.1", "TLSV1", "SSLV3", "SSLV2HELLO")
_OBSOLETE_SUITE = re.compile(r"^SSL_|^TLS_(ECDH|KRB5)_|_(anon|NULL|RC4|3DES|DES)_|^TLS_EMPTY_RENEGOTIATION_INFO_SCSV$")
_JAVA_SUITE = re.compile(
    r"TLS_(ECDHE_ECDSA|ECDHE_RSA|DHE_RSA|DHE_DSS|RSA)_WITH_(AES_(128|256)_(GCM|CBC)_SHA(256|384)?|CHACHA20_POLY1305_SHA256)"
)
"""Suites that Java knows. One that this OpenSSL build lacks is skipped like an obsolete one."""


class VersionError(ValueError):
    """A protocol or cipher list is invalid. The message begins with the key."""


@attrs.frozen(kw_only=True)
class TlsVersions:
    """The TLS versions and cipher suites that a connection may use."""

    server: tuple[ssl.TLSVersion, ...]
    client: tuple[ssl.TLSVersion, ...]
    suites_1_2: str = ""
    """An OpenSSL cipher list. Empty means the default."""
    suites_1_3: tuple[str, ...] = TLS_1_3_SUITES

    def restrict(self, context: ssl.SSLContext) -> None:
        """Applies the lists to a context. Raises `VersionError` when Python's ssl module cannot enforce them."""
        versions = set(self.client if context.protocol == ssl.PROTOCOL_TLS_CLIENT else self.server)
        # Python cannot switch off a TLS 1.3 suite. Peers agree on the first one, so a list with that suite can be checked after the
        # handshake. With any other list, TLS 1.3 would always pick an excluded suite.
        if TLS_1_3_SUITES[0] not in self.suites_1_3:
            versions.discard(TLS_1_3)
        if not versions:
            raise VersionError(f"ssl.cipher.suites: TLS 1.3 cannot be used without {TLS_1_3_SUITES[0]} here. Add it to the list.")
        context.minimum_version, context.maximum_version = min(versions), max(versions)
        if self.suites_1_2:
            context.set_ciphers(self.suites_1_2)
        if TLS_1_3 in versions and self.suites_1_3 != TLS_1_3_SUITES:
            _check_suite_after_handshake(context, self.suites_1_3)


def tls_versions(keys: Mapping[str, str]) -> TlsVersions:
    """Reads the three keys. Raises `VersionError`."""
    versions = _enabled_versions(keys.get("ssl.enabled.protocols", ""))
    protocol = trim(keys.get("ssl.protocol", "")) or "TLS"
    if protocol.upper() not in ("TLS", "SSL", *_VERSIONS):
        raise VersionError(f"ssl.protocol: {protocol} is not supported. Choose from TLSv1.2 and TLSv1.3.")
    names = split_list(keys.get("ssl.cipher.suites", ""))
    if names:
        return _with_suites(versions, names)
    # ssl.protocol only selects the default cipher suites of Java's client side. Those of TLSv1.2 include none for TLS 1.3.
    client = tuple(each for each in versions if each != TLS_1_3 or protocol.upper() != "TLSV1.2")
    if not client:
        raise VersionError("ssl.protocol: it is TLSv1.2, but ssl.enabled.protocols allows only TLSv1.3. Remove ssl.protocol.")
    return TlsVersions(server=versions, client=client)


def _enabled_versions(text: str) -> tuple[ssl.TLSVersion, ...]:
    names = split_list(text) or list(_VERSIONS)
    unknown = [name for name in names if name.upper() not in (*_VERSIONS, *_OBSOLETE_VERSIONS)]
    versions = {_VERSIONS[name.upper()] for name in names if name.upper() in _VERSIONS}
    if unknown or not versions:
        raise VersionError(f"ssl.enabled.protocols: {', '.join(unknown or names)} is not supported. Choose from TLSv1.2 and TLSv1.3.")
    return tuple(sorted(versions))


def _with_suites(versions: tuple[ssl.TLSVersion, ...], names: list[str]) -> TlsVersions:
    probe = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    older = []
    for name in names:
        if name in TLS_1_3_SUITES or _OBSOLETE_SUITE.search(name):
            continue
        try:
            probe.set_ciphers(f"DEFAULT:{name}" if name.startswith(("!", "-", "@")) else _openssl_name(name))
            older.append(name)
        except (ssl.SSLError, ValueError):
            if not _JAVA_SUITE.fullmatch(name):
                raise VersionError(f"ssl.cipher.suites: {name} is not a known cipher suite. Correct it or remove it.") from None
    suites_1_3 = tuple(name for name in TLS_1_3_SUITES if name in names)
    if not suites_1_3 and older and not any(name.startswith("TLS_") for name in older):
        suites_1_3 = TLS_1_3_SUITES  # a list in OpenSSL's syntax has OpenSSL's meaning: it does not affect TLS 1.3
    usable = tuple(each for each in versions if (suites_1_3 if each == TLS_1_3 else older))
    if not usable:
        raise VersionError("ssl.cipher.suites: no listed cipher suite is secure and belongs to a version in ssl.enabled.protocols.")
    suites_1_2 = ":".join(map(_openssl_name, older))
    try:
        probe.set_ciphers(suites_1_2 or "DEFAULT")
    except ssl.SSLError:
        raise VersionError(f"ssl.cipher.suites: {suites_1_2} selects no cipher suite.") from None
    return TlsVersions(server=usable, client=usable, suites_1_2=suites_1_2, suites_1_3=suites_1_3)


def _openssl_name(name: str) -> str:
    """Translates the IANA name of a TLS 1.2 cipher suite. Any other name is returned unchanged."""
    if not name.startswith("TLS_"):
        return name
    words = name.removeprefix("TLS_").replace("_WITH_", "_").replace("_", "-")
    for long, short in (("AES-", "AES"), ("-CBC-", "-"), ("POLY1305-SHA256", "POLY1305")):
        words = words.replace(long, short)
    return words.removeprefix("RSA-")


def _check_suite_after_handshake(context: ssl.SSLContext, suites: tuple[str, ...]) -> None:
    """Makes the handshake fail when it ends with an unlisted TLS 1.3 suite. Subclasses are the hook that the ssl module offers."""

    def check(connection: ssl.SSLObject | ssl.SSLSocket) -> None:
        name, version, _ = connection.cipher() or ("", "", 0)
        if version == "TLSv1.3" and name not in suites:
            error = ssl.SSLError(ssl.SSL_ERROR_SSL, f"the peer chose {name}, which is not in ssl.cipher.suites")
            error.reason = "NO_SHARED_CIPHER"
            raise error

    class CheckedObject(ssl.SSLObject):
        def do_handshake(self) -> None:
            super().do_handshake()
            check(self)

    class CheckedSocket(ssl.SSLSocket):
        def do_handshake(self, block: bool = False) -> None:
            super().do_handshake(block)
            check(self)

    context.sslobject_class, context.sslsocket_class = CheckedObject, CheckedSocket
