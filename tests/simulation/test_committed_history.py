"""The committed history tells a producer's deleted batches from those that a leader must still recognize."""

from __future__ import annotations

from raftkafka.simulation.invariants.history import CommittedHistory
from raftkafka.simulation.workload.producers.batch import build_payload
from raftkafka.storage.record_batch import Compression


def batch_of(*, producer_epoch: int = 0, base_sequence: int = 0) -> bytes:
    return build_payload(
        [1, 2],
        timestamp_ms=1,
        producer_id=7,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        compression=Compression.NONE,
        padding_bytes=0,
    )


def test_batch_is_found_only_if_it_was_committed_entirely_below_the_offset() -> None:
    history = CommittedHistory()
    history.add(0, batch_of())
    assert history.has_batch_before(batch_of(), 2)
    assert not history.has_batch_before(batch_of(), 1)
    assert not history.has_batch_before(batch_of(base_sequence=2), 10)
    assert not history.has_batch_before(batch_of(producer_epoch=1), 10)
