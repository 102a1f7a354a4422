"""An HTTP service that publishes its orders as events through a transactional outbox.

A request stores the order and its event in one database transaction. A relay then moves
the events from the outbox table to Kafka.
"""

import json
import logging
import os
import signal
import threading

import flask
import psycopg
import waitress
from confluent_kafka import Producer

MISTAKE = os.environ.get("MISTAKE") == "1"

app = flask.Flask(__name__)
per_thread = threading.local()


def database() -> psycopg.Connection:
    """Returns this thread's connection.

    The variables PGHOST, PGPORT and PGUSER say where the database is.
    """
    if not hasattr(per_thread, "connection"):
        per_thread.connection = psycopg.connect(autocommit=True)
    return per_thread.connection


@app.post("/orders")
def create_order() -> tuple[str, int]:
    """Stores an order, and responds with the id that the database has made for it."""
    customer = flask.request.form["customer"]
    connection = database()
    with connection.transaction():
        (order_id,) = connection.execute(
            "INSERT INTO orders (customer) VALUES (%s) RETURNING id", [customer]
        ).fetchone()
        event = json.dumps(
            {"type": "OrderCreated", "order": str(order_id), "customer": customer}
        )
        connection.execute(
            "INSERT INTO outbox (key, event) VALUES (%s, %s)", [customer, event]
        )
    return str(order_id), 201


def relay_batch(producer: Producer) -> int:
    """Publishes the oldest events and deletes them from the outbox.

    Returns their number.
    """
    connection = database()
    errors = []
    with connection.transaction():
        rows = connection.execute(
            "SELECT position, key, event FROM outbox "
            "ORDER BY position LIMIT 500 FOR UPDATE SKIP LOCKED"
        ).fetchall()
        for _, key, event in rows:
            producer.produce(
                "order-events",
                key=key,
                value=event,
                on_delivery=lambda error, _: errors.append(error),
            )
        if MISTAKE:
            # produce() has only put the events into a buffer. After a crash, they are
            # neither in Kafka nor in the outbox.
            producer.poll(0)
        else:
            producer.flush()
        if any(errors):
            logging.warning(
                "The events stay in the outbox, "
                "because Kafka did not accept all of them: %s",
                next(filter(None, errors)),
            )
            return 0
        connection.execute(
            "DELETE FROM outbox WHERE position = ANY(%s)",
            [[position for position, _, _ in rows]],
        )
    return len(rows)


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    producer = Producer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "client.id": "outbox",
            "enable.idempotence": True,
        }
    )
    server = waitress.create_server(app, host="127.0.0.1", port=int(os.environ["PORT"]))
    threading.Thread(target=server.run, daemon=True).start()
    while not stopping.is_set():
        if relay_batch(producer) == 0:
            stopping.wait(0.1)
    producer.flush()


if __name__ == "__main__":
    main()
