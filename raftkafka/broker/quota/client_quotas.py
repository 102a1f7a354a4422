"""Tracks each client's usage of its quotas on one broker, and computes throttle times.

The broker sends the response at once with `throttle_time_ms`, and then mutes the connection for that time (KIP-219). Each broker enforces
quotas independently.

- `producer_byte_rate` counts the bytes of Produce requests, and `consumer_byte_rate` the record bytes of Fetch responses. Followers are not
  throttled. Unlike in Kafka, the response to a fetch that exceeds the quota still contains its records: they have been read already, and
  the throttle time is the same.
- `request_percentage` counts the time that requests use of the node's single thread, where 100 is all of it. That time is known only after
  a request, so the next request is throttled, for at most one window.

Invariants
- If no quota of a kind is set, its `limits_...` flag is false and that kind of usage is not measured.
- At most `MAX_TRACKED_CLIENTS` clients are tracked. The least recently seen client is evicted first, and a client that is idle for an
  hour is evicted too.

Sources: KIP-13, KIP-124, KIP-219; Apache Kafka's ClientQuotaManager.
"""

from __future__ import annotations

from collections import OrderedDict

from raftkafka.broker.quota.lookup import SharedQuota, is_limited, quota_of, user_of
from raftkafka.broker.quota.rates import SampledRate
from raftkafka.metadata.client_quotas import CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE, REQUEST_PERCENTAGE, ClientQuotasImage

MAX_TRACKED_CLIENTS = 10_000
FORGET_AFTER_MS = 3_600_000
NO_LIMIT = 2**31 - 1
MICROSECONDS_PER_PERCENT = 10_000
"""One percent of a second."""


class ClientQuotas:
    """The measured usage of the clients that have a quota."""

    def __init__(self, *, window_count: int, window_ms: int) -> None:
        self.limits_produce = False
        self.limits_fetch = False
        self.limits_requests = False
        self._quotas = ClientQuotasImage()
        self._window_count = window_count
        self._window_ms = window_ms
        self._rates: OrderedDict[tuple[str, tuple[str, str]], SampledRate] = OrderedDict()
        self._known: dict[tuple[str, str, str], SharedQuota | None] = {}

    def configure(self, quotas: ClientQuotasImage) -> None:
        """Applies new quotas. The measured usage is kept."""
        self._quotas = quotas
        self._known.clear()
        self.limits_produce = is_limited(quotas, PRODUCER_BYTE_RATE)
        self.limits_fetch = is_limited(quotas, CONSUMER_BYTE_RATE)
        self.limits_requests = is_limited(quotas, REQUEST_PERCENTAGE)

    def produced(self, principal: str, client_id: str | None, size_bytes: int, now_ms: int) -> int:
        """Records the bytes of a Produce request, and returns the throttle time in ms."""
        return self._used(PRODUCER_BYTE_RATE, principal, client_id, size_bytes, now_ms)

    def fetched(self, principal: str, client_id: str | None, size_bytes: int, now_ms: int) -> int:
        """Records the bytes of a Fetch response, and returns the throttle time in ms."""
        return self._used(CONSUMER_BYTE_RATE, principal, client_id, size_bytes, now_ms)

    def fetch_bytes(self, principal: str, client_id: str | None) -> int:
        """Returns the maximum size of one fetch: the bytes that the quota allows in all windows but one, and at least 1."""
        quota = self._quota(CONSUMER_BYTE_RATE, principal, client_id)
        if quota is None:
            return NO_LIMIT
        return max(1, int(quota.limit * (self._window_count - 1) * self._window_ms / 1_000))

    def took(self, principal: str, client_id: str | None, duration_us: int, now_ms: int) -> None:
        """Records the processing time of a request."""
        quota = self._quota(REQUEST_PERCENTAGE, principal, client_id)
        if quota is not None:
            self._rate(REQUEST_PERCENTAGE, quota).record(duration_us / MICROSECONDS_PER_PERCENT, now_ms)

    def request_wait_ms(self, principal: str, client_id: str | None, now_ms: int) -> int:
        """Returns the throttle time for the processing time that a client has used. It is at most one window."""
        quota = self._quota(REQUEST_PERCENTAGE, principal, client_id)
        if quota is None:
            return 0
        return min(self._rate(REQUEST_PERCENTAGE, quota).wait_ms(quota.limit, now_ms), self._window_ms)

    def _used(self, key: str, principal: str, client_id: str | None, amount: float, now_ms: int) -> int:
        quota = self._quota(key, principal, client_id)
        if quota is None:
            return 0
        rate = self._rate(key, quota)
        rate.record(amount, now_ms)
        self._forget_idle(now_ms)
        return rate.wait_ms(quota.limit, now_ms)

    def _quota(self, key: str, principal: str, client_id: str | None) -> SharedQuota | None:
        name = client_id or ""
        known = (key, principal, name)
        if known not in self._known:
            if len(self._known) >= MAX_TRACKED_CLIENTS:
                self._known.clear()
            self._known[known] = quota_of(self._quotas, key, user=user_of(principal), client_id=name)
        return self._known[known]

    def _rate(self, key: str, quota: SharedQuota) -> SampledRate:
        identity = (key, quota.shared_by)
        rate = self._rates.get(identity)
        if rate is None:
            rate = self._rates[identity] = SampledRate(window_count=self._window_count, window_ms=self._window_ms)
        else:
            self._rates.move_to_end(identity)
        return rate

    def _forget_idle(self, now_ms: int) -> None:
        rates = self._rates
        while rates:
            identity, oldest = next(iter(rates.items()))
            if len(rates) <= MAX_TRACKED_CLIENTS and now_ms - oldest.used_ms < FORGET_AFTER_MS:
                return
            del rates[identity]
