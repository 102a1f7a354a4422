"""The basic measurements, one function each. The client is librdkafka (confluent-kafka) unless a function says otherwise.

Throughput is timed from the first `produce` to the last acknowledgement. A gap is the longest time between two acknowledgements around a
fault, so it includes failure detection, the election, and the client's discovery of the new leader.
"""

from __future__ import annotations

import itertools
import json
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

import psutil
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from raftkafka.cluster.apache_kafka import run_tool
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.processes import running_pid
from raftkafka.cluster.waiting import wait_until

READY_TIMEOUT_S = 120
BATCH = 10_000
STEADY_PRODUCER = {"acks": "all", "linger.ms": 0, "max.in.flight": 5, "log_level": 0}
"""The config of a producer whose pauses or latencies are measured. It limits the requests in flight as the Java producer does.

librdkafka would otherwise send one request per record however slow the broker is. Apache Kafka serves a connection's requests one at a
time, so a slow JVM would build up a queue of many seconds, and the result would be the length of that queue.
"""
_numbers = itertools.count(int(time.time()))


def admin(system: Nodes) -> AdminClient:
    return AdminClient({**system.client, "log_level": 0})


def delete_topic(system: Nodes, topic: str) -> None:
    client = admin(system)
    client.delete_topics([topic])[topic].result(60)


