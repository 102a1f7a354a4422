"""The config of one node. `loader.py` builds it from `server.properties`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.ids import NodeId
from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.broker.config.listeners import HostPort
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.definition import attribute_of
from raftkafka.config.ignored import ignored_reason
from raftkafka.metadata.config_defs import BROKER_DEFS, parse_value
from raftkafka.metadata.control_messages import ListenerEndpoint


@attrs.frozen(kw_only=True, eq=False, repr=False)
class BrokerConfig(BrokerSettings):
    """The attributes of `BrokerSettings`, and those that are derived from several keys. The node logs `notices` at startup."""

    node_id: NodeId
    process_roles: tuple[str, ...]
    listeners: tuple[ListenerEndpoint, ...]
    broker_listeners: tuple[ListenerEndpoint, ...]
    controller_listener: ListenerEndpoint | None
    controller_listener_name: str
    advertised_listeners: tuple[ListenerEndpoint, ...]
    inter_broker_listener_name: str
    controller_endpoint: ListenerEndpoint | None
    """The address at which other controllers reach this one."""
    quorum_voters: Mapping[NodeId, HostPort]
    """The static voters. Voters from formatting or from the metadata log replace them."""
    quorum_contacts: tuple[HostPort, ...]
    """The addresses used to discover the quorum when no voter is known (`controller.quorum.bootstrap.servers`)."""
    protocols: Mapping[str, str]
    """The security protocol of each listener that this node has or connects to."""
    security_keys: Mapping[str, str]
    """The security configs as they were written. `security.listener_keys` selects those that apply to a listener."""
    http_listener: HostPort | None
    """The address of the node's HTTP server, or None if it is disabled."""
    log_dirs: tuple[str, ...]
    metadata_log_dir: str
    notices: tuple[str, ...] = ()

    @property
    def is_broker(self) -> bool:
        return "broker" in self.process_roles

    @property
    def is_controller(self) -> bool:
        return "controller" in self.process_roles

    def dynamic(self, values: Mapping[str, str]) -> BrokerConfig:
        """Returns this config with dynamic overrides applied. Keys that have no attribute of their own are skipped."""
        changes: dict[str, Any] = {}
        for key, value in values.items():
            if key in ATTRIBUTE_OF_KEY:
                changes[ATTRIBUTE_OF_KEY[key]] = parse_value(BROKER_DEFS[key], value)
        return attrs.evolve(self, **changes)


_ATTRIBUTES = attrs.fields_dict(BrokerSettings)
ATTRIBUTE_OF_KEY = {key: attribute_of(key) for key in BROKER_DEFS if attribute_of(key) in _ATTRIBUTES}
"""The broker keys whose value is an attribute of `BrokerSettings`."""
EFFECTIVE_KEYS = frozenset((*(key for key in BROKER_DEFS if not ignored_reason(key)), BROKEN_RULES_KEY))
"""The broker keys that have an effect in this implementation."""
