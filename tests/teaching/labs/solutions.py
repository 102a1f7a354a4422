"""Solutions of the built-in labs: the product's, a differently written correct one, and plausible wrong ones."""

from __future__ import annotations

import inspect
import textwrap

from raftkafka.decisions import partitions, raft
from raftkafka.teaching.labs.calls import parameters_of
from raftkafka.teaching.labs.catalog import load_labs

LABS = load_labs()


def reference(lab: str) -> str:
    """Returns the source of the product's module that holds the lab's functions."""
    return inspect.getsource(raft if hasattr(raft, LABS[lab].functions[0]) else partitions)


def source(lab: str, *bodies: str) -> str:
    """Returns a student's file with these function bodies."""
    functions = [
        f"def {name}({', '.join(parameters_of(name))}):\n{textwrap.indent(textwrap.dedent(body).strip(), '    ')}\n"
        for name, body in zip(LABS[lab].functions, bodies, strict=True)
    ]
    return "\n".join([f"# lab: {lab}", *functions])


_UP_TO_DATE = "(candidate_last_log_term, candidate_last_log_index) >= (last_log_term, last_log_index)"
_MAY_VOTE = "(candidate_term > current_term or candidate_term == current_term and voted_for in (None, candidate_id))"
_MATCHES = "if log.get(prev_log_index) != prev_log_term: return None\n"
_CONFLICT = "next((i - 1 for i, term in enumerate(entry_terms, prev_log_index + 1) if log.get(i) != term), last_log_index)"
_FROZEN = "if len(isr) < min_isr: return high_watermark\n"
_LAGS = "return follower_end_offset < leader_end_offset and ms_since_caught_up > max_lag_ms"
_JOINS = "return follower_end_offset >= max(high_watermark, epoch_start_offset)"
_OWN_END = "min([start for epoch, start in epoch_start_offsets.items() if epoch > leader_epoch] + [log_end_offset])"
_NEXT = 'if base_sequence == ((recent_batches[-1].last_sequence + 1) % 2**31 if recent_batches else 0): return "append"\n'

# Where the contract allows it, these give other answers than the product does.
CORRECT = {
    "vote": source(
        "vote",
        """
        if candidate_term < current_term or (candidate_term == current_term and voted_for is not None):
            return False
        if candidate_last_log_term != last_log_term:
            return candidate_last_log_term > last_log_term
        return candidate_last_log_index >= last_log_index
        """,
    ),
    "append-entries": source(
        "append-entries",
        """
        if prev_log_index > last_log_index or log[prev_log_index] != prev_log_term:
            return None
        index = prev_log_index
        while entry_terms and index < last_log_index:
            if entry_terms.pop(0) != log[index + 1]:
                return index
            index += 1
        return last_log_index
        """,
    ),
    "commit-index": source(
        "commit-index",
        """
        for index in range(max(log), commit_index, -1):
            if log[index] == current_term and sum(match >= index for match in match_indexes) > len(match_indexes) / 2:
                return index
        return commit_index
        """,
    ),
    "high-watermark": source(
        "high-watermark",
        """
        while len(isr) >= min_isr and all(log_end_offsets[replica] > high_watermark for replica in maximal_isr):
            high_watermark += 1
        return high_watermark
        """,
    ),
    "isr": source(
        "isr",
        "return not (follower_end_offset == leader_end_offset or ms_since_caught_up < max_lag_ms)",
        "return not (follower_end_offset < high_watermark or follower_end_offset < epoch_start_offset)",
    ),
    "elect-leader": source("elect-leader", "return max(set(live_replicas) & set(isr if len(isr) > 0 else elr), default=None)"),
    "truncate": source("truncate", f"return max(min({_OWN_END}, leader_end_offset), log_end_offset - 1)"),
    "deduplicate": source(
        "deduplicate",
        """
        if (base_sequence, last_sequence) in [(batch.base_sequence, batch.last_sequence) for batch in recent_batches]:
            return "duplicate"
        previous = recent_batches[-1].last_sequence if recent_batches else -1
        return "append" if base_sequence - previous in (1, -2147483647) else "reject"
        """,
    ),
}

