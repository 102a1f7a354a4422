"""Checks that `raftkafka chaos` finds the bug of each application in this folder, and passes its corrected twin.

    python -m tests.jepsen_like.buggy_services.suite [--seeds 1,2,3] [--jobs N] [--only bug|twin] [--output DIR] [NAME ...]

Each folder has one source file, whose first comment names the bug, and a `chaos.toml`. The twin is the same program with FIXED=1 in its
environment. `service.py` has what several of the programs have in common. The programs are built into build/applications, and the
commands find them through the variables of `environment()`.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import attrs

from raftkafka.cluster.apache_kafka import KafkaUnavailable, kafka_home
from tests.jepsen_like.buggy_services.runner import ROOT, MissingToolchain, Suite, is_outdated, require, suite_command

HERE = Path(__file__).parent
BUILD = ROOT / "build" / "applications"


@attrs.frozen
class Application:
    """An application, and the finding that its bug must cause. Without a `cause`, any cause counts."""

    name: str
    library: str
    finding: str
    cause: str | None = None


APPLICATIONS = {
    each.name: each
    for each in (
        Application("auto-commit", "confluent-kafka", "input-lost", "committed-before-processing"),
        Application("missing-flush", "confluent-kafka", "input-lost", "committed-before-acknowledgement"),
        Application("abort-without-rewind", "confluent-kafka", "aborted-input-skipped"),
        Application("repeated-insert", "confluent-kafka", "input-repeated", "duplicate-input"),
        Application("no-idempotence", "confluent-kafka", "duplicated-by-retry"),
        Application("one-replica", "confluent-kafka", "too-few-replicas"),
        Application("slow-commits", "confluent-kafka", "input-lost", "committed-before-processing"),
        Application("slow-start", "confluent-kafka", "input-lost", "output-truncated"),
        Application("marked-before-work", "confluent-kafka", "input-lost", "skipped-redelivery"),
        Application("flush-timeout", "confluent-kafka", "input-lost", "committed-before-acknowledgement"),
        Application("dead-poll-loop", "confluent-kafka", "stopped-working"),
        Application("half-fan-out", "confluent-kafka", "input-lost", "partial-output"),
        Application("repeats-in-record", "confluent-kafka", "input-repeated", "kept-after-abort"),
        Application("restore-consumer", "confluent-kafka", "input-lost", "output-aborted"),
        Application("delayed-outbox", "confluent-kafka", "input-lost", "committed-before-processing"),
        Application("two-outputs", "confluent-kafka", "input-lost"),
        Application("read-model", "confluent-kafka", "input-lost"),
        Application("commit-first", "kafka-python", "input-lost", "committed-before-processing"),
        Application("no-retries", "kafka-python", "rejected-records-dropped"),
        Application("poison-record", "aiokafka", "application-crashed"),
        Application("unawaited-sends", "kafkajs", "reordered-by-retry"),
        Application("keyless-retry", "kafkajs", "acknowledged-records-lost", "sequence-reused"),
        Application("commit-too-low", "kafkajs", "commit-too-low"),
        Application("read-uncommitted", "franz-go", "aborted-records-delivered"),
        Application("cancelled-commit", "franz-go", "failed-shutdown"),
        Application("acks-one", "sarama", "acknowledged-records-lost"),
        Application("parallel-workers", "sarama", "input-reordered"),
        Application("stops-at-error", "kafka-go", "stopped-working"),
        Application("zombie", "Java", "input-repeated", "zombie"),
        Application("commit-outside-transaction", "Java", "commit-outside-transaction"),
    )
}


def build(application: Application) -> None:
    """Builds an application, unless its build is up to date. Raises `MissingToolchain`."""
    folder = HERE / application.name
    BUILD.mkdir(parents=True, exist_ok=True)
    if (folder / "main.go").exists():
        require("go")
        subprocess.run(["go", "build", "-buildvcs=false", "-o", BUILD / "bin" / application.name], cwd=folder, check=True)
    elif (folder / "app.js").exists():
        require("node", "npm")
        if is_outdated(BUILD / "node_modules" / ".package-lock.json", HERE / "package.json"):
            shutil.copy(HERE / "package.json", BUILD)
            subprocess.run(["npm", "install", "--no-audit", "--ignore-scripts", "--loglevel=error"], cwd=BUILD, check=True)
    elif source := next(folder.glob("*.java"), None):
        require("java", "javac")
        if is_outdated(BUILD / "classes" / f"{source.stem}.class", source):
            subprocess.run(["javac", "-proc:none", "-cp", java_class_path(), "-d", BUILD / "classes", source], check=True)
        else:
            java_class_path()  # The jars may have been deleted since the build.


def java_class_path() -> str:
    """Returns the compiled applications, Apache Kafka's jars, and the folder with its log4j2.properties."""
    try:
        home = kafka_home()
    except KafkaUnavailable as error:
        raise MissingToolchain(str(error)) from None
    return os.pathsep.join(map(str, (BUILD / "classes", home / "lib" / "*", home)))


def environment(application: Application, variant: str) -> dict[str, str]:
    """Returns the environment in which the commands of an application's `chaos.toml` work."""
    program_folders = (HERE / application.name, BUILD / "bin", Path(sys.executable).parent)
    return {
        **os.environ,
        "FIXED": "1" if variant == "twin" else "0",
        "PATH": os.pathsep.join([*map(str, program_folders), os.environ["PATH"]]),
        "NODE_PATH": str(BUILD / "node_modules"),
        **({"CLASSPATH": java_class_path()} if application.library == "Java" else {}),
    }


SUITE = Suite(folder=HERE, services=APPLICATIONS, build=build, environment=environment)

if __name__ == "__main__":
    suite_command(SUITE)()
