"""Ends the group sessions and the transactions of a process that is dead or paused, as their timeouts would.

Those timeouts are 45 s and 60 s by default, and the group does no work until they expire. So the run sends the requests with which an
administrator removes a member and fences a producer.
"""

from __future__ import annotations

import contextlib

from jepsen_like.application.observations import Observations, Process, Session
from jepsen_like.application.running.watch import Watch
from raftkafka.client.cluster import TRANSACTION_COORDINATOR, ClusterClient
from raftkafka.cluster.faults.queries import with_admin_client
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

_LEAVE_EPOCH = -1
_TRANSACTION_TIMEOUT_MS = 10_000


def sessions_of(seen: Observations, process: Process) -> dict[tuple[str, str], Session]:
    """Returns the sessions of a process by group and member id."""
    of_instance = {key: session for key, session in seen.sessions.items() if session.instance == process.instance}
    return {key: session for key, session in of_instance.items() if session.at_s >= process.at_s}


def release_sessions(cluster: Nodes, watch: Watch, process: Process) -> None:
    """Frees the partitions and the transactions of a process that has ended. A static member keeps its place for its successor."""
    with watch.now() as seen:
        sessions = {key: session for key, session in sessions_of(seen, process).items() if not session.is_static}
        transactional_ids = []
        for transactional_id, (instance, used_s) in seen.transactional_ids.items():
            if instance == process.instance and used_s >= process.at_s:
                transactional_ids.append(transactional_id)
    expire(cluster, sessions, transactional_ids)


def expire(cluster: Nodes, sessions: dict[tuple[str, str], Session], transactional_ids: list[str]) -> None:
    """Aborts the open transactions and removes the members. If a coordinator is unavailable, the timeouts still do that."""

    async def send(client: ClusterClient) -> None:
        for name in transactional_ids:
            request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=_TRANSACTION_TIMEOUT_MS)
            await client.send_to_coordinator(name, request, key_type=TRANSACTION_COORDINATOR)
        for (group, member), session in sessions.items():
            if session.api_key == ApiKey.SHARE_GROUP_HEARTBEAT:
                await client.send_to_coordinator(
                    group, ShareGroupHeartbeatRequest(group_id=group, member_id=member, member_epoch=_LEAVE_EPOCH)
                )
            else:
                await client.send_to_coordinator(group, LeaveGroupRequest(group_id=group, members=[MemberIdentity(member_id=member)]))

    if sessions or transactional_ids:
        with contextlib.suppress(ClusterError):
            with_admin_client(cluster.running(), send)
