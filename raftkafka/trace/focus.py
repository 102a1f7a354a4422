"""Describes what the viewer shows when a page opens. `viewer/focus.js` applies it."""

from __future__ import annotations

from typing import Any, Literal

import attrs


@attrs.frozen(kw_only=True)
class Focus:
    """The view, log, messages and moment to show. The viewer chooses a default for each field that is None."""

    view: Literal["logs", "raft", "timeline"] | None = None
    partition: str | None = None
    messages: tuple[str, ...] | None = None
    """Message kinds, such as `fetch`, and message names, such as `BrokerHeartbeat`. Only a name also selects idle messages."""
    at_us: int | None = None
    caption: str | None = None
    nodes: tuple[str, ...] | None = None
    """The hosts to highlight."""
    offset: int | None = None
    """An offset to keep in view and to outline."""
    clients: bool | None = None
    contents: tuple[Literal["value", "sequence"], ...] | None = None
    """The fields to draw in each record of a partition."""

    def as_json(self) -> dict[str, Any]:
        """Returns the fields that are set, under the names that `viewer.show` takes."""
        return {name.removesuffix("_us"): value for name, value in attrs.asdict(self).items() if value is not None}
