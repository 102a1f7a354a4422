"""The interface between the feeder and a way to send inputs."""

from __future__ import annotations

from typing import Protocol

from jepsen_like.application.inputs.settings import InputRecord


class FeedError(Exception):
    """The input cannot continue. The message is a clause that says why."""


class Source(Protocol):
    """Sends inputs, and marks those that were accepted in the ledger.

    Only the feeder's thread calls the methods. They do not wait for the brokers or the service, and all but `close` may raise `FeedError`.
    """

    @property
    def last_failure(self) -> str | None:
        """The latest failure that did not end the input, as a clause. Any thread may read it."""

    def has_room(self) -> bool:
        """Returns whether the source can take another input now."""

    def send(self, record: InputRecord) -> None:
        """Sends an input, or the duplicate of one."""

    def poll(self) -> None:
        """Collects the outcomes that have arrived."""

    def end_input(self) -> None:
        """Announces that no further input follows."""

    def is_drained(self) -> bool:
        """Returns whether all outcomes have arrived after the end of the input."""

    def stop_waiting(self) -> None:
        """Gives up on the outcomes that have not arrived in time."""

    def close(self) -> None:
        """Drops what is not sent yet, and releases everything."""
