"""Runs Apache Kafka's own programs: its tools to test our brokers, and its broker for comparisons.

    run_tool("kafka-topics", "--bootstrap-server", ..., "--list")

The jars are downloaded once from Maven Central into $RAFTKAFKA_JAVA_CACHE, or ~/.cache/raftkafka. They are not part of this repository.
"""

from __future__ import annotations

import fcntl
import functools
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import attrs

KAFKA_VERSION = "4.3.1"
FETCH_TIMEOUT_S = 600
TOOL_TIMEOUT_S = 90

TOOLS = {
    "kafka-acls": "org.apache.kafka.tools.AclCommand",
    "connect-mirror-maker": "org.apache.kafka.connect.mirror.MirrorMaker",
    "kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "kafka-cluster": "org.apache.kafka.tools.ClusterTool",
    "kafka-configs": "kafka.admin.ConfigCommand",
    "kafka-console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "kafka-console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "kafka-console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "kafka-consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "kafka-delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "kafka-dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "kafka-e2e-latency": "org.apache.kafka.tools.EndToEndLatency",
    "kafka-features": "org.apache.kafka.tools.FeatureCommand",
    "kafka-get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "kafka-groups": "org.apache.kafka.tools.GroupsCommand",
    "kafka-leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "kafka-log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "kafka-metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "kafka-producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "kafka-reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "kafka-server-start": "kafka.Kafka",
    "kafka-share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
    "kafka-share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "kafka-storage": "kafka.tools.StorageTool",
    "kafka-topics": "org.apache.kafka.tools.TopicCommand",
    "kafka-transactions": "org.apache.kafka.tools.TransactionsCommand",
}

_POM = f"""\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>raftkafka</groupId><artifactId>apache-kafka-tools</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>{KAFKA_VERSION}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>{KAFKA_VERSION}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>{KAFKA_VERSION}</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.4</version></dependency>
  </dependencies>
</project>
"""

_APPLICATIONS = ("kafka-streams", "connect-file")
_APPLICATIONS_POM = f"""\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>raftkafka</groupId><artifactId>apache-kafka-applications</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>{KAFKA_VERSION}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-file</artifactId><version>{KAFKA_VERSION}</version></dependency>
  </dependencies>
</project>
"""

_LOGGING = """\
status = error
appender.console.type = Console
appender.console.name = stderr
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = [%d] %p %m (%c)%n
rootLogger.level = warn
rootLogger.appenderRef.stderr.ref = stderr
"""

_JVM_FLAGS = ("-Xms64m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")


class KafkaUnavailable(Exception):
    """Apache Kafka's programs cannot run on this host. The message gives the reason."""


@attrs.frozen(kw_only=True)
class ToolResult:
    """The exit code and output of a tool."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def lines(self) -> list[str]:
        """The lines of stdout that are not blank."""
        return [line for line in self.stdout.splitlines() if line.strip()]


@functools.cache
def missing_reason() -> str | None:
    """Returns the reason why the tools cannot run, or None if they probably can. Downloads nothing."""
    for program in ("java", "mvn"):
        if shutil.which(program) is None and not (program == "mvn" and _is_cached()):
            return f"Apache Kafka's tools need {program}, which is not installed"
    return None


@functools.cache
def kafka_home() -> Path:
    """Returns the directory with `lib/` and `log4j2.properties`, and downloads it on first use. Raises `KafkaUnavailable`."""
    reason = missing_reason()
    if reason is not None:
        raise KafkaUnavailable(reason)
    with _download_lock():
        if not _is_cached():
            _fetch(_POM, _jars_dir())
    return _home()


@functools.cache
def applications_class_path() -> str:
    """Returns the class path for Kafka Streams (with in-memory stores) and Connect (with the file connectors). Downloads it
    on first use.
    """
    home = kafka_home()
    with _download_lock():
        if not (home / "applications").is_dir():
            _fetch(_APPLICATIONS_POM, home / "applications", only=_APPLICATIONS)
    return f"{home / 'lib'}/*:{home / 'applications'}/*"


def java_command(tool: str, *arguments: str, jvm_flags: tuple[str, ...] = _JVM_FLAGS) -> list[str]:
    """Returns the command line that runs a tool."""
    home = kafka_home()
    logging = f"-Dlog4j2.configurationFile={home / 'log4j2.properties'}"
    return ["java", *jvm_flags, logging, "-cp", f"{home / 'lib'}/*", TOOLS[tool], *arguments]


def source_command(source: Path, *arguments: str) -> list[str]:
    """Returns the command line that compiles and runs one Java source file, with Apache Kafka's clients on the class path."""
    home = kafka_home()
    logging = f"-Dlog4j2.configurationFile={home / 'log4j2.properties'}"
    return ["java", *_JVM_FLAGS, logging, "-cp", f"{home / 'lib'}/*", str(source), *arguments]


def run_tool(tool: str, *arguments: str, stdin: str = "", timeout_s: float = TOOL_TIMEOUT_S) -> ToolResult:
    """Runs a tool until it exits. Raises `subprocess.TimeoutExpired`, which holds the output so far, after `timeout_s`."""
    done = subprocess.run(java_command(tool, *arguments), input=stdin, capture_output=True, text=True, timeout=timeout_s, check=False)
    return ToolResult(exit_code=done.returncode, stdout=done.stdout, stderr=done.stderr)


def _home() -> Path:
    root = os.environ.get("RAFTKAFKA_JAVA_CACHE") or Path.home() / ".cache" / "raftkafka"
    return Path(root) / f"apache-kafka-{KAFKA_VERSION}"


def _jars_dir() -> Path:
    return _home() / "lib"


def _is_cached() -> bool:
    """Whether the cache has all the jars. Earlier versions did not download MirrorMaker."""
    return any(_jars_dir().glob("connect-mirror-[0-9]*.jar"))


@contextmanager
def _download_lock() -> Iterator[None]:
    _home().mkdir(parents=True, exist_ok=True)
    with (_home() / ".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _fetch(pom: str, directory: Path, *, only: tuple[str, ...] = ()) -> None:
    with tempfile.TemporaryDirectory(dir=_home()) as scratch:
        (Path(scratch) / "pom.xml").write_text(pom)
        fetched = Path(scratch) / "lib"
        goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
        command = ["mvn", "--batch-mode", "--quiet", goal, f"-DoutputDirectory={fetched}", "-DincludeScope=runtime"]
        command += [f"-DincludeArtifactIds={','.join(only)}"] if only else []
        try:
            done = subprocess.run(command, cwd=scratch, capture_output=True, text=True, timeout=FETCH_TIMEOUT_S, check=False)
        except subprocess.TimeoutExpired:
            raise KafkaUnavailable(f"Maven did not fetch Apache Kafka {KAFKA_VERSION} within {FETCH_TIMEOUT_S} s") from None
        if done.returncode != 0 or not any(fetched.glob("kafka-*.jar")):
            output = next((line for line in (done.stdout + done.stderr).splitlines() if "ERROR" in line), "no reason given")
            raise KafkaUnavailable(f"Maven could not fetch Apache Kafka {KAFKA_VERSION}: {output}")
        (_home() / "log4j2.properties").write_text(_LOGGING)
        if directory.exists():
            directory.rename(Path(scratch) / "before")
        fetched.rename(directory)
