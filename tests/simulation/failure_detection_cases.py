"""For each invariant of failure detection, one call that satisfies it and one that violates it."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.simulation.invariants import failure_detection as detection

FAILURE_DETECTION_CASES: dict[str, tuple[Callable[[], object], Callable[[], object]]] = {
    "F1": (lambda: detection.no_flapping(1, 1, "refused"), lambda: detection.no_flapping(1, 2, "refused")),
    "F2": (
        lambda: detection.shared_stalls_do_not_fence(1, "timed out", only_shared_stalls=False),
        lambda: detection.shared_stalls_do_not_fence(1, "timed out", only_shared_stalls=True),
    ),
    "F3": (
        lambda: detection.stable_without_faults("n1", "session-lost", -1),
        lambda: detection.stable_without_faults("n1", "session-lost", 0),
    ),
    "F4": (lambda: detection.controller_is_elected(1, 40_000), lambda: detection.controller_is_elected(0, 40_000)),
    "F5": (
        lambda: detection.fenced_leaders_stop("records-0", 1, fenced_for_ms=1_000, session_ms=1_000),
        lambda: detection.fenced_leaders_stop("records-0", 1, fenced_for_ms=1_001, session_ms=1_000),
    ),
    "F6": (
        lambda: detection.dead_members_leave("billing", silent_ms=4_000, limit_ms=4_000),
        lambda: detection.dead_members_leave("billing", silent_ms=4_001, limit_ms=4_000),
    ),
    "F7": (
        lambda: detection.abandoned_transactions_end("gone", silent_ms=4_000, limit_ms=4_000),
        lambda: detection.abandoned_transactions_end("gone", silent_ms=4_001, limit_ms=4_000),
    ),
}
