"""Reports the state of this broker's log directories to the controller: replica assignments, failed directories and cordoned directories.

Invariants
- The broker reports the difference between its directories and the metadata, and repeats the report until there is no difference.
- A replica whose log is offline is reported in `LOST_DIRECTORY_ID`, as if its own directory had failed. That is needless if the
  metadata assigns it to a directory that is not online.
- A broker with one directory reports only such replicas, and those of partitions for which the metadata already names directories.
- A broker that cannot report a failed directory within `log.dir.failure.timeout.ms` exits, because the cluster still relies on the replicas
  in that directory.

Sources: KIP-858 (assignments, failed directories, the timeout), KIP-1066 (cordoned directories).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import LOST_DIRECTORY_ID, NO_DIRECTORY_ID, DirectoryId, NodeId, PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.broker.membership.lifecycle import BrokerLifecycle
from raftkafka.broker.quorum.control_frames import ControlReply
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.control_messages import AssignedReplica, AssignReplicas, AssignReplicasReply
from raftkafka.metadata.image import MetadataImage
from raftkafka.storage.directories.placement import LogPlacement
from raftkafka.storage.log_manager import LogManager

MAX_REPLICAS_PER_REQUEST = 2_000
RETRY_MS = 50
REQUEST_TIMEOUT_MS = 5_000


def unreported_failures(placement: LogPlacement, broker: BrokerRegistration | None) -> tuple[DirectoryId, ...]:
    """Returns the failed directories that the registration of this process still lists as online."""
    if broker is None or not placement.several:
        return ()
    failed = [each.directory_id for each in placement.directories if each.offline_reason is not None]
    return tuple(directory for directory in failed if directory in broker.directories)


def own_registration(image: MetadataImage, node_id: NodeId, broker_epoch: int) -> BrokerRegistration | None:
    """Returns the registration of the process with this broker epoch, or None if the metadata does not contain it yet."""
    broker = image.brokers.get(node_id)
    return broker if broker is not None and broker.broker_epoch == broker_epoch else None


@attrs.define(eq=False, repr=False, kw_only=True)
class DirectoryReports:
    """Sends the reports. The node polls it whenever it processes pending work, which is cheap if nothing has changed."""

    _node_id: NodeId
    _logs: LogManager
    _channel: ControllerChannel
    _lifecycle: BrokerLifecycle
    _image: Callable[[], MetadataImage]
    _failure_timeout_ms: int

    _to_compare: dict[PartitionKey, None] = attrs.field(factory=dict)
    _sent: tuple[AssignedReplica, ...] | None = None
    _retry_ms: int = 0
    _failed_count: int = 0
    _give_up_ms: int = NEVER_MS
    _now_ms: int = 0

    def metadata_changed(self, keys: Iterable[PartitionKey]) -> None:
        """Marks partitions whose directory assignment in the metadata may have changed, so that they are compared again."""
        image, several = self._image(), self._logs.placement.several
        for key in keys:
            partition = image.partition(key)
            if partition is not None and self._node_id in partition.replicas and (several or partition.directories):
                self._to_compare[key] = None

    def process_pending(self, now_ms: int) -> None:
        """Sends a report if the directories differ from the metadata."""
        self._now_ms = now_ms
        if self._logs.placement.changed:
            self._to_compare.update(self._logs.placement.changed)
            self._logs.placement.changed.clear()
        self._watch_failures(now_ms)
        if self._sent is not None or now_ms < self._retry_ms or not (self._to_compare or self._must_report_cordoned()):
            return
        broker = self._registration()
        if broker is None:
            return
        replicas = self._differences(broker)
        cordoned = self._logs.placement.cordoned()
        if not replicas and cordoned == broker.cordoned:
            return
        self._sent = replicas
        request = AssignReplicas(node_id=self._node_id, broker_epoch=broker.broker_epoch, cordoned=cordoned, replicas=replicas)
        self._channel.request(request, self._on_response, deadline_ms=now_ms + REQUEST_TIMEOUT_MS)

    def tick(self, now_ms: int) -> None:
        """Makes the broker exit if it could not report a failed directory in time."""
        if now_ms >= self._give_up_ms:
            self._give_up_ms = NEVER_MS
            self._logs.failure = f"a failed log directory could not be reported to the controller within {self._failure_timeout_ms} ms"

    def next_deadline_ms(self) -> int:
        waits = self._sent is None and self._retry_ms > self._now_ms and (bool(self._to_compare) or self._must_report_cordoned())
        return min(self._give_up_ms, self._retry_ms if waits else NEVER_MS)

    def _registration(self) -> BrokerRegistration | None:
        return own_registration(self._image(), self._node_id, self._lifecycle.broker_epoch)

    def _has_unreported_failures(self) -> bool:
        return bool(unreported_failures(self._logs.placement, self._registration()))

    def _differences(self, broker: BrokerRegistration) -> tuple[AssignedReplica, ...]:
        image = self._image()
        found: list[AssignedReplica] = []
        while self._to_compare and len(found) < MAX_REPLICAS_PER_REQUEST:
            key = next(iter(self._to_compare))
            del self._to_compare[key]
            partition = image.partition(key)
            if partition is None or self._node_id not in partition.replicas:
                continue
            assigned = partition.directory(self._node_id)
            self._logs.check_assignment(key, assigned)
            directory = self._logs.placement.assignment(key)
            is_known_offline = directory == LOST_DIRECTORY_ID and not broker.has_online(assigned)
            if directory == NO_DIRECTORY_ID or is_known_offline:  # The metadata must not forget which directory has the log.
                continue
            if assigned == directory:
                self._logs.placement.mark_reported(key)
            else:
                log = self._logs.get(key)
                replica = AssignedReplica(
                    topic_id=key.topic_id,
                    partition=key.partition,
                    directory=directory,
                    made_anew=self._logs.placement.is_recreated(key),
                    is_incomplete=key in self._logs.verification.incomplete or (log is not None and log.is_corrupt),
                )
                found.append(replica)
        return tuple(found)

    def _must_report_cordoned(self) -> bool:
        broker = self._registration()
        return broker is not None and broker.cordoned != self._logs.placement.cordoned()

    def _on_response(self, reply: ControlReply | None) -> None:
        """Handles the controller's response. The next report is delayed, because an accepted change reaches the metadata a moment later."""
        sent, self._sent = self._sent or (), None
        self._retry_ms = self._now_ms + RETRY_MS
        keys = [PartitionKey(each.topic_id, each.partition) for each in sent]
        if not isinstance(reply, AssignReplicasReply) or reply.error != ErrorCode.NONE:
            self._to_compare.update(dict.fromkeys(keys))
            return
        for key in keys:
            self._logs.placement.mark_reported(key)  # only the recreation counts as reported; the replica may have moved since

    def _watch_failures(self, now_ms: int) -> None:
        """Triggers an immediate heartbeat when a directory fails, and starts the timeout for reporting it."""
        failed_count = len([each for each in self._logs.placement.directories if each.offline_reason is not None])
        if failed_count != self._failed_count:
            self._failed_count = failed_count
            if self._has_unreported_failures():
                self._lifecycle.heartbeat_now(now_ms)
                self._give_up_ms = min(self._give_up_ms, now_ms + self._failure_timeout_ms)
        if self._give_up_ms != NEVER_MS and not self._has_unreported_failures():
            self._give_up_ms = NEVER_MS
