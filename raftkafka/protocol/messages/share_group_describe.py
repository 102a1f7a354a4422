"""ShareGroupDescribe (key 77), version 1."""

from __future__ import annotations

from raftkafka.protocol.messages.consumer_group_describe import Assignment
from raftkafka.protocol.schema import BOOL, INT16, INT32, STRING, array, field, message, struct


@message("1", flexible="0+")
class ShareGroupDescribeRequest:
    group_ids: list[str] = field(array(STRING), "0+")
    include_authorized_operations: bool = field(BOOL, "0+")


@struct
class Member:
    member_id: str = field(STRING, "0+")
    rack_id: str | None = field(STRING, "0+", nullable="0+", default=None)
    member_epoch: int = field(INT32, "0+")
    client_id: str = field(STRING, "0+")
    client_host: str = field(STRING, "0+")
    subscribed_topic_names: list[str] = field(array(STRING), "0+")
    assignment: Assignment = field(Assignment, "0+")


@struct
class DescribedGroup:
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    group_id: str = field(STRING, "0+")
    group_state: str = field(STRING, "0+")
    group_epoch: int = field(INT32, "0+")
    assignment_epoch: int = field(INT32, "0+")
    assignor_name: str = field(STRING, "0+")
    members: list[Member] = field(array(Member), "0+")
    authorized_operations: int = field(INT32, "0+", default=-(2**31))


@message("1", flexible="0+")
class ShareGroupDescribeResponse:
    throttle_time_ms: int = field(INT32, "0+")
    groups: list[DescribedGroup] = field(array(DescribedGroup), "0+")
