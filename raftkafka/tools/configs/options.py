"""The options of kafka-configs, their valid combinations, and the config keys that its help lists."""

from __future__ import annotations

import ipaddress
import socket
import textwrap

from raftkafka.base.repeated import repeated
from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.configs.entities import (
    BROKER_LOGGERS,
    BROKERS,
    CLIENT_METRICS,
    CLIENTS,
    DEFAULT_FLAGS,
    ENTITY_FLAGS,
    ENTITY_TYPES,
    GROUPS,
    IPS,
    TOPICS,
    USERS,
    Entities,
)
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.java.numbers import is_integer

PARSER = OptionParser(
    script="kafka-configs",
    summary="Describe and alter the configs of topics, brokers, groups and client metrics, and quotas and credentials.",
    examples=(
        "kafka-configs.sh --bootstrap-server localhost:9092 --describe --topic my-topic",
        "kafka-configs.sh --bootstrap-server localhost:9092 --alter --topic my-topic --add-config min.insync.replicas=2",
        "kafka-configs.sh --bootstrap-server localhost:9092 --broker 0 --all --describe",
    ),
    options=(
        value("bootstrap-server", "The brokers to connect to.", argument="server to connect to"),
        value("bootstrap-controller", "The controllers to connect to.", argument="controller to connect to"),
        value("command-config", "A properties file with admin client configs.", argument="command config property file"),
        flag("alter", "Change the configs of the entity."),
        flag("describe", "Print the dynamic configs of the entity."),
        flag("all", "With --describe, also print static and default configs."),
        value("entity-type", f"The entity type: {', '.join(ENTITY_TYPES)}.", argument="type"),
        value(
            "entity-name",
            "The entity's name or id, such as a topic name, a broker id or a user principal.",
            argument="name",
        ),
        flag("entity-default", "Select the default entity of the preceding --entity-type (clients, users, brokers or ips)."),
        value(
            "add-config",
            "The configs to set. Enclose a value that contains commas in square brackets: 'k1=v1,k2=[v2,v3]'. For the quota of one "
            "client of one user, select both the user and the client.",
            argument="k=v,...",
        ),
        value("add-config-file", "A properties file with the configs to set.", argument="file"),
        value("delete-config", "The comma-separated keys of the configs to delete.", argument="k,...", separator=","),
        value("topic", "Select this topic.", argument="name"),
        value("client", "Select this client id.", argument="id"),
        flag("client-defaults", "Select the default entity for clients."),
        value("user", "Select this user principal.", argument="name"),
        flag("user-defaults", "Select the default entity for users."),
        value("broker", "Select this broker.", argument="id"),
        flag("broker-defaults", "Select the cluster-wide default for brokers."),
        value("broker-logger", "Select the loggers of this broker.", argument="id"),
        value("ip", "Select this IP address.", argument="address"),
        flag("ip-defaults", "Select the default entity for IP addresses."),
        value("group", "Select this group.", argument="id"),
        value("client-metrics", "Select this client metrics subscription.", argument="name"),
    ),
)

_WITH_DEFAULTS = (USERS, CLIENTS, BROKERS, IPS)

_QUOTAS = ("consumer_byte_rate", "controller_mutation_rate", "producer_byte_rate", "request_percentage")
_CREDENTIALS = ("SCRAM-SHA-256", "SCRAM-SHA-512")
_WIDTH = 100


def check(options: Options, entities: Entities) -> None:
    """Rejects invalid option combinations. It raises `UsageError` where Apache Kafka's tool prints its help, else `ToolError`."""
    if options.has("alter") == options.has("describe"):
        raise UsageError("Command must include exactly one action: --describe, --alter")
    options.reject_with("describe", "add-config", "delete-config")
    if not options.has("bootstrap-server") and not options.has("bootstrap-controller"):
        raise ToolError("Either --bootstrap-server or --bootstrap-controller must be specified.")
    _check_types(options, entities)
    if options.has("bootstrap-server") and options.has("bootstrap-controller"):
        raise ToolError("Only one of --bootstrap-server or --bootstrap-controller can be specified")
    _check_names(entities)
    if options.has("describe"):
        _check_describe(options, entities)
    else:
        _check_alter(options, entities)


