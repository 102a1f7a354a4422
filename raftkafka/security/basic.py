"""HTTP Basic authentication (RFC 7617) for the endpoints of a secured cluster that browsers and Prometheus access."""

from __future__ import annotations

import base64
import hmac

CHALLENGE = 'Basic realm="raftkafka", charset="UTF-8"'


def authorization(user: str, password: str) -> str:
    """Returns the value of the `Authorization` header for these credentials."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def has_password(header: str | None, password: str) -> bool:
    """Returns whether an `Authorization` header contains the password. The user name is ignored."""
    scheme, _, credentials = (header or "").strip().partition(" ")
    try:
        shown = base64.b64decode(credentials, validate=True).partition(b":")[2]
    except ValueError:
        return False
    return scheme.lower() == "basic" and hmac.compare_digest(shown, password.encode())
