"""Unit tests for the client and server sides of each SASL mechanism."""

from __future__ import annotations

import base64
import json
import time
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.security.exchange import AuthenticatedUser, AuthenticationError, ClientExchange, ServerExchange
from raftkafka.security.jaas import JaasError, parse_jaas
from raftkafka.security.oauth import OAuthClient, OAuthServer, TokenKeys, TokenRules, public_keys
from raftkafka.security.plain import PlainClient, PlainServer
from raftkafka.security.scram import ScramClient, ScramCredential, ScramServer, credential_from, salted_password
from raftkafka.security.scram_decoys import Decoys

NOW_MS = 1_700_000_000_000
SALT = b"0123456789abcdef"


def authenticate(client: ClientExchange, server: ServerExchange) -> AuthenticatedUser | None:
    """Runs the exchange to its end, and returns the authenticated user."""
    token = client.step(None)
    authenticated = None
    while token is not None:
        response, authenticated = server.step(token, NOW_MS)
        token = client.step(response)
    return authenticated


def credential(mechanism: str, password: str, iterations: int = 4096) -> ScramCredential:
    return credential_from(mechanism, salted_password(mechanism, password, SALT, iterations), SALT, iterations)


def scram_server(mechanism: str, users: dict[str, ScramCredential], nonce: bytes = b"server") -> ScramServer:
    return ScramServer(mechanism, users.get, nonce=nonce, decoys=Decoys(key=b"secret", mechanism=mechanism, credentials=()))


