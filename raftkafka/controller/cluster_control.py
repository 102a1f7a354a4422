"""The broker lifecycle: registration, heartbeats, fencing, controlled shutdown and unregistration.

Invariants
- A broker id gets a new broker epoch only if its previous process is considered gone. That process must be fenced or shutting down, its
  session must have expired, or it must have been silent since its connection closed. Its remaining leaderships move in the same decision.
- A newly registered broker stays fenced until it has applied the metadata up to its own registration. Fencing and unfencing do not change
  the broker epoch.
- A registration without the previous broker epoch is *unclean*: the broker may have lost records, so it leaves every ISR and ELR (KIP-966).
  A broker sends its previous epoch after a graceful shutdown, or after a crash without a host reboot. A process that never learned its
  epoch passes on the one before.
- A broker that finds incomplete logs registers again before it is unfenced, and leaves the ELRs of those partitions.
- A copy of a broker's files that registers uncleanly is not elected as the last known leader. The controller compares the logs instead.
- A broker that asks to be fenced keeps its leaderships until every broker that could take over has contacted this controller or is fenced.
- A broker may finish its controlled shutdown only when it leads no partitions and all other live brokers have applied that change.

Sources: KIP-631, KIP-841, KIP-966; Apache Kafka's ClusterControlManager, BrokerHeartbeatManager.
"""

from __future__ import annotations

import random
from collections.abc import Sequence

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import ZERO_ID, NodeId
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.correlated_failures import decide_correlated_failure
from raftkafka.controller.damage_control import decide_damage_marks
from raftkafka.controller.decision import Decision
from raftkafka.controller.directory_control import decide_failed_directories
from raftkafka.controller.leader_changes import changes_with, changes_without, observe_changes
from raftkafka.controller.producer_ids import skip_producer_ids
from raftkafka.controller.sessions import BrokerSessions
from raftkafka.controller.unclean_recovery import LogReports, decide_log_reports, decide_raised_epochs, observe_incomplete_logs
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.control_messages import BrokerHeartbeat, BrokerHeartbeatReply, RegisterBroker, RegisterBrokerReply
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import BrokerRegistrationChangeRecord, Record, RegisterBrokerRecord, UnregisterBrokerRecord
from raftkafka.metadata.session_timeouts import granted_timeout_ms, timeout_record

SHUTDOWN_WAIT_MS = 1_000
"""How long the controller may delay its response to a shutdown heartbeat, to save the broker a retry."""


def current_registration(image: MetadataImage, node_id: NodeId, broker_epoch: int) -> BrokerRegistration:
    """Returns the sender's registration. Raises BROKER_ID_NOT_REGISTERED, or STALE_BROKER_EPOCH if it is not the registered process."""
    broker = image.brokers.get(node_id)
    if broker is None:
        raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, f"No broker registration found for broker id {node_id}")
    if broker.broker_epoch != broker_epoch:
        reason = f"Expected broker epoch {broker_epoch}, but got broker epoch {broker.broker_epoch}"
        raise ApiError(ErrorCode.STALE_BROKER_EPOCH, reason)
    return broker


