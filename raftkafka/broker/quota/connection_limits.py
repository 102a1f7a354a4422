"""Limits the number of client connections and the rate at which they are created.

- Above `max.connections`, `max.connections.per.ip` or its overrides, clients are rejected. Other nodes are exempt, so that clients cannot
  block replication. Both use the same listener, so a connection above a limit is accepted provisionally (`allows_nodes`) until its first
  request identifies it (`peer_identity.py`). Kafka instead exempts the inter-broker listener if it is a separate one.
- Above `max.connection.creation.rate`, the runtime pauses accepting connections.
- Above the `connection_creation_rate` quota of an address (KIP-612), the connection is closed after the throttle time, because a client
  that is rejected at once reconnects at once. Such a connection does not count towards the rate. Other nodes are exempt here too, because
  they may share the address.

As in Kafka, neither wait is longer than one quota window, so a wait computed from an old rate ends soon after that rate is changed.

All limits can be changed while the broker runs. None of them applies to the controller listener, on which the cluster depends.

Sources: KIP-402, KIP-612; Apache Kafka's ConnectionQuotas.
"""

from __future__ import annotations

from collections import OrderedDict

import attrs

from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.quota.lookup import connection_rate_of, is_limited
from raftkafka.broker.quota.rates import SampledRate
from raftkafka.metadata.client_quotas import CONNECTION_CREATION_RATE, ClientQuotasImage
from raftkafka.metadata.config_checks import parse_connection_overrides

MAX_ADDRESSES = 10_000
"""The maximum number of tracked addresses. The least recently seen address is evicted first."""
NO_RATE = 2**31 - 1


@attrs.frozen
class Admission:
    """The decision about a new connection.

    `error` is the reason for rejecting it, or empty if it is accepted. With `allows_nodes`, it is still accepted if it turns out to be
    another node's. The runtime closes a rejected connection after `close_after_ms`, and accepts no further connection for `pause_ms`.
    """

    error: str = ""
    allows_nodes: bool = False
    close_after_ms: int = 0
    pause_ms: int = 0


ADMITTED = Admission()


class ConnectionLimits:
    """The current connection limits and the measured connection rates."""

    def __init__(self, config: BrokerConfig) -> None:
        self._controller_listener = config.controller_listener_name
        self._window_count = config.quota_window_num
        self._window_ms = config.quota_window_size_seconds * 1_000
        self._opened = self._rate()
        self._by_address: OrderedDict[str, SampledRate] = OrderedDict()
        self.configure(config, ClientQuotasImage())

    def configure(self, config: BrokerConfig, quotas: ClientQuotasImage) -> None:
        """Applies new limits."""
        self._max_connections = config.max_connections
        self._max_per_ip = config.max_connections_per_ip
        self._overrides = parse_connection_overrides(config.max_connections_per_ip_overrides)
        self._rate_limit = config.max_connection_creation_rate
        self._quotas = quotas
        self._limits_addresses = is_limited(quotas, CONNECTION_CREATION_RATE)

    def admit(self, address: str, *, listener: str, open_count: int, open_from_address: int, now_ms: int) -> Admission:
        """Decides whether to accept a new connection from this address, given the numbers of open connections."""
        if listener == self._controller_listener:
            return ADMITTED
        if open_count >= self._max_connections:
            return Admission(f"max.connections ({self._max_connections}) reached", allows_nodes=True)
        max_per_ip = self._overrides.get(address, self._max_per_ip)
        if open_from_address >= max_per_ip:
            return Admission(f"max.connections.per.ip ({max_per_ip}) reached", allows_nodes=True)
        if self._limits_addresses:
            wait_ms = self._from_address(address, now_ms)
            if wait_ms:
                reason = "the address exceeded its connection_creation_rate"
                return Admission(reason, allows_nodes=True, close_after_ms=min(wait_ms, self._window_ms))
        if self._rate_limit < NO_RATE:
            self._opened.record(1, now_ms)
            return Admission(pause_ms=min(self._opened.wait_ms(max(self._rate_limit, 1), now_ms), self._window_ms))
        return ADMITTED

    def _from_address(self, address: str, now_ms: int) -> int:
        limit = connection_rate_of(self._quotas, address)
        if limit is None:
            return 0
        rate = self._by_address.get(address)
        if rate is None:
            rate = self._by_address[address] = self._rate()
            if len(self._by_address) > MAX_ADDRESSES:
                self._by_address.popitem(last=False)
        else:
            self._by_address.move_to_end(address)
        rate.record(1, now_ms)
        wait_ms = rate.wait_ms(limit, now_ms)
        if wait_ms:
            rate.record(-1, now_ms)
        return wait_ms

    def _rate(self) -> SampledRate:
        return SampledRate(window_count=self._window_count, window_ms=self._window_ms)
