"""Gets a client's OAUTHBEARER token as Java's settings describe it. Tools on our own client and on librdkafka both use it.

The token comes from a token endpoint (the client credentials grant), from a file, from the JAAS option `token`, or is an unsigned token
made from the `unsecuredLogin...` options.

Invariant: no message and no `repr` contains the client secret or a token.

Sources: KIP-255, KIP-342 (extensions), KIP-768, KIP-1139 (client id and secret as configs); RFC 6749, section 4.4; RFC 7628.
"""

from __future__ import annotations

import base64
import json
import math
import re
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote_plus, urlsplit

import attrs

from raftkafka.base.text_files import decode_text, parse_json
from raftkafka.metadata.config_defs import BROKER_DEFS
from raftkafka.security.sasl import SaslError
from raftkafka.security.tls import TLS_KEYS, client_context, tls_settings

URL_KEY = "sasl.oauthbearer.token.endpoint.url"
OAUTH_KEYS = frozenset(("sasl.oauthbearer.header.urlencode", "sasl.oauthbearer.extensions"))
"""The keys read here that are not also broker configs."""
MAX_RESPONSE_BYTES = 1 << 20
DEFAULT_TIMEOUT_MS = 10_000
DEFAULT_LIFETIME_S = 3_600

_CREDENTIALS = "sasl.oauthbearer.client.credentials.client."
_TOKEN = re.compile(r"[A-Za-z0-9._~+/-]+=*")
_EXTENSION = re.compile(r"(?!auth=)[A-Za-z]+=[\x21-\x7e \t\r\n]+")
_UNSECURED_CLAIM = re.compile(r"unsecuredLogin(String|Number|List)Claim_(.+)")
_OAUTH_ERROR = re.compile(rb'"error"\s*+:\s*+"(invalid_(?:request|client|grant|scope)|unauthorized_client|unsupported_grant_type)"')


class TokenError(Exception):
    """No token could be obtained."""


@attrs.frozen(kw_only=True)
class Token:
    """A token, and its expiry by the wall clock."""

    value: str = attrs.field(repr=False)
    expires_s: float


@attrs.define(kw_only=True, eq=False, repr=False)
class TokenSource:
    """Caches a token, so that a client asks the identity provider once and not for every connection."""

    retrieve: Callable[[], str]
    extensions: Mapping[str, str]
    refresh_factor: float
    """The fraction of a token's lifetime after which it is replaced."""
    clock: Callable[[], float] = time.time
    _token: Token | None = None
    _refresh_s: float = 0.0
    _lock: threading.Lock = attrs.field(factory=threading.Lock)

    def token(self) -> Token:
        """Returns a current token. It may block on the network, and raises `TokenError`."""
        with self._lock:
            if self._token is not None and self.clock() < self._refresh_s:
                return self._token
            try:
                value = self.retrieve()
            except TokenError:
                if self._token is not None and self.clock() < self._token.expires_s:
                    return self._token
                raise
            if not _TOKEN.fullmatch(value):
                raise TokenError("The OAUTHBEARER token is empty or has characters that a bearer token cannot have.")
            now_s = self.clock()
            self._token = Token(value=value, expires_s=_expiry_s(value) or now_s + DEFAULT_LIFETIME_S)
            self._refresh_s = now_s + (self._token.expires_s - now_s) * self.refresh_factor
            return self._token


def token_source(keys: Mapping[str, str], options: Mapping[str, str]) -> TokenSource:
    """Reads a client's settings and JAAS options, without fetching a token. Raises `SaslError` or `TlsError`."""
    url = keys.get(URL_KEY, "")
    retrieve: Callable[[], str]
    if url.lower().startswith("file:"):
        retrieve = lambda: _token_from_file(url)  # noqa: E731
    elif url:
        retrieve = _client_credentials_grant(url, keys, options)
    elif options.get("token"):
        retrieve = lambda: options["token"]  # noqa: E731
    elif any(map(_UNSECURED_CLAIM.fullmatch, options)):
        retrieve = _unsecured_tokens(options)
    else:
        raise SaslError(f'{URL_KEY}: OAUTHBEARER needs it, with clientId="..." and clientSecret="..." in sasl.jaas.config.')
    factor = _number(keys, "sasl.login.refresh.window.factor")
    return TokenSource(retrieve=retrieve, extensions=_extensions(keys, options), refresh_factor=min(factor, 1.0))


