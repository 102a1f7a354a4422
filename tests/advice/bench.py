"""Runs the trials of several libraries on one cluster, and tells each trial what its jobs did and what the brokers saw of them."""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import attrs
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from jepsen_like.application.capture_files import read_captures
from jepsen_like.application.libraries import INSTANCE_PLACEHOLDER, REMEDIES, Advice, frameworks_in_logs
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Commit, Observations, Request, Send
from raftkafka.base.capture_file import CAPTURE_DIR_KEY
from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.testing import Cluster
from tests.advice.diagnosis import describe_unfinished
from tests.advice.programs import DRIVER_OF, LOG_FILE, RUN_TIMEOUT_S, Driver, Settings, run_driver
from tests.balancing import NO_BALANCING

VALUES = ["0", "1", "2", "3", "4"]
_CLUSTER_SETTINGS = {
    **NO_BALANCING,
    "auto.create.topics.enable": "false",
    # No broker fails in a trial. With the default of 1 s, a starved one would be fenced, and its topics have no other replica.
    "broker.session.timeout.ms": str(RUN_TIMEOUT_S * 1000),
    "default.replication.factor": "1",
    "num.partitions": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}

Steps = Generator[None, None, None]
Trial = Callable[["Bench"], Steps]
"""Prepares its jobs and faults, yields while the drivers run, and then checks the results."""


@attrs.define(kw_only=True)
class Job:
    """A job of a driver. The properties that describe its results work once the cluster has stopped."""

    bench: Bench = attrs.field(repr=False)
    name: str
    action: str
    settings: Settings

    @property
    def producer_id(self) -> str:
        return DRIVER_OF[self.bench.library].producer_id.format(self.name)

    @property
    def consumer_id(self) -> str:
        return DRIVER_OF[self.bench.library].consumer_id.format(self.name)

    @property
    def values(self) -> list[str]:
        """The values that it processed."""
        return self._result["values"]

    @property
    def errors(self) -> str:
        """The errors that ended it, or an empty text."""
        return "\n".join(self._result["errors"])

    @property
    def sends(self) -> list[Send]:
        """Every attempt to write to its output."""
        return [send for send in self.bench.session.seen.sends if send.partition.topic == f"{self.name}-out"]

    @property
    def output(self) -> list[str]:
        """The values that a read_committed consumer finds in its output."""
        stored = sorted(filter(self.bench.session.logs.is_stored, self.sends), key=lambda send: send.offset)
        return [value for send in stored for value in values_in(send)]

    @property
    def commits(self) -> list[Commit]:
        """The commits of its group that took effect."""
        return [commit for commit in self.bench.session.logs.commits if commit.group == self.name]

    @property
    def committed(self) -> int:
        """The last committed offset, or 0 if there is none."""
        return self.commits[-1].offset if self.commits else 0

    def requests(self, *api_keys: ApiKey) -> list[Request]:
        clients = (self.producer_id, self.consumer_id)
        return [request for request in self.bench.session.seen.requests if request.client in clients and request.api_key in api_keys]

    @property
    def _result(self) -> Mapping[str, Any]:
        results = self.bench.session.results[self.bench.library].result()
        if self.name not in results:
            directory = self.bench.session.directory_of(self.bench.library)
            raise AssertionError(describe_unfinished(self.name, self.requests(*ApiKey), directory))
        return results[self.name]


def values_in(send: Send) -> list[str]:
    return [bytes(record.value).decode() for record in send.records()]


