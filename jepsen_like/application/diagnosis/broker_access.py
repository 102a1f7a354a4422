"""Explains why an application cannot reach the brokers, which is the usual problem of a first run with a container."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

import attrs

_CONNECTION_FAILURE = re.compile(
    r"refused|could not be established|resolv|no such host|ENOTFOUND|EAI_AGAIN|unreachable|timed out|(unable|failed) to connect",
    re.IGNORECASE,
)
_REMEDY_BY_ENGINE = {
    "docker": (
        "Add --advertise host.docker.internal. On Linux, also give `docker run` the option --add-host host.docker.internal:host-gateway, "
        "or use only --network host."
    ),
    "podman": "Add --advertise host.containers.internal. On Linux, you can give `podman run` the option --network host instead.",
}


@attrs.frozen(kw_only=True)
class BrokerAccess:
    """The brokers' addresses that the application has got. `engine` is set if the application seems to run in a container."""

    ports: Collection[int] = ()
    advertised_host: str | None = None
    engine: str | None = None

    def advice_from_log(self, complaints: Sequence[str]) -> str:
        """Returns advice if the application has logged that it cannot connect to a port of the brokers."""
        if not any(map(self._is_about_a_broker, complaints)):
            return ""
        if self.advertised_host is not None:
            return (
                f"It cannot reach the brokers at {self.advertised_host}. Check that this value of --advertise leads to this machine from "
                "where the application runs, and that no firewall blocks it. With Docker on Linux, host.docker.internal needs the "
                "option --add-host host.docker.internal:host-gateway."
            )
        if self.engine is not None:
            return f"It cannot reach the brokers at 127.0.0.1, which in a container is the container. {_REMEDY_BY_ENGINE[self.engine]}"
        return "It cannot reach the brokers at 127.0.0.1. If it runs in a container or a virtual machine, set --advertise."

    def hint(self) -> str:
        """Returns a possible cause for an application that has logged nothing useful, or an empty string."""
        if self.engine is None or self.advertised_host is not None:
            return ""
        return f"A container with a network of its own cannot reach the brokers at 127.0.0.1. {_REMEDY_BY_ENGINE[self.engine]}"

    def _is_about_a_broker(self, line: str) -> bool:
        named_ports = {int(digits) for digits in re.findall(r"\b\d{4,5}\b", line)}
        return not named_ports.isdisjoint(self.ports) and _CONNECTION_FAILURE.search(line) is not None
