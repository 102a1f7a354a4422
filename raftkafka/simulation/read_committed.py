"""The filter that a `read_committed` consumer applies to fetched batches.

Sources: KIP-98: a producer's batches are dropped from the first offset that the response lists for it up to its ABORT marker.
"""

from __future__ import annotations

from collections.abc import Iterable

from raftkafka.base.disk import Buffer
from raftkafka.storage.record_batch import ControlType, Record, batches, decode_records, read_end_transaction_marker


def committed_records(buffers: Iterable[Buffer], aborted: Iterable[tuple[int, int]], position: int) -> tuple[list[Record], int]:
    """Returns the committed records of one fetch response from `position` on, and the next position.

    `aborted` holds the producer id and the first offset of each aborted transaction that the response lists.
    """
    expected = sorted(aborted, key=lambda each: each[1], reverse=True)
    dropped: dict[int, None] = {}
    found: list[Record] = []
    for buffer in buffers:
        data = memoryview(buffer)
        for at, header in batches(data):
            if header.next_offset <= position:
                continue
            while expected and expected[-1][1] <= header.last_offset:
                dropped[expected.pop()[0]] = None
            if header.is_control:
                marker = read_end_transaction_marker(data, at)
                if marker is not None and marker.control_type is ControlType.ABORT:
                    dropped.pop(header.producer_id, None)
            elif not (header.is_transactional and header.producer_id in dropped):
                found += [record for record in decode_records(data, at) if record.offset >= position]
            position = header.next_offset
    return found, position
