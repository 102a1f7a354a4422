"""The settings with which one user connects to a test cluster, in the form that each client library expects."""

from __future__ import annotations

from typing import Any

import attrs


@attrs.frozen(kw_only=True)
class ClientSettings:
    """An address and, unless `username` is empty, credentials for SASL/PLAIN over TLS. Each method returns a new dictionary."""

    bootstrap_servers: str
    properties_file: str
    username: str = ""
    password: str = attrs.field(default="", repr=False)
    ca_file: str = ""

    def for_confluent_kafka(self) -> dict[str, Any]:
        config = {"bootstrap.servers": self.bootstrap_servers}
        if self.username:
            config |= {
                "security.protocol": "SASL_SSL",
                "sasl.mechanism": "PLAIN",
                "sasl.username": self.username,
                "sasl.password": self.password,
                "ssl.ca.location": self.ca_file,
            }
        return config

    def for_kafka_python(self) -> dict[str, Any]:
        return self._keyword_arguments() | ({"ssl_cafile": self.ca_file} if self.username else {})

    def for_aiokafka(self) -> dict[str, Any]:
        import ssl

        return self._keyword_arguments() | ({"ssl_context": ssl.create_default_context(cafile=self.ca_file)} if self.username else {})

    def _keyword_arguments(self) -> dict[str, Any]:
        arguments = {"bootstrap_servers": self.bootstrap_servers}
        if self.username:
            arguments |= {
                "security_protocol": "SASL_SSL",
                "sasl_mechanism": "PLAIN",
                "sasl_plain_username": self.username,
                "sasl_plain_password": self.password,
            }
        return arguments