def decide_register(
    image: MetadataImage, request: RegisterBroker, sessions: BrokerSessions, settings: BrokerSettings, rng: random.Random, now_ms: int
) -> Decision:
    """Registers a broker. A `broker_epoch` of -1 in the reply is a placeholder, which the controller replaces with the entry's offset.

    Late or repeated copy: The same process keeps its broker epoch. `request_fence` rejects a copy from an earlier Raft epoch, or one that a
    later request of that process has overtaken. The copy of an exited process cannot replace its successor's registration, because
    `control_links` closes its connection once the successor has connected. If it arrives before that, the successor's registration counts
    as unclean.
    """
    _validate_registration(image, request)
    old = image.brokers.get(request.node_id)
    if old is not None and old.incarnation_id == request.incarnation_id:
        record = _registration_record(request, broker_epoch=old.broker_epoch, fenced=old.fenced)
        record = attrs.evolve(record, in_controlled_shutdown=old.in_controlled_shutdown)
        changes = []
        if old.fenced and request.previous_broker_epoch < 0 and not settings.unsafe_skips(Rule.EXCLUDE_UNCLEAN_FROM_ELR):
            # The broker has opened its logs since it first registered, and found that records are missing.
            changes = changes_without(image, settings, request.node_id, unclean=True)
            if incomplete := set(request.incomplete_partitions):
                changes = [change for change in changes if (change.topic_id, change.partition) in incomplete]
        return Decision(
            reply=RegisterBrokerReply(broker_epoch=old.broker_epoch, session_timeout_ms=settings.broker_session_timeout_ms),
            records=[*changes, record],
            observed=[*observe_changes(image, changes)],
        )
    is_alive = sessions.is_unexpired if settings.like_kafka else sessions.is_valid
    if old is not None and old.is_active and is_alive(request.node_id, now_ms):
        reason = (
            "Another broker is registered with that broker id. If the broker was recently restarted this should self-resolve once the "
            "heartbeat manager expires the broker's session."
        )
        raise ApiError(ErrorCode.DUPLICATE_BROKER_REGISTRATION, reason)
    unclean = old is None or not _has_all_records(request, old)
    if settings.unsafe_skips(Rule.EXCLUDE_UNCLEAN_FROM_ELR):
        unclean = False
    before = Decision()
    if old is not None and old.is_active and not unclean:
        image, before = decide_correlated_failure(image, request.node_id, sessions, settings, now_ms)
    # Files that list no process may be from an earlier release. That does not make a restart unclean, but after an unclean one nothing
    # shows that they are the current files.
    earlier_ids = request.earlier_incarnation_ids
    has_run_with_other_files = old is not None and earlier_ids is not None and old.incarnation_id not in earlier_ids
    is_copy = unclean and (request.may_be_copy or has_run_with_other_files)
    changes = changes_without(image, settings, request.node_id, unclean=unclean, is_copy=is_copy)
    skipped = [skip_producer_ids(image, rng)] if is_copy else []  # The metadata log may be a copy too.
    return Decision(
        reply=RegisterBrokerReply(session_timeout_ms=settings.broker_session_timeout_ms, has_outdated_files=is_copy),
        records=[*before.records, *changes, *skipped, _registration_record(request, broker_epoch=-1, fenced=True)],
        observed=[
            *before.observed,
            observed("broker-registered", node=request.node_id, clean_restart=not unclean, rack=request.rack),
            *observe_changes(image, changes),
        ],
    )


def _has_all_records(request: RegisterBroker, old: BrokerRegistration) -> bool:
    """Returns whether a broker has lost nothing since its last registration.

    A process may exit before it learns that the controller has registered it. It has then changed no log, and has left the broker epoch of
    its predecessor. Its files still list both processes (`storage/recovery/incarnations.py`). So does a copy that was made
    while that process started, although the original has changed since.
    """
    earlier_ids = request.earlier_incarnation_ids or ()
    if earlier_ids and old.incarnation_id not in earlier_ids:
        return False  # The broker may have run with other metadata, such as a backup, which gave out the same broker epoch.
    has_missed_response = len(earlier_ids) > 1
    if has_missed_response and not request.may_be_copy:
        return 0 <= request.previous_broker_epoch <= old.broker_epoch
    return request.previous_broker_epoch == old.broker_epoch


def _validate_registration(image: MetadataImage, request: RegisterBroker) -> None:
    if request.cluster_id != image.cluster_id:
        reason = f"Expected cluster ID {image.cluster_id}, but got cluster ID {request.cluster_id}"
        raise ApiError(ErrorCode.INCONSISTENT_CLUSTER_ID, reason)
    if len(set(request.directories)) != len(request.directories):
        raise ApiError(ErrorCode.INVALID_REGISTRATION, "Duplicate directory ID in request")
    for other in image.brokers.values():
        if other.node_id == request.node_id:
            continue
        for directory in request.directories:
            if directory in other.directories and directory != ZERO_ID:
                reason = f"Broker {other.node_id} is already registered with directory {directory.hex()}"
                raise ApiError(ErrorCode.INVALID_REGISTRATION, reason)


