"""Restricts the TLS 1.3 cipher suites that librdkafka offers, or switches TLS 1.3 off.

librdkafka has no setting for either, but its OpenSSL reads them from the file that `OPENSSL_CONF` names. OpenSSL reads that file once per
process, so it is too late if a client already exists. The result is therefore checked in the ClientHello of a throwaway client.
"""

from __future__ import annotations

import functools
import os
import socket
import struct
import tempfile

from confluent_kafka import Producer

_SUITE_BY_CODE = {0x1301: "TLS_AES_128_GCM_SHA256", 0x1302: "TLS_AES_256_GCM_SHA384", 0x1303: "TLS_CHACHA20_POLY1305_SHA256"}
_CONFIG = "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = defaults\n[defaults]\n"
_SESSION_ID_POSITION = 43
"""A ClientHello starts with the record header, the handshake header, the version and 32 random bytes (RFC 8446, section 4.1.2)."""
_TIMEOUT_S = 10.0


@functools.cache
def restrict_tls_1_3(suites: tuple[str, ...]) -> bool:
    """Makes every librdkafka client of this process offer only these TLS 1.3 suites (none: TLS 1.2 only). Returns whether it worked."""
    previous = os.environ.get("OPENSSL_CONF")
    with tempfile.NamedTemporaryFile("w", suffix=".cnf") as config:
        config.write(_CONFIG + (f"Ciphersuites = {':'.join(suites)}\n" if suites else "MaxProtocol = TLSv1.2\n"))
        config.flush()
        if previous is None:  # The user's own file may hold a policy, such as FIPS mode, that must stay in force.
            os.environ["OPENSSL_CONF"] = config.name
        try:
            return _offered_suites() == set(suites)
        except (OSError, IndexError, struct.error):
            return False
        finally:
            if previous is None:
                del os.environ["OPENSSL_CONF"]


def _offered_suites() -> set[str]:
    """Returns the TLS 1.3 suites that a new client offers to a listener of our own on the loopback interface."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(_TIMEOUT_S)
        client = Producer({"bootstrap.servers": f"127.0.0.1:{listener.getsockname()[1]}", "security.protocol": "ssl", "log_level": 0})
        with listener.accept()[0] as connection, connection.makefile("rb") as stream:
            connection.settimeout(_TIMEOUT_S)
            stream.read(stream.read(_SESSION_ID_POSITION + 1)[_SESSION_ID_POSITION])
            (length,) = struct.unpack(">H", stream.read(2))
            codes = struct.unpack(f">{length // 2}H", stream.read(length))
        del client
    return {_SUITE_BY_CODE[code] for code in codes if code in _SUITE_BY_CODE}