def _check_types(options: Options, entities: Entities) -> None:
    types = entities.types
    named_twice = repeated(types)
    if named_twice:
        raise ToolError(f"Duplicate entity type(s) specified: {','.join(named_twice)}")
    for each in types:
        if each not in ENTITY_TYPES:
            raise ToolError(
                f"Invalid entity type {each}, the entity type must be one of {', '.join(ENTITY_TYPES)} with a "
                "--bootstrap-server or --bootstrap-controller argument"
            )
    if not types:
        raise ToolError("At least one entity type must be specified")
    if len(types) > 1 and sorted(types) != [CLIENTS, USERS]:
        raise ToolError(f"Only '{USERS}' and '{CLIENTS}' entity types may be specified together")
    spelled_out = any(options.has(name) for name in ("entity-name", "entity-type", "entity-default"))
    if spelled_out and any(options.has(name) for name in (*ENTITY_FLAGS, *DEFAULT_FLAGS)):
        raise ToolError("--entity-{type,name,default} should not be used in conjunction with specific entity flags")


def _check_names(entities: Entities) -> None:
    names = [name for name in entities.names if name]
    for name in names:
        if entities.first_type in (BROKERS, BROKER_LOGGERS) and not is_integer(name, bits=32):
            raise ToolError(f"The entity name for {entities.first_type} must be a valid integer broker id, but it is: {name}")
        if entities.first_type == IPS and not _is_address(name):
            raise ToolError(f"The entity name for {entities.first_type} must be a valid IP or resolvable host, but it is: {name}")


def _check_describe(options: Options, entities: Entities) -> None:
    shown = ",".join(entities.types)
    if options.has("entity-default") and not any(each in _WITH_DEFAULTS for each in entities.types):
        raise ToolError(f"--entity-default must not be specified with --describe of {shown}")
    if BROKER_LOGGERS in entities.types and not any(entities.names):
        raise ToolError(f"An entity name must be specified with --describe of {shown}")


def _check_alter(options: Options, entities: Entities) -> None:
    if any(each in _WITH_DEFAULTS for each in entities.types):
        if not entities.names:
            raise ToolError("An entity-name or default entity must be specified with --alter of users, clients, brokers or ips")
    elif not any(entities.names):
        raise ToolError(f"An entity name must be specified with --alter of {','.join(entities.types)}")
    if options.has("add-config") and options.has("add-config-file"):
        raise ToolError("Only one of --add-config or --add-config-file must be specified")
    if not any(options.has(name) for name in ("add-config", "add-config-file", "delete-config")):
        raise ToolError("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter")


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        try:
            socket.getaddrinfo(text, None)
        except (OSError, UnicodeError):
            return False
    return True


def settable_keys() -> dict[str, list[str]]:
    """Returns the sorted config keys of each entity type."""
    from raftkafka.config.definition import DynamicMode
    from raftkafka.metadata.config_defs import BROKER_DEFS, CLIENT_METRICS_DEFS, DYNAMIC_ONLY_DEFS, GROUP_DEFS, TOPIC_DEFS

    dynamic = [name for name, key in BROKER_DEFS.items() if key.mode is not DynamicMode.READ_ONLY and not key.internal]
    return {
        TOPICS: sorted(name for name, key in TOPIC_DEFS.items() if not key.internal),
        BROKERS: sorted({*dynamic, *DYNAMIC_ONLY_DEFS}),
        USERS: sorted((*_CREDENTIALS, *_QUOTAS)),
        CLIENTS: list(_QUOTAS),
        IPS: ["connection_creation_rate"],
        CLIENT_METRICS: sorted(CLIENT_METRICS_DEFS),
        GROUPS: sorted(GROUP_DEFS),
    }


def key_list() -> str:
    """Returns the text that follows the options in the help."""
    lines = ["", "Configs that --add-config and --delete-config take:"]
    for entity_type, names in settable_keys().items():
        lines.append(f"  {entity_type}:")
        lines.extend(textwrap.wrap(", ".join(names), _WIDTH, initial_indent="    ", subsequent_indent="    ", break_on_hyphens=False))
    return "\n".join(lines)
