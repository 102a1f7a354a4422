"""Tests that a real run passes the application's log and its seed on to the reports."""

from __future__ import annotations

import json
import shlex
import sys
from pathlib import Path

import pytest

from tests.jepsen_like.chaos.test_runs import chaos, report_folder

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

LIKE_SPRING = """
import os, confluent_kafka
print("INFO o.s.k.l.KafkaMessageListenerContainer : orders: partitions assigned", flush=True)
config = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "client.software.name": "apache-kafka-java"}
confluent_kafka.Producer(config).list_topics(timeout=60)
raise SystemExit(5)
"""


def test_reports_have_the_framework_of_the_log_and_the_seed(tmp_path: Path) -> None:
    done = chaos(tmp_path, "--nodes", "1", "--seed", "7", "--run", shlex.join([sys.executable, "-c", LIKE_SPRING]))
    folder = report_folder(tmp_path)
    assert json.loads((folder / "report.json").read_text())["clients"]["rdkafka"]["framework"] == "spring", done.stdout
    assert "(client rdkafka, seed 7)" in (folder / "junit.xml").read_text()
