"""Builds the driver of each library, and runs it."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import attrs

from raftkafka.cluster.apache_kafka import applications_class_path, kafka_home

DRIVERS = Path(__file__).parent / "drivers"
ROOT = Path(__file__).parents[2]
APPLICATIONS = ROOT / "tests" / "jepsen_like" / "buggy_services"
"""Has the versions of the libraries for Go and Node.js."""
BUILD_TIMEOUT_S = 500
RUN_TIMEOUT_S = 300
"""The slowest trials wait for about 50 s."""
LOG_FILE = "application.log"
STACKS_FILE = "stacks.log"
_STACKS_TIMEOUT_S = 30
_JVM_FLAGS = ("-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")

Settings = Mapping[str, Sequence[str]]
"""The settings for each place."""
Build = Callable[[Path, Path, Mapping[str, Settings]], list[str]]


@attrs.frozen(kw_only=True)
class Driver:
    """The program for one library. `build` gets its source, a directory and the settings of each job, and returns its command."""

    source: str
    build: Build
    toolchain: str | None = None
    """The marker of its tests, which is also the program that it needs."""
    usual_settings: Settings = attrs.field(factory=dict)
    """What an application sets so that a new group starts at the first record, and so that a producer learns of errors."""
    producer_id: str = "{}"
    """The client id of the producer, with a placeholder for the name of the job."""
    consumer_id: str = "{}"


def run_driver(driver: Driver, jobs: Sequence[Mapping[str, Any]], directory: Path) -> dict[str, dict[str, Any]]:
    """Builds and runs a driver, and returns the result of each job that finished. Its output is in `LOG_FILE`."""
    command = driver.build(DRIVERS / driver.source, directory, {job["name"]: job["settings"] for job in jobs})
    with running(command, jobs, directory) as process, suppress(subprocess.TimeoutExpired):
        process.wait(RUN_TIMEOUT_S)
    lines = (directory / "results").read_text().splitlines()
    return {result["name"]: result for result in map(json.loads, lines)}


@contextmanager
def running(command: Sequence[str], jobs: Sequence[Mapping[str, Any]], directory: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a driver. If it still runs at the end of the block, it is killed, and its stacks are in `STACKS_FILE`."""
    (directory / "results").touch()
    jobs_path = directory / "jobs.json"
    jobs_path.write_text(json.dumps(jobs))
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    with jobs_path.open("rb") as stdin, (directory / LOG_FILE).open("wb") as log:
        process = subprocess.Popen(command, cwd=directory, env=environment, stdin=stdin, stdout=log, stderr=log, start_new_session=True)
    try:
        yield process
    finally:
        if process.poll() is None:
            _kill_after_stacks(process, directory)


def _kill_after_stacks(process: subprocess.Popen[bytes], directory: Path) -> None:
    """Sends SIGQUIT, at which Python, Go and Java drivers print their stacks, and moves that output from the log to a file of its own."""
    log_path = directory / LOG_FILE
    size_bytes = log_path.stat().st_size
    process.send_signal(signal.SIGQUIT)
    with suppress(subprocess.TimeoutExpired):  # A JVM keeps running.
        process.wait(_STACKS_TIMEOUT_S)
    with suppress(ProcessLookupError, PermissionError):  # macOS raises the latter for a group that has only zombies.
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    (directory / STACKS_FILE).write_bytes(log_path.read_bytes()[size_bytes:])
    os.truncate(log_path, size_bytes)


def run_build_step(command: Sequence[str | Path], directory: Path) -> None:
    built = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S)
    assert built.returncode == 0, built.stdout + built.stderr