def _registration_record(request: RegisterBroker, *, broker_epoch: int, fenced: bool) -> RegisterBrokerRecord:
    return RegisterBrokerRecord(
        node_id=request.node_id,
        broker_epoch=broker_epoch,
        incarnation_id=request.incarnation_id,
        endpoints=tuple((e.name, e.host, e.port, e.security_protocol) for e in request.listeners),
        rack=request.rack,
        fenced=fenced,
        directories=request.directories,
    )


def decide_heartbeat(
    image: MetadataImage, request: BrokerHeartbeat, sessions: BrokerSessions, logs: LogReports, settings: BrokerSettings, now_ms: int
) -> Decision:
    """Decides a broker's next state: fenced, unfenced, in controlled shutdown or allowed to exit. Handles the reported logs and newly
    failed directories first.

    Late or repeated copy: A heartbeat with an old broker epoch is rejected. `request_fence` rejects one from an earlier Raft epoch, or one
    that a later request has overtaken, so an old `want_fence` or load report cannot follow a newer one. The last heartbeat of an exited
    process can still unfence it, as in Apache Kafka. The broker is fenced again after one session timeout, and acknowledges nothing
    meanwhile. A log report counts only while its broker epoch and its leader epoch are current (`unclean_recovery`).
    """
    broker = image.brokers[request.node_id]
    if request.logs:
        recovery = decide_log_reports(image, request, logs, settings)
        after = _image_after(image, recovery)
        marks = decide_damage_marks(after, request, settings)
        after = _image_after(after, marks)
        raised = decide_raised_epochs(after, request)
        rest = decide_heartbeat(_image_after(after, raised), attrs.evolve(request, logs=()), sessions, logs, settings, now_ms)
        incomplete = observe_incomplete_logs(image, request) if broker.fenced and not rest.reply.is_fenced else []
        records = [*recovery.records, *marks.records, *raised.records, *rest.records]
        events = [*incomplete, *recovery.observed, *marks.observed, *raised.observed, *rest.observed]
        return attrs.evolve(rest, records=records, observed=events)
    if request.offline_directories:
        failed = decide_failed_directories(image, broker, request.offline_directories, settings)
        if failed.records:
            after = _image_after(image, failed)
            rest = decide_heartbeat(after, attrs.evolve(request, offline_directories=()), sessions, logs, settings, now_ms)
            return attrs.evolve(rest, records=[*failed.records, *rest.records], observed=[*failed.observed, *rest.observed])
    caught_up = request.applied_offset >= broker.broker_epoch
    if request.want_shutdown:
        return _decide_shutdown(image, broker, settings, caught_up=caught_up, now_ms=now_ms)
    if broker.fenced:
        if request.want_fence or not caught_up:
            return Decision(reply=BrokerHeartbeatReply(is_caught_up=caught_up, is_fenced=True))
        return _decide_unfence(image, broker, settings)
    if request.want_fence and not _has_unconfirmed_brokers(image, broker, sessions):
        fence = decide_fence(image, request.node_id, settings, why=phrase("reasons.asked-to-be-fenced"))
        return Decision(reply=BrokerHeartbeatReply(is_caught_up=caught_up, is_fenced=True), records=fence.records, observed=fence.observed)
    return Decision(reply=BrokerHeartbeatReply(is_caught_up=caught_up, is_fenced=False))


def _image_after(image: MetadataImage, decision: Decision) -> MetadataImage:
    return image.apply(decision.records, image.offset, image.epoch)[0] if decision.records else image


def _has_unconfirmed_brokers(image: MetadataImage, broker: BrokerRegistration, sessions: BrokerSessions) -> bool:
    """Returns whether another active broker is currently out of contact with this controller.

    That broker may have restarted with an empty disk and not registered yet. A broker that certainly has the records must not hand its
    partitions over to it.
    """
    return any(
        other.is_active and sessions.is_presumed_down(node_id) for node_id, other in image.brokers.items() if node_id != broker.node_id
    )


