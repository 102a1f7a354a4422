"""Ends the librdkafka clients that tests leave behind.

Such a client keeps reconnecting to the ports of its cluster. If a later cluster gets these ports, the client creates its topics there.
"""

from __future__ import annotations

import contextlib
import gc

from confluent_kafka import Producer


def end_unused_clients() -> None:
    """Frees the clients that only a reference cycle keeps alive, such as the cycle of a frame and a caught exception."""
    gc.collect()


def end_waiting_producers() -> None:
    """Frees the producers that the callback of an undelivered record keeps alive. The garbage collector cannot see that reference.

    This drops the undelivered records of every producer, so call it only between test modules.
    """
    producers = [each for each in gc.get_objects() if type(each) is Producer]
    if producers:
        _drop_records(producers)
        producers.clear()
        gc.collect()


def _drop_records(producers: list[Producer]) -> None:
    for producer in producers:
        with contextlib.suppress(Exception):  # it is closed or has had a fatal error, or a callback does not expect the purge
            producer.purge()
            producer.poll(0)