@attrs.define(kw_only=True)
class Bench:
    """What the trial of one remedy in one library works with."""

    session: Session
    library: str
    remedy: str
    jobs: list[Job] = attrs.field(factory=list)

    @property
    def advice(self) -> Advice:
        return REMEDIES[self.remedy][self.library]

    @property
    def cluster(self) -> Cluster:
        return self.session.cluster

    def job(self, action: str, *, values: Sequence[str] = VALUES, from_defaults: bool = False) -> Job:
        """Adds a job with the advised settings and a new group, and writes `values` to its input.

        With `from_defaults`, the advice alone must make it work, without the settings that applications usually have.
        """
        name = f"{self.library}-{self.remedy}-{len(self.jobs) + 1}"
        usual = {} if from_defaults else DRIVER_OF[self.library].usual_settings
        settings = {place: list(own) for place, own in usual.items()}
        for place, advised in self.advice.settings.items():
            settings.setdefault(place, []).extend(setting.replace(INSTANCE_PLACEHOLDER, name) for setting in advised)
        self.cluster.create_topic(f"{name}-in", replication_factor=1)
        if action not in ("consume", "revoke"):
            self.cluster.create_topic(f"{name}-out", replication_factor=1)
        job = Job(bench=self, name=name, action=action, settings=settings)
        self.jobs.append(job)
        self.feed(job, values)
        return job

    def feed(self, job: Job, values: Sequence[str]) -> None:
        if values:
            self.cluster.produce(f"{job.name}-in", *(("key", value) for value in values))

    def feed_aborted(self, job: Job, value: str) -> None:
        producer = Producer({**self.cluster.confluent_config(), "transactional.id": f"{job.name}-aborted"})
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce(f"{job.name}-in", value)
        producer.flush(TIMEOUT_S)
        producer.abort_transaction(TIMEOUT_S)

    def leave_behind(self, job: Job, *, committed: int, log_start_offset: int) -> None:
        """Commits an offset for a job's group, and then deletes the records at that offset."""
        topic = f"{job.name}-in"
        with closing(Consumer({**self.cluster.confluent_config(), "group.id": job.name, "enable.auto.commit": False})) as consumer:
            consumer.committed([TopicPartition(topic, 0)], TIMEOUT_S)  # waits for the coordinator
            consumer.commit(offsets=[TopicPartition(topic, 0, committed)], asynchronous=False)
        admin = AdminClient(self.cluster.confluent_config())
        for deleted in admin.delete_records([TopicPartition(topic, 0, log_start_offset)]).values():
            deleted.result(TIMEOUT_S)


class Session:
    """Runs trials up to their checks. All drivers run at the same time, because they mostly wait for timeouts and backoffs."""

    def __init__(self, trials: Mapping[tuple[str, str], Trial], directory: Path, drivers: Mapping[str, Driver] = DRIVER_OF) -> None:
        """`trials` has the trial for each library and remedy."""
        self._directory = directory
        self._drivers = drivers
        captures = directory / "captures"
        captures.mkdir()
        self.benches = {(library, remedy): Bench(session=self, library=library, remedy=remedy) for library, remedy in trials}
        self._steps = {key: trial(self.benches[key]) for key, trial in trials.items()}
        libraries = sorted({library for library, _ in trials})
        self.cluster = Cluster(settings={**_CLUSTER_SETTINGS, CAPTURE_DIR_KEY: str(captures)})
        with self.cluster, ThreadPoolExecutor(len(libraries)) as pool:
            for steps in self._steps.values():
                next(steps)
            self.results = {library: pool.submit(self._run, library) for library in libraries}
        self.seen = read_captures(captures)
        self.logs = Logs(self.seen)

    def check(self, library: str, remedy: str) -> None:
        """Runs the checks of one trial."""
        self.results[library].result()  # raises the failure of a build
        next(self._steps[library, remedy], None)

    def directory_of(self, library: str) -> Path:
        return self._directory / library

    def seen_of(self, library: str) -> Observations:
        """Returns the observations as a run of this library alone would have them."""
        traits = {client: own for client, own in self.seen.traits.items() if f"{library}-" in client}
        return attrs.evolve(self.seen, traits=traits, logged_frameworks=frameworks_in_logs([self.directory_of(library) / LOG_FILE]))

    def _run(self, library: str) -> dict[str, dict[str, Any]]:
        jobs = [job for bench in self.benches.values() if bench.library == library for job in bench.jobs]
        bootstrap = self.cluster.bootstrap_servers
        fields = [{"name": job.name, "action": job.action, "settings": job.settings, "bootstrap": bootstrap} for job in jobs]
        directory = self.directory_of(library)
        directory.mkdir()
        return run_driver(self._drivers[library], fields, directory)
