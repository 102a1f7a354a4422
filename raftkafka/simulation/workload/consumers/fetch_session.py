"""The client side of an incremental fetch session with one broker. Each request lists only the partitions that have changed.

Source: KIP-227. Epoch 0 requests a new session and lists all partitions. A broker that creates no session responds with session id 0. After
a session error or a lost response, the client starts a new session.
"""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.protocol.fetch_codec import FetchPartition, FetchRequestData
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition

FINAL_EPOCH = -1
LAST_EPOCH = 2**31 - 1


class FetchSession:
    """Tracks the partitions in the broker's session. If `enabled` is false, every fetch lists all partitions and creates no session."""

    def __init__(self, *, enabled: bool) -> None:
        self._enabled = enabled
        self._id = 0
        self._epoch = 0
        self._held: dict[TopicAndPartition, FetchPartition] = {}

    def fill(self, request: FetchRequestData, wanted: Sequence[FetchPartition]) -> None:
        """Sets the session fields and the partition lists of `request`, so that the broker fetches exactly `wanted`."""
        if not self._enabled:
            request.partitions, request.session_epoch = list(wanted), FINAL_EPOCH
            return
        now = {_topic_partition_of(partition): partition for partition in wanted}
        if self._epoch == 0:
            request.partitions = list(wanted)
        else:
            request.partitions = [partition for topic_partition, partition in now.items() if self._held.get(topic_partition) != partition]
            request.forgotten = [
                (partition.topic, partition.topic_id, partition.partition)
                for topic_partition, partition in self._held.items()
                if topic_partition not in now
            ]
        self._held = now
        request.session_id, request.session_epoch = self._id, self._epoch

    def on_response(self, session_id: int) -> None:
        """Advances the session after a response without a session error."""
        if not self._enabled:
            return
        if session_id == 0:
            self.reset()
        else:
            self._id = session_id
            self._epoch = self._epoch + 1 if self._epoch < LAST_EPOCH else 1

    def reset(self) -> None:
        """Starts a new session, because the broker does not know this one or may have missed the last request."""
        self._id = self._epoch = 0


def _topic_partition_of(partition: FetchPartition) -> TopicAndPartition:
    assert partition.topic is not None
    return partition.topic, partition.partition
