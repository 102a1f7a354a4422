"""The driver of Kafka Connect. A job is a file connector: a sink if it only consumes, and otherwise a source.

Jobs with settings for the worker share a second worker, because exactly-once support changes the producers of all sources. An optional
argument is the class path of the workers.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, TopicPartition

from jepsen_like.application.observations import grouped
from raftkafka.cluster.waiting import wait_until
from tests.advice.drivers.jobs import VALUES, Job, read_jobs, run_jobs
from tests.advice.programs import RUN_TIMEOUT_S
from tests.java.applications import ask_connect, connect_worker
from tests.ports import unused_ports

JSON_VALUES = {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false"}
"""A digit is valid JSON, and the poison record is not."""


def wait(probe: Callable[[], Any], what: str) -> Any:
    """Polls slowly, because every request costs the worker CPU time."""
    return wait_until(probe, what=what, timeout_s=RUN_TIMEOUT_S, interval_s=1.0)


def run_connector(job: Job, port: int, config: dict[str, str], is_done: Callable[[], bool]) -> None:
    """Runs a connector until it is done, and raises an error if its task fails or the worker does not know one of its settings."""
    advised = job.properties("connector")
    path = f"/connector-plugins/{config['connector.class']}/config/validate"
    body = {"name": job.name, **config, **advised}
    validation = wait(lambda: ask_connect(port, path, method="PUT", body=body), "the worker has validated the settings")
    known = {entry["value"]["name"] for entry in validation["configs"] if entry["definition"]}
    # The worker lists neither the settings of a client that this kind of connector lacks, nor those of topic creation.
    unlisted = ("topic.creation.", "producer.override." if job.action == "consume" else "consumer.override.")
    unknown = [name for name in advised if name not in known and not name.startswith(unlisted)]
    if validation["error_count"] or unknown:
        raise ValueError(f"the worker rejects the settings: {unknown or validation}")

    def has_finished() -> bool:
        status = ask_connect(port, f"/connectors/{job.name}/status") or {}
        for task in status.get("tasks", ()):
            if task["state"] == "FAILED":
                raise RuntimeError(task["trace"])
        return is_done()

    wait(lambda: ask_connect(port, f"/connectors/{job.name}/config", method="PUT", body=config | advised), "the connector exists")
    wait(has_finished, "the connector has finished")


def offsets_of(job: Job, port: int) -> list[dict[str, int]]:
    response = ask_connect(port, f"/connectors/{job.name}/offsets") or {}
    return [entry["offset"] for entry in response.get("offsets", ())]


def source(job: Job, port: int, directory: Path) -> None:
    file = directory / job.name
    size = file.write_bytes(b"".join(value + b"\n" for value in VALUES))
    topic = f"{job.name}-new" if job.action == "create" else job.output
    config = {"connector.class": "FileStreamSource", "file": str(file), "topic": topic}
    run_connector(job, port, config, lambda: offsets_of(job, port) == [{"position": size}])


def sink(job: Job, port: int, directory: Path) -> None:
    file = directory / job.name
    config = {"connector.class": "FileStreamSink", "file": str(file), "topics": job.input, "consumer.override.group.id": job.name}
    with closing(Consumer({"bootstrap.servers": job.bootstrap, "group.id": job.name, "enable.auto.commit": False})) as observer:

        def has_committed_all() -> bool:
            job.values = file.read_bytes().split() if file.exists() else []
            if VALUES[-1] not in job.values:
                return False
            partition = TopicPartition(job.input, 0)
            return observer.committed([partition])[0].offset == observer.get_watermark_offsets(partition)[1]

        run_connector(job, port, config | JSON_VALUES, has_committed_all)


def start_worker(stack: ExitStack, jobs: list[Job], directory: Path, port: int) -> None:
    name = f"{jobs[0].name}-worker"
    settings = {"group.id": name, "offset.flush.interval.ms": "1000"}
    settings |= {f"{store}.storage.topic": f"{name}-{store}" for store in ("config", "offset", "status")}
    for job in jobs:
        settings |= job.properties("worker")
    stack.enter_context(connect_worker(jobs[0].bootstrap, directory, port, settings, class_path="".join(sys.argv[1:])))


def main() -> None:
    jobs = read_jobs()
    ports = dict(zip((False, True), unused_ports(2), strict=True))
    directory = Path.cwd()
    with ExitStack() as stack:
        for has_settings, own in grouped(jobs, lambda job: "worker" in job.settings).items():
            start_worker(stack, own, directory, ports[has_settings])

        def run(job: Job) -> None:
            port = ports["worker" in job.settings]
            wait(lambda: ask_connect(port, "/health"), "the worker serves")
            connector = sink if job.action == "consume" else source
            connector(job, port, directory)

        run_jobs(jobs, {job.action: run for job in jobs})


if __name__ == "__main__":
    main()
