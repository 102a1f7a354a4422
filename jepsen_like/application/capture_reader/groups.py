"""Reads how members joined, stayed in and left their groups, in the classic, the consumer and the share protocol."""

from __future__ import annotations

import math
from typing import Any

from jepsen_like.application.capture_reader.pending import Pending
from jepsen_like.application.observations import MemberAction, MemberEvent, Observations, Session

_NO_GENERATION = -1


class GroupReader:
    """Adds the member events and the sessions to the observations."""

    def __init__(self, seen: Observations) -> None:
        self._seen = seen
        self._classic_members: set[tuple[str, str]] = set()
        """The group and the id of each member that has joined with the classic protocol."""

    # The classic protocol

    def read_join_response(self, pending: Pending, response: Any, at_s: float) -> None:
        """Notes a JoinGroup response. A member that the group already has only enters a new generation."""
        self._note_session(pending, response, at_s)
        if response.error_code:
            return
        member = (pending.body.group_id, response.member_id)
        action = MemberAction.CONTINUE if member in self._classic_members else MemberAction.JOIN
        self._classic_members.add(member)
        self._add_event(pending, response.member_id, action, response.generation_id)

    def read_heartbeat_response(self, pending: Pending, response: Any) -> None:
        if not response.error_code:
            self._add_event(pending, pending.body.member_id, MemberAction.CONTINUE, pending.body.generation_id)

    def read_leave_request(self, pending: Pending) -> None:
        """Notes a LeaveGroup request. Up to version 2 it names one member, and later it has a list."""
        members = [member.member_id for member in pending.body.members] or [pending.body.member_id]
        for member in members:
            self._add_event(pending, member, MemberAction.LEAVE, _NO_GENERATION)

    # The consumer and share protocols, in which a heartbeat joins with epoch 0 and leaves with a negative one

    def read_group_heartbeat_request(self, pending: Pending) -> None:
        if pending.body.member_epoch < 0:
            self._add_event(pending, pending.body.member_id, MemberAction.LEAVE, _NO_GENERATION)

    def read_group_heartbeat_response(self, pending: Pending, response: Any, at_s: float) -> None:
        self._note_session(pending, response, at_s)
        if response.error_code or pending.body.member_epoch < 0:
            return
        action = MemberAction.JOIN if pending.body.member_epoch == 0 else MemberAction.CONTINUE
        self._add_event(pending, response.member_id or pending.body.member_id, action, response.member_epoch)

    def _note_session(self, pending: Pending, response: Any, at_s: float) -> None:
        """Notes that an instance holds a member id. A response with an error may have given it one too."""
        member = response.member_id or pending.body.member_id
        if member:
            self._seen.sessions[pending.body.group_id, member] = Session(
                instance=pending.request.connection.instance,
                at_s=at_s,
                api_key=pending.header.api_key,
                is_static=bool(getattr(pending.body, "group_instance_id", None)),
                timeout_s=getattr(pending.body, "session_timeout_ms", math.inf) / 1000,
            )

    def _add_event(self, pending: Pending, member: str, action: MemberAction, generation: int) -> None:
        request = pending.request
        body = pending.body
        event = MemberEvent(
            client=request.client,
            connection=request.connection,
            group=body.group_id,
            member=member,
            at_s=request.responded_s or request.at_s,
            action=action,
            generation=generation,
            is_classic=not hasattr(body, "member_epoch"),
            is_static=bool(getattr(body, "group_instance_id", None) or getattr(body, "instance_id", None)),
        )
        self._seen.member_events.append(event)
