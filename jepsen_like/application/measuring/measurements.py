"""What a run has measured of the application while there were no faults."""

from __future__ import annotations

import attrs


@attrs.frozen(kw_only=True)
class Measurements:
    """How the application behaves on a healthy cluster. The defaults mean that nothing was measured."""

    start_s: float = 0.0
    """The time from the start of a process until it moved records."""
    commit_interval_s: float | None = None
    """The time between two offset commits. It is None if no group committed without faults, or if nothing was measured."""
    output_delay_s: float | None = None
    """The longest time from an input to its output."""