def test_scram_matches_rfc_example() -> None:
    """RFC 7677, section 3, lists every byte of this exchange."""
    salt = base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ==")
    stored = credential_from("SCRAM-SHA-256", salted_password("SCRAM-SHA-256", "pencil", salt, 4096), salt, 4096)
    server = scram_server("SCRAM-SHA-256", {"user": stored}, b"%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0")
    client = ScramClient("SCRAM-SHA-256", "user", "pencil", nonce=b"rOprNGfwEbeRWgbNEkqO")
    first = client.step(None)
    assert first == b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO"
    challenge, _ = server.step(first, NOW_MS)
    assert challenge == b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    final = client.step(challenge)
    assert final == (b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
    assert server.step(final, NOW_MS) == (b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=", AuthenticatedUser("user"))


@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-256", "SCRAM-SHA-512"])
@pytest.mark.parametrize("name", ["alice", "a,b", "a=b", "=2C,"])
def test_scram_accepts_only_the_correct_password(mechanism: str, name: str) -> None:
    users = {name: credential(mechanism, "secret")}
    assert authenticate(ScramClient(mechanism, name, "secret", nonce=b"client"), scram_server(mechanism, users)) == AuthenticatedUser(name)
    for user, password in ((name, "Secret"), ("nobody", "secret")):
        with pytest.raises(AuthenticationError, match="wrong user or password"):
            authenticate(ScramClient(mechanism, user, password, nonce=b"client"), scram_server(mechanism, users))


def test_unknown_user_gets_a_consistent_decoy_salt() -> None:
    def challenge(user: str) -> bytes:
        response, authenticated = scram_server("SCRAM-SHA-256", {"alice": credential("SCRAM-SHA-256", "x")}).step(
            f"n,,n={user},r=c".encode(), NOW_MS
        )
        assert authenticated is None
        return response

    assert challenge("nobody") == challenge("nobody") != challenge("another")
    assert [part[:2] for part in challenge("nobody").split(b",")] == [part[:2] for part in challenge("alice").split(b",")]


@pytest.mark.parametrize("nonce", [b"client", b"server", b"clientserverx", b"earlierserver"])
def test_nonce_of_another_exchange_is_rejected(nonce: bytes) -> None:
    server = scram_server("SCRAM-SHA-256", {"alice": credential("SCRAM-SHA-256", "secret")})
    server.step(b"n,,n=alice,r=client", NOW_MS)
    with pytest.raises(AuthenticationError, match="nonce"):
        server.step(b"c=biws,r=" + nonce + b",p=" + base64.b64encode(bytes(32)), NOW_MS)


def test_client_rejects_wrong_server_signature() -> None:
    client = ScramClient("SCRAM-SHA-256", "alice", "secret", nonce=b"client")
    client.step(None)
    client.step(b"r=clientserver,s=" + base64.b64encode(SALT) + b",i=4096")
    with pytest.raises(AuthenticationError, match="does not know the password"):
        client.step(b"v=" + base64.b64encode(bytes(32)))


@given(st.binary(max_size=200), st.binary(max_size=200))
def test_random_tokens_never_authenticate(first: bytes, second: bytes) -> None:
    servers: list[ServerExchange] = [
        scram_server("SCRAM-SHA-256", {}),
        PlainServer({"alice": "secret"}),
        OAuthServer(TokenKeys(), TokenRules()),
    ]
    for server in servers:
        try:
            _, authenticated = server.step(first, NOW_MS)
            if authenticated is None:
                _, authenticated = server.step(second, NOW_MS)
        except AuthenticationError:
            continue
        assert authenticated is None


def test_plain() -> None:
    server = PlainServer({"alice": "secret", "empty": ""})
    assert authenticate(PlainClient("alice", "secret"), server) == AuthenticatedUser("alice")
    assert server.step(b"alice\0alice\0secret", NOW_MS) == (b"", AuthenticatedUser("alice"))
    for token in (
        b"admin\0alice\0secret",
        b"\0alice\0wrong",
        b"\0bob\0secret",
        b"\0empty\0",
        b"\0\0secret",
        b"alice",
        b"\0\xff\0x",
        b"\0a\0b\0c",
    ):
        with pytest.raises(AuthenticationError):
            server.step(token, NOW_MS)


class Issuer:
    """Issues signed JWTs."""

    def __init__(self) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.keys = TokenKeys()
        public = json.loads(jwt.algorithms.ECAlgorithm.to_jwk(self.key.public_key()))
        self.keys.by_id = public_keys({"keys": [{**public, "kid": "one", "alg": "ES256", "use": "sig"}]})

    def token(self, *, kid: str = "one", key: Any = None, algorithm: str = "ES256", **claims: Any) -> str:
        defaults = {"sub": "alice", "iat": NOW_MS // 1000, "exp": NOW_MS // 1000 + 60, "iss": "us", "aud": "kafka"} | claims
        given = {name: value for name, value in defaults.items() if value is not None}
        return jwt.encode(given, key or self.key, algorithm=algorithm, headers={"kid": kid})


def test_valid_jwt_authenticates_its_subject() -> None:
    issuer = Issuer()
    rules = TokenRules(issuer="us", audience=("kafka", "other"))
    authenticated = authenticate(OAuthClient(issuer.token()), OAuthServer(issuer.keys, rules))
    assert authenticated == AuthenticatedUser("alice", NOW_MS + 60_000)


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"exp": NOW_MS // 1000 - 31}, "has expired"),
        ({"iat": NOW_MS // 1000 + 31}, "not valid yet"),
        ({"iss": "others"}, "issuer"),
        ({"aud": "others"}, "[Aa]udience"),
        ({"sub": None}, "sub"),
        ({"exp": None}, "exp"),
        ({"kid": "two"}, "does not contain the key"),
        ({"key": ec.generate_private_key(ec.SECP256R1())}, "[Ss]ignature"),
        ({"key": "a shared secret that is long enough", "algorithm": "HS256"}, "is not accepted"),
        ({"key": rsa.generate_private_key(65537, 2048), "algorithm": "RS256"}, "invalid"),
    ],
)
def test_invalid_jwt_is_rejected(claims: dict[str, Any], reason: str) -> None:
    issuer = Issuer()
    server = OAuthServer(issuer.keys, TokenRules(issuer="us", audience=("kafka",)))
    with pytest.raises(AuthenticationError, match=reason):
        authenticate(OAuthClient(issuer.token(**claims)), server)


def test_unsigned_jwt_is_rejected_and_unknown_key_requests_jwks_refresh() -> None:
    issuer = Issuer()
    unsigned = jwt.encode({"sub": "admin", "iat": 1, "exp": int(time.time()) + 9}, None, algorithm="none")
    with pytest.raises(AuthenticationError, match="is not accepted"):
        authenticate(OAuthClient(unsigned), OAuthServer(issuer.keys, TokenRules()))
    assert not issuer.keys.wanted
    with pytest.raises(AuthenticationError):
        authenticate(OAuthClient(issuer.token(kid="new")), OAuthServer(issuer.keys, TokenRules()))
    assert issuer.keys.wanted


@pytest.mark.slow
def test_a_key_without_alg_verifies_every_algorithm_of_its_type() -> None:
    issuer, key = Issuer(), rsa.generate_private_key(65537, 2048)
    public = json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(key.public_key()))
    issuer.keys.by_id = public_keys({"keys": [{**public, "kid": "any"}, {**public, "kid": "fixed", "alg": "RS256"}]})
    for algorithm in ("RS512", "PS256"):
        assert authenticate(OAuthClient(issuer.token(kid="any", key=key, algorithm=algorithm)), OAuthServer(issuer.keys, TokenRules()))
        with pytest.raises(AuthenticationError, match="is not for"):
            authenticate(OAuthClient(issuer.token(kid="fixed", key=key, algorithm=algorithm)), OAuthServer(issuer.keys, TokenRules()))


def test_unusable_entries_of_a_jwks_do_not_hide_its_usable_keys() -> None:
    issuer = Issuer()
    own, other = (json.loads(jwt.algorithms.ECAlgorithm.to_jwk(each.public_key())) for each in (issuer.key, Issuer().key))
    odd: list[object] = [None, 1, "", "!", [], {}, "A" * 5_000]
    entries = [
        *odd,
        *({**other, "kid": "odd", name: value} for name in ("kty", "crv", "x", "alg", "use") for value in odd[1:]),
        *({"kty": "RSA", "kid": "odd", "n": value, "e": "AQAB"} for value in odd),
        {**other, "kid": []},
        {"kty": "oct", "kid": "one", "k": "c2VjcmV0"},
        {**other, "kid": "one", "use": "enc"},
        {**own, "kid": "one", "d": "a private member is never read"},
    ]
    issuer.keys.by_id = public_keys({"keys": entries})
    assert list(issuer.keys.by_id) == ["one"]
    assert authenticate(OAuthClient(issuer.token()), OAuthServer(issuer.keys, TokenRules()))


@pytest.mark.parametrize("claims", [{"exp": float("nan")}, {"exp": float("inf")}, {"exp": 10**400}, {"sub": "\ud800"}], ids=range(4))
def test_a_signed_token_with_absurd_claims_is_rejected(claims: dict[str, Any]) -> None:
    issuer = Issuer()
    with pytest.raises(AuthenticationError):
        authenticate(OAuthClient(issuer.token(**claims)), OAuthServer(issuer.keys, TokenRules()))


PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"


def test_jaas_config_with_comments_and_mixed_quotes() -> None:
    line = parse_jaas(
        f"""{PLAIN} REQUIRED // who
        username="admin" /* us */ password='a\\'b;"' user_alice="x=y" ; """,
        mechanism="PLAIN",
    )
    assert line.options == {"username": "admin", "password": "a'b;\"", "user_alice": "x=y"}
    assert line.users == {"alice": "x=y"}
    assert "a'b" not in repr(line)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (f'{PLAIN} required username="a"', "the ; at the end"),
        (f"{PLAIN} required username=5;", "in quotes"),
        (f"{PLAIN};", "a module and a flag"),
        ("com.sun.security.auth.module.JndiLoginModule required;", "is not the module of PLAIN"),
        ("", "a module and a flag"),
    ],
)
def test_invalid_jaas_config_is_rejected(text: str, reason: str) -> None:
    with pytest.raises(JaasError, match=reason):
        parse_jaas(text, mechanism="PLAIN")


def test_only_the_first_auth_of_a_message_is_tried() -> None:
    """Otherwise the time to reject a message would grow with the square of its length."""
    with pytest.raises(AuthenticationError, match="cannot be read"):
        OAuthServer(TokenKeys(), TokenRules()).step(b"n,,\x01auth=none\x01auth=Bearer a\x01\x01", 0)
