"""Security settings in the forms that Java accepts. tests/java/test_parsers.py compares the same parsers with Java itself."""

from __future__ import annotations

import contextlib
import re
import ssl
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID

from raftkafka.broker.bootstrap.initial_users import InvalidScramUser, parse_user
from raftkafka.cluster.security.certificates import LOCAL_HOSTS, CertificateAuthority
from raftkafka.security.certificate_names import format_name
from raftkafka.security.jaas import JaasError, module_of, parse_jaas
from raftkafka.security.java_regex import compile_java_regex
from raftkafka.security.principal_rules import MAX_SUBJECT_LENGTH, PrincipalRules, RuleError
from raftkafka.security.tls import TlsError, client_context, server_context, tls_settings
from raftkafka.security.tls_versions import TLS_1_3_SUITES

PLAIN = f"{module_of('PLAIN')} required"
AUTHORITY = CertificateAuthority.make("forms")
KEY, _, CHAIN = AUTHORITY.issue("n1", hosts=LOCAL_HOSTS).decode().partition("-----BEGIN CERTIFICATE")
STORES = {
    "ssl.keystore.type": "PEM",
    "ssl.keystore.key": KEY.replace("\n", "\\n"),
    "ssl.keystore.certificate.chain": f"-----BEGIN CERTIFICATE{CHAIN}",
    "ssl.truststore.type": "PEM",
    "ssl.truststore.certificates": AUTHORITY.trusted().decode(),
}
OLDER_SUITE = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"


def test_jaas_options_may_be_unquoted_quoted_and_escaped() -> None:
    line = parse_jaas(rf'{PLAIN} username=admin-1 "user_a@b.org"="x\ty\101" password /* c */ = ' "'\"';", mechanism="PLAIN")
    assert line.options == {"username": "admin-1", "user_a@b.org": "x\tyA", "password": '"'}


@pytest.mark.parametrize("options", ['password="a"sesame="b"c";', "password=sesame!;", 'password="a"; sesame', 'password="sesame'])
def test_a_jaas_error_does_not_quote_the_text(options: str) -> None:
    with pytest.raises(JaasError) as raised:
        parse_jaas(f"{PLAIN} {options}", mechanism="PLAIN")
    assert "sesame" not in str(raised.value)


def test_add_scram_removes_double_quotes() -> None:
    assert parse_user('SCRAM-SHA-256=[name="a",password="b",salt="c2FsdA"]') == parse_user(
        "SCRAM-SHA-256=[name=a,password=b,salt=c2FsdA==]"
    )


@pytest.mark.parametrize("fields", ["password=open,sesame", "password=open,sesame=1", "password=sesame,iterations=many"])
def test_an_add_scram_error_does_not_quote_the_password(fields: str) -> None:
    with pytest.raises(InvalidScramUser) as raised:
        parse_user(f"SCRAM-SHA-256=[name=a,{fields}]")
    assert "sesame" not in str(raised.value)


def test_a_subject_has_javas_escapes() -> None:
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "  svc=a #1")])
    assert format_name(name.public_bytes()) == r"CN=\ \ svc\=a \#1"


@pytest.mark.parametrize(
    ("rule", "principal"),
    [
        ("RULE:^CN=(?<cn>.*?),.*$/${cn}/", "zoé"),
        (r"RULE:^CN=([\w-.]+).*$/$1/", "zo"),
        (r"RULE:(?i)^cn=([\p{Alnum}&&[^o]]+).*$/$1$2/U", "Z$2"),
        (r"RULE:^CN=(\w+),.*$/$1/,,DEFAULT", "CN=zoé,O=shop"),
        ("RULE:^CN=(?!admin)(.*),O=(.*)$/$10@$2/", "zoé0@shop"),
    ],
)
def test_rules_have_javas_regular_expressions(rule: str, principal: str) -> None:
    assert PrincipalRules.parse(rule).principal_of("CN=zoé,O=shop") == principal


@pytest.mark.parametrize("expression", ["(?x)a", r"\R", "[a", "a{", "(a", "(?P<n>a)", "[b-a]"])
def test_an_expression_that_is_not_understood_is_rejected(expression: str) -> None:
    with pytest.raises(RuleError, match="cannot be used"):
        PrincipalRules.parse(f"RULE:{expression}/x/")


def test_ordinary_rules_do_not_run_on_a_backtracking_engine() -> None:
    assert not isinstance(compile_java_regex(r"^CN=(.*?),OU=([\w-.]*?),O=(?<o>.*?)$").pattern, re.Pattern)


