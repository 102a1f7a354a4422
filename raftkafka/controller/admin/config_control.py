"""IncrementalAlterConfigs and AlterConfigs: the dynamic configs of topics, brokers, groups and client metrics.

Each resource in a request gets its own result and changes atomically. If `min.insync.replicas` or `unclean.leader.election.enable` changes,
the same decision includes the resulting partition changes.

Sources: KIP-226, KIP-339, KIP-966 (`min.insync.replicas` is set per topic or cluster-wide); Apache Kafka's ConfigurationControlManager.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Mapping, Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import observed
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.definition import ConfigType
from raftkafka.controller.decision import Decision
from raftkafka.controller.leader_changes import changes_of_policy, observe_changes
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION
from raftkafka.controller.topics.creation import validate_topic_name
from raftkafka.metadata.config_checks import (
    check_broker_configs,
    check_client_metrics_configs,
    check_compaction_lags,
    check_group_bounds,
    check_group_configs,
    check_topic_configs,
)
from raftkafka.metadata.config_defs import canonical_text, definition_of, dynamic_broker_def
from raftkafka.metadata.config_layers import BrokerLayers, effective_broker_value
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ConfigRecord, Record
from raftkafka.protocol.messages.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
)
from raftkafka.protocol.messages.incremental_alter_configs import AlterConfigsResource as IncrementalResource
from raftkafka.protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from raftkafka.security.listener_keys import is_security_key, security_key_error

MAX_VALUE_BYTES = 32_767


class Operation(enum.IntEnum):
    """The operations of IncrementalAlterConfigs."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


@attrs.frozen(kw_only=True)
class ConfigChange:
    """One requested change to one config."""

    name: str
    operation: int
    value: str | None


def resource_response(resource: AlterConfigsResource | IncrementalResource, error: ApiError | None = None) -> AlterConfigsResourceResponse:
    """Returns the result of one resource, which has the same form in both APIs."""
    return AlterConfigsResourceResponse(
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
        error_code=ErrorCode.NONE if error is None else error.code,
        error_message=None if error is None else error.message or None,
    )


def decide_incremental_alter_configs(image: MetadataImage, request: IncrementalAlterConfigsRequest, settings: BrokerSettings) -> Decision:
    """Sets, deletes, appends to or subtracts from individual configs."""
    alteration = _Alteration(image, settings)
    responses = []
    for resource in request.resources:
        changes = [ConfigChange(name=config.name, operation=config.config_operation, value=config.value) for config in resource.configs]
        error = alteration.add(resource.resource_type, resource.resource_name, changes)
        responses.append(resource_response(resource, error))
    return alteration.decision(IncrementalAlterConfigsResponse(responses=responses))


def decide_alter_configs(image: MetadataImage, request: AlterConfigsRequest, settings: BrokerSettings) -> Decision:
    """Handles the legacy API, in which the given configs replace all dynamic configs of the resource."""
    alteration = _Alteration(image, settings)
    responses = []
    for resource in request.resources:
        given = {config.name for config in resource.configs}
        changes = [ConfigChange(name=config.name, operation=Operation.SET, value=config.value) for config in resource.configs]
        for name in image.configs.get(resource.resource_type, resource.resource_name):
            if name not in given and not _must_stay(resource.resource_type, resource.resource_name, name):
                changes.append(ConfigChange(name=name, operation=Operation.DELETE, value=None))
        error = alteration.add(resource.resource_type, resource.resource_name, changes)
        responses.append(resource_response(resource, error))
    return alteration.decision(AlterConfigsResponse(responses=responses))


class _Alteration:
    """Collects the config changes of one request."""

    def __init__(self, image: MetadataImage, settings: BrokerSettings) -> None:
        self._image = image
        self._settings = settings
        self._seen: set[tuple[int, str]] = set()
        self._records: list[ConfigRecord] = []

    def add(self, resource_type: int, resource_name: str, changes: Sequence[ConfigChange]) -> ApiError | None:
        """Adds the records for one resource, or returns the error that rejects it."""
        resource = (resource_type, resource_name)
        try:
            if resource in self._seen:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Duplicate resource.")
            self._seen.add(resource)
            _validate_resource(self._image, resource_type, resource_name)
            self._records += _records_of(self._image, resource_type, resource_name, changes, self._settings)
        except ApiError as error:
            return error
        return None

    def decision(self, reply: object) -> Decision:
        records: list[Record] = list(self._records)
        observations = [
            observed("config-changed", resource=f"{ResourceType(r.resource_type).name.lower()}:{r.resource_name}", name=r.name)
            for r in self._records
        ]
        changed_policy = [record for record in self._records if record.name in (MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION)]
        if changed_policy:
            after, _ = self._image.apply(records, self._image.offset, self._image.epoch)
            topics = list(after.topics.by_id.values())
            if all(record.resource_type == ResourceType.TOPIC for record in changed_policy):
                topics = [after.topics.by_name[name] for name in dict.fromkeys(record.resource_name for record in changed_policy)]
            changes = changes_of_policy(after, self._settings, topics)
            records += changes
            observations += observe_changes(after, changes)
        return Decision(reply=reply, records=records, observed=observations)


