"""Determines the entities that a kafka-configs command line selects.

`--topic t` is short for `--entity-type topics --entity-name t`, and `--broker-defaults` for `--entity-type brokers --entity-default`. The
name of a default entity is the empty string.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.tools.command_line.options import Options

TOPICS = "topics"
CLIENTS = "clients"
USERS = "users"
BROKERS = "brokers"
IPS = "ips"
CLIENT_METRICS = "client-metrics"
GROUPS = "groups"
BROKER_LOGGERS = "broker-loggers"

ENTITY_TYPES = (TOPICS, CLIENTS, USERS, BROKERS, IPS, CLIENT_METRICS, GROUPS, BROKER_LOGGERS)

ENTITY_FLAGS = {
    "topic": TOPICS,
    "client": CLIENTS,
    "user": USERS,
    "broker": BROKERS,
    "broker-logger": BROKER_LOGGERS,
    "ip": IPS,
    "client-metrics": CLIENT_METRICS,
    "group": GROUPS,
}
DEFAULT_FLAGS = {"client-defaults": CLIENTS, "user-defaults": USERS, "broker-defaults": BROKERS, "ip-defaults": IPS}


@attrs.frozen(kw_only=True)
class Entities:
    """The entity types of a command line and their names, matched by position. A type without a name selects all of its entities."""

    types: tuple[str, ...]
    names: tuple[str, ...]

    @property
    def first_type(self) -> str:
        return self.types[0]


def named_entities(arguments: Sequence[str], options: Options) -> Entities:
    """Returns the entities in the order of Apache Kafka's tool: the --entity-... options as given, then the short options."""
    names = iter(options.texts("entity-name"))
    spelled = [argument.lstrip("-").partition("=")[0] for argument in arguments if argument.startswith("-")]
    in_order = [next(names, "") if each == "entity-name" else "" for each in spelled if each in ("entity-name", "entity-default")]
    flags = [name for name in ENTITY_FLAGS if options.has(name)]
    defaults = [name for name in DEFAULT_FLAGS if options.has(name)]
    return Entities(
        types=(*options.texts("entity-type"), *(ENTITY_FLAGS[name] for name in flags), *(DEFAULT_FLAGS[name] for name in defaults)),
        names=(*in_order, *(options.required(name) for name in flags), *("" for _ in defaults)),
    )
