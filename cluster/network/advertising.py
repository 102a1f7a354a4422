"""An extra listener for clients in containers and on other hosts, in addition to the loopback listener that every node has.

Metadata responses on this listener contain the advertised host. Clients on the loopback listener, and the other nodes, get the loopback
address.

Invariants
- The listener is passed to a node as a command line override. `server.properties` is not changed, and a listener that the user has
  configured there takes precedence.
- A listener that was bound to one address never moves to all interfaces. If that address is gone, the node does not start.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Mapping, Sequence

from raftkafka.base import log_files
from raftkafka.cluster.layout import HOST, ClusterError, NodeLayout
from raftkafka.cluster.network.ports import has_address

LISTENER = "ADVERTISED"
ALL_INTERFACES = ("0.0.0.0", "::")
_LISTENERS = "listeners"
_ADVERTISED = "advertised.listeners"
_PROTOCOLS = "listener.security.protocol.map"


def checked_host(host: str) -> str:
    """Returns the host without brackets. Raises `ClusterError` for an invalid host or a wildcard address."""
    from raftkafka.broker.config.listeners import HostPort, ListenerError, parse_host_port

    text = host.strip("[]")
    try:
        found = parse_host_port(str(HostPort(text, 1))).host
    except ListenerError:
        raise ClusterError(f"{host!r} is not a valid host. Pass the name or address that clients use, such as 192.168.1.5.") from None
    if found in ALL_INTERFACES:
        raise ClusterError(f"clients cannot connect to {found}. Pass the name or address that clients use, such as 192.168.1.5.")
    if _is_loopback(found) and listening_host(found) != found:
        # Otherwise the nodes would listen on all addresses, for clients that cannot reach them. macOS has only 127.0.0.1 and ::1.
        raise ClusterError(f"this machine does not have the loopback address {found}. Advertise localhost or 127.0.0.1 instead.")
    return found


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def listener_settings(node: NodeLayout, settings: Mapping[str, str]) -> dict[str, str]:
    """Returns the config overrides that add the node's advertised listener. They are empty if its own config has that listener."""
    if not node.advertised or LISTENER in settings.get(_LISTENERS, ""):
        return {}
    from raftkafka.broker.config.listeners import HostPort, parse_host_port  # imported late, to keep the usual startup fast
    from raftkafka.metadata.config_defs import BROKER_DEFS

    address = parse_host_port(node.advertised)
    protocols = settings.get(_PROTOCOLS) or BROKER_DEFS[_PROTOCOLS].default
    listeners = settings.get(_LISTENERS, "")
    return {
        _LISTENERS: f"{listeners},{LISTENER}://{HostPort(listening_host_of(node), address.port)}",
        _ADVERTISED: f"{settings.get(_ADVERTISED, listeners)},{LISTENER}://{address}",
        _PROTOCOLS: f"{protocols},{LISTENER}:{_protocol_of_first(listeners, protocols)}",
    }


def advertised_address(advertised: str, settings: Mapping[str, str]) -> str:
    """Returns a node's address for remote clients: the one in its own config, or else `advertised`."""
    own = (each.strip().partition(f"{LISTENER}://")[2] for each in settings.get(_ADVERTISED, "").split(","))
    return next(filter(None, own), advertised)


def _protocol_of_first(listeners: str, protocols: str | None) -> str:
    """Returns the security protocol of the first listener, so that remote clients must authenticate like local ones."""
    name = listeners.partition("://")[0].strip().upper()
    known = dict(item.strip().upper().split(":", 1) for item in (protocols or "").split(",") if ":" in item)
    return known.get(name, "PLAINTEXT")


def listening_host(advertised: str) -> str:
    """Returns the address to bind for an advertised host.

    An address of this host is bound directly. Otherwise the node binds all interfaces, because a name may resolve differently on other
    hosts, and an address may belong to a NAT router.
    """
    if advertised == "localhost":
        return HOST
    try:
        version = ipaddress.ip_address(advertised).version
    except ValueError:
        return "0.0.0.0"
    return advertised if has_address(advertised) else "::" if version == 6 else "0.0.0.0"


def listening_host_of(node: NodeLayout) -> str:
    """Returns the address to bind for a node's advertised listener, which is the previous one unless that was all interfaces."""
    if node.listening_host and node.listening_host not in ALL_INTERFACES:
        return node.listening_host
    if not node.listening_host:  # Earlier releases recorded the address only in the log.
        with contextlib.suppress(OSError):
            if f"{LISTENER}://{node.advertised_host}:{node.advertised_port}".encode() in log_files.read_log(node.log_path):
                return node.advertised_host
    return listening_host(node.advertised_host)


def wide_listener_notice(nodes: Sequence[NodeLayout]) -> str:
    """Returns a notice if one of these nodes listens on all interfaces for its advertised host, or else an empty string."""
    for node in nodes:
        if node.advertised and (host := listening_host_of(node)) in ALL_INTERFACES:
            return f"notice: the nodes listen on all interfaces ({host}), because {node.advertised_host} is not an address of this machine."
    return ""
