"""Raft's three central decisions, in the words of figure 2 of the paper.

The paper numbers entries from 1, so its index of an entry equals our end offset after that entry:

    term = epoch    last_log_index = end_offset    prev_log_index = base_offset    commit_index = high_watermark

A `log` maps the index of each entry to its term. It also holds the index before its first entry, which is 0 with term 0, or the last index
of the snapshot.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence


def grant_vote(
    *,
    candidate_id: int,
    candidate_term: int,
    candidate_last_log_term: int,
    candidate_last_log_index: int,
    current_term: int,
    voted_for: int | None,
    last_log_term: int,
    last_log_index: int,
) -> bool:
    """Returns whether a node votes for a candidate. `voted_for` is the node's vote in `current_term`. (Paper 5.2, 5.4.1)"""
    if candidate_term < current_term:
        return False  # The request is stale.
    if candidate_term == current_term and voted_for not in (None, candidate_id):
        return False  # The node has voted for another candidate in this term.
    # The candidate's log must be at least as up to date: a later last term wins, and with equal terms the longer log wins.
    return (candidate_last_log_term, candidate_last_log_index) >= (last_log_term, last_log_index)


def check_append(
    *, log: Mapping[int, int], last_log_index: int, prev_log_index: int, prev_log_term: int, entry_terms: Sequence[int]
) -> int | None:
    """Returns the index of the last entry that a follower keeps, or None if it rejects the AppendEntries request. (Paper 5.3)

    The follower deletes entries only from the first conflict on, because a delayed request may end before the log does.
    """
    if log.get(prev_log_index) != prev_log_term:
        return None
    for index, term in enumerate(entry_terms, start=prev_log_index + 1):
        if log.get(index) != term:
            return index - 1
    return last_log_index


def advance_commit_index(*, commit_index: int, match_indexes: Sequence[int], current_term: int, log: Mapping[int, int]) -> int:
    """Returns the leader's new commit index. `match_indexes` has one number for each voter, including the leader. (Paper 5.3, 5.4.2)

    An entry of an earlier term can still be overwritten although a majority has it (figure 8), so it is committed only along with a later
    entry of the current term.
    """
    on_majority = sorted(match_indexes, reverse=True)[len(match_indexes) // 2]
    if on_majority > commit_index and log[on_majority] == current_term:
        return on_majority
    return commit_index