# For each lab: the name of the mistake, the explanation that the report must give, and the function bodies.
_WRONG: dict[str, list[tuple[str, ...]]] = {
    "vote": [
        ("always says no", "vote-withheld", "return False"),
        ("forgets its vote", "vote-twice", f"return candidate_term >= current_term and {_UP_TO_DATE}"),
        ("ignores the logs", "vote-shorter-log", f"return {_MAY_VOTE}"),
        ("compares only lengths", "vote-older-log", f"return {_MAY_VOTE} and candidate_last_log_index >= last_log_index"),
    ],
    "append-entries": [
        ("always says no", "append-rejected", "return None"),
        ("ignores the previous term", "append-mismatch", f"return {_CONFLICT} if prev_log_index in log else None"),
        ("always truncates", "append-deletes", f"{_MATCHES}return prev_log_index"),
        ("never truncates", "append-keeps-conflict", f"{_MATCHES}return last_log_index"),
    ],
    "commit-index": [
        ("always says no", "commit-too-low", "return commit_index"),
        ("ignores the term", "commit-old-term", "return max(commit_index, sorted(match_indexes)[(len(match_indexes) - 1) // 2])"),
        ("trusts one node", "commit-minority", "return max(match_indexes) if log[max(match_indexes)] == current_term else commit_index"),
        (
            "waits for all",
            "commit-too-low",
            "n = min(match_indexes)\nreturn max(n, commit_index) if log[n] == current_term else commit_index",
        ),
    ],
    "high-watermark": [
        ("always says no", "watermark-too-low", "return high_watermark"),
        ("counts a majority", "watermark-passes-member", f"{_FROZEN}return max(high_watermark, sorted(log_end_offsets.values())[1])"),
        ("ignores min_isr", "watermark-under-min-isr", "return max(high_watermark, min(log_end_offsets[each] for each in maximal_isr))"),
        ("waits for all", "watermark-too-low", f"{_FROZEN}return max(high_watermark, min(log_end_offsets.values()))"),
    ],
    "isr": [
        ("always says no", "isr-excludes", "return False", "return False"),
        ("trusts the high watermark", "isr-adds-below-epoch-start", _LAGS, "return follower_end_offset >= high_watermark"),
        ("adds everybody", "isr-adds-below-watermark", _LAGS, "return True"),
        ("removes idle followers", "isr-removes-idle", "return ms_since_caught_up > max_lag_ms", _JOINS),
    ],
    "elect-leader": [
        ("always says no", "elect-none", "return None"),
        ("ignores the ISR", "elect-out-of-sync", "return live_replicas[0] if live_replicas else None"),
        ("ignores the ELR", "elect-none", "return next((each for each in live_replicas if each in isr), None)"),
        ("elects a dead replica", "elect-down", "return (isr + elr + [None])[0]"),
    ],
    "truncate": [
        ("always says no", "truncate-nothing", "return log_end_offset"),
        ("uses the high watermark", "truncate-too-much", "return high_watermark"),
        ("trusts the leader's offset", "truncate-nothing", "return min(leader_end_offset, log_end_offset)"),
        ("uses only its own epochs", "truncate-nothing", f"return {_OWN_END}"),
    ],
    "deduplicate": [
        ("always says no", "sequence-rejects-next", 'return "reject"'),
        ("appends everything", "sequence-appends-retry", 'return "append"'),
        (
            "remembers one batch",
            "sequence-rejects-retry",
            f'{_NEXT}return "duplicate" if recent_batches[-1:] == [(base_sequence, last_sequence)] else "reject"',
        ),
        ("rejects every retry", "sequence-rejects-retry", f'{_NEXT}return "reject"'),
    ],
}
WRONG = {(lab, name): (key, source(lab, *bodies)) for lab, cases in _WRONG.items() for name, key, *bodies in cases}
