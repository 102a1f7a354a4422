"""The driver of kafka-python."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any

from kafka import ConsumerRebalanceListener, KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import CommitFailedError, KafkaError, NoOffsetForPartitionError, OffsetOutOfRangeError, RebalanceInProgressError

from tests.advice.drivers.jobs import BATCH_GAP_S, LAST, VALUES, Job, read_jobs, run_jobs

POLL_TIMEOUT_MS = 2000
"""kafka-python discards a join that completes between two polls, and joins again. With short polls, a busy machine repeats that often."""


def arguments(job: Job, place: str) -> dict[str, Any]:
    return {"bootstrap_servers": job.bootstrap.split(","), "client_id": job.name, **job.arguments("settings", place)}


@contextmanager
def new_consumer(job: Job, listener: ConsumerRebalanceListener | None = None) -> Iterator[KafkaConsumer]:
    consumer = KafkaConsumer(group_id=job.name, **arguments(job, "consumer"))
    try:
        consumer.subscribe([job.input], listener=listener)
        # Without the topic's metadata, the consumer would join twice, and the second join can hang. See docs/reference/kafka-python.md.
        consumer.partitions_for_topic(job.input)
        yield consumer
    finally:
        consumer.close()


def new_producer(job: Job, **more: str) -> closing[KafkaProducer]:
    return closing(KafkaProducer(**more, **arguments(job, "producer")))


def send(producer: KafkaProducer, topic: str, values: Sequence[bytes]) -> None:
    futures = []
    for value in values:
        futures.append(producer.send(topic, value, b"key"))
        time.sleep(BATCH_GAP_S)
    producer.flush()
    for future in futures:
        future.get()


def poll(consumer: KafkaConsumer) -> list[Any]:
    return [record for records in consumer.poll(POLL_TIMEOUT_MS).values() for record in records]


def rewind(consumer: KafkaConsumer) -> None:
    for partition in consumer.assignment():
        offset = consumer.committed(partition)
        if offset is None:
            consumer.seek_to_beginning(partition)
        else:
            consumer.seek(partition, offset)


def produce(job: Job) -> None:
    with new_producer(job) as producer:
        send(producer, job.output, VALUES)


def consume(job: Job, write: Callable[[bytes], None] | None = None) -> None:
    end_offset = 0
    with new_consumer(job) as consumer:
        while True:
            try:
                records = poll(consumer)
                for record in records:
                    if write is not None:
                        write(record.value)
                    job.process(record.value)
                    end_offset = record.offset + 1
                if records or job.is_at_end:
                    consumer.commit()
                if job.is_at_end and (consumer.committed(TopicPartition(job.input, 0)) or 0) >= end_offset:
                    return
            except NoOffsetForPartitionError:
                rewind(consumer)
            except OffsetOutOfRangeError:
                raise
            except (CommitFailedError, RebalanceInProgressError):
                continue
            except KafkaError as error:
                if not error.retriable:
                    raise


def copy(job: Job) -> None:
    with new_producer(job) as producer:
        consume(job, lambda value: send(producer, job.output, [value]))


def revoke(job: Job) -> None:
    committed = threading.Event()

    def on_commit(offsets: dict[TopicPartition, OffsetAndMetadata], result: object) -> None:
        if not isinstance(result, Exception) and any(position.offset == len(VALUES) for position in offsets.values()):
            committed.set()

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked: object) -> None:
            if job.values and not committed.is_set():
                consumer.commit_async(callback=on_commit)

        def on_partitions_assigned(self, assigned: object) -> None:
            pass

    with new_consumer(job, Listener()) as consumer:
        while not committed.is_set():
            for record in poll(consumer):
                job.process(record.value)


def try_to_commit_transaction(producer: KafkaProducer, consumer: KafkaConsumer) -> bool:
    offsets = {partition: OffsetAndMetadata(consumer.position(partition), "", -1) for partition in consumer.assignment()}
    try:
        if hasattr(consumer, "group_metadata"):
            producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
        else:
            producer.send_offsets_to_transaction(offsets, consumer.config["group_id"])
    except CommitFailedError:
        return False
    producer.commit_transaction()
    return True


def transact(job: Job) -> None:
    has_aborted = False
    with new_producer(job, transactional_id=job.name) as producer, new_consumer(job) as consumer:
        producer.init_transactions()
        while LAST not in job.values:
            values = [record.value for record in poll(consumer)]
            if not values:
                continue
            producer.begin_transaction()
            send(producer, job.output, values)
            if has_aborted and try_to_commit_transaction(producer, consumer):
                job.values += values
            else:
                producer.abort_transaction()
                has_aborted = True
                rewind(consumer)


def create(job: Job) -> None:
    name = f"{job.name}-new"
    partitions = 1
    with closing(KafkaAdminClient(**arguments(job, "admin"))) as admin:
        admin.create_topics([NewTopic(name, num_partitions=partitions, replication_factor=3)])


if __name__ == "__main__":
    run_jobs(read_jobs(), {action.__name__: action for action in (produce, consume, copy, revoke, transact, create)})
