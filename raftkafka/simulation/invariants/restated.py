"""Invariants that merely restate a safety rule. They are not checked while that rule is disabled.

Such an invariant would fail at once and end the run before the real damage, such as data loss, becomes visible. An invariant is not listed
here if it is the only check that detects the disabled rule.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from raftkafka.base.rules import Rule

RESTATED: Mapping[Rule, tuple[str, ...]] = {
    Rule.COMPARE_LOGS: ("Q13",),
    Rule.BUMP_LEADER_EPOCH: ("D10",),
    Rule.KEEP_REMOVED_IN_ELR: ("D14",),
    Rule.EXCLUDE_UNCLEAN_FROM_ELR: ("D9",),
    Rule.CATCH_UP_BEFORE_REMOVING: ("R1",),
    Rule.COUNT_WHOLE_ISR: ("D3a",),
    Rule.ACKS_ALL_WAITS: ("D1a",),
    Rule.WRITE_ACKNOWLEDGEMENTS: ("S2a",),
    Rule.FENCE_OLDER_EPOCH: ("D1a",),
    Rule.OFFSETS_WITH_TRANSACTION: ("C2a",),
    Rule.REPLICATE_PRODUCER_STATE: ("D16",),
    Rule.CLEAN_BELOW_HIGH_WATERMARK: ("K3",),
}


def restated_by(rules: Iterable[Rule]) -> frozenset[str]:
    """Returns the ids of the invariants to ignore while these rules are disabled."""
    return frozenset(each for rule in rules for each in RESTATED.get(rule, ()))
