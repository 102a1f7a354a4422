"""Deliberately wrong variants of the functions in `raftkafka.decisions`, one for each safety rule that those functions implement.

A node imports this module only if its configuration disables a safety rule. Each variant is a plausible but naive implementation, and the
simulator has a stored counter-example for it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any

from raftkafka.base.rules import Rule, Rules
from raftkafka.decisions.table import STANDARD_DECISIONS, Decisions

Function = Callable[..., Any]


def decisions_without(rules: Rules) -> Decisions:
    """Returns the decisions of a node that breaks these rules. Each variant wraps the function so far, so that variants combine."""
    decisions = STANDARD_DECISIONS
    for rule, (name, variant) in VARIANTS.items():
        if rule in rules:
            decisions = decisions.replace({name: partial(variant, getattr(decisions, name))})
    return decisions


def _forget_the_vote(grant_vote: Function, **arguments: Any) -> Any:
    return grant_vote(**{**arguments, "voted_for": None})


def _ignore_the_logs(grant_vote: Function, **arguments: Any) -> Any:
    return grant_vote(**{**arguments, "last_log_term": 0, "last_log_index": 0})


def _accept_any_previous_term(check_append: Function, **arguments: Any) -> Any:
    return check_append(**{**arguments, "prev_log_term": arguments["log"].get(arguments["prev_log_index"], -1)})


def _truncate_after_every_request(check_append: Function, **arguments: Any) -> Any:
    kept = check_append(**arguments)
    return None if kept is None else min(kept, arguments["prev_log_index"] + len(arguments["entry_terms"]))


def _commit_any_term(_: Function, *, commit_index: int, match_indexes: Sequence[int], **unused: Any) -> int:
    return max(commit_index, sorted(match_indexes, reverse=True)[len(match_indexes) // 2])


def _wait_for_a_majority(advance_high_watermark: Function, **arguments: Any) -> Any:
    members = sorted(arguments["maximal_isr"], key=arguments["log_end_offsets"].get, reverse=True)
    return advance_high_watermark(**{**arguments, "maximal_isr": members[: len(members) // 2 + 1]})


def _ignore_min_isr(advance_high_watermark: Function, **arguments: Any) -> Any:
    return advance_high_watermark(**{**arguments, "min_isr": 0})


def _assume_the_proposal_succeeds(_: Function, *, isr: Collection[int], proposed_isr: Collection[int]) -> frozenset[int]:
    return frozenset(proposed_isr)


def _trust_the_high_watermark(may_join_isr: Function, **arguments: Any) -> Any:
    return may_join_isr(**{**arguments, "epoch_start_offset": 0})


def _elect_any_live_replica(_: Function, *, live_replicas: Sequence[int], **unused: Any) -> int | None:
    return live_replicas[0] if live_replicas else None


def _truncate_to_the_high_watermark(_: Function, *, high_watermark: int, **unused: Any) -> int:
    """Follows the protocol before KIP-101."""
    return high_watermark


def _append_every_batch(_: Function, **unused: Any) -> str:
    return "append"


VARIANTS: Mapping[Rule, tuple[str, Function]] = {
    Rule.VOTE_ONCE_PER_EPOCH: ("grant_vote", _forget_the_vote),
    Rule.COMPARE_LOGS: ("grant_vote", _ignore_the_logs),
    Rule.CHECK_PREVIOUS_ENTRY: ("check_append", _accept_any_previous_term),
    Rule.TRUNCATE_ON_CONFLICT: ("check_append", _truncate_after_every_request),
    Rule.COMMIT_ONLY_OWN_EPOCH: ("advance_commit_index", _commit_any_term),
    Rule.COUNT_WHOLE_ISR: ("advance_high_watermark", _wait_for_a_majority),
    Rule.FREEZE_UNDER_MIN_ISR: ("advance_high_watermark", _ignore_min_isr),
    Rule.COUNT_MAXIMAL_ISR: ("maximal_isr", _assume_the_proposal_succeeds),
    Rule.EXPAND_PAST_EPOCH_START: ("may_join_isr", _trust_the_high_watermark),
    Rule.ELECT_FROM_ISR: ("elect_leader", _elect_any_live_replica),
    Rule.TRUNCATE_BY_EPOCH: ("offset_to_follow_from", _truncate_to_the_high_watermark),
    Rule.CHECK_SEQUENCE: ("check_sequence", _append_every_batch),
}
"""For each rule: the name of the decision, and the variant. A variant's first argument is the function that it replaces."""
