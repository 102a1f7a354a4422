"""Runs Kafka Streams, Kafka Connect and share consumers as processes that a test can start and kill.

with word_count(bootstrap, directory), connect_worker(bootstrap, directory, port): ...
"""

from __future__ import annotations

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from raftkafka.cluster.apache_kafka import KafkaUnavailable, applications_class_path, kafka_home

_JVM_FLAGS = ("-Xms64m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")
_CONNECT = "org.apache.kafka.connect.cli.ConnectDistributed"
_WORD_COUNT = Path(__file__).with_name("WordCount.java")
_SHARE_MEMBER = Path(__file__).with_name("ShareMember.java")


@contextmanager
def word_count(bootstrap: str, directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs the Kafka Streams application WordCount.java, with its output in `streams.log`."""
    state = directory / "streams"
    state.mkdir()
    with _java([str(_WORD_COUNT), bootstrap, str(state)], directory / "streams.log") as process:
        yield process


@contextmanager
def share_member(
    bootstrap: str, log_path: Path, *, group: str, topic: str, pause_ms: int = 0, released_share: float = 0.0
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a `KafkaShareConsumer` that logs each record and its outcome to `log_path`. See ShareMember.java."""
    arguments = [str(_SHARE_MEMBER), bootstrap, group, topic, log_path.stem, str(pause_ms), str(released_share)]
    with _java(arguments, log_path) as process:
        yield process


@contextmanager
def connect_worker(
    bootstrap: str, directory: Path, port: int, settings: Mapping[str, object], *, class_path: str = ""
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a Connect worker with its REST API on `port`, and its output in `connect-PORT.log`."""
    properties = directory / f"connect-{port}.properties"
    given = {
        "bootstrap.servers": bootstrap,
        "listeners": f"http://127.0.0.1:{port}",
        "group.id": "connect",
        **{f"{each}.storage.topic": f"connect-{each}" for each in ("config", "offset", "status")},
        **{f"{each}.storage.replication.factor": 3 for each in ("config", "offset", "status")},
        "offset.storage.partitions": 2,
        "status.storage.partitions": 1,
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        "plugin.discovery": "service_load",
        **settings,
    }
    properties.write_text("".join(f"{key}={value}\n" for key, value in given.items()))
    with _java([_CONNECT, str(properties)], directory / f"connect-{port}.log", class_path) as process:
        yield process


def ask_connect(port: int, path: str, *, method: str = "GET", body: Any = None) -> Any:
    """Calls a worker's REST API. Returns the JSON response, or None if the request fails."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            return json.loads(answer.read())
    except (urllib.error.URLError, ConnectionError, TimeoutError):
        return None


@contextmanager
def _java(command: Sequence[str], log_path: Path, class_path: str = "") -> Iterator[subprocess.Popen[bytes]]:
    try:
        class_path = class_path or applications_class_path()
    except KafkaUnavailable as error:
        pytest.skip(str(error))
    logging = f"-Dlog4j2.configurationFile={kafka_home() / 'log4j2.properties'}"
    with log_path.open("wb") as log:
        process = subprocess.Popen(["java", *_JVM_FLAGS, logging, "-cp", class_path, *command], stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.kill()
        process.wait()
