"""The parts that several confluent-kafka applications in this folder have in common. None of their bugs is in here."""

import contextlib
import json
import os
import signal
import sqlite3
import sys
import threading

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

FIXED = os.environ.get("FIXED") == "1"
CLIENT = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "reconnect.backoff.max.ms": 1000}
TIMEOUT_S = 5

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def create_consumer(group, settings=None):
    """Returns a consumer that commits only the offsets that the application has stored, unless `settings` say otherwise."""
    defaults = {
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.offset.store": False,
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 1000,
    }
    return Consumer(CLIENT | defaults | (settings or {}))


def create_producer(settings=None):
    return Producer(CLIENT | {"enable.idempotence": True} | (settings or {}))


def open_database():
    """Opens the database that `rows.py` reads. A statement outside BEGIN and COMMIT commits itself."""
    database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=120, isolation_level=None)
    database.execute("PRAGMA journal_mode = WAL")
    database.execute("PRAGMA synchronous = OFF")
    return database


def id_of(order):
    return json.loads(order.value())["id"]


def poll(consumer, limit=100, timeout_s=0.2):
    """Returns the next records."""
    records = []
    for message in consumer.consume(limit, timeout_s):
        if message.error() is None:
            records.append(message)
        elif message.error().code() in (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE):
            # librdkafka does not request the committed offsets again by itself; see docs/reference/librdkafka.md.
            consumer.assign(consumer.position(consumer.assignment()))
    return records


def store_offsets(consumer, records):
    """Marks records as processed, so that the next commit covers them."""
    for record in records:
        with contextlib.suppress(KafkaException):  # The partition has been revoked.
            consumer.store_offsets(record)


def commit(consumer, records):
    """Commits the offsets of some records. Returns None, or the error, after which an automatic commit repeats it."""
    if not records:
        return None
    store_offsets(consumer, records)
    try:
        consumer.commit(asynchronous=False)
    except KafkaException as exception:
        print("The commit failed:", exception, file=sys.stderr)
        return exception.args[0]
    return None


def send(producer, topic, key, value):
    """Queues a record with a JSON value. The process exits if the record cannot be delivered."""
    producer.produce(topic, key=key, value=json.dumps(value), on_delivery=_exit_unless_delivered)


def _exit_unless_delivered(error, _message):
    if error is not None:
        sys.exit(f"A record was not delivered: {error}")


class TransactionalProcessor:
    """Reads the topic `orders` in batches, and commits the offsets of each batch in a transaction with its output."""

    def __init__(self, group):
        self._group = group
        self._orders = []
        self._membership = None
        self._producer = self._retry(self._create_producer)
        self._consumer = create_consumer(group, {"enable.auto.commit": False})
        self._consumer.subscribe(["orders"], on_assign=self._note_membership, on_revoke=lambda *_: self._orders.clear())

    def next_batch(self):
        """Returns the next orders, which may be none."""
        self._orders = []
        # One record at a time, so that a rebalance can discard those that came before it.
        while len(self._orders) < 50 and (records := poll(self._consumer, 1, 0.02 if self._orders else 0.2)):
            self._orders.extend(records)
        return self._orders

    def commit(self, records):
        """Writes records, each a topic, a key and a value, and returns whether that has certainly succeeded.

        If not, the transaction has ended in one way or the other, and the next batch begins at the committed offsets.
        """
        offsets = {order.partition(): order.offset() + 1 for order in self._orders}
        positions = [TopicPartition("orders", partition, offset) for partition, offset in offsets.items()]
        try:
            self._producer.begin_transaction()
            for topic, key, value in records:
                self._producer.produce(topic, key=key, value=json.dumps(value))
            self._producer.send_offsets_to_transaction(positions, self._membership, TIMEOUT_S)
            self._producer.commit_transaction(TIMEOUT_S)
        except KafkaException as error:
            print("The transaction failed:", error, file=sys.stderr)
            with contextlib.suppress(KafkaException):
                self._producer.abort_transaction(2)
            # A new producer ends the transaction if the abort has failed, and cannot reuse a sequence number.
            self._producer = self._retry(self._create_producer)
            self._retry(self._rewind)
            return False
        return True

    def close(self):
        self._consumer.close()

    def _note_membership(self, *_):
        # The offsets must carry the generation in which the orders were fetched.
        self._membership = self._consumer.consumer_group_metadata()

    def _create_producer(self):
        transactional_id = f"{self._group}-{os.environ['RAFTKAFKA_INSTANCE']}"
        # The idle timeout keeps send_offsets_to_transaction from hanging; see docs/reference/librdkafka.md.
        producer = create_producer({"transactional.id": transactional_id, "transaction.timeout.ms": 15000, "connections.max.idle.ms": 2000})
        producer.init_transactions(TIMEOUT_S)
        return producer

    def _rewind(self):
        partitions = [TopicPartition("orders", number) for number in {order.partition() for order in self._orders}]
        for committed in self._consumer.committed(partitions, TIMEOUT_S):
            if committed.error is not None:
                raise KafkaException(committed.error)
            offset = committed.offset if committed.offset >= 0 else OFFSET_BEGINNING
            self._consumer.seek(TopicPartition("orders", committed.partition, offset))

    def _retry(self, action):
        while not stopping.is_set():
            try:
                return action()
            except KafkaException as error:
                print(f"{action.__name__} failed:", error, file=sys.stderr)
                stopping.wait(0.2)
        return None
