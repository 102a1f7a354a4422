"""Tests that client libraries are recognized, and that the advice uses names that the libraries have."""

from __future__ import annotations

import importlib
import inspect
import re

import pytest

from jepsen_like.application.libraries import LIBRARIES, REMEDIES, recognize, settings_for
from raftkafka.protocol.api_keys import ApiKey

DOTTED_OPTION = re.compile(r"\b([a-z]+(?:\.[a-z]+)+|[a-z]+(?==))(?![\w(])(?:=([\w-]+))?")
PYTHON_NAME = re.compile(r"\b(?:\w+(?=[(=])|\w+_\w+|(?:[A-Z][a-z]+){2,})")
"""Matches what is called or assigned, and any name in snake case or camel case."""


def test_every_remedy_has_a_line_for_every_library() -> None:
    assert len(LIBRARIES) == 8
    for remedy in REMEDIES.keys() - {"close-idle-connections"}:
        assert list(settings_for(remedy)) == list(LIBRARIES), remedy
        assert all(settings_for(remedy).values()), remedy


def test_only_the_empty_remedy_has_no_settings() -> None:
    assert settings_for("") == {}
    with pytest.raises(KeyError):
        settings_for("acks-most")


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (["apache-kafka-java"], ("java",)),
        (["librdkafka"], ("librdkafka",)),
        (["confluent-kafka-python", "confluent-kafka-dotnet"], ("librdkafka",)),
        (["karafka"], ("librdkafka",)),
        (["kafka-python"], ("kafka-python",)),
        (["kgo", "sarama"], ("sarama", "franz-go")),
        (["another-library"], ()),
    ],
)
def test_the_software_name_overrides_the_client_id(names: list[str], expected: tuple[str, ...]) -> None:
    assert recognize("kafkajs", names, {}) == expected


@pytest.mark.parametrize(
    ("client_id", "library"),
    [
        ("aiokafka-0.15.0", "aiokafka"),
        ("aiokafka-producer-1", "aiokafka"),
        ("kafka-python-2.0.2", "kafka-python"),
        ("kafka-python-producer-1", "kafka-python"),
        ("sarama", "sarama"),
        ("orders@host (github.com/segmentio/kafka-go)", "kafka-go"),
        ("kafkajs", "kafkajs"),
    ],
)
def test_a_client_without_a_name_is_recognized_by_its_default_id(client_id: str, library: str) -> None:
    assert recognize(client_id, [], {}) == (library,)


@pytest.mark.parametrize(
    ("versions", "expected"),
    [
        ({"API_VERSIONS": [2], "METADATA": [6], "PRODUCE": [7]}, ("kafkajs",)),
        ({"API_VERSIONS": [0], "METADATA": [8], "PRODUCE": [8]}, ("kafka-go",)),
        ({"API_VERSIONS": [0], "METADATA": [6], "FETCH": [10]}, ("kafka-go",)),
        ({"API_VERSIONS": [0], "METADATA": [5], "PRODUCE": [7]}, ("aiokafka",)),
        ({"API_VERSIONS": [0], "METADATA": [0, 1, 5], "FETCH": [4]}, ("kafka-python", "aiokafka")),
        ({"METADATA": [7], "FETCH": []}, ("sarama",)),
        ({"API_VERSIONS": [1], "METADATA": [2]}, ()),
        ({}, ("kafka-python", "aiokafka", "sarama", "kafka-go", "kafkajs")),
    ],
)
def test_request_versions_narrow_down_the_other_clients(versions: dict[str, list[int]], expected: tuple[str, ...]) -> None:
    assert recognize("orders", [], {ApiKey[api]: seen for api, seen in versions.items()}) == expected


def advice_of(library: str) -> str:
    return "\n".join(lines.get(library, "") for lines in REMEDIES.values())


def public_names(*modules: str) -> set[str]:
    """Returns the modules' classes with their attributes, constructor parameters and config keys."""
    names: set[str] = set()
    for module in modules:
        for name, each in inspect.getmembers(importlib.import_module(module), inspect.isclass):
            names |= {name, *dir(each)}
            if isinstance(config := getattr(each, "DEFAULT_CONFIG", None), dict):
                names |= set(config)
            if inspect.isfunction(each.__init__):
                names |= set(inspect.signature(each.__init__).parameters)
    return names


@pytest.mark.slow
@pytest.mark.parametrize(
    ("library", "modules"),
    [
        ("kafka-python", ["kafka", "kafka.admin", "kafka.errors", "kafka.producer.future"]),
        ("aiokafka", ["aiokafka", "aiokafka.admin", "aiokafka.errors"]),
    ],
)
def test_python_libraries_have_the_names_in_their_advice(library: str, modules: list[str]) -> None:
    mentioned = set(PYTHON_NAME.findall(advice_of(library))) - {"read_committed"}
    assert {"enable_idempotence", "acks", "commit", "CommitFailedError"} <= mentioned
    assert mentioned - public_names(*modules) == set()


@pytest.mark.slow
def test_librdkafka_accepts_the_options_and_has_the_methods_in_its_advice() -> None:
    from confluent_kafka import Producer
    from confluent_kafka.admin import NewTopic

    advice = advice_of("librdkafka")
    options = set(DOTTED_OPTION.findall(advice))
    assert {("acks", "all"), ("isolation.level", "read_committed"), ("socket.timeout.ms", "")} <= options
    for name, value in options:
        # A producer validates consumer options too. It has no bootstrap servers, so it connects to nothing.
        Producer({name: value or "1000", "log_level": 0})
    assert set(re.findall(r"(\w+)\(", advice)) - public_names("confluent_kafka", "confluent_kafka.admin") == set()
    assert NewTopic("orders", num_partitions=1, replication_factor=3).replication_factor == 3
