"""The record batches that simulated producers write. Each record's value is a number that is unique within the run."""

from __future__ import annotations

import enum
from collections.abc import Sequence

import attrs

from raftkafka.simulation.events import Promise
from raftkafka.storage.batches.compression import Compression
from raftkafka.storage.record_batch import CRC_START, Record, build_batch, crc_matches, decode_records, read_header

SEPARATOR = b" "
MAX_TIMESTAMP_START, MAX_TIMESTAMP_END = 35, 43
"""The byte range of the max timestamp in a batch header."""
KEY_COUNT = 8


class BatchState(enum.Enum):
    """The state of a batch in its producer's queue. A new batch has no sequence number yet."""

    NEW = "new"
    SENT = "sent"
    BACKING_OFF = "refused"
    """The batch was not acknowledged, and is waiting out the retry backoff."""
    READY = "ready"
    """The backoff has passed, and the batch can be resent."""
    DONE = "done"


@attrs.frozen(kw_only=True)
class Delivery:
    """The final result of sending a batch.

    An acknowledged batch has a `base_offset`, which is -1 if the broker only reported it as a duplicate. A failed batch has an `error`, and
    `definite` is true if the batch is certainly not in the log.
    """

    error: str | None = None
    base_offset: int = -1
    definite: bool = True


@attrs.define(eq=False, kw_only=True)
class Batch:
    """A batch that a producer is sending. Retries send the same `payload`. `unsure` is true if, judging by the responses so far, a broker
    may have appended the batch.
    """

    values: Sequence[int]
    begun_us: int
    done: Promise[Delivery] = attrs.field(factory=Promise)
    state: BatchState = BatchState.NEW
    payload: bytes = b""
    previous_payload: bytes = b""
    """The payload of the batch with the preceding sequence numbers, if there is one."""
    number: int = 0
    """The number of batches that its queue sent before this one."""
    sequence: int = -1
    timestamp_ms: int = -1
    """The timestamp of the records, which is set when the batch is first sent."""
    leader_id: int = -1
    """The broker that got the last attempt."""
    may_overtake: bool = False
    """Whether an earlier batch was still in flight to another broker at the last attempt."""
    unsure: bool = False
    is_outcome_unknown: bool = False
    """Whether the outcome of the last attempt is unknown."""
    possible_duplicates: int = 0
    """The number of retries after an attempt with an unknown outcome. Each of them may add one duplicate to the log."""


def build_payload(
    values: Sequence[int],
    *,
    timestamp_ms: int,
    producer_id: int,
    producer_epoch: int,
    base_sequence: int,
    compression: Compression,
    padding_bytes: int,
) -> bytes:
    """Returns an encoded batch with one record per value. Records with an odd-numbered value have a key."""
    padding = SEPARATOR + b"." * padding_bytes if padding_bytes else b""
    records = [Record(0, timestamp_ms, b"k%d" % (value % KEY_COUNT) if value % 2 else None, b"%d" % value + padding) for value in values]
    return build_batch(
        records,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        compression=compression,
    )


def identity_of(data: memoryview, position: int, size_bytes: int) -> bytes:
    """Returns the bytes of a batch that a broker never changes. The offset, the leader epoch, the checksum and the max timestamp are left
    out, because the broker overwrites them.
    """
    before = data[position + CRC_START : position + MAX_TIMESTAMP_START]
    return b"".join((before, data[position + MAX_TIMESTAMP_END : position + size_bytes]))


def values_in(data: memoryview, position: int) -> list[int] | None:
    """Returns the decoded values of a batch, or None if the batch is corrupt or was not written by a simulated producer."""
    if not crc_matches(data, read_header(data, position), position):
        return None
    records = decode_records(data, position)
    try:
        return [int(((record.key if record.value is None else record.value) or b"").split(SEPARATOR)[0]) for record in records]
    except ValueError:
        return None
