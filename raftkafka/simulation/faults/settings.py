"""Validates the configs that a user may change during a simulation.

These are the producers' `acks`, the replication factor, topic configs and server.properties keys.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.base.rules import BROKEN_RULES_KEY, NO_RULES, Rules, UnknownRule, rules_named
from raftkafka.metadata.config_checks import broker_value_error, check_topic_configs
from raftkafka.metadata.config_defs import BROKER_DEFS, TOPIC_DEFS, InvalidValue, nearest_names, parse_value

ACKS = "acks"
ACKS_VALUES = {"all": -1, "1": 1}
ACKS_ONE = f"{ACKS}=1"
REPLICATION_FACTOR = "replication.factor"
SIMULATOR_PREFIXES = ("advertised.listeners", "controller.", "listeners", "log.dir", "metadata.log.dir", "node.id", "process.roles")
"""Prefixes of the configs that the simulator sets itself, which users cannot change."""


def setting_error(setting: str) -> str | None:
    """Returns the reason why `key=value` cannot be set, or None if it is valid."""
    key, equals, value = setting.partition("=")
    if not equals:
        return "expected key=value, such as min.insync.replicas=1"
    if key == ACKS:
        return None if value in ACKS_VALUES else f"acks must be {' or '.join(ACKS_VALUES)}"
    if key == REPLICATION_FACTOR:
        return None if value.isdecimal() and len(value) < 10 and int(value) > 0 else "replication.factor must be a positive integer"
    try:
        if key == BROKEN_RULES_KEY:
            rules_named(value)
            return None
        if key in TOPIC_DEFS:
            check_topic_configs({key: value})
            return None
        if key in BROKER_DEFS and not key.startswith(SIMULATOR_PREFIXES):
            parse_value(BROKER_DEFS[key], value)
            return broker_value_error(key, value) or None
    except (UnknownRule, ApiError, InvalidValue) as error:
        return str(error)
    near = nearest_names(key, [ACKS, REPLICATION_FACTOR, *TOPIC_DEFS, *BROKER_DEFS])
    return f"there is no setting {key!r} to change{f'; did you mean {near[0]!r}?' if near and near[0] != key else ''}"


def rules_set_by(setting: str) -> Rules:
    """Returns the safety rules that setting `key=value` disables."""
    key, _, value = setting.partition("=")
    return rules_named(value) if key == BROKEN_RULES_KEY else NO_RULES
