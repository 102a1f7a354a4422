"""Routes the replica manager's outputs to the fetch links, to the controller (ISR changes) and to the coordinators."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, assert_never

from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.components import Components
from raftkafka.broker.effects import NodeEffect
from raftkafka.broker.quorum.control_frames import ControlReply
from raftkafka.broker.replicas.fetch_links import FetchLinks
from raftkafka.coordinator.base import Coordinator
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.group.coordinator import OFFSETS_TOPIC
from raftkafka.metadata.control_messages import AlterPartitionReply
from raftkafka.replication import values
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

ALTER_PARTITION_TIMEOUT_MS = 5_000


class ReplicaBridge:
    """Executes the outputs of the replica manager, and delivers the controller's responses back to it."""

    def __init__(self, components: Components, links: FetchLinks, *, emit: Callable[[NodeEffect], None]) -> None:
        self._components = components
        self._emit = emit
        self._links = links
        self._now_ms = 0

    def process_pending(self, now_ms: int, wall_ms: int) -> bool:
        """Lets the replica manager complete waiting requests, and executes its outputs. Returns whether other components may
        have new work.
        """
        self._now_ms = now_ms
        notified_others = False
        for output in self._components.replicas.process_pending(now_ms):
            if type(output) is values.SendFetch:
                self._links.send(output.leader_id, output.request)
            else:
                self._execute(output, now_ms, wall_ms)
                notified_others = True
        return notified_others

    def _execute(self, output: values.ReplicaOutput, now_ms: int, wall_ms: int) -> None:
        match output:
            case values.SendFetch():
                raise AssertionError("SendFetch is executed by process_pending")
            case values.HighWatermarkAdvanced():
                topic = self._components.services.image.topics.by_id.get(output.key.topic_id)
                coordinator = self._coordinator_of(topic.name) if topic is not None else None
                if coordinator is None:
                    self._components.services.share.high_watermark_advanced(output.key)
                else:
                    coordinator.high_watermark_advanced(
                        output.key.partition, high_watermark=output.high_watermark, now_ms=now_ms, wall_ms=wall_ms
                    )
            case values.SendAlterPartition():
                self._components.channel.request(output.request, self._altered, deadline_ms=now_ms + ALTER_PARTITION_TIMEOUT_MS)
            case values.OpenLeaderLink():
                self._open(output, now_ms)
            case values.CloseLeaderLink():
                self._links.close(output.leader_id)
            case values.LeadershipGained():
                elected = self._coordinator_of(output.topic)
                if elected is not None:
                    self._components.replicas.watch_high_watermark(output.key)
                    elected.elected(output.key.partition, leader_epoch=output.leader_epoch, now_ms=now_ms, wall_ms=wall_ms)
            case values.LeadershipLost():
                resigned = self._coordinator_of(output.topic)
                if resigned is not None:
                    resigned.resigned(output.key.partition, now_ms=now_ms, wall_ms=wall_ms)
                else:
                    self._components.services.share.leadership_lost(output.key, now_ms, wall_ms)
            case ObservedEvent():
                self._emit(output)
            case _:
                assert_never(output)

    def _coordinator_of(self, topic: str) -> Coordinator[Any] | None:
        """Returns the coordinator that owns an internal topic, or None for any other topic."""
        if topic == OFFSETS_TOPIC:
            return self._components.groups
        if topic == SHARE_STATE_TOPIC:
            return self._components.services.share.coordinator
        return self._components.transactions if topic == TRANSACTIONS_TOPIC else None

    def _open(self, output: values.OpenLeaderLink, now_ms: int) -> None:
        services = self._components.services
        broker = services.image.brokers.get(output.leader_id)
        address = broker.endpoint(services.config.inter_broker_listener_name) if broker is not None else None
        if address is None:
            self._components.replicas.fetch_failed(output.leader_id, now_ms)
        else:
            self._links.open(output.leader_id, address.host, address.port)

    def _altered(self, reply: ControlReply | None) -> None:
        response = reply if isinstance(reply, AlterPartitionReply) else None
        self._components.replicas.alter_partition_reply(response, self._now_ms)
