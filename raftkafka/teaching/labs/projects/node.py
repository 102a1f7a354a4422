"""A node of a project across its restarts: its machine and its disk."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from raftkafka.simulation.machine import Machine
from raftkafka.teaching.labs.projects.interface import Entry, Message, copied


class Node:
    """`stored` is the content of the disk as last seen, and `synced` is what a power failure would leave. Neither is changed in place.

    The log in both begins with the first entry, even if the node has replaced its start with a snapshot (`Checker.stored_form`).
    """

    def __init__(self, node_id: int, machine: Machine, empty_disk: Mapping[str, Any]) -> None:
        self.id = node_id
        self.machine = machine
        self.stored: dict[str, Any] = copied(dict(empty_disk))
        self.synced = self.stored
        self.is_starting = False
        """Whether the student's `__init__` is running."""
        self.handling: Message | None = None
        """The message or request that the student's code is handling."""
        self._power_failures = 0

    @property
    def log(self) -> list[Entry]:
        return self.stored["log"]  # type: ignore[no-any-return]

    @property
    def is_running(self) -> bool:
        return self.machine.process is not None and not self.machine.process.paused

    def flush(self) -> None:
        """Makes the disk durable, as a sync does, or the operating system in the background."""
        if self.machine.process is not None:
            self.synced = self.stored

    def recover(self) -> bool:
        """Drops what was not synced if the machine has lost power since the last call, and returns whether it has."""
        lost_power = self.machine.loss_count > self._power_failures
        if lost_power:
            self.stored, self._power_failures = self.synced, self.machine.loss_count
        return lost_power
