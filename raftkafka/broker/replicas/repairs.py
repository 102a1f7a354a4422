"""Repairs the damaged logs of this broker: examines them, and fills their holes from the other replicas.

A repair only adds records. It requests exactly the offsets that the log cannot read, from every other live replica in turn, whether that
replica leads or follows. Two replicas that are damaged in different places therefore repair each other.

Invariants
- The holes of a log count as lost only when every other replica has said that it lacks them too.
- A repair is a task of the node's scheduler. If the log is truncated, moved or deleted meanwhile, the repair starts again.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import Any, NamedTuple

import attrs

from raftkafka.base.errors import ApiError, CorruptRecord, DiskError, ErrorCode
from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.broker.services import Services
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.read_replica import NO_LATER_OFFSET, ReadReplicaRequest, ReadReplicaResponse
from raftkafka.storage.damage.holes import Availability, Hole, LogDamage
from raftkafka.storage.damage.overlap import has_overlap
from raftkafka.storage.damage.patch import Patch, PatchedSegment
from raftkafka.storage.partition_log import PartitionLog

MAX_REPAIRS = 8
"""The number of logs that are repaired at the same time."""
MAX_PATCH_BYTES = 16 << 20
"""A repair collects this much in memory before it writes a new copy of the segment."""
REQUEST_TIMEOUT_MS = 5_000
RETRY_MS = 250
DISK_RETRY_MS = 10_000
"""The pause after a repair has failed to write its copy, for example on a full disk."""


class _Read(NamedTuple):
    """A step that waits for a `ReadReplicaResponse`, or for None if the request fails."""

    peer: NodeId
    request: ReadReplicaRequest


class _Fsync(NamedTuple):
    """A step that waits until a file is durable. It gets the `DiskError` if that fails, and otherwise None."""

    path: str


_Step = int | _Read | _Fsync
"""An integer is the estimated duration of the work since the last step."""


class _NoResponseError(Exception):
    """A replica has not said whether it has the records."""


@attrs.define(eq=False)
class _Repair:
    log: PartitionLog
    steps: Generator[_Step, Any, None]
    copy: PatchedSegment | None = None
    """The copy of a segment that the repair has begun to write."""


class LogRepairs:
    """The repairs of one broker. It does no work while no log is damaged."""

    def __init__(
        self, services: Services, *, peers: InterBrokerClient, scheduler: CooperativeScheduler, emit: Callable[[ObservedEvent], None]
    ) -> None:
        self._services = services
        self._logs = services.logs
        self._peers = peers
        self._scheduler = scheduler
        self._emit = emit
        self._running: dict[PartitionKey, _Repair] = {}
        self._not_before_ms: dict[PartitionKey, int] = {}
        self._seen_offset: int | None = None
        """The metadata offset at the last look at the damaged logs, or None if something else has changed since."""
        self._retry_ms = NEVER_MS

    def next_deadline_ms(self) -> int:
        return self._retry_ms

    def tick(self, now_ms: int) -> None:
        if now_ms >= self._retry_ms:
            self._retry_ms, self._seen_offset = NEVER_MS, None

    def process_pending(self, now_ms: int) -> bool:
        """Starts the repairs that are possible now. Returns whether what a log may serve has changed."""
        logs, services = self._logs, self._services
        if logs.has_new_damage:
            logs.has_new_damage, self._seen_offset = False, None
        if not logs.damaged or self._seen_offset == services.metadata.applied_offset:
            return False
        self._seen_offset = services.metadata.applied_offset if services.metadata.has_assumed_roles else None
        self._not_before_ms = {key: due_ms for key, due_ms in self._not_before_ms.items() if due_ms > now_ms}
        self._retry_ms = min(self._not_before_ms.values(), default=NEVER_MS)
        has_changed = False
        for key, log in list(logs.damaged.items()):
            if log.damage is None or log.offline_reason is not None or services.replicas.partition(key) is None:
                continue
            has_changed = self._update_availability(log, log.damage) or has_changed
            has_work = log.damage.needs_examination or bool(self._peers_to_read(log, log.damage))
            if has_work and key not in self._running and key not in self._not_before_ms and len(self._running) < MAX_REPAIRS:
                repair = self._running[key] = _Repair(log, self._repairing(log))
                self._resume(repair, None)
        return has_changed

    def _update_availability(self, log: PartitionLog, damage: LogDamage) -> bool:
        """Derives from the responses of the other replicas whether readers must still wait for the holes. Returns whether that changed."""
        image = self._services.image
        silent = [peer for peer in self._sources(log) if peer not in damage.lacking]
        if damage.needs_examination or any(_is_live(image, log.key, peer) for peer in silent):
            availability = Availability.UNKNOWN
        else:
            availability = Availability.ON_STOPPED_REPLICA if silent else Availability.LOST
        if availability is damage.availability:
            return False
        damage.availability = availability
        if availability is Availability.LOST:
            self._emit(observed("records-lost", topic=log.topic, partition=log.partition, offsets=",".join(map(str, damage.holes))))
        self._services.replicas.holes_changed(log.key)
        return True

    def _sources(self, log: PartitionLog) -> list[NodeId]:
        """Returns the other replicas, except those whose broker an operator has unregistered.

        This broker comes first if the log's segments overlap, because a patch from another replica may replace the overlapping batches.
        """
        image, own_id = self._services.image, self._services.node_id
        partition = image.partition(log.key)
        replicas = () if partition is None else partition.replicas
        others = [replica for replica in replicas if replica != own_id and replica in image.brokers]
        return [own_id, *others] if has_overlap(log) else others

    def _peers_to_read(self, log: PartitionLog, damage: LogDamage) -> list[NodeId]:
        """Returns the live replicas whose present process has not said that it lacks the holes. An operator may have restored its files."""
        image = self._services.image
        live = [peer for peer in self._sources(log) if _is_live(image, log.key, peer)]
        return [peer for peer in live if damage.lacking.get(peer) != image.brokers[peer].broker_epoch]

    # The steps of one repair.

    def _repairing(self, log: PartitionLog) -> Generator[_Step, Any, None]:
        """Examines a log, and then reads its holes from each live replica until one of them has a part."""
        yield from self._logs.examining(log)
        damage = log.damage
        if damage is None or log.offline_reason is not None:
            return
        for peer in self._peers_to_read(log, damage):
            broker = self._services.image.brokers.get(peer)
            try:
                has_patched = yield from _unless_changed(log, self._patching_from(peer, log, damage))
            except _NoResponseError:
                self._pause(log, RETRY_MS)
                continue
            if has_patched is not False:
                self._not_before_ms.pop(log.key, None)
                return
            if broker is not None:
                damage.lacking[peer] = broker.broker_epoch

    def _patching_from(self, peer: NodeId, log: PartitionLog, damage: LogDamage) -> Generator[_Step, Any, bool]:
        """Fills the first part of a hole that this replica has. Returns False if it has none."""
        for hole in sorted(damage.holes, key=lambda hole: bool(hole.later_batches)):  # Other holes may need those batches.
            patch = yield from self._reading(peer, log, hole)
            if patch is not None:
                yield from self._applying(patch)
                offsets = f"{patch.start_offset}-{patch.end_offset - 1}"
                self._emit(observed("log-patched", topic=log.topic, partition=log.partition, offsets=offsets, source=peer))
                return True
        return False

    def _reading(self, peer: NodeId, log: PartitionLog, hole: Hole) -> Generator[_Step, Any, Patch | None]:
        """Returns the first consecutive batches that a replica has in a hole, or None. Raises `_NoResponseError`."""
        patch = Patch(log, hole, max(hole.start_offset, log.log_start_offset))
        while patch.end_offset < hole.end_offset and patch.size_bytes < MAX_PATCH_BYTES:
            response = yield _Read(peer, ReadReplicaRequest(topic_id=log.topic_id, partition=log.partition, offset=patch.end_offset))
            if response is None or response.error_code != ErrorCode.NONE:
                raise _NoResponseError
            try:
                if patch.add(response.records or b""):
                    continue
            except CorruptRecord:
                raise _NoResponseError from None
            if patch.parts or response.next_offset == NO_LATER_OFFSET or response.next_offset <= patch.end_offset:
                break
            patch = Patch(log, hole, response.next_offset)
        return patch if patch.parts else None

    def _applying(self, patch: Patch) -> Generator[_Step, Any, None]:
        """Replaces the segment of a hole with a patched copy. Raises `DiskError` if the log has not changed, but the copy has failed."""
        copy = self._running[patch.log.key].copy = self._logs.begin_patch(patch)
        yield from copy.writing()
        error = yield _Fsync(copy.path)
        if error is not None:
            raise error
        try:
            path = copy.swap_in()
        except DiskError as swap_error:
            patch.log.failed(swap_error)
            return
        self._logs.fsync(path, lambda error: None if error is None else patch.log.failed(error))

    # Running the steps.

    def _resume(self, repair: _Repair, result: object) -> None:
        self._scheduler.add(self._running_until_wait(repair, result))

    def _running_until_wait(self, repair: _Repair, result: object) -> Iterator[int]:
        log = repair.log
        try:
            while self._logs.get(log.key) is log and log.offline_reason is None:
                step, result = repair.steps.send(result), None
                if not isinstance(step, int):
                    self._wait(repair, step)
                    return
                yield step
            repair.steps.close()
        except StopIteration:
            pass
        except (DiskError, ApiError) as error:
            self._emit(observed("log-not-repaired", topic=log.topic, partition=log.partition, reason=str(error)))
            self._pause(log, DISK_RETRY_MS)
        except Exception as error:
            self._services.failures.contain(error, part="repair", log=log.directory)
            self._pause(log, DISK_RETRY_MS)
        if repair.copy is not None:
            repair.copy.close()
        del self._running[log.key]
        self._seen_offset = None
        self._services.replicas.holes_changed(log.key)

    def _wait(self, repair: _Repair, step: _Read | _Fsync) -> None:
        def on_response(response: ReadReplicaResponse | None) -> None:
            if response is not None:  # The runtime reuses the buffer of the response before the repair continues.
                response.records = bytes(response.records or b"")
            self._resume(repair, response)

        if isinstance(step, _Fsync):
            self._logs.fsync(step.path, lambda error: self._resume(repair, error))
        else:
            deadline_ms = self._scheduler.now_ms + REQUEST_TIMEOUT_MS
            self._peers.send(step.peer, ApiKey.READ_REPLICA, step.request, on_response, deadline_ms=deadline_ms)

    def _pause(self, log: PartitionLog, duration_ms: int) -> None:
        self._not_before_ms[log.key] = self._scheduler.now_ms + duration_ms


def _unless_changed(log: PartitionLog, steps: Generator[_Step, Any, bool]) -> Generator[_Step, Any, bool | None]:
    """Runs the steps, and returns their result. Abandons them and returns None if the segments of the log change in between."""
    version = log.segments.version
    result = None
    try:
        while log.segments.version == version:
            result = yield steps.send(result)
    except StopIteration as end:
        return bool(end.value)
    steps.close()
    return None


def _is_live(image: MetadataImage, key: PartitionKey, node_id: NodeId) -> bool:
    """Returns whether a replica's broker is unfenced, and its log is online."""
    broker, partition = image.brokers.get(node_id), image.partition(key)
    if broker is None or broker.fenced or partition is None:
        return False
    return not partition.directories or broker.has_online(partition.directory(node_id))
