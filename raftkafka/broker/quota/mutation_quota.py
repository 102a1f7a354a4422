"""Enforces `controller_mutation_rate`, the number of partitions per second that a client may create or delete (KIP-599).

The active controller keeps a token bucket for each client. A topic change is accepted while the bucket is not overdrawn, and costs one
token per partition.

- In newer request versions, the changes above the quota are rejected with THROTTLING_QUOTA_EXCEEDED and a time after which to retry.
  Accepted changes cause no throttling.
- In older versions, all changes are accepted, and the connection is muted until the bucket is no longer overdrawn.

A `validate_only` request costs nothing. Neither does a change that is known in advance to fail, such as creating a topic that exists.

Invariant: a client without this quota costs one lookup in the metadata image.
Sources: KIP-599; Apache Kafka's ControllerMutationQuotaManager, ControllerApis.
"""

from __future__ import annotations

import random
from collections import OrderedDict
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.quota.lookup import quota_of, user_of
from raftkafka.broker.quota.rates import TokenBucket
from raftkafka.controller.topics.creation import decide_create_partitions, decide_create_topics
from raftkafka.metadata.client_quotas import CONTROLLER_MUTATION_RATE
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic, CreatePartitionsTopicResult
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicResult, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicState

FIRST_STRICT_VERSION = {CreateTopicsRequest: 6, DeleteTopicsRequest: 5, CreatePartitionsRequest: 3}
EXCEEDED = "The throttling quota has been exceeded."
MAX_CLIENTS = 10_000

Item = TypeVar("Item")
Split = tuple[Any | None, Sequence[Any]]
"""The accepted part of a request, and the error results for the rest."""


@attrs.frozen
class Admitted:
    """The accepted part of a request (None if nothing is accepted), the error results for the rest, and the client's throttle time."""

    request: Any | None
    rejected: Sequence[Any] = ()
    throttle_ms: int = 0


class MutationQuota:
    """The token buckets of the clients that have a mutation quota."""

    def __init__(self, settings: BrokerConfig) -> None:
        self._settings = settings
        self._window_count = settings.controller_quota_window_num
        self._window_ms = settings.controller_quota_window_size_seconds * 1_000
        self._buckets: OrderedDict[tuple[str, str], TokenBucket] = OrderedDict()

    def admit(self, request: Any, image: MetadataImage, *, principal: str, client_id: str | None, version: int, now_ms: int) -> Admitted:
        """Applies the quota to a request. Requests that do not create or delete partitions are always accepted."""
        if type(request) not in FIRST_STRICT_VERSION or not image.quotas.by_entity or getattr(request, "validate_only", False):
            return Admitted(request)
        quota = quota_of(image.quotas, CONTROLLER_MUTATION_RATE, user=user_of(principal), client_id=client_id or "")
        if quota is None:
            return Admitted(request)
        bucket, limit = self._bucket(quota.shared_by, quota.limit, now_ms), quota.limit
        is_strict = version >= FIRST_STRICT_VERSION[type(request)]

        def try_to_pay(cost: int) -> bool:
            if cost and is_strict and bucket.wait_ms(limit, now_ms):
                return False
            bucket.take(cost, limit, now_ms)
            return True

        admitted, rejected = self._split(request, image, try_to_pay)
        is_throttled = rejected or not is_strict
        return Admitted(admitted, rejected, bucket.wait_ms(limit, now_ms) if is_throttled else 0)

    def _split(self, request: Any, image: MetadataImage, try_to_pay: Callable[[int], bool]) -> Split:
        """Splits a request at the quota. A dry run shows which changes would fail, and its replica placement is discarded."""
        match request:
            case CreateTopicsRequest():
                results = decide_create_topics(image, request, self._settings, random.Random(0), 0).reply.topics
                costs = {result.name: result.num_partitions for result in results if not result.error_code}
                return _split_creation(request, lambda topic: try_to_pay(costs.get(topic.name, 0)))
            case CreatePartitionsRequest():
                results = decide_create_partitions(image, request, random.Random(0), 0).reply.results
                valid_names = {result.name for result in results if not result.error_code}
                return _split_growth(request, lambda topic: topic.name not in valid_names or try_to_pay(_cost_of_growth(topic, image)))
            case DeleteTopicsRequest():
                return _split_deletion(request, lambda state: try_to_pay(_cost_of_deletion(state, image)))
            case _:
                raise AssertionError("the request does not change topics")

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


def _split_creation(request: CreateTopicsRequest, accepts: Callable[[CreatableTopic], bool]) -> Split:
    accepted, others = _divide(request.topics, accepts)
    left = CreateTopicsRequest(topics=accepted, timeout_ms=request.timeout_ms)
    return left if accepted else None, [_rejected_creation(topic) for topic in others]


def _split_growth(request: CreatePartitionsRequest, accepts: Callable[[CreatePartitionsTopic], bool]) -> Split:
    accepted, others = _divide(request.topics, accepts)
    left = CreatePartitionsRequest(topics=accepted, timeout_ms=request.timeout_ms)
    return left if accepted else None, [_rejected_growth(topic) for topic in others]


def _split_deletion(request: DeleteTopicsRequest, accepts: Callable[[DeleteTopicState], bool]) -> Split:
    states, others = _divide(request.topics, accepts)
    names, other_names = _divide(request.topic_names, lambda name: accepts(DeleteTopicState(name=name)))
    left = DeleteTopicsRequest(topics=states, topic_names=names, timeout_ms=request.timeout_ms)
    rejected = [*others, *(DeleteTopicState(name=name) for name in other_names)]
    return left if states or names else None, [_rejected_deletion(state) for state in rejected]


def _divide(items: Sequence[Item], accepts: Callable[[Item], bool]) -> tuple[list[Item], list[Item]]:
    accepted: list[Item] = []
    rejected: list[Item] = []
    for item in items:
        (accepted if accepts(item) else rejected).append(item)
    return accepted, rejected


def _cost_of_growth(wanted: CreatePartitionsTopic, image: MetadataImage) -> int:
    return wanted.count - len(image.topics.by_name[wanted.name].partitions)


def _cost_of_deletion(state: DeleteTopicState, image: MetadataImage) -> int:
    topics = image.topics
    topic = topics.by_name.get(state.name) if state.name is not None else topics.by_id.get(TopicId(state.topic_id))
    return len(topic.partitions) if topic is not None else 0


def _rejected_creation(topic: CreatableTopic) -> CreatableTopicResult:
    return CreatableTopicResult(name=topic.name, error_code=ErrorCode.THROTTLING_QUOTA_EXCEEDED, error_message=EXCEEDED, configs=[])


def _rejected_growth(topic: CreatePartitionsTopic) -> CreatePartitionsTopicResult:
    return CreatePartitionsTopicResult(name=topic.name, error_code=ErrorCode.THROTTLING_QUOTA_EXCEEDED, error_message=EXCEEDED)


def _rejected_deletion(state: DeleteTopicState) -> DeletableTopicResult:
    code = ErrorCode.THROTTLING_QUOTA_EXCEEDED
    return DeletableTopicResult(name=state.name, topic_id=state.topic_id, error_code=code, error_message=EXCEEDED)
