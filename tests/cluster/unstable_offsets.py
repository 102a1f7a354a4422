"""Makes a group's committed offset unstable (KIP-447)."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping

from confluent_kafka import Consumer, Producer, TopicPartition


@contextlib.contextmanager
def open_offset_transaction(client: Mapping[str, str], group: str, position: TopicPartition) -> Iterator[None]:
    """Sends an offset in a transaction that stays open during the block, and is then aborted."""
    producer = Producer({**client, "transactional.id": f"{group}-unstable", "log_level": 0})
    producer.init_transactions(60)
    producer.begin_transaction()
    with contextlib.closing(Consumer({**client, "group.id": group, "log_level": 0})) as outsider:
        producer.send_offsets_to_transaction([position], outsider.consumer_group_metadata(), 60)
    yield
    producer.abort_transaction(60)