def _python(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    return [sys.executable, "-m", f"tests.advice.drivers.{source.stem}"]


def _node(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    shutil.copy(APPLICATIONS / "package.json", directory)
    run_build_step(["npm", "install", "--no-audit", "--ignore-scripts", "--prefer-offline"], directory)
    return ["node", shutil.copy(source, directory)]


def _java(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    logging = f"-Dlog4j2.configurationFile={kafka_home() / 'log4j2.properties'}"
    return compiled_java(source, directory, applications_class_path(), logging)


def _spring(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
    copy_jars((DRIVERS / "spring-pom.xml").read_text(), directory)
    return compiled_java(source, directory, "lib/*")


def copy_jars(pom: str, directory: Path) -> None:
    """Puts the dependencies of a Maven project into the folder `lib`."""
    (directory / "pom.xml").write_text(pom)
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
    run_build_step(["mvn", "--batch-mode", "--quiet", goal, "-DoutputDirectory=lib"], directory)


def compiled_java(source: Path, directory: Path, class_path: str, *flags: str) -> list[str]:
    compiler_flags = [f"-J{flag}" for flag in _JVM_FLAGS]
    run_build_step(["javac", *compiler_flags, "-proc:none", "-cp", class_path, "-d", "classes", source, DRIVERS / "Job.java"], directory)
    return ["java", *_JVM_FLAGS, *flags, "-cp", f"classes:{class_path}", source.stem]


def _go(template: str, statement: str) -> Build:
    """Returns a build that generates settings.go. `template` has a placeholder for the cases of a switch, and `statement` for a setting."""

    def build(source: Path, directory: Path, settings: Mapping[str, Settings]) -> list[str]:
        shutil.copytree(DRIVERS / "go", directory, dirs_exist_ok=True)
        for name in ("go.mod", "go.sum"):
            shutil.copy(APPLICATIONS / name, directory)
        cases = []
        for job_name, places in settings.items():
            cases.append(f'case "{job_name}":')
            cases += [statement % setting for setting in places.get("settings", ())]
            # An option that the advice removes only has to exist.
            cases += [f"_ = {option.removesuffix('()')}" for option in places.get("remove", ())]
        package = directory / source.parent.name
        (package / "settings.go").write_text(template % "\n".join(cases))
        run_build_step(["go", "build", "-buildvcs=false", "-o", "driver"], package)
        return [str(package / "driver")]

    return build


_SARAMA_SETTINGS = """package main
import ("time"; "github.com/IBM/sarama")
var _ = time.Second
func advise(name string, config *sarama.Config) {
switch name {
%s
}}
"""
_FRANZ_GO_SETTINGS = """package main
import ("time"; "github.com/twmb/franz-go/pkg/kgo")
var _ = time.Second
func advised(name string) (options []kgo.Opt) {
switch name {
%s
}
return options
}
"""
_KAFKA_GO_SETTINGS = """package main
import ("time"; "github.com/segmentio/kafka-go")
var _, _ = time.Second, kafka.FirstOffset
func advise(name string, config *clients) {
switch name {
%s
}}
"""

_EARLIEST = {"consumer": ["auto.offset.reset=earliest"]}
_EARLIEST_IN_PYTHON = {"consumer": ['auto_offset_reset="earliest"']}

DRIVER_OF = {
    "librdkafka": Driver(source="with_librdkafka.py", build=_python, usual_settings=_EARLIEST),
    "kafka-python": Driver(source="with_kafka_python.py", build=_python, usual_settings=_EARLIEST_IN_PYTHON),
    "aiokafka": Driver(source="with_aiokafka.py", build=_python, usual_settings=_EARLIEST_IN_PYTHON),
    "sarama": Driver(
        source="go/sarama/main.go",
        build=_go(_SARAMA_SETTINGS, "config.%s"),
        toolchain="go",
        usual_settings={"settings": ["Consumer.Offsets.Initial = sarama.OffsetOldest"]},
    ),
    "franz-go": Driver(source="go/franz-go/main.go", build=_go(_FRANZ_GO_SETTINGS, "options = append(options, %s)"), toolchain="go"),
    "kafka-go": Driver(
        source="go/kafka-go/main.go",
        build=_go(_KAFKA_GO_SETTINGS, "config.%s"),
        toolchain="go",
        usual_settings={"settings": ["Writer.RequiredAcks = kafka.RequireOne"]},
    ),
    "kafkajs": Driver(source="kafkajs.js", build=_node, toolchain="node", usual_settings={"subscribe": ["fromBeginning: true"]}),
    "java": Driver(source="WithJava.java", build=_java, toolchain="java", usual_settings=_EARLIEST),
    "spring": Driver(
        source="WithSpring.java",
        build=_spring,
        toolchain="java",
        usual_settings={"settings": ["spring.kafka.consumer.auto-offset-reset=earliest"]},
        producer_id="{}-1",
        consumer_id="{}-0",
    ),
    "kafka-streams": Driver(
        source="WithStreams.java",
        build=_java,
        toolchain="java",
        producer_id="{}-StreamThread-1-producer",
        consumer_id="{}-StreamThread-1-consumer",
    ),
    "kafka-connect": Driver(
        source="with_connect.py",
        build=_python,
        toolchain="java",
        producer_id="connector-producer-{}-0",
        consumer_id="connector-consumer-{}-0",
    ),
}
