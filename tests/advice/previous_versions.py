"""Builds the drivers with the previous major version of each library. The Go libraries have no earlier stable one."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path

import attrs

from tests.advice.programs import DRIVER_OF, Build, Settings, compiled_java, copy_jars, run_build_step

KAFKA = "3.9.1"
SPRING_BOOT = "3.5.7"
SPRING_KAFKA = "3.3.10"
CONFLUENT_KAFKA = "1.9.2"
KAFKA_PYTHON = "2.3.3"
AIOKAFKA = "0.14.0"
KAFKAJS = "1.16.0"
VERSIONS = (KAFKA, SPRING_BOOT, SPRING_KAFKA, CONFLUENT_KAFKA, KAFKA_PYTHON, AIOKAFKA, KAFKAJS)
UNAVAILABLE = (("kafka-streams", "close-consumer"),)
"""The advice for these says that the previous version lacks the remedy."""

_PYTHON_3_9 = ("env", "PYENV_VERSION=3.9", "python3.9")
_JACKSON = "com.fasterxml.jackson.core:jackson-databind:2.16.2"
_FORMER_NAMES = {
    "org.springframework.boot.kafka.autoconfigure": "org.springframework.boot.autoconfigure.kafka",
    "import org.apache.kafka.streams.CloseOptions.GroupMembershipOperation;": "",
    "CloseOptions.groupMembershipOperation(GroupMembershipOperation.LEAVE_GROUP)": "new KafkaStreams.CloseOptions().leaveGroup(true)",
}
"""What the Java drivers need to compile."""


def _python(requirement: str, *, python: tuple[str, ...] = (sys.executable,)) -> Build:
    def build(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
        run_build_step([*python, "-m", "venv", "venv"], directory)
        own_python = str(directory / "venv" / "bin" / "python")
        run_build_step([own_python, "-m", "pip", "install", "--only-binary=:all:", "attrs", requirement], directory)
        return [own_python, "-m", f"tests.advice.drivers.{source.stem}"]

    return build


def _node(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    run_build_step(["npm", "install", "--prefix", ".", "--no-audit", "--ignore-scripts", f"kafkajs@{KAFKAJS}"], directory)
    (directory / source.name).write_text(source.read_text())
    return ["node", source.name]


def _java(*artifacts: str) -> Build:
    def build(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
        copy_jars(_pom(*artifacts, _JACKSON), directory)
        text = source.read_text()
        for name, former_name in _FORMER_NAMES.items():
            text = text.replace(name, former_name)
        (directory / source.name).write_text(text)
        return compiled_java(directory / source.name, directory, "lib/*")

    return build


def _connect(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    copy_jars(_pom(f"org.apache.kafka:connect-runtime:{KAFKA}", f"org.apache.kafka:connect-file:{KAFKA}"), directory)
    return [*DRIVER_OF["kafka-connect"].build(source, directory, settings), f"{directory}/lib/*"]


def _pom(*artifacts: str) -> str:
    coordinates = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
    dependencies = "".join(f"<dependency>{coordinates.format(*artifact.split(':'))}</dependency>" for artifact in artifacts)
    project = coordinates.format("raftkafka", "advice", "1")
    return f"<project><modelVersion>4.0.0</modelVersion>{project}<dependencies>{dependencies}</dependencies></project>"


_BUILDS = {
    "librdkafka": _python(f"confluent-kafka=={CONFLUENT_KAFKA}", python=_PYTHON_3_9),  # It has no wheel for Python 3.11.
    "kafka-python": _python(f"kafka-python=={KAFKA_PYTHON}"),
    "aiokafka": _python(f"aiokafka=={AIOKAFKA}"),
    "kafkajs": _node,
    "java": _java(f"org.apache.kafka:kafka-clients:{KAFKA}"),
    "spring": _java(
        f"org.springframework.boot:spring-boot-starter:{SPRING_BOOT}",
        f"org.springframework.kafka:spring-kafka:{SPRING_KAFKA}",
        "org.slf4j:slf4j-api:2.0.17",
    ),
    "kafka-streams": _java(f"org.apache.kafka:kafka-streams:{KAFKA}"),
    "kafka-connect": _connect,
}
PREVIOUS_DRIVER_OF = {library: attrs.evolve(DRIVER_OF[library], build=build) for library, build in _BUILDS.items()}