def test_an_expression_is_not_applied_to_a_very_long_subject() -> None:
    rules, subject = PrincipalRules.parse("RULE:^CN=(?!x)(.*?),.*$/$1/,DEFAULT"), "CN=a,O=".ljust(MAX_SUBJECT_LENGTH, "b")
    assert [rules.principal_of(each) for each in (subject, subject + "b")] == ["a", None]
    assert PrincipalRules.parse("DEFAULT").principal_of(subject + "b") == subject + "b"


def negotiate(server_keys: dict[str, str], client: ssl.SSLContext) -> tuple[str, str]:
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    server = server_context(tls_settings(STORES | server_keys)).wrap_bio(to_server, to_client, server_side=True)
    pending = [server, client.wrap_bio(to_client, to_server, server_hostname="localhost")]
    while pending:
        for side in list(pending):
            with contextlib.suppress(ssl.SSLWantReadError):
                side.do_handshake()
                pending.remove(side)
    name, version, _ = server.cipher() or ("", "", 0)
    return version, name


@pytest.mark.parametrize(
    ("server_keys", "client_keys", "version"),
    [
        ({"ssl.enabled.protocols": "TLSv1.2, TLSv1.1,TLSv1"}, {}, "TLSv1.2"),
        ({"ssl.cipher.suites": f"SSL_RSA_WITH_RC4_128_SHA, {OLDER_SUITE}"}, {}, "TLSv1.2"),
        ({"ssl.cipher.suites": "ECDHE-ECDSA-AES128-GCM-SHA256"}, {}, "TLSv1.3"),
        ({"ssl.cipher.suites": TLS_1_3_SUITES[0]}, {}, "TLSv1.3"),
        ({"ssl.cipher.suites": f"TLS_AES_128_GCM_SHA256,{OLDER_SUITE}"}, {}, "TLSv1.2"),
        ({"ssl.protocol": "TLSv1.2"}, {}, "TLSv1.3"),
        ({}, {"ssl.protocol": "TLSv1.2"}, "TLSv1.2"),
    ],
)
def test_the_lists_decide_the_tls_version(server_keys: dict[str, str], client_keys: dict[str, str], version: str) -> None:
    assert negotiate(server_keys, client_context(tls_settings(STORES | client_keys)))[0] == version


def test_a_list_of_tls_1_3_suites_excludes_tls_1_2() -> None:
    client = client_context(tls_settings(STORES | {"ssl.enabled.protocols": "TLSv1.2"}))
    with pytest.raises(ssl.SSLError):
        negotiate({"ssl.cipher.suites": TLS_1_3_SUITES[0]}, client)


def test_a_handshake_that_ends_with_an_unlisted_suite_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    """Python cannot make a peer offer only another TLS 1.3 suite, so the test replaces the result of the negotiation."""
    monkeypatch.setattr(ssl.SSLObject, "cipher", lambda _: ("TLS_AES_128_GCM_SHA256", "TLSv1.3", 128))
    with pytest.raises(ssl.SSLError, match=r"not in ssl\.cipher\.suites"):
        negotiate({"ssl.cipher.suites": TLS_1_3_SUITES[0]}, client_context(tls_settings(STORES)))


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("ssl.cipher.suites", f"{OLDER_SUITE},TLS_AES_512_GCM_SHA384"),
        ("ssl.cipher.suites", "TLS_AES_128_GCM_SHA256"),
        ("ssl.cipher.suites", "SSL_RSA_WITH_RC4_128_SHA"),
        ("ssl.enabled.protocols", "TLSv1.2,TLS1.3"),
        ("ssl.protocol", "TLSv1.1"),
        ("ssl.endpoint.identification.algorithm", "htps"),
    ],
)
def test_a_tls_setting_that_cannot_be_enforced_is_rejected(key: str, value: str) -> None:
    with pytest.raises(TlsError, match=f"^{key}: "):
        server_context(tls_settings(STORES | {key: value}))


def test_a_pkcs12_key_password_must_be_the_stores(tmp_path: Path) -> None:
    keys = {"ssl.keystore.location": str(tmp_path / "n1.p12"), "ssl.keystore.password": "a"}
    assert tls_settings(keys | {"ssl.key.password": "a"}).key is not None
    with pytest.raises(TlsError, match=r"^ssl\.key\.password: "):
        tls_settings(keys | {"ssl.key.password": "b"})
