"""The client libraries with their current versions, and the public bugs that chaos runs should find in their earlier versions."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import attrs

SERVICES = Path(__file__).parent / "services"
PLAIN = "plain"

MODE_OPTIONS: Mapping[str, tuple[str, ...]] = {
    PLAIN: (),
    "transactional": ("--guarantee", "exactly-once"),
    "keyless": ("--crash",),
    "assign": (),
    "pipelined": (),
    "idempotent": (),
    "rack": (),
    "latest": ("--crash",),
    "deadline": ("--allow", "duplicated-by-retry", "--allow", "reordered-by-retry"),
}
"""The chaos options of each mode. A service reads its mode from the variable MODE, and its first comment describes the modes."""


@attrs.frozen
class Library:
    """A client library. Its service is in the folder of the same name, and `package` is its name in the toolchain's registry."""

    name: str
    toolchain: str
    package: str
    current: str
    modes: tuple[str, ...] = (PLAIN,)


LIBRARIES = {
    each.name: each
    for each in (
        Library("java", "java", "kafka-clients", "4.4.0", (PLAIN, "assign", "rack")),
        Library("confluent-kafka", "python", "confluent-kafka", "2.16.2", (PLAIN, "transactional", "rack")),
        Library("kafka-python", "python", "kafka-python", "3.0.13", (PLAIN, "latest")),
        Library("aiokafka", "python", "aiokafka", "0.15.0", (PLAIN, "transactional")),
        Library("sarama", "go", "github.com/IBM/sarama", "1.62.0", (PLAIN, "pipelined", "idempotent", "rack")),
        Library("franz-go", "go", "github.com/twmb/franz-go", "1.22.5", (PLAIN, "transactional", "keyless", "rack", "deadline")),
        Library("kafka-go", "go", "github.com/segmentio/kafka-go", "0.4.51"),
        Library("kafkajs", "node", "kafkajs", "2.2.4"),
    )
}


@attrs.frozen
class Client:
    """One version of a library, with the mode of its service and further chaos options."""

    library: str
    version: str
    mode: str = PLAIN
    options: tuple[str, ...] = attrs.field(default=(), converter=tuple)

    @classmethod
    def parse(cls, text: str) -> Client:
        """Parses LIBRARY[@VERSION][:MODE]. The default is the current version in the plain mode. Raises `ValueError`."""
        release, _, mode = text.partition(":")
        name, _, version = release.partition("@")
        if name not in LIBRARIES:
            raise ValueError(f"There is no library {name!r}. Use one of {', '.join(LIBRARIES)}.")
        library = LIBRARIES[name]
        if mode and mode not in library.modes:
            raise ValueError(f"The service for {name} has no mode {mode!r}. Use one of {', '.join(library.modes)}.")
        if "/" in version:
            raise ValueError(f"The version {version!r} contains a slash. Use a version that the library's registry has.")
        return cls(name, version or library.current, mode or PLAIN)

    @property
    def folder(self) -> Path:
        return SERVICES / self.library

    @property
    def chaos_options(self) -> tuple[str, ...]:
        return (*MODE_OPTIONS[self.mode], *self.options)

    @property
    def is_current(self) -> bool:
        return self.version == LIBRARIES[self.library].current

    def __str__(self) -> str:
        return f"{self.library}@{self.version}" + ("" if self.mode == PLAIN else f":{self.mode}")


@attrs.frozen
class Bug:
    """A public bug. Its name ends with the number of its report in the library's own tracker."""

    name: str
    library: str
    buggy_version: str
    fixed_version: str
    mode: str = PLAIN
    options: tuple[str, ...] = ()
    finding: str | None = None
    """The kind of error that shows this bug. Without it, any error counts."""
    warning: str | None = None
    """The warning that shows this bug, if it only makes the service exit during an outage."""
    remaining_bug: str | None = None
    """Another bug of both versions. The fixed version may then fail, but not with `finding` if there is one."""

    @property
    def buggy(self) -> Client:
        return Client(self.library, self.buggy_version, self.mode, self.options)

    @property
    def fixed(self) -> Client:
        return attrs.evolve(self.buggy, version=self.fixed_version)


