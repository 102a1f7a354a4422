"""SaslAuthenticate (36), versions 0 to 2: returns ILLEGAL_SASL_STATE on a listener without SASL.

On SASL listeners, `network/authentication.py` handles the request instead.
"""

from __future__ import annotations

from raftkafka.broker.handlers import sasl_handshake

handle = sasl_handshake.handle