def _client_credentials_grant(url: str, keys: Mapping[str, str], options: Mapping[str, str]) -> Callable[[], str]:
    import urllib.error
    import urllib.request

    from raftkafka.client.http_fetch import FetchError, fetch

    if not re.fullmatch(r"(?i)https?://[^/@\s]+(?:[/?]\S*)?", url):
        raise SaslError(f"{URL_KEY}: it must be an http:, https: or file: URL, without spaces or a user name.")
    client_id = keys.get(f"{_CREDENTIALS}id") or options.get("clientId", "").strip()
    secret = keys.get(f"{_CREDENTIALS}secret") or options.get("clientSecret", "").strip()
    if not client_id or not secret:
        raise SaslError(f'sasl.jaas.config: it needs clientId="..." and clientSecret="...", unless {_CREDENTIALS}id and .secret are set.')
    scope = keys.get("sasl.oauthbearer.scope") or options.get("scope", "").strip()
    if keys.get("sasl.oauthbearer.header.urlencode", "").lower() == "true":
        client_id, secret = quote_plus(client_id), quote_plus(secret)
    body = "grant_type=client_credentials" + (f"&scope={quote_plus(scope)}" if scope else "")
    # As in Java, the endpoint's trust store and key store are JAAS options, separate from those for the brokers.
    tls_options = {name: value for name, value in options.items() if name.startswith("ssl.")}
    if unknown := sorted(tls_options.keys() - TLS_KEYS):
        raise SaslError(f"sasl.jaas.config: the option {unknown[0]} is not supported by this tool. Remove it.")
    context = client_context(tls_settings(tls_options)) if tls_options else None
    timeout_s = sum(_number(keys, f"sasl.login.{step}.timeout.ms") or DEFAULT_TIMEOUT_MS for step in ("connect", "read")) / 1000
    first_pause_s, retry_s = (_number(keys, f"sasl.login.retry.backoff{limit}.ms") / 1000 for limit in ("", ".max"))

    def retrieve() -> str:
        pause_s, deadline = first_pause_s, time.monotonic() + retry_s
        while True:
            request = urllib.request.Request(url, data=body.encode(), headers={"Accept": "application/json"})
            # An unredirected header keeps the secret from a server that the endpoint redirects to.
            request.add_unredirected_header("Authorization", "Basic " + base64.b64encode(f"{client_id}:{secret}".encode()).decode())
            try:
                return _token_in(fetch(request, max_bytes=MAX_RESPONSE_BYTES, timeout_s=timeout_s, context=context))
            except FetchError as error:
                cause, reason, is_final = error.__cause__, str(error), False
                if isinstance(cause, urllib.error.HTTPError):
                    reason = f"HTTP status {cause.code}{_oauth_error(cause)}"
                    is_final = cause.code < 500 and cause.code not in (408, 429)
                if is_final or not pause_s or time.monotonic() + pause_s > deadline:
                    raise TokenError(f"{URL_KEY}: no token from {url.partition('?')[0]}: {reason}.") from None
            time.sleep(pause_s)
            pause_s *= 2

    return retrieve


def _oauth_error(response: Any) -> str:
    """Returns the standard error code of a rejection. The rest of the body is not shown, because it may repeat the secret."""
    import http.client

    try:
        with response:
            found = _OAUTH_ERROR.search(response.read(4096))
    except (OSError, http.client.HTTPException):
        return ""
    return f" ({found[1].decode()}). Check the client id, the client secret and the scope" if found else ""


def _token_in(response: bytes) -> str:
    try:
        document = parse_json(decode_text(response))
    except ValueError:
        document = None
    token = (document.get("access_token") or document.get("id_token")) if isinstance(document, dict) else None
    if not isinstance(token, str):
        raise TokenError(f"{URL_KEY}: the response is not JSON with an access_token.")
    return token.strip()


def _token_from_file(url: str) -> str:
    from urllib.request import url2pathname

    try:
        with open(url2pathname(urlsplit(url).path), "rb") as file:
            return decode_text(file.read(MAX_RESPONSE_BYTES)).strip()
    except (OSError, ValueError) as error:
        raise TokenError(f"{URL_KEY}: {url} cannot be read: {getattr(error, 'strerror', error)}.") from None


def _unsecured_tokens(options: Mapping[str, str]) -> Callable[[], str]:
    """Java's default for development. Apache Kafka's brokers accept these tokens; ours do not."""
    claims: dict[str, object] = {}
    for name, value in options.items():
        if found := _UNSECURED_CLAIM.fullmatch(name):
            kind, claim = found.groups()
            # The first character of a list is its separator.
            claims[claim] = _number(options, name) if kind == "Number" else value[1:].split(value[0]) if kind == "List" and value else value
    lifetime_s = _number(options, "unsecuredLoginLifetimeSeconds") or DEFAULT_LIFETIME_S

    def retrieve() -> str:
        now_s = int(time.time())
        parts = ({"alg": "none"}, {**claims, "iat": now_s, "exp": now_s + lifetime_s})
        return "".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)

    return retrieve


def _extensions(keys: Mapping[str, str], options: Mapping[str, str]) -> dict[str, str]:
    pairs = [pair.strip() for pair in keys.get("sasl.oauthbearer.extensions", "").split(",") if pair.strip()]
    prefixes = ("extension_", "unsecuredLoginExtension_")
    pairs += [f"{name.partition('_')[2]}={value}" for name, value in options.items() if name.startswith(prefixes)]
    if not all(map(_EXTENSION.fullmatch, pairs)):
        raise SaslError("sasl.jaas.config: an OAUTHBEARER extension needs a name of letters other than auth, and a value in ASCII.")
    return dict(pair.split("=", 1) for pair in pairs)


def _expiry_s(token: str) -> float | None:
    """Returns the `exp` claim of a JWT, or None for any other token. Only the broker verifies a token."""
    try:
        expiry_s = float(parse_json(base64.urlsafe_b64decode(token.split(".")[1] + "==").decode())["exp"])
    except (ValueError, LookupError, TypeError, OverflowError):
        return None
    return expiry_s if math.isfinite(expiry_s) else None


def _number(keys: Mapping[str, str], key: str) -> float:
    """Returns the value, else Kafka's default, else 0."""
    default = BROKER_DEFS[key].default if key in BROKER_DEFS else None
    text = keys.get(key) or default or "0"
    if not re.fullmatch(r"[0-9]{1,15}(\.[0-9]*)?|\.[0-9]+", text):
        raise SaslError(f"{key}: it must be a number that is not negative.")
    return float(text)
