"""The events that a node reports. Log lines, metrics, traces and golden tests are all derived from this one stream."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import attrs


@attrs.frozen
class ObservedEvent:
    """An event inside a state machine. `kind` is in kebab case (`became-leader`, `isr-shrunk`, `vote-rejected`)."""

    kind: str
    fields: Mapping[str, Any] = attrs.field(factory=dict)

    def __str__(self) -> str:
        return " ".join([self.kind, *(f"{name}={value}" for name, value in self.fields.items())])


def observed(kind: str, /, **fields: Any) -> ObservedEvent:
    """Returns an `ObservedEvent` with the keyword arguments as its fields, in the given order."""
    return ObservedEvent(kind, fields)
