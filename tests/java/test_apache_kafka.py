"""Checks that Apache Kafka's tools run, so that a broken installation is not mistaken for a broker bug."""

import pytest

from tests.java.apache_kafka import KAFKA_VERSION, run_tool

pytestmark = [pytest.mark.java]


def test_tools_run_and_print_their_version() -> None:
    result = run_tool("kafka-topics", "--version")
    assert (result.exit_code, result.stdout.split()[0]) == (0, KAFKA_VERSION)


def test_cluster_ids_from_apache_kafka_storage_tool_are_accepted() -> None:
    from raftkafka.base.ids import id_from_text

    assert len(id_from_text(run_tool("kafka-storage", "random-uuid").lines[0])) == 16
