"""Tests that every broker config of Apache Kafka either takes effect or has a stated reason for being ignored."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import raftkafka
from raftkafka.base.rules import BROKEN_RULES_KEY
from raftkafka.broker.config.broker_config import ATTRIBUTE_OF_KEY, DERIVED_KEYS, EFFECTIVE_KEYS, SECURITY_KEYS
from raftkafka.broker.config.ignored_configs import ignored_reason, no_effect_notices
from raftkafka.metadata.config_defs import BROKER_DEFS, ConfigType
from raftkafka.metadata.config_layers import BrokerLayers
from raftkafka.metadata.topic_config import topic_settings

SOURCES = Path(raftkafka.__file__).parent
FALLBACK_KEYS = sorted(EFFECTIVE_KEYS - set(DERIVED_KEYS) - set(ATTRIBUTE_OF_KEY) - SECURITY_KEYS - {BROKEN_RULES_KEY})


@pytest.mark.parametrize("key", sorted(BROKER_DEFS))
def test_config_takes_effect_or_has_a_reason_to_be_ignored(key: str) -> None:
    acts, reason = key in EFFECTIVE_KEYS, ignored_reason(key)
    assert acts or reason, "a config must take effect, or broker/config/ignored_configs.py must say why it has no effect"
    assert not (acts and reason), f"the config takes effect, but broker/config/ignored_configs.py lists it as ignored: {reason}"


def test_every_config_attribute_is_read_by_the_code() -> None:
    text = "\n".join(path.read_text() for path in SOURCES.rglob("*.py") if path != SOURCES / "broker" / "config" / "broker_config.py")
    read = set(re.findall(r"\.([a-z][a-z0-9_]+)\b", text))
    assert [key for key, attribute in ATTRIBUTE_OF_KEY.items() if attribute not in read] == []


@pytest.mark.parametrize("key", FALLBACK_KEYS)
def test_broker_config_changes_the_topic_defaults(key: str) -> None:
    definition = BROKER_DEFS[key]
    match definition.type:
        case ConfigType.BOOLEAN:
            other = "true" if definition.default == "false" else "false"
        case ConfigType.LIST | ConfigType.STRING:
            other = {"log.cleanup.policy": "compact", "log.message.timestamp.type": "LogAppendTime", "compression.type": "zstd"}[key]
        case ConfigType.DOUBLE:
            other = "0.25"
        case _:
            other = "7" if key != "log.segment.bytes" else "2000000"
    assert topic_settings({}, BrokerLayers(static={key: other})) != topic_settings({}, BrokerLayers())


def test_ignored_configs_are_listed_once_with_the_reason() -> None:
    notices = no_effect_notices(["num.io.threads", "ssl.provider", "num.network.threads", "num.partitions"], effective=EFFECTIVE_KEYS)
    assert notices == [
        "accepted but ignored, because the node runs on a single event loop: num.io.threads, num.network.threads",
        "accepted but ignored, because TLS uses Python's OpenSSL: ssl.provider",
    ]