def _decide_unfence(image: MetadataImage, broker: BrokerRegistration, settings: BrokerSettings) -> Decision:
    changes = [] if broker.in_controlled_shutdown else changes_with(image, settings, broker.node_id)
    record = BrokerRegistrationChangeRecord(node_id=broker.node_id, broker_epoch=broker.broker_epoch, fenced=False)
    return Decision(
        reply=BrokerHeartbeatReply(is_caught_up=True, is_fenced=False),
        records=[record, *changes],
        observed=[observed("broker-unfenced", node=broker.node_id), *observe_changes(image, changes)],
    )


def _decide_shutdown(
    image: MetadataImage, broker: BrokerRegistration, settings: BrokerSettings, *, caught_up: bool, now_ms: int
) -> Decision:
    """Handles a shutdown request. A fenced broker may exit now. An unfenced broker must first leave all ISRs, and then wait until the
    other live brokers have applied that change.
    """
    granted = BrokerHeartbeatReply(is_caught_up=caught_up, is_fenced=broker.fenced, should_shutdown=True)
    if broker.fenced:
        return Decision(reply=granted)
    not_yet = BrokerHeartbeatReply(is_caught_up=caught_up, is_fenced=False)
    applied_by_ms = now_ms + SHUTDOWN_WAIT_MS
    if broker.in_controlled_shutdown:
        return Decision(reply=granted, late_reply=not_yet, applied_by_ms=applied_by_ms)
    changes = changes_without(image, settings, broker.node_id, unclean=False)
    record = BrokerRegistrationChangeRecord(node_id=broker.node_id, broker_epoch=broker.broker_epoch, in_controlled_shutdown=True)
    return Decision(
        reply=granted,
        late_reply=not_yet,
        applied_by_ms=applied_by_ms,
        records=[record, *changes],
        observed=[observed("broker-shutting-down", node=broker.node_id), *observe_changes(image, changes)],
    )


def decide_fence(image: MetadataImage, node_id: NodeId, settings: BrokerSettings, *, why: str) -> Decision:
    """Fences a broker and moves all of its leaderships in one decision. Does nothing if the broker is already fenced."""
    broker = image.brokers.get(node_id)
    if broker is None or broker.fenced:
        return Decision()
    changes = changes_without(image, settings, node_id, unclean=False)
    if settings.unsafe_skips(Rule.FENCE_AND_MOVE_TOGETHER):
        changes = []
    record = BrokerRegistrationChangeRecord(node_id=node_id, broker_epoch=broker.broker_epoch, fenced=True)
    return Decision(
        records=[*changes, record],
        observed=[observed("broker-fenced", node=node_id, why=why), *observe_changes(image, changes)],
    )


def unsafe_decide_delayed_moves(image: MetadataImage, settings: BrokerSettings) -> Decision:
    """Removes a fenced broker from its leaderships and ISRs after the fact. Used only when FENCE_AND_MOVE_TOGETHER is turned off."""
    for node_id, broker in image.brokers.items():
        if broker.fenced and (changes := changes_without(image, settings, node_id, unclean=False)):
            return Decision(records=[*changes], observed=[*observe_changes(image, changes)])
    return Decision()


def unregister_records(image: MetadataImage, node_id: NodeId, settings: BrokerSettings) -> Sequence[Record]:
    """Returns the records that remove a broker permanently, including from all ISRs and ELRs. Raises if it is not registered."""
    broker = image.brokers.get(node_id)
    if broker is None:
        raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, f"Broker ID {node_id} is not currently registered")
    changes = changes_without(image, settings, node_id, unclean=True)
    timeout = [timeout_record(node_id, 0)] if granted_timeout_ms(image.configs, node_id) else []
    return [*changes, *timeout, UnregisterBrokerRecord(node_id=node_id, broker_epoch=broker.broker_epoch)]
