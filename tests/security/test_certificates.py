"""Tests for key stores and trust stores, certificate subjects, and principal mapping rules."""

from __future__ import annotations

import ssl
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import pkcs12
from cryptography.x509.oid import NameOID

from raftkafka.cluster.security.certificates import LOCAL_HOSTS, CertificateAuthority
from raftkafka.security.certificate_names import subject_of
from raftkafka.security.principal_rules import PrincipalRules, RuleError
from raftkafka.security.tls import TlsError, client_context, server_context, tls_settings

AUTHORITY = CertificateAuthority.make("tests")
PEM = AUTHORITY.issue("n1", hosts=LOCAL_HOSTS)
KEY = serialization.load_pem_private_key(PEM, None)
CERTIFICATE = x509.load_pem_x509_certificate(PEM)


def _pkcs12(path: Path, *, with_key: bool) -> str:
    assert isinstance(KEY, ec.EllipticCurvePrivateKey)
    encryption = serialization.BestAvailableEncryption(b"secret")
    data = (
        pkcs12.serialize_key_and_certificates(b"n1", KEY, CERTIFICATE, None, encryption)
        if with_key
        else pkcs12.serialize_java_truststore([pkcs12.PKCS12Certificate(AUTHORITY.certificate, b"ca")], encryption)
    )
    path.write_bytes(data)
    return str(path)


@pytest.mark.parametrize("kind", ["PEM", "inline", "PKCS12", "JKS"])
def test_handshake_with_every_store_type(tmp_path: Path, kind: str) -> None:
    """Since Java 9, a store of type JKS usually has the PKCS12 format."""
    (tmp_path / "n1.pem").write_bytes(PEM)
    (tmp_path / "ca.pem").write_bytes(AUTHORITY.trusted())
    key_text, _, chain = PEM.decode().partition("-----BEGIN CERTIFICATE")
    stores = {
        "PEM": {"keystore.location": str(tmp_path / "n1.pem"), "truststore.location": str(tmp_path / "ca.pem")},
        "inline": {
            "keystore.key": " ".join(key_text.split("\n")),
            "keystore.certificate.chain": "-----BEGIN CERTIFICATE" + chain,
            "truststore.certificates": AUTHORITY.trusted().decode().replace("\n", ""),
        },
    }
    keys = stores.get(kind)
    if keys is None:
        keys = {
            "keystore.location": _pkcs12(tmp_path / "n1", with_key=True),
            "keystore.password": "secret",
            "truststore.location": _pkcs12(tmp_path / "ca", with_key=False),
            "truststore.password": "secret",
        }
    written = "PEM" if kind == "inline" else kind
    named = {f"ssl.{key}": value for key, value in keys.items()} | {"ssl.keystore.type": written, "ssl.truststore.type": written}
    settings = tls_settings(named)
    _shake_hands(server_context(settings), client_context(settings))
    assert "secret" not in repr(settings) and "PRIVATE" not in repr(settings)


def _shake_hands(server: ssl.SSLContext, client: ssl.SSLContext) -> None:
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = [server.wrap_bio(to_server, to_client, server_side=True), client.wrap_bio(to_client, to_server, server_hostname="localhost")]
    while sides:
        for side in list(sides):
            try:
                side.do_handshake()
                sides.remove(side)
            except ssl.SSLWantReadError:
                pass


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"ssl.keystore.type": "PEM", "ssl.keystore.location": "/x", "ssl.keystore.password": "p"}, "Use ssl.key.password"),
        ({"ssl.keystore.type": "PEM", "ssl.keystore.location": "/x", "ssl.keystore.key": "k"}, "Set only one of them"),
        ({"ssl.keystore.type": "PEM", "ssl.keystore.key": "k"}, "a key needs its certificate chain"),
        ({"ssl.keystore.location": "/x"}, "a store of type JKS needs a password"),
        ({"ssl.keystore.type": "ZIP"}, "is not one of JKS, PKCS12, PEM"),
        ({"ssl.client.auth": "maybe"}, "is not one of none, requested, required"),
        ({"ssl.enabled.protocols": "TLSv1"}, "TLSv1 is not supported"),
        ({"ssl.principal.mapping.rules": "RULE:("}, "is neither DEFAULT nor RULE"),
        ({}, "a listener with TLS needs a key"),
        ({"ssl.keystore.type": "PEM", "ssl.keystore.location": "/nowhere"}, "/nowhere cannot be read: No such file"),
        ({"ssl.keystore.type": "PEM", "ssl.keystore.location": "/x", "ssl.client.auth": "required"}, "needs a trust store"),
    ],
)
def test_invalid_tls_config_has_helpful_error(keys: dict[str, str], reason: str) -> None:
    with pytest.raises(TlsError) as raised:
        server_context(tls_settings(keys))
    assert reason in str(raised.value)


def test_legacy_jks_error_explains_conversion(tmp_path: Path) -> None:
    (tmp_path / "old.jks").write_bytes(b"\xfe\xed\xfe\xed" + bytes(50))
    with pytest.raises(TlsError, match="keytool -importkeystore"):
        server_context(tls_settings({"ssl.keystore.location": str(tmp_path / "old.jks"), "ssl.keystore.password": "p"}))


def test_cipher_suites_accept_iana_names(tmp_path: Path) -> None:
    (tmp_path / "n1.pem").write_bytes(PEM)
    keys = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(tmp_path / "n1.pem")}
    wanted = {"ssl.cipher.suites": "TLS_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}
    names = {cipher["name"] for cipher in server_context(tls_settings(keys | wanted)).get_ciphers()}
    assert "ECDHE-ECDSA-AES128-GCM-SHA256" in names and "ECDHE-ECDSA-AES256-GCM-SHA384" not in names


def test_subject_is_formatted_as_in_java() -> None:
    parts = [
        (NameOID.COUNTRY_NAME, "KR"),
        (NameOID.ORGANIZATION_NAME, "A, B & Co"),
        (NameOID.ORGANIZATIONAL_UNIT_NAME, " x "),
        (NameOID.EMAIL_ADDRESS, "a@b.c"),
        (NameOID.COMMON_NAME, "n1"),
    ]
    name = x509.Name([x509.NameAttribute(oid, text) for oid, text in parts])
    assert isinstance(KEY, ec.EllipticCurvePrivateKey)
    builder = x509.CertificateBuilder(name, name, KEY.public_key(), 1, CERTIFICATE.not_valid_before_utc, CERTIFICATE.not_valid_after_utc)
    der = builder.sign(KEY, hashes.SHA256()).public_bytes(serialization.Encoding.DER)
    assert subject_of(der) == r"CN=n1,1.2.840.113549.1.9.1=#16056140622e63,OU=\ x\ ,O=A\, B & Co,C=KR"


def test_rules_map_subjects_to_principals() -> None:
    rules = PrincipalRules.parse(r"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L,RULE:^cn=(.*?),ou=(.*?)$/$1/U")
    assert rules.principal_of("CN=kafka,OU=ServiceUsers,O=x") == "kafka"
    assert rules.principal_of("CN=Ann,OU=Ops") == "ann@ops"
    assert rules.principal_of("cn=ann,ou=ops") == "ANN"
    assert rules.principal_of("O=x") is None
    assert PrincipalRules.parse("DEFAULT").principal_of("CN=a") == "CN=a"
    with pytest.raises(RuleError, match="a group that"):
        PrincipalRules.parse("RULE:CN=.*/$2/")
