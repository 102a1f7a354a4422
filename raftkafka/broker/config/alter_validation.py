"""Validates config changes on the broker that receives them, before it forwards them to the active controller.

Only a broker knows its own static config, so Kafka clients send a change of a broker's config to that broker. Log levels are changed here
and are never forwarded.

Sources: KIP-226, KIP-412; Apache Kafka's ConfigAdminManager. The error codes and messages are those of a running Apache Kafka 4.3.1.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.log_levels import LEVELS, LOGGERS, ROOT, LogLevels
from raftkafka.broker.config.security_checks import NodeSecurity, dynamic_change_error, is_security_setting
from raftkafka.broker.services import Services
from raftkafka.controller.admin.config_control import ConfigChange, Operation, changed_configs
from raftkafka.metadata.config_checks import check_broker_configs, check_thread_counts
from raftkafka.metadata.config_defs import LISTENER_PREFIX
from raftkafka.metadata.config_layers import BrokerLayers, effective_broker_value
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.security.tls import TlsError

CORDONED_LOG_DIRS = "cordoned.log.dirs"
LISTENER_KEYS = ("listeners", "listener.security.protocol.map")
_TYPES = frozenset(int(each) for each in ResourceType if each is not ResourceType.UNKNOWN)


def broker_layers(services: Services) -> BrokerLayers:
    """Returns this broker's dynamic, cluster-wide and static configs. As in Kafka, both `node.id` and `broker.id` count as set."""
    configs = services.image.configs
    own_id = str(services.node_id)
    return BrokerLayers(
        dynamic=configs.get(ResourceType.BROKER, own_id),
        cluster=configs.get(ResourceType.BROKER, CLUSTER_DEFAULT),
        static={"node.id": own_id, "broker.id": own_id, **services.config.static},
    )


def check_change(services: Services, resource_type: int, resource_name: str, changes: Sequence[ConfigChange]) -> None:
    """Raises `ApiError` if this broker can tell that a change is invalid. The controller runs the remaining checks."""
    if resource_type not in _TYPES:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown resource type {resource_type}")
    if len({change.name for change in changes}) < len(changes):
        raise ApiError(ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys")
    without_value = [change.name for change in changes if change.value is None and change.operation != Operation.DELETE]
    if without_value:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Null value not supported for : {','.join(without_value)}")
    if resource_type == ResourceType.BROKER:
        _check_broker(services, resource_name, changes)


def _check_broker(services: Services, resource_name: str, changes: Sequence[ConfigChange]) -> None:
    if resource_name != CLUSTER_DEFAULT:
        if not _is_number(resource_name):
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Node id must be an integer, but it is: {resource_name}")
        if int(resource_name) != services.node_id:
            reason = f"Unexpected broker id, expected {services.node_id}, but received {resource_name}"
            raise ApiError(ErrorCode.INVALID_REQUEST, reason)
    for change in changes:
        if change.operation == Operation.APPEND and not (change.value or "").strip():
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Configuration '{change.name}' values must not be empty.")
    before = services.image.configs.get(ResourceType.BROKER, resource_name)
    after = changed_configs(ResourceType.BROKER, before, changes)
    check_broker_configs(after, per_broker=resource_name != CLUSTER_DEFAULT)
    _check_cordoned(services, after.get(CORDONED_LOG_DIRS, ""))
    layers = broker_layers(services)
    _check_listeners(after, layers)
    altered = {name: value for name, value in after.items() if before.get(name) != value}
    if resource_name != CLUSTER_DEFAULT:
        _check_tls(services, after, [change.name for change in changes])
    _check_security(services, altered)
    check_thread_counts(altered, lambda name: int(effective_broker_value(name, layers) or 0))


def _check_listeners(after: Mapping[str, str], layers: BrokerLayers) -> None:
    """Rejects listener changes. Sockets are opened only at startup, so the change would have no effect."""
    for name in LISTENER_KEYS:
        if name in after and after[name] != layers.static.get(name):
            reason = f"{name} cannot be changed while this broker runs. Change it in server.properties and restart."
            raise ApiError(ErrorCode.INVALID_REQUEST, reason)


def _check_security(services: Services, altered: Mapping[str, str]) -> None:
    """Rejects security settings that would be stored but not enforced. Those that are already stored do not block other changes."""
    config = services.config
    node = NodeSecurity(
        protocols=config.protocols,
        keys=config.security_keys,
        controller_listeners=(config.controller_listener_name,),
        inter_broker_listener=config.inter_broker_listener_name,
    )
    for name, value in altered.items():
        if is_security_setting(name) and (error := dynamic_change_error(name, value, node)):
            raise ApiError(ErrorCode.INVALID_REQUEST, f"{name}: {error}")


def _check_tls(services: Services, after: Mapping[str, str], changed: Sequence[str]) -> None:
    """Loads changed TLS configs now, so that an unreadable key store fails this request instead of the next client connection."""
    if services.check_tls is not None and any(name.startswith(("ssl.", LISTENER_PREFIX)) for name in changed):
        try:
            services.check_tls(after, changed)
        except TlsError as error:
            raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None


def _check_cordoned(services: Services, text: str) -> None:
    missing = [item for item in text.split(",") if item and item != "*" and item not in services.config.log_dirs]
    if missing:
        reason = "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries"
        raise ApiError(ErrorCode.INVALID_REQUEST, f"requirement failed: {reason} : {', '.join(missing)}")


def change_log_levels(levels: LogLevels, node_id: int, resource_name: str, changes: Sequence[ConfigChange], *, validate_only: bool) -> None:
    """Sets the levels of loggers. DELETE resets a logger to the root level. If one change is invalid, none is applied."""
    if not _is_number(resource_name):
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Node id must be an integer, but it is: {resource_name}")
    if int(resource_name) != node_id:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Unexpected node id. Expected {node_id}, but received {resource_name}")
    for change in changes:
        _check_log_level(change)
    if validate_only:
        return
    for change in changes:
        if change.operation == Operation.DELETE:
            levels.reset(change.name)
        else:
            levels.set(change.name, change.value or "")


def _check_log_level(change: ConfigChange) -> None:
    if change.operation not in (Operation.SET, Operation.DELETE):
        known = {int(each): each.name for each in Operation}
        verb = known.get(change.operation, str(change.operation))
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{verb} operation is not allowed for the BROKER_LOGGER resource")
    if change.name not in LOGGERS:
        raise ApiError(ErrorCode.INVALID_CONFIG, f"Logger {change.name} does not exist!")
    if change.operation == Operation.SET and change.value not in LEVELS:
        reason = f"Cannot set the log level of {change.name} to {change.value} as it is not a supported log level."
        raise ApiError(ErrorCode.INVALID_CONFIG, f"{reason} Valid log levels are {', '.join(LEVELS)}")
    if change.operation == Operation.DELETE and change.name == ROOT:
        raise ApiError(ErrorCode.INVALID_REQUEST, "Removing the log level of the root logger is not allowed")


def describe_log_levels(levels: LogLevels) -> Mapping[str, str]:
    """Returns the effective level of every logger."""
    return {logger: levels.level_of(logger) for logger in sorted(LOGGERS)}


def _is_number(text: str) -> bool:
    return text.removeprefix("-").isdecimal()
