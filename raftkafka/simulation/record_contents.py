"""Reports the values and sequence numbers of the first records of each replica, for the trace viewer.

Invariant: it reads the simulated disks directly, because a read through the node could change the run.
"""

from __future__ import annotations

from raftkafka.base.ids import PartitionKey
from raftkafka.broker.node import BrokerNode
from raftkafka.simulation.invariants.mirror import LogMirror
from raftkafka.simulation.workload.producers.batch import values_in
from raftkafka.simulation.world import World
from raftkafka.storage.record_batch import read_header
from raftkafka.trace.facts import MAX_RECORDS, Facts


class RecordContents:
    """The source of the `record` facts of partitions."""

    def __init__(self, world: World, facts: Facts) -> None:
        self._world = world
        self._facts = facts
        self._mirrors: dict[tuple[str, str], LogMirror] = {}

    def read(self, who: str, node: BrokerNode, subject: str) -> None:
        """Reports the records that a replica has appended since the previous call. Internal topics hold no values of producers."""
        name, _, number = subject.rpartition("-")
        topic = node.components.services.image.topics.by_name[name]
        partition = node.components.replicas.partition(PartitionKey(topic.topic_id, int(number)))
        if name.startswith("__") or partition is None or partition.log.offline_reason is not None:
            return
        mirror = self._mirrors.setdefault((who, subject), LogMirror(self._world.machines[who].disk))
        first_new = mirror.update(partition.log)
        for batch in mirror.batches[first_new:]:
            if batch.base_offset >= MAX_RECORDS:
                break
            data = memoryview(mirror.bytes_between(batch.base_offset, batch.next_offset))
            values, first_sequence = values_in(data, 0) or (), read_header(data).base_sequence
            if len(values) == batch.next_offset - batch.base_offset:  # Otherwise it is a marker, or compaction has removed records.
                for index, value in enumerate(values[: MAX_RECORDS - batch.base_offset]):
                    content = {"value": value, "sequence": first_sequence + index if first_sequence >= 0 else None}
                    self._facts.report("record", f"{subject} {who} {batch.base_offset + index}", content)
