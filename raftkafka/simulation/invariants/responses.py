"""Invariants of success responses. Each one searches the committed history for proof of what a response claims.

Several of them take `since`, the high watermark of the responding broker when the request arrived. Older records are not proof of a new
write, although they may look the same: a group can commit one offset twice, and a producer can end many transactions in one epoch.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import takewhile

from raftkafka.base.disk import Buffer
from raftkafka.base.texts import phrase
from raftkafka.coordinator.share_states import ShareKey
from raftkafka.group.records import decode_offset, offset_record
from raftkafka.share.state_records import ShareState, decode_state, state_record
from raftkafka.simulation.invariants.history import CommittedHistory
from raftkafka.simulation.invariants.registry import Breach, invariant
from raftkafka.simulation.invariants.transactions import Marker
from raftkafka.simulation.workload.producers.batch import identity_of
from raftkafka.storage.record_batch import decode_records, read_header
from raftkafka.transaction.records import decode_transaction, transaction_record
from raftkafka.transaction.values import Transaction


@invariant("D1a", "acknowledged-is-committed")
def acknowledged_is_committed(name: str, base_offset: int, sent: Buffer, history: CommittedHistory) -> Breach | None:
    """When a broker acknowledges a batch with acks=all, that batch is committed at the offset that the response names.

    For the retry of an idempotent batch, the response names the offset of the original. A high watermark above the offset is not enough,
    because another leader may have committed other records there.

    Hazard: a producer does not retry a record that is lost, or that will be lost when the leader fails.
    Source: Kafka's producer config `acks`.
    """
    committed = history.batch_at(base_offset)
    if committed is not None and _is_stored_form(sent, committed):
        return None
    found = phrase("violations.no-batch-there") if committed is None else phrase("violations.other-batch-there")
    text = phrase("violations.acknowledged-uncommitted", name=name, base_offset=base_offset, found=found)
    return Breach(text, phrase("violations.committed", committed=_describe(committed)), f"acknowledged: {_describe(sent)}")


@invariant("D5", "consistent-read")
def consistent_read(name: str, base_offset: int, returned: Buffer, history: CommittedHistory, *, is_compacted: bool) -> Breach | None:
    """Every batch that Fetch or ShareFetch returns to a consumer is the batch that was committed at that offset. Only records that
    compaction has removed may be missing from it.

    Hazard: a consumer acts on a record that is later truncated, or two consumers receive different records at one offset.
    Source: Kafka's replication design (the definition of "committed").
    """
    committed = history.batch_at(base_offset)
    if committed is not None and (committed == returned or (is_compacted and _is_compacted_form(returned, committed))):
        return None
    found = phrase("violations.no-batch-there") if committed is None else phrase("violations.other-batch-there")
    text = phrase("violations.consumed-uncommitted", name=name, base_offset=base_offset, found=found)
    return Breach(text, phrase("violations.committed", committed=_describe(committed)), f"returned: {_describe(returned)}")


@invariant("C2a", "answered-commit-is-committed")
def acknowledged_commit_is_replicated(
    group_id: str, topic: str, partition: int, offset: int, history: CommittedHistory, *, since: int, producer_id: int = -1
) -> Breach | None:
    """When OffsetCommit or TxnOffsetCommit succeeds, the record that it wrote is committed in `__consumer_offsets`.

    Hazard: the coordinator fails, and the group resumes from an older offset than the one that it committed.
    Source: Kafka's offsets topic (commits are acks=all).
    """
    key = offset_record(group_id, topic, partition, None).key
    for record in takewhile(lambda record: record.offset >= since, history.newest_records()):
        if record.key == key and record.producer_id == producer_id and record.value and decode_offset(record.value).offset == offset:
            return None
    text = phrase("violations.commit-not-replicated", topic=topic, partition=partition, offset=offset)
    return Breach(text, f"no such record of group {group_id} from offset {since} on", phrase("violations.acknowledged", offset=offset))


@invariant("T4b", "transaction-response-is-committed")
def transaction_response_is_committed(
    transactional_id: str, request: str, is_proof: Callable[[Transaction], bool], history: CommittedHistory, *, since: int
) -> Breach | None:
    """When InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn or EndTxn succeeds, its result is committed in `__transaction_state`.

    A retry writes nothing, so the state at `since` counts too.

    Hazard: the coordinator fails, and its successor gives out an epoch twice, forgets a partition or reverses the outcome.
    Source: KIP-98.
    """
    key = transaction_record(transactional_id, None, cluster_version=0).key
    if any(is_proof(decode_transaction(value)) for value in history.values_since(key, since)):
        return None
    newest = next(map(decode_transaction, history.values_since(key, since)), None)
    return Breach(
        phrase("violations.result-not-committed", transactional_id=transactional_id, request=request),
        phrase("violations.committed", committed=newest)[:400],
        request,
    )


@invariant("T4c", "written-marker-is-committed")
def written_marker_is_committed(name: str, marker: Marker, history: CommittedHistory, *, since: int) -> Breach | None:
    """When WriteTxnMarkers succeeds, or a coordinator completes a transaction, the marker is committed in the partition.

    A coordinator sends no request for the partitions that its own broker leads, so only the completion shows that they reported success.

    Hazard: the marker is lost with its leader, so the transaction hangs or gets the outcome of the next one.
    Source: KIP-98.
    """
    if offset_of_marker(marker, history, since=since) is not None:
        return None
    text = phrase("violations.marker-not-committed", name=name, marker=marker)
    return Breach(text, f"no such marker from offset {since} on", str(marker))


@invariant("S2a", "acknowledgement-is-committed")
def share_acknowledgement_is_committed(
    name: str, share_key: ShareKey, offsets: Sequence[int], history: CommittedHistory, *, since: int
) -> Breach | None:
    """When a broker confirms that records were accepted or rejected, their final state is committed in `__share_group_state`.

    Hazard: the next leader delivers the records again.
    Source: KIP-932 (the share coordinator's durable state).
    """
    states = map(decode_state, history.values_since(state_record(share_key, None).key, since))
    if any(all(is_final(state, offset) for offset in offsets) for state in states):
        return None
    text = phrase("violations.share-state-not-committed", name=name, first=offsets[0], last=offsets[-1])
    return Breach(text, f"no such state of group {share_key.group_id}", phrase("violations.acknowledged", offset=list(offsets))[:400])


def offset_of_marker(marker: Marker, history: CommittedHistory, *, since: int) -> int | None:
    """Returns the first offset from `since` on at which this marker is committed, or None."""
    for header, commits in history.markers_since(since):
        if (header.producer_id, header.producer_epoch, commits) == marker:
            return header.base_offset
    return None


def is_final(state: ShareState, offset: int) -> bool:
    """Returns whether a share group with this state needs the record at this offset no more."""
    return offset < state.start_offset or any(
        batch.first_offset <= offset < batch.end_offset and batch.state.is_final for batch in state.state_batches
    )


def _is_stored_form(sent: Buffer, stored: bytes) -> bool:
    """A leader may recompress a batch or overwrite its timestamps. Only then are the records decoded."""
    if identity_of(memoryview(sent), 0, len(sent)) == identity_of(memoryview(stored), 0, len(stored)):
        return True
    return _producer_of(sent) == _producer_of(stored) and _contents(sent) == _contents(stored)


def _is_compacted_form(returned: Buffer, committed: bytes) -> bool:
    header, original = read_header(returned), read_header(committed)
    if (header.next_offset, header.partition_leader_epoch) != (original.next_offset, original.partition_leader_epoch):
        return False
    records = decode_records(committed)
    return all(record in records for record in decode_records(returned))


def _producer_of(batch: Buffer) -> tuple[int, int, int]:
    header = read_header(batch)
    return header.producer_id, header.producer_epoch, header.base_sequence


def _contents(batch: Buffer) -> list[object]:
    return [(record.key, record.value, record.headers) for record in decode_records(batch)]


def _describe(batch: Buffer | None) -> str:
    if batch is None:
        return "nothing"
    header = read_header(batch)
    return phrase(
        "violations.producer-batch",
        count=header.record_count,
        producer_id=header.producer_id,
        base_sequence=header.base_sequence,
        crc=f"{header.crc:08x}",
    )
