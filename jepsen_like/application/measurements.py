"""What a run has measured of the application while there were no faults."""

from __future__ import annotations

import attrs


@attrs.frozen(kw_only=True)
class Measurements:
    """How the application behaves on a healthy cluster. The defaults mean that nothing was measured."""

    steady_s: float = 0.0
    """The Unix time from which all instances were at work. The first rebalance is over by then, so it distorts no measurement."""
    start_s: float = 0.0
    """The time from the start of a process until it began to produce or to consume."""
    commit_interval_s: float | None = None
    """The time between two offset commits. It is None if no group committed without faults, or if nothing was measured."""
    send_interval_s: float | None = None
    """The longest time between two Produce requests. It is None if the application produced nothing while it was at work."""
    handling_s: float | None = None
    """The usual time from a fetch to the instance's next output or commit."""
    output_delay_s: float | None = None
    """The longest time from an input to its output."""
    sustained_per_s: float | None = None
    """The most inputs per second that the application processed. It is None unless the application fell behind its input."""
    input_per_s: float | None = None
    """The input rate that the run chose for the faults, or the lower one that an input command reached."""

    def __str__(self) -> str:
        parts = [f"starts in {self.start_s:.1f} s"]
        if self.sustained_per_s is not None:
            parts.append(f"sustains {self.sustained_per_s:.3g} inputs per second, and gets {self.input_per_s:.3g}")
        elif self.input_per_s is not None:
            parts.append(f"gets {self.input_per_s:.3g} inputs per second")
        if self.output_delay_s is not None:
            parts.append(f"writes its output within {self.output_delay_s:.1f} s")
        if self.commit_interval_s is not None:
            parts.append(f"commits every {self.commit_interval_s:.1f} s")
        return "; ".join(parts)
