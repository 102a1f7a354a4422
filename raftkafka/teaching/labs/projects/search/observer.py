"""Turns each step of a node into events, on which moves wait, and into a signature, by which the search recognizes something new.

The observer reads only messages and disks. It learns the student's own message types as they appear.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from enum import StrEnum

from raftkafka.teaching.labs.projects.checker import Checker, Standing, common_length
from raftkafka.teaching.labs.projects.interface import CLIENT, Entry, Message, fields_of, sender_state_of
from raftkafka.teaching.labs.projects.node import Node


class Event(StrEnum):
    """Something that a step of a node can do."""

    RESTART = "restart"
    NEW_EPOCH = "new-epoch"
    """The node has entered a higher term or leader epoch."""
    LEADER_CHANGE = "leader-change"
    """The node has become the leader."""
    LEADER_RETURN = "leader-return"
    """The node has become the leader, and not for the first time."""
    RESIGNATION = "resignation"
    TRUNCATION = "truncation"
    APPEND = "append"
    COMMIT = "commit"
    NEW_MESSAGE = "new-message"
    """The node has sent a type of message that it had not sent in this term or leader epoch."""


Listener = Callable[[int, list[Event]], None]
"""Is called with a node and the events of its step, if there are any."""


class Observer:
    """Watches one run."""

    def __init__(self, checker: Checker) -> None:
        self.listeners: list[Listener] = []
        self.signatures: dict[Hashable, None] = {}
        """The kinds of step since this was last cleared: what a node in which role received, and what it did in response."""
        self.message_types: dict[str, None] = {}
        self.step_count = 0
        self.last_node = 1
        self.largest_batch = 0
        """The most entries that a node has appended for one message."""
        self.former_leaders: set[int] = set()
        self.lost_as_leader: dict[int, list[Entry]] = {}
        """The log that a former leader had before its last truncation. What it remembers of its followers may now be wrong."""
        self._checker = checker
        self._standings: dict[int, Standing] = {}
        self._logs: dict[int, list[Entry]] = {}
        self._sent_in_step: dict[Hashable, None] = {}
        self._epoch_of_last_send: dict[tuple[int, str], int] = {}
        self._sent_types: set[str] = set()

    def sent(self, message: Message) -> None:
        """Notes a message of the step that is running."""
        if message.sender != CLIENT:
            self.message_types[message.type] = None
        if isinstance(message.sender, int):
            self._sent_in_step[message_kind(message)] = None
            self._sent_types.add(message.type)

    def stepped(self, node: Node) -> None:
        """Notes a step that has ended, and tells the listeners its events."""
        self.step_count += 1
        self.last_node = node.id
        standing = self._checker.standing_of(node)
        before = self._standings.get(node.id, standing)
        events = self._events(node, before, standing)
        self._standings[node.id] = standing
        self._logs[node.id] = node.log
        self.signatures[_input_of(node, before), before.is_leader, tuple(events), tuple(self._sent_in_step)] = None
        self._sent_in_step.clear()
        self._sent_types.clear()
        if events:
            for listener in list(self.listeners):
                listener(node.id, events)

    def _events(self, node: Node, before: Standing, standing: Standing) -> list[Event]:
        if node.is_starting:
            return [Event.RESTART] if node.id in self._standings else []
        events = self._role_events(node, before, standing) if standing != before else []
        log_before = self._logs.get(node.id, node.log)
        if log_before is not node.log:
            events += self._log_events(node, log_before)
        has_new_type = False
        for message_type in self._sent_types:
            has_new_type |= self._epoch_of_last_send.get((node.id, message_type)) != standing.epoch
            self._epoch_of_last_send[node.id, message_type] = standing.epoch
        if has_new_type:
            events.append(Event.NEW_MESSAGE)
        return events

    def _role_events(self, node: Node, before: Standing, standing: Standing) -> list[Event]:
        events = []
        if standing.epoch > before.epoch:
            events.append(Event.NEW_EPOCH)
        if standing.is_leader and (not before.is_leader or standing.epoch > before.epoch):
            events.append(Event.LEADER_CHANGE)
            if node.id in self.former_leaders:
                events.append(Event.LEADER_RETURN)
            self.former_leaders.add(node.id)
        elif before.is_leader and not standing.is_leader:
            events.append(Event.RESIGNATION)
        if standing.committed > before.committed:
            events.append(Event.COMMIT)
        return events

    def _log_events(self, node: Node, log_before: list[Entry]) -> list[Event]:
        events = []
        kept = common_length(log_before, node.log)
        if kept < len(log_before):
            events.append(Event.TRUNCATION)
            if node.id in self.former_leaders:
                self.lost_as_leader[node.id] = log_before
        if kept < len(node.log):
            events.append(Event.APPEND)
            if node.handling is not None and node.handling.sender != CLIENT:
                self.largest_batch = max(self.largest_batch, len(node.log) - kept)
        return events


def message_kind(message: Message) -> Hashable:
    """Returns the type of a message, with the fields that tell a success from a rejection in most designs."""
    flags = [value for value in fields_of(message).values() if value is None or type(value) is bool]
    return message.type, *flags


def _input_of(node: Node, before: Standing) -> Hashable:
    """Returns the kind of message that a node is handling, and whether it is from an earlier, the same or a later epoch."""
    message = node.handling
    if message is None:
        return None
    state = sender_state_of(message)
    if state is None:
        return message.type
    return message_kind(message), state.epoch < before.epoch, state.epoch > before.epoch
