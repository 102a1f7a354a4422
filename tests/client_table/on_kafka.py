"""Repeats a client's failure on Apache Kafka, which `raftkafka chaos --run` cannot use.

    python -m tests.client_table.on_kafka REPORT_FOLDER [FAULT ...]
    python -m tests.client_table.on_kafka LIBRARY[@VERSION][:MODE] FAULT ...

It runs the service on three brokers, feeds numbered records, and injects one fault after another. With a report's folder, the default
faults are those that the report blames, and the result is stored beside the report.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import click
from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic

from jepsen_like.application import thresholds
from jepsen_like.chaos.options import ChaosError
from jepsen_like.chaos.steps import start_nodes
from jepsen_like.chaos.systems import SYSTEMS, make_cluster
from raftkafka.cluster.apache_kafka import KafkaUnavailable
from raftkafka.cluster.faults.injector import Injector, require_supported
from raftkafka.cluster.folder.node_files import write_settings
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.faults.kinds import InvalidFault
from raftkafka.faults.parser import Fault, parse_fault
from raftkafka.faults.plan_format import split_fault_line
from tests.client_table.builds import build, environment
from tests.client_table.cases import Client
from tests.client_table.reports import CLIENT_FILE, Confirmation, Report
from tests.jepsen_like.buggy_services.runner import MissingToolchain

PARTITIONS = 3
KEYS = 12
GROUP = "copy"
INPUT_INTERVAL_S = 0.01
"""At this rate, a batch of the service spans several partitions, which some bugs need."""
POLL_S = 0.5
REQUEST_TIMEOUT_S = 5
REREAD_S = 30.0
LIMIT_S = thresholds.RECOVERY_LIMIT_S
"""The longest wait for the service."""
HOLD_S = 15.0
"""The shortest duration of a fault. Apache Kafka needs 9 s to notice a silent broker."""
HELD_UNTIL_RECOVERY = ("kill", "kill-undetected", "stop", "pause", "change-port")
"""These faults last until the service works in spite of them. After any other fault, the wait begins when the fault has ended."""


class Symptom(Exception):
    """Ends an attempt. `name` is the `Confirmation.symptom`."""

    def __init__(self, name: str, text: str) -> None:
        super().__init__(text)
        self.name = name


class Records:
    """Feeds numbered records to the input, and follows which of them the service has copied and committed."""

    def __init__(self, bootstrap: str) -> None:
        self._config = {"bootstrap.servers": bootstrap, "socket.timeout.ms": REQUEST_TIMEOUT_S * 1000, "log_level": 0}
        self.next_number = 0
        self.offsets: dict[int, int] = {}
        """The input offset of each acknowledged number."""
        self._copied: set[int] = set()
        self._consumer = self._new_consumer()
        self._closing = threading.Event()
        self._feeder = threading.Thread(target=self._feed)
        self._feeder.start()

    def close(self) -> None:
        self._closing.set()
        self._feeder.join()
        self._consumer.close()

    def reread(self) -> None:
        """Reads the output again with a new consumer, so that a stuck consumer of ours is not taken for a failure of the service."""
        self._consumer.close()
        self._consumer = self._new_consumer()

    def missing(self, numbers: Sequence[int]) -> list[int]:
        """Returns the numbers that are not in the output."""
        while messages := self._consumer.consume(1000, timeout=0):
            self._copied.update(int(message.value()) for message in messages if message.error() is None)
        return [number for number in numbers if number not in self._copied]

    def are_committed(self, numbers: Sequence[int]) -> bool:
        admin = AdminClient(self._config)
        try:
            request = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(GROUP)], request_timeout=REQUEST_TIMEOUT_S)
            committed = {each.partition: each.offset for each in request[GROUP].result().topic_partitions}
        except KafkaException:
            return False
        return all(number in self.offsets and committed.get(number % PARTITIONS, -1) > self.offsets[number] for number in numbers)

    def _new_consumer(self) -> Consumer:
        consumer = Consumer(self._config | {"group.id": "output-reader", "enable.auto.commit": False, "auto.offset.reset": "earliest"})
        consumer.assign([TopicPartition("out", partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        return consumer

    def _feed(self) -> None:
        producer = Producer(self._config | {"enable.idempotence": True, "message.timeout.ms": 0})
        while not self._closing.wait(INPUT_INTERVAL_S):
            number = self.next_number
            producer.produce("in", key=f"key-{number % KEYS}", value=str(number), partition=number % PARTITIONS, on_delivery=self._note)
            self.next_number += 1
            producer.poll(0)
        producer.purge()
        producer.flush(0)

    def _note(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.offsets[int(message.value())] = message.offset()


class Attempt:
    """Injects faults under a running service. Its methods raise `Symptom` when the service fails."""

    def __init__(self, injector: Injector, service: subprocess.Popen[bytes], records: Records, limit_s: float) -> None:
        self._injector = injector
        self._service = service
        self._records = records
        self._limit_s = limit_s

    def run(self, faults: Sequence[Fault], *, note: Callable[[str], None]) -> None:
        """Calls `note` with a sentence for each step."""
        try:
            self._await_fresh_records()
        except Symptom as symptom:
            raise Symptom("not-tested", f"The service did not work without faults. {symptom}") from None
        checked = 0
        for spec in faults:
            fault = self._injector.inject(spec)
            note(f"Fault: {fault.record.text}.")
            time.sleep(HOLD_S)
            if spec.kind in HELD_UNTIL_RECOVERY and len(fault.record.nodes) == 1:
                self._await_fresh_records()
                note("The service worked during the fault.")
            if not self._injector.end(fault):
                raise Symptom("not-tested", "The cluster did not recover.")
            checked = self._await_fresh_records()
            note("The service worked after the fault.")
        self._check_for_losses(range(checked))
        note(f"The output has all of the first {checked} records.")

    def _await_fresh_records(self) -> int:
        """Waits until the service has copied and committed new records of every key and partition. Returns the first of their numbers."""
        records = self._records
        first = records.next_number
        fresh = range(first, first + KEYS)

        def is_done() -> bool:
            return not records.missing(fresh) and records.are_committed(fresh)

        if self._wait_until(is_done, self._limit_s):
            return first
        if not all(number in records.offsets for number in fresh):
            raise Symptom("not-tested", "The brokers did not accept the input.")
        records.reread()
        if self._wait_until(is_done, REREAD_S):
            return first
        if records.are_committed(fresh):
            self._check_for_losses(fresh)
            return first
        raise Symptom(
            "stalled", f"The service did not {'copy' if records.missing(fresh) else 'commit'} new records in {self._limit_s:.0f} s."
        )

    def _check_for_losses(self, committed: Sequence[int]) -> None:
        records = self._records
        acknowledged = [number for number in committed if number in records.offsets]
        if records.missing(acknowledged):
            records.reread()
        if not self._wait_until(lambda: not records.missing(acknowledged), REREAD_S):
            raise Symptom("lost-records", f"The output lacks {len(records.missing(acknowledged))} records that the service committed.")

    def _wait_until(self, condition: Callable[[], bool], limit_s: float) -> bool:
        deadline_s = time.monotonic() + limit_s
        while time.monotonic() < deadline_s:
            if self._service.poll() is not None:
                raise Symptom("exited", f"The service exited with code {self._service.returncode}.")
            if condition():
                return True
            time.sleep(POLL_S)
        return False


def confirm(client: Client, faults: Sequence[str], logs: Path, *, limit_s: float = LIMIT_S) -> Confirmation:
    """Runs a client, which must be built, under these faults. The service's log goes to the folder `logs`."""
    details: list[str] = []
    symptom = "none"
    try:
        if not faults:
            raise Symptom("not-tested", "No fault was given, and no report blames one.")
        specs = [parse_fault(fault) for fault in faults]
        with (
            _apache_kafka(client, specs) as injector,
            contextlib.closing(Records(injector.nodes.bootstrap)) as records,
            _service(client, injector.nodes, logs / "on-kafka.log") as service,
        ):
            Attempt(injector, service, records, limit_s).run(specs, note=details.append)
    except Symptom as error:
        symptom = error.name
        details.append(str(error))
    except (ChaosError, ClusterError, InvalidFault, KafkaException, KafkaUnavailable) as error:
        symptom = "not-tested"
        details.append(str(error))
    return Confirmation(system=SYSTEMS["kafka"], faults=list(faults), symptom=symptom, details=details)


