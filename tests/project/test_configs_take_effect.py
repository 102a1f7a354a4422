"""Tests that every declared config takes effect, and that a node names the configs that it ignores."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import raftkafka
from raftkafka.broker.config.broker_config import ATTRIBUTE_OF_KEY
from raftkafka.broker.config.notices import no_effect_notices
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.definition import ConfigType, attribute_of
from raftkafka.config.group import GROUP_CONFIGS, GroupConfig
from raftkafka.config.topic import LOG_CONFIGS, TOPIC_DEFAULTS, LogConfig
from raftkafka.metadata.config_defs import BROKER_DEFS, parse_value
from raftkafka.metadata.config_layers import BrokerLayers
from raftkafka.metadata.config_resolver import group_config, topic_config

SOURCES = Path(raftkafka.__file__).parent
FALLBACK_KEYS = [config.name for config in TOPIC_DEFAULTS]


def test_every_config_attribute_is_read_by_the_code() -> None:
    text = "\n".join(path.read_text() for path in SOURCES.rglob("*.py"))
    read = set(re.findall(r"\.([a-z][a-z0-9_]+)\b", text))
    assert [key for key in (*ATTRIBUTE_OF_KEY, *LOG_CONFIGS, *GROUP_CONFIGS) if attribute_of(key) not in read] == []


def test_classes_have_the_defaults_that_a_broker_parses() -> None:
    """A test that builds one of these classes directly must run with the values of a broker."""
    settings = BrokerSettings()
    for key, attribute in ATTRIBUTE_OF_KEY.items():
        default = BROKER_DEFS[key].default
        assert getattr(settings, attribute) == (None if default is None else parse_value(BROKER_DEFS[key], default)), key
    assert topic_config({}, BrokerLayers()) == LogConfig()
    assert group_config({}, BrokerLayers()) == GroupConfig()


def test_group_override_wins_over_the_broker_config_within_its_bounds() -> None:
    layers = BrokerLayers(static={"group.share.delivery.count.limit": "3", "group.consumer.max.session.timeout.ms": "50000"})
    overrides = {"consumer.session.timeout.ms": "60000", "share.session.timeout.ms": "60000", "share.renew.acknowledge.enable": "FALSE"}
    assert group_config(overrides, layers) == GroupConfig(
        share_delivery_count_limit=3,
        consumer_session_timeout_ms=50_000,
        share_session_timeout_ms=60_000,
        share_renew_acknowledge_enable=False,
    )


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
    assert topic_config({}, BrokerLayers(static={key: other})) != topic_config({}, BrokerLayers())


def test_ignored_configs_are_listed_once_with_the_reason() -> None:
    notices = no_effect_notices(["num.io.threads", "ssl.provider", "num.network.threads", "num.partitions"])
    assert notices == [
        "accepted but ignored, because the node runs on a single event loop: num.io.threads, num.network.threads",
        "accepted but ignored, because TLS uses Python's OpenSSL: ssl.provider",
    ]
