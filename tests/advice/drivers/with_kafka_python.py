"""The driver of kafka-python."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any

from kafka import ConsumerRebalanceListener, KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import CommitFailedError, KafkaError, NoOffsetForPartitionError, OffsetOutOfRangeError, RebalanceInProgressError

from tests.advice.drivers.jobs import BATCH_GAP_S, LAST, VALUES, Job, read_jobs, run_jobs


def arguments(job: Job, place: str) -> dict[str, Any]:
    return {"bootstrap_servers": job.bootstrap.split(","), "client_id": job.name, **job.arguments("settings", place)}


@contextmanager
def new_consumer(job: Job) -> Iterator[KafkaConsumer]:
    consumer = KafkaConsumer(group_id=job.name, **arguments(job, "consumer"))
    try:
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
    return [record for records in consumer.poll(200).values() for record in records]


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


def consume(job: Job, process: Callable[[bytes], None] | None = None) -> None:
    with new_consumer(job) as consumer:
        consumer.subscribe([job.input])
        while True:
            try:
                records = poll(consumer)
                for record in records:
                    (process or job.process)(record.value)
                if records:
                    consumer.commit()
                    if records[-1].value == LAST:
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
    commits = []

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked: object) -> None:
            if job.values and not commits:
                consumer.commit_async(callback=lambda offsets, _: commits.append(offsets))

        def on_partitions_assigned(self, assigned: object) -> None:
            pass

    with new_consumer(job) as consumer:
        consumer.subscribe([job.input], listener=Listener())
        while not commits:
            for record in poll(consumer):
                job.process(record.value)


def transact(job: Job) -> None:
    has_aborted = False
    with new_producer(job, transactional_id=job.name) as producer, new_consumer(job) as consumer:
        producer.init_transactions()
        consumer.subscribe([job.input])
        while LAST not in job.values:
            values = [record.value for record in poll(consumer)]
            if not values:
                continue
            producer.begin_transaction()
            send(producer, job.output, values)
            if has_aborted:
                offsets = {partition: OffsetAndMetadata(consumer.position(partition), "", -1) for partition in consumer.assignment()}
                producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
                producer.commit_transaction()
                job.values += values
            else:
                producer.abort_transaction()
                has_aborted = True
                rewind(consumer)


def create(job: Job) -> None:
    name = f"{job.name}-new"
    partitions = 1
    with closing(KafkaAdminClient(**arguments(job, "admin"))) as admin:
        admin.create_topics({name: {"num_partitions": partitions, "replication_factor": 3}})


if __name__ == "__main__":
    run_jobs(read_jobs(), {action.__name__: action for action in (produce, consume, copy, revoke, transact, create)})
