"""Validation of dynamic configs. The expected error codes and messages come from a running Apache Kafka 4.3.1."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.config.definition import ConfigType
from raftkafka.metadata.config_checks import (
    broker_value_error,
    check_broker_configs,
    check_client_metrics_configs,
    check_group_bounds,
    check_group_configs,
    check_thread_counts,
    check_topic_configs,
    parse_connection_overrides,
)
from raftkafka.metadata.config_defs import BROKER_DEFS, TOPIC_DEFS, canonical_text
from raftkafka.metadata.config_layers import BrokerLayers
from raftkafka.metadata.config_resolver import topic_config

THROTTLED = "leader.replication.throttled.replicas"
DYNAMIC = "Invalid value org.apache.kafka.common.config.ConfigException: {} for configuration Invalid dynamic configuration"


def error_of(check: object, *given: object, **named: object) -> tuple[ErrorCode, str]:
    with pytest.raises(ApiError) as refused:
        check(*given, **named)  # type: ignore[operator]
    return refused.value.code, refused.value.message


@pytest.mark.parametrize(
    ("configs", "message"),
    [
        ({"retention.ms": "-2"}, "Invalid value -2 for configuration retention.ms: Value must be at least -1"),
        ({"retention.ms": ""}, "Invalid value  for configuration retention.ms: Not a number of type LONG"),
        ({"segment.bytes": "5"}, "Invalid value 5 for configuration segment.bytes: Value must be at least 1048576"),
        ({"cleanup.policy": "none"}, "Invalid value none for configuration cleanup.policy: String must be one of: compact, delete"),
        (
            {"compression.gzip.level": "0"},
            "Invalid value 0 for configuration compression.gzip.level: Value must be between 1 and 9 or equal to -1",
        ),
        ({"compression.zstd.level": "77"}, "Invalid value 77 for configuration compression.zstd.level: Value must be no more than 22"),
        (
            {"min.cleanable.dirty.ratio": "2"},
            "Invalid value 2.0 for configuration min.cleanable.dirty.ratio: Value must be no more than 1",
        ),
        ({"preallocate": "maybe"}, "Invalid value maybe for configuration preallocate: Expected value to be either true or false"),
        (
            {THROTTLED: "foo"},
            f"Invalid value [foo] for configuration {THROTTLED}: {THROTTLED} must be the literal '*' or a list of replicas in the "
            "following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...",
        ),
        (
            {"min.compaction.lag.ms": "100", "max.compaction.lag.ms": "10"},
            "conflict topic config setting min.compaction.lag.ms (100) > max.compaction.lag.ms (10)",
        ),
        (
            {"remote.storage.enable": "true"},
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.",
        ),
        ({"no.such": "1"}, "Unknown topic config name: no.such"),
    ],
)
def test_invalid_topic_configs_are_rejected(configs: dict[str, str], message: str) -> None:
    assert error_of(check_topic_configs, configs) == (ErrorCode.INVALID_CONFIG, message)


@pytest.mark.parametrize("configs", [{"cleanup.policy": ""}, {THROTTLED: "*"}, {THROTTLED: "0:1,1:2"}, {"retention.ms": " 100 "}])
def test_valid_topic_configs_are_accepted(configs: dict[str, str]) -> None:
    check_topic_configs(configs)


def test_a_long_malformed_number_is_rejected_without_backtracking() -> None:
    """A pattern that tries every split of the digits would take hours."""
    with pytest.raises(ApiError, match="Not a number of type DOUBLE"):
        check_topic_configs({"min.cleanable.dirty.ratio": "1" * 1_000_000 + "x"})


def test_whitespace_and_duplicates_are_removed() -> None:
    assert canonical_text(TOPIC_DEFS["retention.ms"], " 100 ") == "100"
    assert canonical_text(TOPIC_DEFS["cleanup.policy"], "compact, delete,compact") == "compact,delete"


@pytest.mark.parametrize(
    ("configs", "message"),
    [
        ({"num.partitions": "5", "node.id": "7"}, "Cannot update these configs dynamically: [node.id, num.partitions]"),
        ({"log.cleaner.threads": "abc"}, "Invalid value abc for configuration log.cleaner.threads: Not a number of type INT"),
        ({"log.retention.ms": "0"}, "requirement failed: log.retention.ms must be unlimited (-1) or, greater than or equal to 1"),
        (
            {"leader.replication.throttled.rate": "-1"},
            "Invalid value -1 for configuration leader.replication.throttled.rate: Value must be at least 0",
        ),
        (
            {"ssl.keystore.password": "secret"},
            "These security configs can be dynamically updated only per-listener using the listener prefix: [ssl.keystore.password]",
        ),
        (
            {"log.cleaner.dedupe.buffer.size": "5"},
            "requirement failed: log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.",
        ),
        (
            {"principal.builder.class": "foo"},
            "Invalid value foo for configuration principal.builder.class: Class foo could not be found.",
        ),
        ({"log.roll.ms": "-5"}, "Invalid value -5 for configuration segment.ms: Value must be at least 1"),
    ],
)
def test_invalid_broker_configs_are_rejected(configs: dict[str, str], message: str) -> None:
    assert error_of(check_broker_configs, configs, per_broker=True) == (ErrorCode.INVALID_REQUEST, message)


def test_per_broker_config_is_rejected_as_cluster_default() -> None:
    message = "Cannot update these configs at default cluster level, broker id must be specified: [listeners]"
    assert error_of(check_broker_configs, {"listeners": "PLAINTEXT://:1"}, per_broker=False) == (ErrorCode.INVALID_REQUEST, message)


@pytest.mark.parametrize("name", ["no.such.key", "listener.name.plaintext.ssl.keystore.password", "listener.name.x.max.connections"])
def test_plugin_and_listener_configs_are_accepted(name: str) -> None:
    check_broker_configs({name: "5"}, per_broker=True)


def test_any_negative_broker_retention_becomes_minus_one_for_topics() -> None:
    check_broker_configs({"log.retention.ms": "-2"}, per_broker=True)
    assert topic_config({}, BrokerLayers(dynamic={"log.retention.ms": "-2"})).retention_ms == -1


def test_every_default_passes_its_own_checks() -> None:
    for name, definition in BROKER_DEFS.items():
        if definition.default and definition.type is not ConfigType.CLASS:
            assert broker_value_error(name, definition.default) == ""


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("log.cleaner.threads", "0", DYNAMIC.format("Log cleaner threads should be at least 1")),
        (
            "log.cleaner.threads",
            "17",
            DYNAMIC.format("Log cleaner threads cannot be increased to more than double the current value 8"),
        ),
        (
            "num.io.threads",
            "17",
            DYNAMIC.format(
                "Dynamic thread count update validation failed for num.io.threads=17, value should not be greater than double the current "
                "value 8"
            ),
        ),
    ],
)
def test_thread_count_may_at_most_double_or_halve(name: str, value: str, message: str) -> None:
    assert error_of(check_thread_counts, {name: value}, lambda key: 8) == (ErrorCode.INVALID_REQUEST, message)
    check_thread_counts({name: "16"}, lambda key: 8)


def broker_default(name: str) -> str:
    return BROKER_DEFS[name].default or ""


@pytest.mark.parametrize(
    ("configs", "message"),
    [
        ({"no.such": "1"}, "Unknown group config name: no.such"),
        (
            {"consumer.session.timeout.ms": "abc"},
            "Invalid value abc for configuration consumer.session.timeout.ms: Not a number of type INT",
        ),
        (
            {"share.auto.offset.reset": "foo"},
            "Invalid value foo for configuration share.auto.offset.reset: Invalid value `foo` for configuration share.auto.offset.reset. "
            "The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.",
        ),
    ],
)
def test_invalid_group_configs_are_rejected(configs: dict[str, str], message: str) -> None:
    assert error_of(check_group_configs, configs) == (ErrorCode.INVALID_CONFIG, message)


@pytest.mark.parametrize(
    ("configs", "message"),
    [
        (
            {"consumer.session.timeout.ms": "100"},
            "consumer.session.timeout.ms must be greater than or equal to group.consumer.min.session.timeout.ms",
        ),
        (
            {"consumer.heartbeat.interval.ms": "46000"},
            "consumer.heartbeat.interval.ms must be less than or equal to group.consumer.max.heartbeat.interval.ms",
        ),
    ],
)
def test_group_configs_must_be_within_the_brokers_limits(configs: dict[str, str], message: str) -> None:
    check_group_configs(configs)
    assert error_of(check_group_bounds, configs, broker_default) == (ErrorCode.INVALID_CONFIG, message)
    check_group_bounds({"consumer.session.timeout.ms": "50000", "consumer.heartbeat.interval.ms": "10000"}, broker_default)


@pytest.mark.parametrize(
    ("configs", "code", "message"),
    [
        (
            {"interval.ms": "10"},
            ErrorCode.INVALID_REQUEST,
            "Invalid value 10 for interval.ms, interval must be between 100 and 3600000 (1 hour)",
        ),
        ({"no.such": "1"}, ErrorCode.INVALID_REQUEST, "Unknown client metrics configuration: no.such"),
        ({"match": "foo"}, ErrorCode.INVALID_CONFIG, "Illegal client matching pattern: foo"),
        ({"match": "foo=bar"}, ErrorCode.INVALID_CONFIG, "Illegal client matching pattern: foo=bar"),
        ({"match": "client_id=["}, ErrorCode.INVALID_CONFIG, "Illegal client matching pattern: client_id=["),
    ],
)
def test_invalid_client_metrics_configs_are_rejected(configs: dict[str, str], code: ErrorCode, message: str) -> None:
    assert error_of(check_client_metrics_configs, configs) == (code, message)


def test_connection_overrides_are_parsed_as_host_count_pairs() -> None:
    assert parse_connection_overrides("10.0.0.1:5, ::1:7") == {"10.0.0.1": 5, "::1": 7}
    assert error_of(parse_connection_overrides, "foo")[0] is ErrorCode.INVALID_REQUEST