def ready(system: Nodes, count: int) -> bool:
    """Whether a client sees at least `count` brokers, and they report the id of this cluster.

    The client reconnects quickly. Its backoff would otherwise count against a program that refuses connections while it starts.
    """
    client = AdminClient({**system.client, "reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 10, "log_level": 0})
    try:
        metadata = client.list_topics(timeout=1)
    except KafkaException:
        return False
    return metadata.cluster_id == system.layout.cluster_id and len(metadata.brokers) >= count


def start_and_wait(system: Nodes) -> tuple[float, float]:
    """Starts the cluster. Returns the seconds until a client sees all brokers, and the CPU seconds that the brokers used."""
    begin = time.monotonic()
    system.start(system.node_ids)
    wait_until(lambda: ready(system, len(system.node_ids)), timeout_s=READY_TIMEOUT_S, what=f"{system.name} to start", interval_s=0.01)
    return time.monotonic() - begin, total_cpu_s(system)


def new_topic(system: Nodes, *, partitions: int, min_isr: int = 1) -> str:
    """Creates a topic and waits until it has leaders."""
    name = f"bench-{next(_numbers)}"
    config = {"min.insync.replicas": str(min_isr)}
    factor = min(3, len(system.node_ids))
    client = admin(system)
    client.create_topics([NewTopic(name, partitions, factor, config=config)])[name].result(60)
    wait_until(lambda: all_led(client, name, partitions), timeout_s=60, what=f"leaders of {name}")
    return name


def all_led(client: AdminClient, topic: str, partitions: int) -> bool:
    found = client.list_topics(topic, timeout=10).topics[topic].partitions
    return len(found) == partitions and all(partition.leader >= 0 for partition in found.values())


def produce_throughput(system: Nodes, topic: str, *, size_bytes: int, count: int) -> float:
    """Returns the records per second with acks=all. librdkafka uses its defaults, except for a longer queue."""
    producer = Producer(
        {
            **system.client,
            "acks": "all",
            "queue.buffering.max.messages": 1_000_000,
            "queue.buffering.max.kbytes": 512 * 1024,
            "log_level": 0,
        }
    )
    value = b"x" * size_bytes
    batch = [{"value": value} for _ in range(BATCH)]
    room = max(2 * BATCH, min(500_000, (256 << 20) // size_bytes))
    begin = time.monotonic()
    for _ in range(count // BATCH):
        while len(producer) > room:
            producer.poll(0.005)
        producer.produce_batch(topic, list(batch))
        producer.poll(0)
    left = producer.flush(300)
    if left:
        raise TimeoutError(f"{left} records were not acknowledged by {system.name}")
    return count / (time.monotonic() - begin)


def consume_throughput(system: Nodes, topic: str, *, partitions: int, count: int) -> float:
    """Returns the records per second, timed from the end of the first `consume` call that returns records."""
    consumer = Consumer(
        {
            **system.client,
            "group.id": f"bench-{next(_numbers)}",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "fetch.queue.backoff.ms": 2,  # otherwise the client pauses for a second whenever its queue is full
            "log_level": 0,
        }
    )
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
    consumed, untimed, begin = 0, 0, 0.0
    deadline = time.monotonic() + 300
    while consumed < count and time.monotonic() < deadline:
        messages = consumer.consume(BATCH, timeout=1.0)
        if not begin and messages:
            untimed, begin = len(messages), time.monotonic()
        consumed += len(messages)
    elapsed = time.monotonic() - begin
    consumer.close()
    if consumed < count:
        raise TimeoutError(f"only {consumed} of {count} records came from {system.name}")
    return (count - untimed) / elapsed


def java_produce_throughput(system: Nodes, topic: str, *, count: int) -> float:
    """Returns the MB/s that Apache Kafka's kafka-producer-perf-test reports for 1 KiB records and acks=all."""
    result = run_tool(
        "kafka-producer-perf-test",
        *("--topic", topic, "--num-records", str(count), "--record-size", "1024", "--throughput", "-1"),
        *("--producer-props", f"bootstrap.servers={system.bootstrap}", "acks=all"),
        timeout_s=300,
    )
    summary = result.lines[-1]
    return float(summary.split(" records/sec (")[1].split(" MB/sec")[0])


@contextmanager
def repeated(step: Callable[[], object]) -> Iterator[None]:
    """Calls `step` again and again in a thread, until the block ends."""
    done = threading.Event()

    def run() -> None:
        while not done.is_set():
            step()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def collect_timestamps(process: subprocess.Popen[str], timestamps: list[float]) -> None:
    """Starts a thread that appends each timestamp that a child process prints to `timestamps`."""
    assert process.stdout is not None
    threading.Thread(target=timestamps.extend, args=(map(float, process.stdout),), daemon=True).start()


def polled(producer: Producer) -> AbstractContextManager[None]:
    """Blocks on the acknowledgements in a thread instead of spinning, which leaves the CPU to the brokers."""
    return repeated(lambda: producer.poll(0.1))


def latency_ms(system: Nodes, topic: str, *, rate: int, seconds: float) -> tuple[float, float]:
    """Returns the p50 and p99 latency from `produce` to acknowledgement at a steady rate, with acks=all and linger.ms=0."""
    producer = Producer({**system.client, **STEADY_PRODUCER})
    producer.produce(topic, value=b"first")
    producer.flush(30)
    taken: list[float] = []
    with polled(producer):
        begin = time.perf_counter()
        for number in range(int(rate * seconds)):
            time.sleep(max(0.0, begin + number / rate - time.perf_counter()))
            producer.produce(topic, value=b"x" * 100, on_delivery=_timer(taken, time.perf_counter()))
        producer.flush(30)
    taken.sort()
    return 1000 * taken[len(taken) // 2], 1000 * taken[int(len(taken) * 0.99)]


def _timer(taken: list[float], sent_at: float) -> Callable[[Any, Any], None]:
    def delivered(error: Any, _message: Any) -> None:
        if error is None:
            taken.append(time.perf_counter() - sent_at)

    return delivered


def fault_gap_s(system: Nodes, *, number: signal.Signals, controller_too: bool) -> float:
    """Sends a signal to a partition's leader, and returns the longest gap between that partition's acknowledgements. Restarts the node.

    The producer writes to a partition on every broker. If it knew only one broker, it would need up to a second to connect to another.
    It limits its backoff and refreshes its metadata often, so that it does not add seconds to a long outage.
    """
    client = admin(system)
    node_id, topic, watched = partition_led_by(system, client, the_controller=controller_too)
    backoff = {"retry.backoff.max.ms": 200, "reconnect.backoff.max.ms": 200, "topic.metadata.refresh.interval.ms": 250}
    producer = Producer({**system.client, **STEADY_PRODUCER, **backoff})
    acknowledged: list[float] = []

    def delivered(error: Any, message: Any) -> None:
        if error is None and message.partition() == watched:
            acknowledged.append(time.monotonic())

    def produce_for(seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for partition in range(len(system.node_ids)):
                producer.produce(topic, value=b"x", partition=partition, on_delivery=delivered)
            producer.poll(0)
            time.sleep(0.005)

    produce_for(2.0)
    fault_at = time.monotonic()
    system.signal([node_id], number)
    produce_for(1.0)
    while not (acknowledged and acknowledged[-1] > fault_at + 0.9) and time.monotonic() < fault_at + 30:
        produce_for(0.2)
    producer.flush(30)
    wait_until(lambda: not system.is_running(node_id), timeout_s=60, what="the node's exit")
    system.start([node_id])
    wait_until(lambda: ready(system, len(system.node_ids)), timeout_s=READY_TIMEOUT_S, what="the node's return")
    wait_until(lambda: in_sync(client, topic, len(system.node_ids)), timeout_s=60, what="full ISR")
    around = [when for when in acknowledged if when > fault_at - 0.5]
    return max(later - earlier for earlier, later in itertools.pairwise(around))


def in_sync(client: AdminClient, topic: str, count: int) -> bool:
    found = client.list_topics(topic, timeout=10).topics[topic].partitions
    return all(len(partition.isrs) == count for partition in found.values())


def partition_led_by(system: Nodes, client: AdminClient, *, the_controller: bool) -> tuple[int, str, int]:
    """Creates a topic with one partition per broker. Returns the leader, topic and index of a partition that the active controller's node
    leads, or does not lead if `the_controller` is false.
    """
    for _ in range(30):
        topic = new_topic(system, partitions=len(system.node_ids), min_isr=2)
        controller = active_controller(system)
        for partition in client.list_topics(topic, timeout=10).topics[topic].partitions.values():
            if (partition.leader == controller) == the_controller:
                return partition.leader, topic, partition.id
    raise TimeoutError("no topic got the leader that was wanted")


def active_controller(system: Nodes) -> int:
    """Returns the leader of the metadata quorum. This uses Apache Kafka's tool, because a Metadata response names a random broker."""
    result = run_tool("kafka-metadata-quorum", "--bootstrap-server", system.bootstrap, "describe", "--status")
    return next(int(line.split(":")[1]) for line in result.lines if line.startswith("LeaderId:"))


def create_topic_ms(system: Nodes, *, count: int) -> float:
    """The median time of CreateTopics for one partition with three replicas."""
    client = admin(system)
    taken = []
    for _ in range(count):
        name = f"bench-{next(_numbers)}"
        begin = time.perf_counter()
        client.create_topics([NewTopic(name, 1, min(3, len(system.node_ids)))])[name].result(60)
        taken.append(1000 * (time.perf_counter() - begin))
    return statistics.median(taken)


def create_many_partitions_s(system: Nodes, *, partitions: int) -> float:
    """Returns the seconds until a large topic is usable: CreateTopics has completed, and every partition has acknowledged a record."""
    name = f"bench-{next(_numbers)}"
    client = admin(system)
    producer = Producer({**system.client, "acks": "all", "log_level": 0})
    begin = time.monotonic()
    client.create_topics([NewTopic(name, partitions, min(3, len(system.node_ids)))])[name].result(120)
    for partition in range(partitions):
        producer.produce(name, value=b"x", partition=partition)
    if producer.flush(120):
        raise TimeoutError(f"{system.name} did not take a record for each of {partitions} partitions")
    taken = time.monotonic() - begin
    client.delete_topics([name])[name].result(120)
    return taken


def memory_mb(system: Nodes) -> float:
    """The mean resident memory of a broker."""
    return statistics.mean(process.memory_info().rss for process in _processes(system)) / 2**20


def total_cpu_s(system: Nodes) -> float:
    """Returns the user and system CPU time of all brokers so far."""
    return cpu_s_of(_processes(system))


def cpu_s_of(processes: list[psutil.Process]) -> float:
    return sum(times.user + times.system for times in (each.cpu_times() for each in processes))


def _processes(system: Nodes) -> list[psutil.Process]:
    """Raises `ClusterError` if a broker has exited, because a measurement without it would look better."""
    return [psutil.Process(running_pid(node)) for node in system.layout.nodes]


def simulator_speeds(command: list[str]) -> list[float]:
    """Returns, for each seed, the virtual seconds per CPU second that a `raftkafka sim-speed` command reports."""
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=600)
    speeds: list[float] = json.loads(done.stdout)["runs"]
    return speeds