def confirm_report(report: Report, faults: Sequence[str] = (), *, limit_s: float = LIMIT_S) -> Confirmation:
    """Tries to confirm a report's failure, by default with the faults that it blames, and stores the result beside the report."""
    confirmation = confirm(report.client, faults or blamed_fault_texts(report), report.folder, limit_s=limit_s)
    confirmation.write(report.folder)
    return confirmation


def blamed_fault_texts(report: Report) -> list[str]:
    """Returns the blamed faults as `faults.plan` has them. In that file, a comment with a fault's description precedes its lines."""
    plan = report.folder / "faults.plan"
    blamed = {f"# {fault['text']}" for fault in report.blamed_faults()}
    texts = []
    is_blamed = False
    for line in plan.read_text().splitlines() if plan.exists() else []:
        if line.startswith("#"):
            is_blamed = line in blamed
        elif line and is_blamed:
            _, _, text = split_fault_line(line)
            texts.append(text)
    return list(dict.fromkeys(texts))


@contextlib.contextmanager
def _apache_kafka(client: Client, faults: Sequence[Fault]) -> Iterator[Injector]:
    """Starts a cluster with the two topics. Raises `InvalidFault` first if Apache Kafka does not support one of the faults."""
    with tempfile.TemporaryDirectory() as directory, contextlib.closing(make_cluster("kafka", Path(directory), 3)) as cluster:
        for fault in faults:
            require_supported(fault, node_ids=cluster.node_ids, supports=cluster.supports)
        if client.mode == "rack":
            selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
            for node in cluster.layout.nodes:
                write_settings(node, {"broker.rack": _rack_of(node.node_id), "replica.selector.class": selector})
        start_nodes(cluster, Path(directory))
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        for creation in admin.create_topics([NewTopic(topic, PARTITIONS, 3) for topic in ("in", "out")]).values():
            creation.result()
        injector = Injector(cluster)
        try:
            yield injector
        finally:
            injector.remove(injector.faults)


