"""Decides how the transactions ended whose markers may have been in a hole.

Without its marker, a transaction would stay open, and the next marker of its producer would end it, perhaps with the other outcome. Four
things survive the marker: the entry of an aborted transaction in the transaction index, a later producer snapshot in which the transaction
is no longer open, the decided offset in `log-bounds`, and often the header of the corrupt marker itself.

Invariant: a transaction counts as committed only if the transaction indexes are known to be complete, and do not list it. If an index is
lost too, nothing shows the outcome, and `read_committed` consumers do not get the transaction's records until a replica fills the hole.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.storage.damage.holes import Hole, LostMarker
from raftkafka.storage.index import AbortedTransaction
from raftkafka.storage.producers import ProducerEntry, ProducerStates
from raftkafka.storage.record_batch import ControlType, EndTransactionMarker


@attrs.frozen(kw_only=True)
class KnownAborts:
    """The entries that the transaction indexes of a log had before an examination."""

    entries: Sequence[AbortedTransaction]
    is_complete: bool

    def within(self, hole: Hole) -> list[AbortedTransaction]:
        """Returns the entries whose markers were in a hole."""
        return [entry for entry in self.entries if hole.start_offset <= entry.last_offset < hole.end_offset]


def lost_markers(
    hole: Hole, before: ProducerStates, after: ProducerStates | None, aborts: KnownAborts, *, decided_offset: int
) -> tuple[LostMarker, ...]:
    """Returns the markers that a hole had for the transactions which were open `before` it.

    `after` is any state from after the hole. The transactions that began below `decided_offset` are known to have ended since.
    """
    markers = []
    taken_offsets = {entry.last_offset for entry in aborts.within(hole)}
    free_offsets = (offset for offset in reversed(range(hole.start_offset, hole.end_offset)) if offset not in taken_offsets)
    open_transactions = [producer for producer in before.entries if producer.has_open_transaction]
    # A small hole may have too few offsets for all transactions that ended somewhere after its start.
    open_transactions.sort(key=lambda producer: producer.producer_id not in hole.marker_producer_ids)
    for producer in open_transactions:
        first_offset = producer.transaction_first_offset
        later_aborts = [each for each in aborts.entries if each.producer_id == producer.producer_id and each.last_offset >= first_offset]
        own_abort = next((each for each in later_aborts if each.first_offset <= first_offset), None)
        if own_abort is not None:
            if hole.start_offset <= own_abort.last_offset < hole.end_offset:
                markers.append(_marker(producer, own_abort.last_offset, ControlType.ABORT))
            continue
        # If the true marker comes after the hole, an earlier one with the same outcome changes nothing.
        has_ended_since = bool(later_aborts) if after is None else _is_closed(producer, after)
        has_ended = has_ended_since or first_offset < decided_offset or producer.producer_id in hole.marker_producer_ids
        offset = next(free_offsets, None) if has_ended and hole.may_have_markers else None
        if offset is not None:
            markers.append(_marker(producer, offset, ControlType.COMMIT if aborts.is_complete else ControlType.ABORT))
    return tuple(sorted(markers))


def _is_closed(producer: ProducerEntry, after: ProducerStates) -> bool:
    """Returns whether a later state shows that the producer's open transaction has ended."""
    later = after.get(producer.producer_id)
    return later is None or not later.has_open_transaction or later.transaction_first_offset > producer.transaction_first_offset


def _marker(producer: ProducerEntry, offset: int, control_type: ControlType) -> LostMarker:
    content = EndTransactionMarker(control_type, producer.coordinator_epoch)
    return LostMarker(offset, producer.producer_id, producer.producer_epoch, producer.last_timestamp, content)
