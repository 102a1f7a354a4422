"""The check for `--verify`.

The topic must hold each order from the first to the last exactly once.
"""

import json
import os
import sys
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

TOPIC = "orders"

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "verify",
        "enable.partition.eof": True,
    }
)
unread = set(consumer.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions)
consumer.assign(
    [TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in unread]
)
orders = Counter()
while unread:
    message = consumer.poll()
    if message.error() is None:
        orders[json.loads(message.value())["order"]] += 1
    elif message.error().code() == KafkaError._PARTITION_EOF:
        unread.discard(message.partition())
consumer.close()

missing = max(orders, default=1) - len(orders)
duplicated = orders.total() - len(orders)
print(
    f"{len(orders)} orders are stored, {missing} are missing, "
    f"and {duplicated} records are duplicates."
)
sys.exit(1 if missing or duplicated else 0)
