"""A listener for clients in containers and on other machines, beside the one on the loopback address that a node has anyway.

Who asks on it is told the advertised host; who asks on the loopback address is told that, and so are the other nodes.

Invariant: it is given to a node as it starts. Its `server.properties` stays as it is, and what a person wrote there counts.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Mapping

from raftkafka.cluster.layout import HOST, ClusterError

LISTENER = "ADVERTISED"
_LISTENERS, _ADVERTISED, _PROTOCOLS = "listeners", "advertised.listeners", "listener.security.protocol.map"


def checked_host(host: str) -> str:
    """A host that can be advertised, without brackets; `ClusterError` for what is none, or leads everywhere."""
    from raftkafka.broker.config.listeners import HostPort, ListenerError, parse_host_port

    text = host.strip("[]")
    try:
        found = parse_host_port(str(HostPort(text, 1))).host
    except ListenerError:
        raise ClusterError(f"{host!r} is no host. Name the one by which clients reach this machine, such as 192.168.1.5.") from None
    if found in ("0.0.0.0", "::"):
        raise ClusterError(f"no client can connect to {found}. Name the host by which clients reach this machine, such as 192.168.1.5.")
    if _is_loopback(found) and listening_host(found) != found:
        # Otherwise the nodes would listen on all addresses, for clients that cannot reach them. macOS has only 127.0.0.1 and ::1.
        raise ClusterError(f"this machine does not have the loopback address {found}. Advertise localhost or 127.0.0.1 instead.")
    return found


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def listener_settings(advertised: str, settings: Mapping[str, str]) -> dict[str, str]:
    """What a node is told at its start so that it serves on the address `advertised` too; nothing when its own settings know such a
    listener."""
    if not advertised or LISTENER in settings.get(_LISTENERS, ""):
        return {}
    from raftkafka.broker.config.listeners import HostPort, parse_host_port  # a cluster that is not advertised starts without it
    from raftkafka.metadata.config_defs import BROKER_DEFS

    address = parse_host_port(advertised)
    protocols = settings.get(_PROTOCOLS) or BROKER_DEFS[_PROTOCOLS].default
    listeners = settings.get(_LISTENERS, "")
    return {
        _LISTENERS: f"{listeners},{LISTENER}://{HostPort(listening_host(address.host), address.port)}",
        _ADVERTISED: f"{settings.get(_ADVERTISED, listeners)},{LISTENER}://{address}",
        _PROTOCOLS: f"{protocols},{LISTENER}:{_protocol_of_first(listeners, protocols)}",
    }


def advertised_address(advertised: str, settings: Mapping[str, str]) -> str:
    """Where a node is reached from elsewhere: what its own settings say, or else what it is told."""
    own = (each.strip().partition(f"{LISTENER}://")[2] for each in settings.get(_ADVERTISED, "").split(","))
    return next(filter(None, own), advertised)


def _protocol_of_first(listeners: str, protocols: str | None) -> str:
    """Clients from elsewhere are asked for no less than those on this machine."""
    name = listeners.partition("://")[0].strip().upper()
    known = dict(item.strip().upper().split(":", 1) for item in (protocols or "").split(",") if ":" in item)
    return known.get(name, "PLAINTEXT")


def listening_host(advertised: str) -> str:
    """Where to listen for clients of this host: there alone when it is an address of this machine. A name may mean another address to
    others than to this machine, and an address may belong to a router before it: then everywhere."""
    if advertised == "localhost":
        return HOST
    try:
        version = ipaddress.ip_address(advertised).version
    except ValueError:
        return "0.0.0.0"
    with socket.socket(socket.AF_INET6 if version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((advertised, 0))
        except OSError:
            return "::" if version == 6 else "0.0.0.0"
    return advertised
