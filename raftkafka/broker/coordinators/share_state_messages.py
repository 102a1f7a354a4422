"""Converts share state requests and responses to and from Kafka's messages (API keys 83 to 87).

The five APIs differ only in their per-partition fields, which have the same names as in `ShareStateRequest` and `ShareStateResult`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import attrs

from raftkafka.base.errors import DecodeError, ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.coordinator.share_states import DeliveryState, ShareStateRequest, ShareStateRequests, ShareStateResult, StateApi, StateBatch
from raftkafka.protocol.messages import read_share_group_state
from raftkafka.protocol.registry import APIS
from raftkafka.protocol.schema import Array, field_specs

Results = Mapping[PartitionKey, ShareStateResult]


def request_of(api: StateApi, group_id: str, requests: ShareStateRequests) -> Any:
    """Builds the request message of an API."""
    request_class = APIS[api].request
    return request_class(group_id=group_id, topics=_grouped(requests, _element_class(request_class, "topics")))


def response_of(api: StateApi, results: Results) -> Any:
    """Builds the response message of an API."""
    response_class = APIS[api].response
    return response_class(results=_grouped(results, _element_class(response_class, "results")))


def requests_in(request: Any) -> dict[PartitionKey, ShareStateRequest]:
    """Extracts the per-partition requests from a request message."""
    return {key: ShareStateRequest(**_fields(partition, ShareStateRequest)) for key, partition in _partitions(request.topics)}


def requested_partitions(request: Any) -> list[PartitionKey]:
    """Returns the partitions of a request message without decoding their other fields."""
    return [key for key, _ in _partitions(request.topics)]


def results_in(response: Any) -> dict[PartitionKey, ShareStateResult]:
    """Extracts the per-partition results from a response message."""
    results = {}
    for key, partition in _partitions(response.results):
        fields = _fields(partition, ShareStateResult)
        results[key] = ShareStateResult(**{**fields, "error_code": ErrorCode(partition.error_code)})
    return results


def _element_class(cls: type[Any], field: str) -> Any:
    """Returns the class of the elements of a message's list field."""
    array = field_specs(cls)[field].wire_type
    assert isinstance(array, Array)
    return array.element


def _writer(cls: type[Any]) -> Callable[[int, Any], Any]:
    """Returns a function that builds the message of one partition."""
    names = field_specs(cls).keys() - {"partition", "state_batches"}

    def write(number: int, value: Any) -> Any:
        message = cls(partition=number, **{name: getattr(value, name) for name in names})
        if "state_batches" in field_specs(cls):
            message.state_batches = [
                read_share_group_state.StateBatch(
                    first_offset=first_offset, last_offset=end_offset - 1, delivery_state=int(state), delivery_count=delivery_count
                )
                for first_offset, end_offset, state, delivery_count in value.state_batches
            ]
        return message

    return write


def _grouped(values: Mapping[PartitionKey, Any], topic_class: type[Any]) -> list[Any]:
    write = _writer(_element_class(topic_class, "partitions"))
    topics: dict[TopicId, list[Any]] = {}
    for key, value in values.items():
        topics.setdefault(key.topic_id, []).append(write(key.partition, value))
    return [topic_class(topic_id=topic_id, partitions=partitions) for topic_id, partitions in topics.items()]


def _partitions(topics: Iterable[Any]) -> Iterable[tuple[PartitionKey, Any]]:
    for topic in topics:
        for partition in topic.partitions:
            yield PartitionKey(TopicId(bytes(topic.topic_id)), partition.partition), partition


def _fields(partition: Any, cls: type[Any]) -> dict[str, Any]:
    """Returns the fields of a partition's message that also exist in `cls`."""
    names = field_specs(type(partition)).keys() & {each.name for each in attrs.fields(cls)}
    fields = {name: getattr(partition, name) for name in sorted(names)}
    if "state_batches" in fields:
        try:
            fields["state_batches"] = [
                StateBatch(each.first_offset, each.last_offset + 1, DeliveryState(each.delivery_state), each.delivery_count)
                for each in partition.state_batches
            ]
        except ValueError as error:
            raise DecodeError(f"the state of a record: {error}") from None
    return fields
