"""Removes the group members of a process that has ended. This is the only request that the run sends on the application's behalf.

Their sessions would last another 45 s by default, in which the group does no work. A real cluster produces the same outcome if the process
stays down for that long. The shortcut is not valid for a paused process, which can measure how long it was paused.
"""

from __future__ import annotations

import contextlib

from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations, Process, Session
from raftkafka.client.cluster import ClusterClient
from raftkafka.cluster.faults.queries import with_admin_client
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

_LEAVE_EPOCH = -1
_BROKER_TIMEOUT_KEYS: dict[int, str] = {
    ApiKey.CONSUMER_GROUP_HEARTBEAT: "group.consumer.session.timeout.ms",
    ApiKey.SHARE_GROUP_HEARTBEAT: "group.share.session.timeout.ms",
}
_DEFAULT_BROKER_TIMEOUT_MS = 45_000


def sessions_of(seen: Observations, process: Process) -> dict[tuple[str, str], Session]:
    """Returns the sessions of a process by group and member id."""
    of_instance = {key: session for key, session in seen.sessions.items() if session.instance == process.instance}
    return {key: session for key, session in of_instance.items() if session.at_s >= process.at_s}


def remove_members(cluster: Nodes, watch: Watch, process: Process) -> None:
    """Frees the partitions of a process that has ended. A static member keeps its place for its successor.

    If a coordinator is unavailable, the session timeout still removes the member.
    """
    with watch.now() as seen:
        sessions = {key: session for key, session in sessions_of(seen, process).items() if not session.is_static}

    async def send(client: ClusterClient) -> None:
        for (group, member), session in sessions.items():
            if session.api_key == ApiKey.SHARE_GROUP_HEARTBEAT:
                await client.send_to_coordinator(
                    group, ShareGroupHeartbeatRequest(group_id=group, member_id=member, member_epoch=_LEAVE_EPOCH)
                )
            else:
                await client.send_to_coordinator(group, LeaveGroupRequest(group_id=group, members=[MemberIdentity(member_id=member)]))

    if sessions:
        watch.course.has_removed_members = True
        with contextlib.suppress(ClusterError):
            with_admin_client(cluster.running(), send)


def session_timeout_s(cluster: Nodes, session: Session) -> float:
    """Returns how long a session outlasts its last heartbeat. In the consumer and the share protocol, the brokers decide that."""
    key = _BROKER_TIMEOUT_KEYS.get(session.api_key)
    if key is None:
        return session.timeout_s
    return int(cluster.layout.settings.get(key, _DEFAULT_BROKER_TIMEOUT_MS)) / 1000
