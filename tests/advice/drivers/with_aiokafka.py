"""The driver of aiokafka. Each job has an event loop of its own."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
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


async def poll(consumer: AIOKafkaConsumer) -> list[bytes]:
    batches = await consumer.getmany(timeout_ms=200)
    return [record.value for records in batches.values() for record in records]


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
    async with new_consumer(job) as consumer:
        while True:
            try:
                values = await poll(consumer)
                for value in values:
                    if write is not None:
                        await write(value)
                    job.process(value)
                if values:
                    await consumer.commit()
                    if values[-1] == LAST:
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

    class Listener(ConsumerRebalanceListener):
        async def on_partitions_revoked(self, revoked: Any) -> None:
            if job.values:
                await consumer.commit(dict.fromkeys(revoked, len(job.values)))
                committed.set()

        async def on_partitions_assigned(self, assigned: Any) -> None:
            pass

    async with new_consumer(job, Listener()) as consumer:
        while not committed.is_set():
            job.values += await poll(consumer)


async def transact(job: Job) -> None:
    has_aborted = False
    async with AIOKafkaProducer(transactional_id=job.name, **arguments(job, "producer")) as producer, new_consumer(job) as consumer:
        while LAST not in job.values:
            values = await poll(consumer)
            if not values:
                continue
            await producer.begin_transaction()
            for value in values:
                await producer.send_and_wait(job.output, value, b"key")
            if has_aborted:
                offsets = {partition: await consumer.position(partition) for partition in consumer.assignment()}
                await producer.send_offsets_to_transaction(offsets, job.name)
                await producer.commit_transaction()
                job.values += values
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
