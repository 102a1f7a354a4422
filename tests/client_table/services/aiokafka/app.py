"""Copies the topic "in" to the topic "out", at least once. MODE=transactional copies each batch in a transaction, exactly once."""

from __future__ import annotations

import asyncio
import logging
import os
import signal

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, ConsumerRecord, TopicPartition
from aiokafka.errors import KafkaError

BATCH_INTERVAL_S = 0.2
GROUP = "copy"
IS_TRANSACTIONAL = os.environ.get("MODE") == "transactional"
CONNECTION = {"bootstrap_servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","), "client_id": "copy"}

Batches = dict[TopicPartition, list[ConsumerRecord]]


class Aborted(Exception):
    """A transaction was aborted. A failed send leaves a gap in the sequence numbers, so the service needs a new producer."""


class FinishBatch(ConsumerRebalanceListener):
    """Delays a rebalance, which runs in the background, until the current batch is finished."""

    def __init__(self, copying: asyncio.Lock) -> None:
        self._copying = copying

    async def on_partitions_revoked(self, revoked: object) -> None:
        async with self._copying:
            pass

    async def on_partitions_assigned(self, assigned: object) -> None:
        pass


async def send(producer: AIOKafkaProducer, batches: Batches) -> None:
    sends = [await producer.send("out", key=record.key, value=record.value) for records in batches.values() for record in records]
    await asyncio.gather(*sends)


def next_offsets(batches: Batches) -> dict[TopicPartition, int]:
    return {partition: records[-1].offset + 1 for partition, records in batches.items()}


async def copy_and_commit(consumer: AIOKafkaConsumer, producer: AIOKafkaProducer, batches: Batches) -> None:
    await send(producer, batches)  # The producer has already retried a send that fails here, so the service exits.
    try:
        await consumer.commit(next_offsets(batches))
    except KafkaError as error:
        logging.warning("The commit failed: %r", error)


async def copy_in_transaction(consumer: AIOKafkaConsumer, producer: AIOKafkaProducer, batches: Batches) -> None:
    """Raises `Aborted` after it has aborted a failed transaction, and has returned to the first records of the batches."""
    await producer.begin_transaction()
    try:
        await send(producer, batches)
        await producer.send_offsets_to_transaction(next_offsets(batches), GROUP)
        await producer.commit_transaction()
    except KafkaError as error:
        logging.warning("The transaction failed: %r", error)
        await producer.abort_transaction()  # After a fatal error this fails too, and the service exits.
        for partition, records in batches.items():
            consumer.seek(partition, records[0].offset)
        raise Aborted from error


async def poll(consumer: AIOKafkaConsumer) -> Batches:
    try:
        return await consumer.getmany(timeout_ms=1000, max_records=500)
    except KafkaError as error:
        logging.warning("The poll failed: %r", error)
        return {}


async def start_producer() -> AIOKafkaProducer:
    producer = AIOKafkaProducer(**CONNECTION, acks="all", enable_idempotence=True, transactional_id="copy" if IS_TRANSACTIONAL else None)
    await producer.start()
    return producer


async def main() -> None:
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(name)s %(message)s")
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    # The producer starts first, because that ends an open transaction of an earlier process, which may contain offsets.
    producer = await start_producer()
    consumer = AIOKafkaConsumer(
        **CONNECTION, group_id=GROUP, auto_offset_reset="earliest", enable_auto_commit=False, isolation_level="read_committed"
    )
    copying = asyncio.Lock()
    consumer.subscribe(["in"], listener=FinishBatch(copying))
    copy = copy_in_transaction if IS_TRANSACTIONAL else copy_and_commit
    async with consumer:
        while not stopping.is_set():
            try:
                if batches := await poll(consumer):
                    async with copying:
                        await copy(consumer, producer, batches)
            except Aborted:
                await producer.stop()
                producer = await start_producer()
            await asyncio.sleep(BATCH_INTERVAL_S)
    await producer.stop()


if __name__ == "__main__":
    asyncio.run(main())
