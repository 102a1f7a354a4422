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
from raftkafka.protocol.messages import (
    delete_share_group_state,
    initialize_share_group_state,
    read_share_group_state,
    read_share_group_state_summary,
    write_share_group_state,
)
from raftkafka.protocol.registry import APIS
from raftkafka.protocol.schema import field_specs

_REQUEST_CLASSES: Mapping[StateApi, tuple[type[Any], type[Any]]] = {
    StateApi.INITIALIZE: (initialize_share_group_state.InitializeStateData, initialize_share_group_state.PartitionData),
    StateApi.READ: (read_share_group_state.ReadStateData, read_share_group_state.PartitionData),
    StateApi.WRITE: (write_share_group_state.WriteStateData, write_share_group_state.PartitionData),
    StateApi.DELETE: (delete_share_group_state.DeleteStateData, delete_share_group_state.PartitionData),
    StateApi.SUMMARIZE: (read_share_group_state.ReadStateData, read_share_group_state.PartitionData),
}
"""The classes of a topic and of a partition in the request of each API."""
_RESPONSE_CLASSES: Mapping[StateApi, tuple[type[Any], type[Any]]] = {
    StateApi.INITIALIZE: (write_share_group_state.WriteStateResult, write_share_group_state.PartitionResult),
    StateApi.READ: (read_share_group_state.ReadStateResult, read_share_group_state.PartitionResult),
    StateApi.WRITE: (write_share_group_state.WriteStateResult, write_share_group_state.PartitionResult),
    StateApi.DELETE: (write_share_group_state.WriteStateResult, write_share_group_state.PartitionResult),
    StateApi.SUMMARIZE: (read_share_group_state_summary.ReadStateSummaryResult, read_share_group_state_summary.PartitionResult),
}

Results = Mapping[PartitionKey, ShareStateResult]


def request_of(api: StateApi, group_id: str, requests: ShareStateRequests) -> Any:
    """Builds the request message of an API."""
    return APIS[api].request(group_id=group_id, topics=_grouped(requests, *_REQUEST_CLASSES[api]))


def response_of(api: StateApi, results: Results) -> Any:
    """Builds the response message of an API."""
    return APIS[api].response(results=_grouped(results, *_RESPONSE_CLASSES[api]))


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


def _grouped(values: Mapping[PartitionKey, Any], topic_class: type[Any], partition_class: type[Any]) -> list[Any]:
    write = _writer(partition_class)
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
