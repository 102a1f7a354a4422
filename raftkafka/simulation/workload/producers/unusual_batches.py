"""Record batches that are valid but unusual. Some imitate third-party clients, and others only explore the limits of the format.

The header's max timestamp may be wrong or missing (Sarama writes none, and kafkajs writes that of the first message), and the base
timestamp may match no record. Records may have no timestamp, or timestamps that are days apart and out of order. Keys may be empty or null,
values may be null, and header keys may be invalid UTF-8. All codecs are used, including both snappy framings.

Invariants
- Apache Kafka accepts every such batch, and writes the records' largest timestamp into its header.
- The number that identifies a record in the run is at the start of its value, or of its key if the value is null.

Sources: the record batch chapter of the Kafka protocol guide; KIP-32 (a record without a timestamp has -1).
"""

from __future__ import annotations

import random
from collections.abc import MutableMapping, Sequence

from raftkafka.simulation.codecs import snappy_block
from raftkafka.simulation.workload.producers.batch import SEPARATOR
from raftkafka.storage.batches.compression import Compression, compress
from raftkafka.storage.record_batch import HEADER, HEADER_SIZE, LENGTH_OVERHEAD, MAGIC, NO_EPOCH, NO_TIMESTAMP, seal, write_varint

MS_PER_DAY = 86_400_000
LONGEST_AGO_MS = 5 * MS_PER_DAY
"""Records are young enough to survive retention, unless a profile shortens it."""
FURTHEST_AHEAD_MS = 1_800_000
"""A broker rejects timestamps that are more than an hour ahead of its clock, and that clock may be skewed."""
HEADER_KEYS = (b"trace", "Größe".encode(), b"caf\xe9", b"\xff\xfe\x00", b"")


class UnusualBatches:
    """Builds the unusual batches of one producer, and stores the timestamp of each value in `times`."""

    def __init__(self, rng: random.Random, times: MutableMapping[int, int]) -> None:
        self._rng = rng
        self._times = times

    def __call__(
        self,
        values: Sequence[int],
        *,
        timestamp_ms: int,
        producer_id: int,
        producer_epoch: int,
        base_sequence: int,
        compression: Compression,
        padding_bytes: int,
    ) -> bytes:
        """Returns an encoded batch of these values. The signature matches `batch.build_payload`."""
        rng = self._rng
        times = self._choose_times(len(values), timestamp_ms)
        self._times.update(zip(values, times, strict=True))
        base_timestamp = rng.choice((times[0], times[0], 0, NO_TIMESTAMP, max(times)))
        padding = SEPARATOR + b"." * padding_bytes if padding_bytes else b""
        records = bytearray()
        for index, (value, time) in enumerate(zip(values, times, strict=True)):
            records += self._record(b"%d" % value, padding, offset_delta=index, timestamp_delta=time - base_timestamp)
        codec, payload = self._compressed(bytes(records))
        batch = bytearray(HEADER_SIZE + len(payload))
        length, last_delta = len(batch) - LENGTH_OVERHEAD, len(values) - 1
        header = (0, length, NO_EPOCH, MAGIC, 0, int(codec), last_delta, base_timestamp, self._header_max_timestamp(times))
        HEADER.pack_into(batch, 0, *header, producer_id, producer_epoch, base_sequence, len(values))
        batch[HEADER_SIZE:] = payload
        seal(batch)
        return bytes(batch)

    def _choose_times(self, count: int, now_ms: int) -> list[int]:
        rng = self._rng
        match rng.randrange(4):
            case 0:
                return [now_ms] * count
            case 1:
                return [NO_TIMESTAMP] * count
            case 2:
                return [rng.choice((NO_TIMESTAMP, now_ms, now_ms - index)) for index in range(count)]
            case _:
                leap = (-1, 1, -rng.randrange(LONGEST_AGO_MS), rng.randrange(FURTHEST_AHEAD_MS))
                return [now_ms + rng.choice(leap) for _ in range(count)]

    def _header_max_timestamp(self, times: Sequence[int]) -> int:
        latest = max(times)
        return self._rng.choice((latest, NO_TIMESTAMP, 0, times[0], latest - 1, latest + MS_PER_DAY))

    def _record(self, number: bytes, padding: bytes, *, offset_delta: int, timestamp_delta: int) -> bytes:
        rng = self._rng
        body = bytearray(1)
        write_varint(body, timestamp_delta)
        write_varint(body, offset_delta)
        if rng.random() < 0.2:
            _write(body, number)
            _write(body, None)
        else:
            _write(body, rng.choice((None, b"", b"\xff\x00", b"key")))
            _write(body, number + padding)
        headers = rng.choices(HEADER_KEYS, k=rng.choice((0, 0, 1, 3)))
        write_varint(body, len(headers))
        for key in headers:
            _write(body, key)
            _write(body, rng.choice((None, b"", b"\x00\xff")))
        length = bytearray()
        write_varint(length, len(body))
        return bytes(length + body)

    def _compressed(self, records: bytes) -> tuple[Compression, bytes]:
        codec = self._rng.choice(tuple(Compression))
        if codec is Compression.SNAPPY and self._rng.random() < 0.5:
            return codec, snappy_block(records)  # as librdkafka does
        return codec, compress(codec, records)


def _write(body: bytearray, data: bytes | None) -> None:
    write_varint(body, -1 if data is None else len(data))
    body += data or b""
