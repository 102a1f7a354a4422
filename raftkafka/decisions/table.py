"""The decision functions that one node uses."""

from __future__ import annotations

import copy
from collections.abc import Callable, Mapping
from typing import Any

from raftkafka.decisions import partitions, raft

Replacements = Mapping[str, Callable[..., Any]]
"""Functions to use instead of the standard ones, by name."""


class Decisions:
    """One function for each decision. The attributes are assigned without annotations so that each keeps its exact signature."""

    def __init__(self) -> None:
        self.grant_vote = raft.grant_vote
        self.check_append = raft.check_append
        self.advance_commit_index = raft.advance_commit_index
        self.advance_high_watermark = partitions.advance_high_watermark
        self.maximal_isr = partitions.maximal_isr
        self.is_lagging = partitions.is_lagging
        self.may_join_isr = partitions.may_join_isr
        self.elect_leader = partitions.elect_leader
        self.truncation_offset = partitions.truncation_offset
        self.offset_to_follow_from = partitions.offset_to_follow_from
        self.check_sequence = partitions.check_sequence

    def replace(self, replacements: Replacements) -> Decisions:
        """Returns a copy with some functions replaced. Raises `ValueError` for a name that is not a decision."""
        replaced = copy.copy(self)
        for name, function in replacements.items():
            if not hasattr(self, name):
                raise ValueError(f"there is no decision named {name!r}")
            setattr(replaced, name, function)
        return replaced


STANDARD_DECISIONS = Decisions()
