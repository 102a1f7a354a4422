"""The Raft config of a broker with the default configs."""

from __future__ import annotations

from raftkafka.broker.components import raft_config
from raftkafka.config.broker import BrokerSettings

RAFT_CONFIG = raft_config(BrokerSettings())
