"""The request types that the controller handles, and the conversion of an error into each type's response."""

from __future__ import annotations

from typing import Any, assert_never

from raftkafka.base.errors import ApiError
from raftkafka.controller.admin.config_control import resource_response
from raftkafka.controller.admin.feature_control import update_features_error
from raftkafka.metadata.control_messages import (
    AllocateProducerIds,
    AllocateProducerIdsReply,
    AlterPartition,
    AlterPartitionReply,
    AssignReplicas,
    AssignReplicasReply,
    BrokerHeartbeat,
    BrokerHeartbeatReply,
    RegisterBroker,
    RegisterBrokerReply,
)
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse, AlteredEntryData
from raftkafka.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from raftkafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    changes_of,
)
from raftkafka.protocol.messages.balance_cluster import BalanceClusterRequest, BalanceClusterResponse
from raftkafka.protocol.messages.create_acls import AclCreationResult, CreateAclsRequest, CreateAclsResponse
from raftkafka.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopicResult,
)
from raftkafka.protocol.messages.create_topics import CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse
from raftkafka.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse
from raftkafka.protocol.messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)
from raftkafka.protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from raftkafka.protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from raftkafka.protocol.messages.update_features import UpdateFeaturesRequest

ControlRequest = RegisterBroker | BrokerHeartbeat | AlterPartition | AllocateProducerIds | AssignReplicas
"""Requests that brokers send on their own behalf."""

AdminRequest = (
    CreateTopicsRequest
    | DeleteTopicsRequest
    | CreatePartitionsRequest
    | IncrementalAlterConfigsRequest
    | AlterConfigsRequest
    | AlterClientQuotasRequest
    | UnregisterBrokerRequest
    | AlterPartitionReassignmentsRequest
    | ListPartitionReassignmentsRequest
    | ElectLeadersRequest
    | BalanceClusterRequest
    | UpdateFeaturesRequest
    | CreateAclsRequest
    | DeleteAclsRequest
    | AlterUserScramCredentialsRequest
)
"""Requests from clients, which a broker forwards to the controller."""

ControllerRequest = ControlRequest | AdminRequest

ControllerReply = Any
"""The reply or response message for a `ControllerRequest`."""


def error_reply(request: ControllerRequest, error: ApiError) -> ControllerReply:
    """Returns a response that fails the whole request. APIs without a top-level error code get the error on each item."""
    code, message = error.code, error.message or None
    match request:
        case RegisterBroker():
            return RegisterBrokerReply(error=code, message=error.message)
        case BrokerHeartbeat():
            return BrokerHeartbeatReply(error=code)
        case AlterPartition():
            return AlterPartitionReply(error=code)
        case AllocateProducerIds():
            return AllocateProducerIdsReply(error=code)
        case AssignReplicas():
            return AssignReplicasReply(error=code)
        case CreateTopicsRequest():
            names = dict.fromkeys(topic.name for topic in request.topics)
            topics = [CreatableTopicResult(name=name, error_code=code, error_message=message, configs=[]) for name in names]
            return CreateTopicsResponse(topics=topics)
        case DeleteTopicsRequest():
            states = [(state.name, state.topic_id) for state in request.topics] + [(name, bytes(16)) for name in request.topic_names]
            results = [DeletableTopicResult(name=n, topic_id=i, error_code=code, error_message=message) for n, i in states]
            return DeleteTopicsResponse(responses=results)
        case CreatePartitionsRequest():
            added = [CreatePartitionsTopicResult(name=topic.name, error_code=code, error_message=message) for topic in request.topics]
            return CreatePartitionsResponse(results=added)
        case IncrementalAlterConfigsRequest() | AlterConfigsRequest():
            altered = [resource_response(resource, error) for resource in request.resources]
            if isinstance(request, AlterConfigsRequest):
                return AlterConfigsResponse(responses=altered)
            return IncrementalAlterConfigsResponse(responses=altered)
        case AlterClientQuotasRequest():
            entries = [AlteredEntryData(error_code=code, error_message=message, entity=entry.entity) for entry in request.entries]
            return AlterClientQuotasResponse(entries=entries)
        case UnregisterBrokerRequest():
            return UnregisterBrokerResponse(error_code=code, error_message=message)
        case AlterPartitionReassignmentsRequest():
            return AlterPartitionReassignmentsResponse(error_code=code, error_message=message, responses=[])
        case ListPartitionReassignmentsRequest():
            return ListPartitionReassignmentsResponse(error_code=code, error_message=message, topics=[])
        case ElectLeadersRequest():
            elected = [
                ReplicaElectionResult(
                    topic=topic.topic,
                    partition_result=[PartitionResult(partition_id=p, error_code=code, error_message=message) for p in topic.partitions],
                )
                for topic in request.topic_partitions or []
            ]
            return ElectLeadersResponse(error_code=code, replica_election_results=elected)
        case BalanceClusterRequest():
            return BalanceClusterResponse(error_code=code, error_message=message)
        case UpdateFeaturesRequest():
            return update_features_error(request, code, message)
        case CreateAclsRequest():
            return CreateAclsResponse(results=[AclCreationResult(error_code=code, error_message=message) for _ in request.creations])
        case DeleteAclsRequest():
            return DeleteAclsResponse(
                filter_results=[DeleteAclsFilterResult(error_code=code, error_message=message) for _ in request.filters]
            )
        case AlterUserScramCredentialsRequest():
            users = dict.fromkeys(change.name for change in changes_of(request))
            changed = [AlterUserScramCredentialsResult(user=user, error_code=code, error_message=message) for user in users]
            return AlterUserScramCredentialsResponse(results=changed)
        case _:
            assert_never(request)
