"""Creates topics on the broker's own initiative: for a client's Metadata request (auto creation), and for the coordinators.

The broker forwards an ordinary CreateTopics request to the active controller. The usual checks apply, and the response arrives when the
topic is usable.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import INTERNAL_TOPICS, NodeId
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.quorum.control_frames import NODE, ControlReply, Forward, ForwardReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.broker.requests.context import RequestContext
from raftkafka.controller.topics.creation import validate_topic_name
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import read_message, write_message
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

CREATE_TOPICS_VERSION = 7
TIMEOUT_MS = 15_000

Created = Callable[[dict[str, ApiError]], None]


class TopicCreationServices(Protocol):
    """The subset of `broker.services.Services` that topic creation uses."""

    node_id: NodeId
    config: BrokerConfig
    channel: ControllerChannel


def is_internal(topic: str) -> bool:
    """Returns whether a topic is one of the coordinators' internal topics."""
    return topic in INTERNAL_TOPICS


def missing_topic_error(topic: str) -> ErrorCode:
    """Returns the error code for a missing topic. An invalid name gets its own error, so that the client does not wait for the topic."""
    try:
        validate_topic_name(topic)
    except ApiError as failure:
        return failure.code
    return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def create_topics(
    services: TopicCreationServices, names: Sequence[str], done: Created, *, now_ms: int, requested_by: RequestContext | None = None
) -> None:
    """Creates topics with the broker's defaults, or with the coordinator's configs for an internal topic.

    `done` gets the errors by topic name, as a coordinator's client should see them. A topic that already exists is not an error.
    With `requested_by`, the controller applies the ACLs and the mutation quota of that request's client, as in Apache Kafka.
    """
    request = CreateTopicsRequest(topics=[_creatable(services.config, name) for name in names], timeout_ms=TIMEOUT_MS)
    forward = Forward(
        api_key=ApiKey.CREATE_TOPICS,
        api_version=CREATE_TOPICS_VERSION,
        client_id=f"broker-{services.node_id}",
        client_host="",
        principal=NODE,
        body=write_message(request, CREATE_TOPICS_VERSION),
    )
    if requested_by is not None:
        forward = attrs.evolve(
            forward, client_id=requested_by.client_id, client_host=requested_by.client_host, principal=requested_by.connection.principal
        )

    def on_response(reply: ControlReply | None) -> None:
        if not isinstance(reply, ForwardReply) or reply.error != ErrorCode.NONE:
            error = ApiError(ErrorCode.LEADER_NOT_AVAILABLE, "the controller did not respond")
            done(dict.fromkeys(names, error))
            return
        response, _ = read_message(CreateTopicsResponse, CREATE_TOPICS_VERSION, memoryview(reply.body))
        errors = {}
        for topic in response.topics:
            if topic.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
                # As on Apache Kafka, the client retries whatever the reason is, for example too few brokers or a quota.
                errors[topic.name] = ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, topic.error_message or "")
        done(errors)

    services.channel.request(forward, on_response, deadline_ms=now_ms + TIMEOUT_MS, for_client=True)


def _replication_factor(config: BrokerConfig, key: str, factor: int) -> int:
    """Returns the replication factor of an internal topic, which `key` configures.

    If `key` is not set but `offsets.topic.replication.factor` is, that value is used. Small clusters often lower only that config.
    """
    is_given_for_groups = "offsets.topic.replication.factor" in config.static
    return config.offsets_topic_replication_factor if is_given_for_groups and key not in config.static else factor


def _creatable(config: BrokerConfig, name: str) -> CreatableTopic:
    configs: dict[str, str | int]
    if name == OFFSETS_TOPIC:
        partition_count = config.offsets_topic_num_partitions
        factor = config.offsets_topic_replication_factor
        configs = {
            "cleanup.policy": "compact",
            "compression.type": "producer",
            "segment.bytes": config.offsets_topic_segment_bytes,
        }
    elif name == TRANSACTIONS_TOPIC:
        partition_count = config.transaction_state_log_num_partitions
        factor = _replication_factor(config, "transaction.state.log.replication.factor", config.transaction_state_log_replication_factor)
        configs = {
            "cleanup.policy": "compact",
            "compression.type": "uncompressed",
            "min.insync.replicas": config.transaction_state_log_min_isr,
            "segment.bytes": config.transaction_state_log_segment_bytes,
            "unclean.leader.election.enable": "false",
        }
    elif name == SHARE_STATE_TOPIC:
        partition_count = config.share_coordinator_state_topic_num_partitions
        factor = _replication_factor(
            config, "share.coordinator.state.topic.replication.factor", config.share_coordinator_state_topic_replication_factor
        )
        configs = {
            "cleanup.policy": "compact",
            "min.insync.replicas": config.share_coordinator_state_topic_min_isr,
            "segment.bytes": config.share_coordinator_state_topic_segment_bytes,
            "unclean.leader.election.enable": "false",
        }
    else:
        # As in Apache Kafka, a default that this broker sets wins over the controller's.
        partition_count = config.num_partitions if "num.partitions" in config.static else -1
        factor = config.default_replication_factor if "default.replication.factor" in config.static else -1
        configs = {}
    return CreatableTopic(
        name=name,
        num_partitions=partition_count,
        replication_factor=factor,
        configs=[CreatableTopicConfig(name=key, value=str(value)) for key, value in configs.items()],
    )
