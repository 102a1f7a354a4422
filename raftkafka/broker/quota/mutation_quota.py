"""Enforces `controller_mutation_rate`, the number of partitions per second that a client may create or delete (KIP-599).

The active controller keeps a token bucket for each client. A topic change is accepted while the bucket is not overdrawn, and costs one
token per partition.

- In newer request versions, the changes above the quota are rejected with THROTTLING_QUOTA_EXCEEDED and a time after which to retry.
  Accepted changes cause no throttling.
- In older versions, all changes are accepted, and the connection is muted until the bucket is no longer overdrawn.

A `validate_only` request costs nothing. Neither does a change that fails, such as creating a topic that exists.

Invariant: a client without this quota costs one lookup in the metadata image.
Sources: KIP-599; Apache Kafka's ControllerMutationQuotaManager, ControllerApis.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.quota.lookup import quota_of, user_of
from raftkafka.broker.quota.rates import TokenBucket
from raftkafka.metadata.client_quotas import CONTROLLER_MUTATION_RATE
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest
from raftkafka.protocol.messages.create_topics import CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest

FIRST_STRICT_VERSION = {CreateTopicsRequest: 6, DeleteTopicsRequest: 5, CreatePartitionsRequest: 3}
EXCEEDED = "The throttling quota has been exceeded."
MAX_CLIENTS = 10_000


@attrs.define(kw_only=True)
class RequestQuota:
    """Applies a client's quota to one request. If `is_strict`, it rejects changes while the bucket is overdrawn."""

    bucket: TokenBucket
    limit: float
    is_strict: bool
    now_ms: int
    throttle_ms: int = 0
    """The throttle time of the response."""

    def __attrs_post_init__(self) -> None:
        if not self.is_strict:
            self.throttle_ms = self._wait_ms()

    def charge(self, partition_count: int) -> None:
        """Takes one token for each partition, or raises THROTTLING_QUOTA_EXCEEDED."""
        if self.is_strict and self._wait_ms():
            self.throttle_ms = self._wait_ms()
            raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, EXCEEDED)
        self.bucket.take(partition_count, self.limit, self.now_ms)
        if not self.is_strict:
            self.throttle_ms = self._wait_ms()

    def _wait_ms(self) -> int:
        return self.bucket.wait_ms(self.limit, self.now_ms)


class MutationQuota:
    """The token buckets of the clients that have a mutation quota."""

    def __init__(self, settings: BrokerConfig) -> None:
        self._window_count = settings.controller_quota_window_num
        self._window_ms = settings.controller_quota_window_size_seconds * 1_000
        self._buckets: OrderedDict[tuple[str, str], TokenBucket] = OrderedDict()

    def quota_for(
        self, request: Any, image: MetadataImage, *, principal: str, client_id: str | None, version: int, now_ms: int
    ) -> RequestQuota | None:
        """Returns the quota of a request, or None if the client has none or the request neither creates nor deletes partitions."""
        if type(request) not in FIRST_STRICT_VERSION or not image.quotas.by_entity or getattr(request, "validate_only", False):
            return None
        quota = quota_of(image.quotas, CONTROLLER_MUTATION_RATE, user=user_of(principal), client_id=client_id or "")
        if quota is None:
            return None
        bucket = self._bucket(quota.shared_by, quota.limit, now_ms)
        return RequestQuota(bucket=bucket, limit=quota.limit, is_strict=version >= FIRST_STRICT_VERSION[type(request)], now_ms=now_ms)

    def _bucket(self, shared_by: tuple[str, str], limit: float, now_ms: int) -> TokenBucket:
        bucket = self._buckets.get(shared_by)
        if bucket is None:
            bucket = TokenBucket(window_count=self._window_count, window_ms=self._window_ms, quota=limit, now_ms=now_ms)
            self._buckets[shared_by] = bucket
            if len(self._buckets) > MAX_CLIENTS:
                self._buckets.popitem(last=False)
        else:
            self._buckets.move_to_end(shared_by)
        return bucket