BUGS = {
    each.name: each
    for each in (
        # The leader epoch rises past that of the last record read, and the consumer validates its position forever.
        Bug("kafka-python-3106", "kafka-python", "3.0.5", "3.0.6"),
        # The group coordinator dies or moves during a transaction, and the producer's sender task crashes.
        Bug("aiokafka-1151", "aiokafka", "0.13.0", "0.14.0", "transactional"),
        # The transaction coordinator's broker stays down, and the producer waits for that broker.
        Bug("aiokafka-1134", "aiokafka", "0.12.0", "0.13.0", "transactional", finding="stopped-working", remaining_bug="aiokafka-1151"),
        # A connection breaks with several Produce requests in flight, and closing it deadlocks.
        # That version also panics after a rejected request, which does not count.
        Bug("sarama-2129", "sarama", "1.31.1", "1.33.0", "pipelined", finding="stopped-working"),
        # The follower from which the consumer fetches restarts.
        # Both versions also have sarama-2129, which can stall them in other trials.
        Bug(
            "sarama-2090",
            "sarama",
            "1.30.1",
            "1.31.0",
            "rack",
            options=("--only", "restart-follower"),
            finding="stopped-working",
            remaining_bug="the producer panics when it retries with further requests in flight, on Apache Kafka too",
        ),
        # A coordinator dies, and a transactional client keeps connecting to its cached address.
        Bug(
            "franz-go-239",
            "franz-go",
            "1.10.0",
            "1.21.3",
            "transactional",
            remaining_bug="the end of a transaction can fail while the brokers still name a dead coordinator, on Apache Kafka too",
        ),
        # A record without a key fails at once if no partition of its topic has a leader.
        Bug("franz-go-1327", "franz-go", "1.21.2", "1.21.3", "keyless", warning="exited-in-outage"),
        # The leader changes again while the consumer retries the validation of an offset.
        Bug("librdkafka-4425", "confluent-kafka", "2.2.0", "2.3.0"),
        # A topic briefly vanishes from the metadata, and returns with the same leader epoch.
        Bug("librdkafka-4804", "confluent-kafka", "2.6.1", "2.8.0"),
        # The log is truncated and grows past the consumer's position, and the consumer skips the new records.
        Bug("librdkafka-4162", "confluent-kafka", "2.0.2", "2.3.0", options=("--data-loss",)),
        # A broker returns with the same id at another address.
        Bug(
            "kafkajs-453",
            "kafkajs",
            "1.10.0",
            "1.11.0",
            finding="stopped-working",
            remaining_bug="a retry skips a new leader that has responded for another partition, and so loses records, on Apache Kafka too",
        ),
        # A consumer that uses assign and commitAsync loses its coordinator, and never commits again.
        Bug("java-13563", "java", "3.1.0", "3.2.0", "assign"),
        # OffsetFetch takes longer than one poll, and the consumer resets its position.
        Bug("kafka-python-2629", "kafka-python", "2.2.8", "2.2.9", "latest", finding="input-lost"),
        # A stored batch gets an error until its deadline, and the next one reuses its sequence number.
        Bug("franz-go-1217", "franz-go", "1.20.6", "1.20.7", "deadline", finding="input-lost"),
        # After a connection error, a batch waits until another record wakes the producer.
        Bug("sarama-3689", "sarama", "1.60.0", "1.60.1", "pipelined"),
    )
}

FURTHER_BUGS = {
    each.name: each
    for each in (
        # A Produce request is lost, and the idempotent producer takes the error of the next one for a fatal one.
        Bug("librdkafka-4438", "confluent-kafka", "2.2.0", "2.3.0", finding="application-crashed"),
        # A group session begins while a partition has no leader, and the other partitions are not consumed either.
        Bug("sarama-3101", "sarama", "1.45.0", "1.45.1", finding="stopped-working"),
        # A batch of the idempotent producer uses up its retries, and only one of its records gets the error.
        Bug("sarama-2377", "sarama", "1.37.2", "1.38.0", "idempotent", finding="stopped-working"),
        # A commit cancels the coordinator lookup for which a heartbeat waits, and the consumer never rejoins.
        Bug("franz-go-650", "franz-go", "1.15.3", "1.15.4", finding="stopped-working"),
        # A validation after a leader change undoes the rewind of an aborted transaction. The name ends with the fix's commit.
        Bug("franz-go-0fec98de", "franz-go", "1.21.3", "1.21.4", "transactional", finding="input-lost"),
        # A FindCoordinator request fails during a race between two threads, and is never repeated.
        Bug("java-10793", "java", "2.7.0", "2.7.1", finding="stopped-working"),
        # The heartbeat thread handles a disconnection just after a Fetch request, which then seems pending forever.
        Bug("java-8950", "java", "2.3.0", "2.3.1", finding="stopped-working"),
        # A broker refuses connections until the retries run out, and the consumer does not restart.
        Bug("kafkajs-1299", "kafkajs", "1.16.0", "2.0.0", finding="application-crashed"),
    )
}
"""A model collected these without knowing the faults. They run only if they are named, because a run misses most races."""
