"""ShareGroupHeartbeat (key 76), version 1."""

from __future__ import annotations

from raftkafka.protocol.messages.consumer_group_heartbeat import Assignment
from raftkafka.protocol.schema import INT16, INT32, STRING, array, field, message


@message("1", flexible="0+")
class ShareGroupHeartbeatRequest:
    group_id: str = field(STRING, "0+")
    member_id: str = field(STRING, "0+")
    member_epoch: int = field(INT32, "0+")
    rack_id: str | None = field(STRING, "0+", nullable="0+", default=None)
    subscribed_topic_names: list[str] | None = field(array(STRING), "0+", nullable="0+", default=None)


@message("1", flexible="0+")
class ShareGroupHeartbeatResponse:
    throttle_time_ms: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    member_id: str | None = field(STRING, "0+", nullable="0+", default=None)
    member_epoch: int = field(INT32, "0+")
    heartbeat_interval_ms: int = field(INT32, "0+")
    assignment: Assignment | None = field(Assignment, "0+", nullable="0+", default=None)