def _validate_resource(image: MetadataImage, resource_type: int, resource_name: str) -> None:
    match resource_type:
        case ResourceType.TOPIC:
            if not resource_name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Default topic resources are not allowed.")
            if resource_name not in image.topics.by_name:
                validate_topic_name(resource_name)
                raise ApiError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"The topic '{resource_name}' does not exist.")
        case ResourceType.BROKER:
            if resource_name != CLUSTER_DEFAULT and not resource_name.isdecimal():
                raise ApiError(ErrorCode.INVALID_REQUEST, "Unable to parse broker name as a base 10 number.")
            if resource_name != CLUSTER_DEFAULT and NodeId(int(resource_name)) not in image.brokers:
                raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, f"No broker with id {resource_name} found.")
        case ResourceType.GROUP:
            if not resource_name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Default group resources are not allowed.")
        case ResourceType.CLIENT_METRICS:
            if not resource_name:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Subscription name can't be empty")
        case _:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Unexpected resource type {resource_type}.")


def _records_of(
    image: MetadataImage, resource_type: int, resource_name: str, changes: Sequence[ConfigChange], settings: BrokerSettings
) -> list[ConfigRecord]:
    current = image.configs.get(resource_type, resource_name)
    after = changed_configs(resource_type, current, changes)
    for change in changes:
        _validate_min_isr(resource_type, resource_name, change.name, after.get(change.name))
    layers = BrokerLayers(cluster=image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT), static=settings.static)
    _check_configs(resource_type, resource_name, after, layers)
    return [
        ConfigRecord(resource_type=resource_type, resource_name=resource_name, name=name, value=after.get(name))
        for name in dict.fromkeys(change.name for change in changes)
        if current.get(name) != after.get(name)
    ]


def changed_configs(resource_type: int, current: Mapping[str, str], changes: Iterable[ConfigChange]) -> dict[str, str]:
    """Returns the resource's configs after the changes. Rejects malformed changes, but does not validate the values."""
    after = dict(current)
    seen: set[str] = set()
    for change in changes:
        if not change.name:
            raise ApiError(ErrorCode.INVALID_REQUEST, "a config has no name")
        if change.name in seen:
            raise ApiError(ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys")
        seen.add(change.name)
        value = _new_value(resource_type, change, current)
        if value is None:
            after.pop(change.name, None)
        else:
            _reject_unknown_security_config(resource_type, change.name)
            after[change.name] = value
    return after


def _reject_unknown_security_config(resource_type: int, name: str) -> None:
    """Rejects an unknown security config. Only new values are checked, so a stored typo blocks nothing and can be deleted."""
    problem = security_key_error(name) if resource_type == ResourceType.BROKER and is_security_key(name) else None
    if problem is not None and dynamic_broker_def(name) is None:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{name}: {problem}")


def _check_configs(resource_type: int, resource_name: str, configs: Mapping[str, str], layers: BrokerLayers) -> None:
    """Validates the configs for this resource type, and raises `ApiError` if one is invalid."""
    for value in configs.values():
        if len(value.encode()) > MAX_VALUE_BYTES:
            reason = f"The configuration value cannot be added because it exceeds the maximum value size of {MAX_VALUE_BYTES} bytes."
            raise ApiError(ErrorCode.INVALID_CONFIG, reason)
    match resource_type:
        case ResourceType.TOPIC:
            check_topic_configs(configs)
            check_compaction_lags(configs, layers)
        case ResourceType.BROKER:
            check_broker_configs(configs, per_broker=resource_name != CLUSTER_DEFAULT)
        case ResourceType.CLIENT_METRICS:
            check_client_metrics_configs(configs)
        case _:
            check_group_configs(configs)
            check_group_bounds(configs, lambda key: effective_broker_value(key, layers) or "")


def _new_value(resource_type: int, change: ConfigChange, current: Mapping[str, str]) -> str | None:
    definition = definition_of(resource_type, change.name)
    match change.operation:
        case Operation.SET:
            if change.value is None:
                kind = ResourceType(resource_type).name.lower()
                raise ApiError(ErrorCode.INVALID_CONFIG, f"Null value not supported for {kind} configs: {change.name}")
            return canonical_text(definition, change.value)
        case Operation.DELETE:
            return None
        case Operation.APPEND | Operation.SUBTRACT:
            if definition is None or definition.type is not ConfigType.LIST:
                verb = Operation(change.operation).name
                raise ApiError(ErrorCode.INVALID_CONFIG, f"Can't {verb} to key {change.name} because its type is not LIST.")
            old = _items(current.get(change.name, definition.default or ""))
            given = _items(change.value or "")
            if change.operation == Operation.APPEND:
                return ",".join(dict.fromkeys([*old, *given]))
            return ",".join(item for item in old if item not in given)
        case _:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"unknown config operation {change.operation}")


def _items(text: str) -> list[str]:
    return [item.strip() for item in text.split(",") if item.strip()]


def _must_stay(resource_type: int, resource_name: str, name: str) -> bool:
    """Returns whether AlterConfigs must keep an omitted config. Elections depend on the cluster-wide `min.insync.replicas`."""
    return resource_type == ResourceType.BROKER and resource_name == CLUSTER_DEFAULT and name == MIN_INSYNC_REPLICAS


def _validate_min_isr(resource_type: int, resource_name: str, name: str, value: str | None) -> None:
    if resource_type != ResourceType.BROKER or name != MIN_INSYNC_REPLICAS:
        return
    if resource_name != CLUSTER_DEFAULT:
        raise ApiError(ErrorCode.INVALID_CONFIG, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
    if value is None:
        raise ApiError(ErrorCode.INVALID_CONFIG, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
