"""The driver of aiokafka. Each job has an event loop of its own."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, ConsumerRecord, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import CommitFailedError, KafkaError, NoOffsetForPartitionError, OffsetOutOfRangeError

from tests.advice.drivers.jobs import BATCH_GAP_S, LAST, VALUES, Job, read_jobs, run_jobs


def arguments(job: Job, place: str) -> dict[str, Any]:
    return {"bootstrap_servers": job.bootstrap, "client_id": job.name, **job.arguments("settings", place)}


@asynccontextmanager
async def new_consumer(job: Job, listener: ConsumerRebalanceListener | None = None) -> AsyncIterator[AIOKafkaConsumer]:
    consumer = AIOKafkaConsumer(group_id=job.name, **arguments(job, "consumer"))
    consumer.subscribe([job.input], listener=listener)
    await consumer.start()
    try:
        yield consumer
    finally:
        await consumer.stop()


async def poll(consumer: AIOKafkaConsumer) -> list[ConsumerRecord]:
    batches = await consumer.getmany(timeout_ms=200)
    return [record for records in batches.values() for record in records]


async def start_new_partitions_at_beginning(consumer: AIOKafkaConsumer) -> None:
    for partition in consumer.assignment():
        if await consumer.committed(partition) is None:
            await consumer.seek_to_beginning(partition)


async def produce(job: Job) -> None:
    async with AIOKafkaProducer(**arguments(job, "producer")) as producer:
        futures = []
        for value in VALUES:
            futures.append(await producer.send(job.output, value, b"key"))
            await asyncio.sleep(BATCH_GAP_S)
        await asyncio.gather(*futures)


async def consume(job: Job, write: Callable[[bytes], Awaitable[None]] | None = None) -> None:
    end_offset = 0
    async with new_consumer(job) as consumer:
        while True:
            try:
                records = await poll(consumer)
                for record in records:
                    if write is not None:
                        await write(record.value)
                    job.process(record.value)
                    end_offset = record.offset + 1
                if records or job.is_at_end:
                    await consumer.commit()
                if job.is_at_end and (await consumer.committed(TopicPartition(job.input, 0)) or 0) >= end_offset:
                    return
            except NoOffsetForPartitionError:
                await start_new_partitions_at_beginning(consumer)
            except OffsetOutOfRangeError:
                raise
            except CommitFailedError:
                continue
            except KafkaError as error:
                if not error.retriable:
                    raise


async def copy(job: Job) -> None:
    async def write(value: bytes) -> None:
        await producer.send_and_wait(job.output, value, b"key")

    async with AIOKafkaProducer(**arguments(job, "producer")) as producer:
        await consume(job, write)


async def revoke(job: Job) -> None:
    committed = asyncio.Event()
    end_offset = 0

    class Listener(ConsumerRebalanceListener):
        async def on_partitions_revoked(self, revoked: Any) -> None:
            if job.values and revoked:
                await consumer.commit(dict.fromkeys(revoked, end_offset))
                if job.is_at_end:
                    committed.set()

        async def on_partitions_assigned(self, assigned: Any) -> None:
            pass

    async with new_consumer(job, Listener()) as consumer:
        while not committed.is_set():
            for record in await poll(consumer):
                job.process(record.value)
                end_offset = record.offset + 1


async def transact(job: Job) -> None:
    has_aborted = False
    async with AIOKafkaProducer(transactional_id=job.name, **arguments(job, "producer")) as producer, new_consumer(job) as consumer:
        while LAST not in job.values:
            records = await poll(consumer)
            if not records:
                continue
            await producer.begin_transaction()
            for record in records:
                await producer.send_and_wait(job.output, record.value, b"key")
            if has_aborted:
                # The consumer rebalances in the background, so its position may no longer be the one after these records.
                offsets = {TopicPartition(job.input, 0): records[-1].offset + 1}
                await producer.send_offsets_to_transaction(offsets, job.name)
                await producer.commit_transaction()
                job.values += [record.value for record in records]
            else:
                await producer.abort_transaction()
                has_aborted = True
                await consumer.seek_to_committed()
                await start_new_partitions_at_beginning(consumer)


async def create(job: Job) -> None:
    name = f"{job.name}-new"
    partitions = 1
    admin = AIOKafkaAdminClient(**arguments(job, "admin"))
    await admin.start()
    try:
        await admin.create_topics([NewTopic(name, num_partitions=partitions, replication_factor=3)])
    finally:
        await admin.close()


def blocking(action: Callable[[Job], Coroutine[None, None, None]]) -> Callable[[Job], None]:
    return lambda job: asyncio.run(action(job))


if __name__ == "__main__":
    run_jobs(read_jobs(), {action.__name__: blocking(action) for action in (produce, consume, copy, revoke, transact, create)})
