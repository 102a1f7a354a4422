"""The states of the state machine, as `env.snapshot()` returns them.

Clients never repeat a command, and all nodes apply the same commands in the same order. So the last command identifies a state, and a
state can be a short text that a student recognizes in a report.
"""

from __future__ import annotations

from raftkafka.teaching.labs.projects.interface import Entry

EMPTY_STATE = "empty state"


def last_command_index(log: list[Entry], index: int) -> int:
    """Returns the index of the last entry up to `index` that is not a no-op, or 0 if there is none."""
    index = min(index, len(log))
    while index > 0 and log[index - 1][1] is None:
        index -= 1
    return index


def state_at(log: list[Entry], index: int) -> str:
    """Returns the state of a state machine that has applied a log up to an index."""
    index = last_command_index(log, index)
    return f"state after {log[index - 1][1]}" if index > 0 else EMPTY_STATE


class KnownStates:
    """The states that `env.snapshot()` has returned in a run. None, the value on an empty disk, also stands for the empty state."""

    def __init__(self) -> None:
        self._indexes: dict[str | None, int] = {None: 0, EMPTY_STATE: 0}

    def take(self, log: list[Entry], index: int) -> str:
        """Returns the state at an index of the committed log, and remembers it."""
        state = state_at(log, index)
        self._indexes[state] = last_command_index(log, index)
        return state

    def index_of(self, state: object) -> int | None:
        """Returns the index of the last command in a state, or None if the value is not a state."""
        return self._indexes.get(state) if isinstance(state, str | None) else None
