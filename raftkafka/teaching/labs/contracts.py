"""The contract of each decision: which answers are safe, and which let the cluster make progress.

A contract accepts every correct answer, not only the product's. For example, a node may reject a repeated vote request, a controller may
elect any eligible replica, and a follower may remove diverged records in several rounds.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

import attrs

from raftkafka.base.texts import say
from raftkafka.decisions.partitions import MAX_SEQUENCE
from raftkafka.teaching.labs.calls import Call

SAFETY, PROGRESS = "safety", "progress"


@attrs.frozen
class Mistake:
    """A wrong answer: the property that it violates, the key of its explanation, and more values for that explanation."""

    kind: str
    key: str
    values: Mapping[str, Any] = attrs.field(factory=dict)


@attrs.frozen
class WrongAnswer:
    """A call, the solution's answer to it, and what is wrong with that answer. `printed` is the output of the solution's `print` calls."""

    call: Call
    answer: Any
    mistake: Mistake
    printed: str = ""

    def explanation(self, language: str) -> str:
        return say(f"labs.{self.mistake.key}", language, answer=self.answer, **self.call.arguments, **self.mistake.values)


@attrs.frozen
class Contract:
    """`returns` is the key of the text that names the return type. `has_type` checks that type, and `find_mistake` checks the value."""

    returns: str
    has_type: Callable[[Any], bool]
    find_mistake: Callable[[Any, Any], Mistake | None]


def mistake_in(call: Call, answer: Any) -> Mistake | None:
    """Returns what is wrong with an answer of the right type, or None if it is correct."""
    return CONTRACTS[call.function].find_mistake(SimpleNamespace(**call.arguments), answer)


def _vote(given: Any, granted: bool) -> Mistake | None:
    vote = given.voted_for if given.candidate_term == given.current_term else None
    if vote == given.candidate_id:  # The vote has been given. Repeating it is safe even if this node's log has grown since.
        return None
    objection = None
    if given.candidate_term < given.current_term:
        objection = "vote-stale-term"
    elif vote is not None:
        objection = "vote-twice"
    elif given.candidate_last_log_term < given.last_log_term:
        objection = "vote-older-log"
    elif given.candidate_last_log_term == given.last_log_term and given.candidate_last_log_index < given.last_log_index:
        objection = "vote-shorter-log"
    if objection is not None:
        return Mistake(SAFETY, objection) if granted else None
    return None if granted else Mistake(PROGRESS, "vote-withheld")


def _append(given: Any, kept: int | None) -> Mistake | None:
    log, previous = given.log, given.prev_log_index
    if previous not in log:
        return None if kept is None else Mistake(SAFETY, "append-gap")
    if log[previous] != given.prev_log_term:
        return None if kept is None else Mistake(SAFETY, "append-mismatch", {"term": log[previous]})
    if kept is None:
        return Mistake(PROGRESS, "append-rejected")
    if not 0 <= kept <= given.last_log_index:
        return Mistake(SAFETY, "append-outside")
    conflicts = [index for index, term in enumerate(given.entry_terms, previous + 1) if log.get(index, term) != term]
    if conflicts and kept >= conflicts[0]:
        return Mistake(SAFETY, "append-keeps-conflict", {"index": conflicts[0]})
    if kept < given.last_log_index and kept + 1 not in conflicts:
        return Mistake(SAFETY, "append-deletes", {"index": kept + 1})
    return None


def _commit(given: Any, new: int) -> Mistake | None:
    def copies(index: int) -> int:
        return sum(match >= index for match in given.match_indexes)

    voters = len(given.match_indexes)
    if new < given.commit_index:
        return Mistake(SAFETY, "commit-decreases")
    if new > given.commit_index and 2 * copies(new) <= voters:
        return Mistake(SAFETY, "commit-minority", {"copies": copies(new), "voters": voters})
    if new > given.commit_index and given.log[new] != given.current_term:
        return Mistake(SAFETY, "commit-old-term", {"term": given.log[new]})
    ready = [
        index for index in given.match_indexes if index > new and 2 * copies(index) > voters and given.log[index] == given.current_term
    ]
    return Mistake(PROGRESS, "commit-too-low", {"index": max(ready)}) if ready else None


def _high_watermark(given: Any, new: int) -> Mistake | None:
    is_frozen = len(given.isr) < given.min_isr
    if new < given.high_watermark:
        return Mistake(SAFETY, "watermark-decreases")
    if new > given.high_watermark:
        for replica in (*given.isr, *given.maximal_isr):
            if given.log_end_offsets[replica] < new:
                key = "watermark-passes-member" if replica in given.isr else "watermark-passes-joining"
                return Mistake(SAFETY, key, {"replica": replica, "end": given.log_end_offsets[replica]})
        if is_frozen:
            return Mistake(SAFETY, "watermark-under-min-isr")
    if not is_frozen and all(given.log_end_offsets[replica] > new for replica in given.maximal_isr):
        return Mistake(PROGRESS, "watermark-too-low")
    return None


def _lagging(given: Any, is_removed: bool) -> Mistake | None:
    if given.follower_end_offset >= given.leader_end_offset:
        return Mistake(PROGRESS, "isr-removes-idle") if is_removed else None
    if is_removed and given.ms_since_caught_up < given.max_lag_ms:
        return Mistake(PROGRESS, "isr-removes-early")
    if not is_removed and given.ms_since_caught_up > given.max_lag_ms:
        return Mistake(PROGRESS, "isr-keeps-lagging")
    return None


def _joining(given: Any, is_added: bool) -> Mistake | None:
    if given.follower_end_offset < given.high_watermark:
        return Mistake(SAFETY, "isr-adds-below-watermark") if is_added else None
    if given.follower_end_offset < given.epoch_start_offset:
        return Mistake(SAFETY, "isr-adds-below-epoch-start") if is_added else None
    return None if is_added else Mistake(PROGRESS, "isr-excludes")


def _election(given: Any, leader: int | None) -> Mistake | None:
    if leader is None:
        eligible = set(given.live_replicas) & set(given.isr or given.elr)
        return Mistake(PROGRESS, "elect-none", {"replica": min(eligible)}) if eligible else None
    if leader not in given.live_replicas:
        return Mistake(PROGRESS, "elect-down")
    if leader not in (*given.isr, *given.elr):
        return Mistake(SAFETY, "elect-out-of-sync")
    return Mistake(SAFETY, "elect-elr-early") if given.isr and leader not in given.isr else None


def _truncation(given: Any, offset: int) -> Mistake | None:
    later_starts = [start for epoch, start in given.epoch_start_offsets.items() if epoch > given.leader_epoch]
    first_diverged = min(given.log_end_offset, given.leader_end_offset, *later_starts)
    if offset < first_diverged:
        return Mistake(SAFETY, "truncate-too-much")
    # Truncating at the log end offset still removes a later epoch that has no records.
    if offset >= given.log_end_offset > first_diverged and given.log_end_offset not in later_starts:
        return Mistake(PROGRESS, "truncate-nothing", {"offset": first_diverged})
    return Mistake(SAFETY, "truncate-beyond-end") if offset > given.log_end_offset else None


def _sequence(given: Any, verdict: str) -> Mistake | None:
    last = given.recent_batches[-1].last_sequence if given.recent_batches else MAX_SEQUENCE
    expected = 0 if last == MAX_SEQUENCE else last + 1
    if given.base_sequence == expected:
        mistakes = {"reject": Mistake(PROGRESS, "sequence-rejects-next"), "duplicate": Mistake(SAFETY, "sequence-false-duplicate")}
    elif (given.base_sequence, given.last_sequence) in given.recent_batches:
        mistakes = {"append": Mistake(SAFETY, "sequence-appends-retry"), "reject": Mistake(PROGRESS, "sequence-rejects-retry")}
    else:
        out_of_order = Mistake(SAFETY, "sequence-out-of-order", {"expected": expected})
        mistakes = {"append": out_of_order, "duplicate": Mistake(SAFETY, "sequence-false-duplicate")}
    return mistakes.get(verdict)


def _is_bool(answer: Any) -> bool:
    return type(answer) is bool


def _is_int(answer: Any) -> bool:
    return type(answer) is int and abs(answer) < 2**63


def _is_int_or_none(answer: Any) -> bool:
    return answer is None or _is_int(answer)


def _is_verdict(answer: Any) -> bool:
    return isinstance(answer, str) and answer in ("append", "duplicate", "reject")


CONTRACTS: Mapping[str, Contract] = {
    "grant_vote": Contract("type-bool", _is_bool, _vote),
    "check_append": Contract("type-int-or-none", _is_int_or_none, _append),
    "advance_commit_index": Contract("type-int", _is_int, _commit),
    "advance_high_watermark": Contract("type-int", _is_int, _high_watermark),
    "is_lagging": Contract("type-bool", _is_bool, _lagging),
    "may_join_isr": Contract("type-bool", _is_bool, _joining),
    "elect_leader": Contract("type-int-or-none", _is_int_or_none, _election),
    "truncation_offset": Contract("type-int", _is_int, _truncation),
    "check_sequence": Contract("type-verdict", _is_verdict, _sequence),
}
"""The functions that a lab can ask for."""
