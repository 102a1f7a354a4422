"""The input command of the chaos test.

It produces an order for each id that it reads, and prints the id once the brokers have
the order.
"""

import functools
import os
import sys

from confluent_kafka import KafkaError, Message, Producer
from shop_pb2 import OrderPlaced


def report(order: OrderPlaced, error: KafkaError | None, _record: Message) -> None:
    if error is None:
        print(f"{order.order_number} key={order.customer}")


producer = Producer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "enable.idempotence": True,
    }
)
for line in sys.stdin:
    number = int(line)
    order = OrderPlaced(
        order_number=number, customer=f"c{number % 12}", amount_cents=1999
    )
    producer.produce(
        "orders",
        key=order.customer,
        value=order.SerializeToString(),
        headers={"type": "shop.OrderPlaced", "tenant": "acme"},
        on_delivery=functools.partial(report, order),
    )
    producer.poll(0)
producer.flush()
