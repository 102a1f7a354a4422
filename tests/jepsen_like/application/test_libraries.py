"""Tests that client libraries and frameworks are recognized, and how advice is worded. tests/advice runs the advice."""

from __future__ import annotations

from pathlib import Path

import pytest

from jepsen_like.application.libraries import LIBRARIES, REMEDIES, framework_of, frameworks_in_logs, recognize, settings_for
from jepsen_like.application.observations import Observations
from raftkafka.protocol.api_keys import ApiKey


def test_every_remedy_has_a_line_for_every_library() -> None:
    assert len(LIBRARIES) == 11
    for remedy in REMEDIES.keys() - {"close-idle-connections"}:
        assert settings_for(remedy).keys() == LIBRARIES.keys(), remedy
        assert all(settings_for(remedy).values()), remedy


def test_a_line_says_where_its_settings_belong() -> None:
    assert settings_for("acks-all")["java"] == "acks=all"
    assert settings_for("acks-all")["kafkajs"] == "producer.send({ acks: -1, ... })"
    assert settings_for("offsets-in-transaction")["librdkafka"].startswith(
        "connections.max.idle.ms=2000 on the producer; enable.auto.commit=false on the consumer; call producer.send_offsets"
    )
    assert "group.instance.id=<instance>; replace <instance> with a name" in settings_for("stable-membership")["java"]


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


JAVA = {"library": {"apache-kafka-java 4.3.1"}}


@pytest.mark.parametrize(
    ("client", "traits", "logged", "expected"),
    [
        ("counts-1f-StreamThread-1-producer", JAVA, set(), "kafka-streams"),
        ("counts", JAVA | {"assignor": {"stream"}}, set(), "kafka-streams"),
        ("counts-1f-StreamThread-1-restore-consumer", JAVA, {"spring"}, "kafka-streams"),
        ("connector-consumer-orders-0", JAVA, set(), "kafka-connect"),
        ("connect-1", JAVA | {"assignor": {"sessioned,compatible,default"}}, set(), "kafka-connect"),
        ("consumer-orders-1", JAVA, {"spring"}, "spring"),
        ("consumer-orders-1", JAVA | {"assignor": {"range,cooperative-sticky"}}, set(), None),
        ("rdkafka", {"library": {"librdkafka 2.16"}}, {"spring"}, None),
    ],
)
def test_a_framework_is_recognized_by_its_clients_or_its_log(
    client: str, traits: dict[str, set[str]], logged: set[str], expected: str | None
) -> None:
    assert framework_of(Observations(traits={client: traits}, logged_frameworks=logged), client) == expected


@pytest.mark.parametrize(("neighbour", "expected"), [("connector-producer-orders-0", "kafka-connect"), ("a-StreamThread-1-consumer", None)])
def test_all_clients_of_a_connect_worker_belong_to_it_but_not_those_beside_streams(neighbour: str, expected: str | None) -> None:
    assert framework_of(Observations(traits={"mail": JAVA, neighbour: JAVA}), "mail") == expected


def test_frameworks_are_found_in_logs_that_are_not_text(tmp_path: Path) -> None:
    plain = tmp_path / "application.log"
    spring = tmp_path / "application-2.log"
    plain.write_bytes(b"\xff\x00 INFO o.a.k.clients.consumer.ConsumerConfig")
    spring.write_bytes(b"\xff INFO [ntainer#0-0-C-1] o.s.k.l.KafkaMessageListenerContainer : orders: partitions assigned")
    assert frameworks_in_logs([plain]) == set()
    assert frameworks_in_logs([plain, spring]) == {"spring"}