@contextlib.contextmanager
def _service(client: Client, cluster: Nodes, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    shell_command = tomllib.loads((client.folder / "chaos.toml").read_text())["run"]
    variables = environment(client) | {"KAFKA_BOOTSTRAP_SERVERS": cluster.bootstrap, "RAFTKAFKA_RACK": _rack_of(cluster.node_ids[0])}
    with log.open("wb") as stream:
        service = subprocess.Popen(
            shell_command, shell=True, cwd=client.folder, env=variables, stdout=stream, stderr=stream, process_group=0
        )
    try:
        yield service
    finally:
        if service.poll() is None:
            os.killpg(service.pid, signal.SIGKILL)
        service.wait()


def _rack_of(node_id: int) -> str:
    return f"rack-{node_id}"


@click.command(
    help="Run a client on Apache Kafka under faults. Exit with 0 if it works, with 1 if it fails, and with 3 if it was not tested."
)
@click.option(
    "--limit", type=click.FloatRange(min=1), default=LIMIT_S, show_default=True, help="The longest wait for the service, in seconds."
)
@click.argument("subject", metavar="REPORT_FOLDER|LIBRARY[@VERSION][:MODE]")
@click.argument("faults", nargs=-1, metavar="[FAULT]...")
def command(limit: float, subject: str, faults: tuple[str, ...]) -> None:
    report = Report.read(Path(subject)) if (Path(subject) / CLIENT_FILE).exists() else None
    try:
        client = report.client if report else Client.parse(subject)
        build(client)
    except (ValueError, MissingToolchain, subprocess.CalledProcessError) as error:
        raise click.UsageError(str(error)) from None
    if report:
        folder = report.folder
        confirmation = confirm_report(report, faults, limit_s=limit)
    else:
        folder = Path(tempfile.mkdtemp(prefix="on-kafka-"))
        confirmation = confirm(client, faults, folder, limit_s=limit)
        confirmation.write(folder)
    print(f"{confirmation}\nThe result and the service's log are in {folder}.")
    sys.exit({"none": 0, "not-tested": 3}.get(confirmation.symptom, 1))


if __name__ == "__main__":
    command()
