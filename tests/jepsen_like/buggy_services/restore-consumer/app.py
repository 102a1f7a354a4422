"""Writes an invoice for each order that it has not invoiced yet. Like Kafka Streams, it keeps its state in memory and in a changelog.

At its start and after an abort, a consumer without a group reads the changelog to its end, and then rests.

The bug: that consumer also reads aborted records, so the service takes the orders of an aborted transaction for invoiced.
"""

import json

from confluent_kafka import OFFSET_BEGINNING, KafkaError, TopicPartition
from service import FIXED, TransactionalProcessor, create_consumer, id_of, stopping

CHANGELOG = "invoiced-changelog"
PARTITIONS = 3

restorer = create_consumer(
    "unused",
    {
        "client.id": "restore-consumer",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "isolation.level": "read_committed" if FIXED else "read_uncommitted",
    },
)


def restore():
    """Returns the ids of the orders that the changelog has."""
    order_ids = set()
    unfinished = set(range(PARTITIONS))
    restorer.assign([TopicPartition(CHANGELOG, number, OFFSET_BEGINNING) for number in unfinished])
    while unfinished and not stopping.is_set():
        for message in restorer.consume(1000, 0.1):
            if message.error() is None:
                order_ids.add(json.loads(message.value()))
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unfinished.discard(message.partition())
    restorer.unassign()
    return order_ids


processor = TransactionalProcessor("invoicing")
invoiced = restore()
while not stopping.is_set():
    orders = processor.next_batch()
    records = []
    for order in orders:
        if id_of(order) not in invoiced:
            invoiced.add(id_of(order))
            records.append(("invoices", order.key(), {"invoice_for": id_of(order)}))
            records.append((CHANGELOG, str(id_of(order)), id_of(order)))
    if orders and not processor.commit(records):
        invoiced = restore()
processor.close()
restorer.close()
