"""The driver of librdkafka, through confluent-kafka."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.advice.drivers.jobs import BATCH_GAP_S, LAST, VALUES, Job, read_jobs, run_jobs


def config(job: Job, place: str) -> dict[str, str]:
    return {"bootstrap.servers": job.bootstrap, "client.id": job.name, **job.properties("settings", place)}


@contextmanager
def new_consumer(job: Job) -> Iterator[Consumer]:
    consumer = Consumer({"group.id": job.name, **config(job, "consumer")})
    try:
        yield consumer
    finally:
        consumer.close()


def send(producer: Producer, topic: str, values: Sequence[bytes]) -> None:
    errors = []
    for value in values:
        producer.produce(topic, value, b"key", on_delivery=lambda error, _: errors.append(error))
        time.sleep(BATCH_GAP_S)
    producer.flush()
    if any(errors):
        raise KafkaException(next(filter(None, errors)))


def next_message(consumer: Consumer) -> Message | None:
    message = consumer.poll(0.2)
    if message is None:
        return None
    error = message.error()
    if error is not None and (error.fatal() or error.code() == KafkaError._AUTO_OFFSET_RESET):
        raise KafkaException(error)
    return None if error else message


def committed_or_beginning(consumer: Consumer, partitions: list[TopicPartition]) -> list[TopicPartition]:
    positions = consumer.committed(partitions)
    for position in positions:
        if position.offset < 0:
            position.offset = OFFSET_BEGINNING
    return positions


def try_to(commit: Callable[[], object]) -> bool:
    """Returns whether a commit succeeded. Only a fatal error ends the job."""
    try:
        commit()
    except KafkaException as failure:
        if failure.args[0].fatal():
            raise
        return False
    return True


def produce(job: Job) -> None:
    send(Producer(config(job, "producer")), job.output, VALUES)


def consume(job: Job, write: Callable[[bytes], None] | None = None) -> None:
    def on_assign(consumer: Consumer, partitions: list[TopicPartition]) -> None:
        if config(job, "consumer").get("auto.offset.reset") == "error":
            consumer.assign(committed_or_beginning(consumer, partitions))

    def commit(message: Message) -> None:
        if config(job, "consumer").get("enable.auto.offset.store") == "false":
            consumer.store_offsets(message)
        else:
            consumer.commit(message, asynchronous=False)

    def is_committed(message: Message) -> bool:
        return consumer.committed([TopicPartition(job.input, 0)])[0].offset > message.offset()

    processed = None
    with new_consumer(job) as consumer:
        consumer.subscribe([job.input], on_assign=on_assign)
        while True:
            message = next_message(consumer)
            if message is not None:
                if write is not None:
                    write(message.value())
                job.process(message.value())
                processed = message
            if message is not None or job.is_at_end:
                try_to(partial(commit, processed))
            if job.is_at_end and is_committed(processed):
                return


def copy(job: Job) -> None:
    producer = Producer(config(job, "producer"))
    consume(job, lambda value: send(producer, job.output, [value]))


def revoke(job: Job) -> None:
    committed = threading.Event()

    def on_revoke(consumer: Consumer, _: list[TopicPartition]) -> None:
        if not committed.is_set() and try_to(lambda: consumer.commit(asynchronous=False)) and job.is_at_end:
            committed.set()

    with new_consumer(job) as consumer:
        consumer.subscribe([job.input], on_revoke=on_revoke)
        while not committed.is_set():
            if (message := next_message(consumer)) is not None:
                job.process(message.value())


def commit_transaction(producer: Producer, consumer: Consumer) -> None:
    offsets = consumer.position(consumer.assignment())
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
    producer.commit_transaction()


def transact(job: Job) -> None:
    producer = Producer({"transactional.id": job.name, **config(job, "producer")})
    producer.init_transactions()
    has_aborted = False
    with new_consumer(job) as consumer:
        consumer.subscribe([job.input])
        while LAST not in job.values:
            message = next_message(consumer)
            if message is None:
                continue
            producer.begin_transaction()
            send(producer, job.output, [message.value()])
            if has_aborted and try_to(lambda: commit_transaction(producer, consumer)):
                job.process(message.value())
            else:
                producer.abort_transaction()
                has_aborted = True
                for position in committed_or_beginning(consumer, consumer.assignment()):
                    consumer.seek(position)


def create(job: Job) -> None:
    admin = AdminClient(config(job, "admin"))
    name = f"{job.name}-new"
    partitions = 1
    futures = admin.create_topics([NewTopic(name, num_partitions=partitions, replication_factor=3)])
    futures[name].result()


if __name__ == "__main__":
    run_jobs(read_jobs(), {action.__name__: action for action in (produce, consume, copy, revoke, transact, create)})
