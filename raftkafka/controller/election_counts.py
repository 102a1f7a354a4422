"""Counts elections of leaders from outside the ISR. Operators check these metrics first after data loss."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.ids import NO_NODE, PartitionKey
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import NO_LEADER_CHANGE, PartitionChangeRecord, Record


class ElectionCounts:
    """Election counts since process start. `unclean` elections may lose committed records, but `from_eligible` ones (KIP-966) do not."""

    def __init__(self) -> None:
        self.unclean = 0
        self.from_eligible = 0

    def decided(self, before: MetadataImage, records: Sequence[Record]) -> None:
        """Counts the elections in `records`. `before` is the image without them."""
        for record in records:
            if not isinstance(record, PartitionChangeRecord) or record.leader in (NO_LEADER_CHANGE, NO_NODE):
                continue
            old = before.partition(PartitionKey(record.topic_id, record.partition))
            if old is None or record.leader in old.isr:
                continue
            if record.leader in old.elr:
                self.from_eligible += 1
            else:
                self.unclean += 1
