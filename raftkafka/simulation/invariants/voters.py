"""Invariants of membership changes in the metadata quorum: Q16, Q16a and Q16b of docs/internals/invariants.md."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.ids import NodeId
from raftkafka.base.texts import phrase
from raftkafka.raft.roles import Leader
from raftkafka.simulation.invariants.memory import RaftView, Voter
from raftkafka.simulation.invariants.registry import Breach, invariant


@invariant("Q16", "one-voter-at-a-time")
def one_voter_at_a_time(node_id: NodeId, offset: int, before: Sequence[Voter], after: Sequence[Voter]) -> Breach | None:
    """Each change of the voter set adds one voter or removes one voter.

    The first voter set of a cluster may list any number of voters. Recording the directory id of an existing voter does not count as a
    change.

    Hazard: majorities of the old and the new set do not overlap, so one epoch can have two leaders.
    Source: the thesis, 4.1; KIP-853.
    """
    names_any = [node_id for node_id, directory in before if directory is None]
    known = [(node_id, None if node_id in names_any else directory) for node_id, directory in after]
    if not before or len({*before} ^ {*known}) <= 1:
        return None
    text = phrase("violations.several-voters-changed", offset=offset)
    return Breach(text, f"voters {_names(before)}", f"n{node_id}: voters {_names(after)}")


@invariant("Q16a", "changes-wait-for-commit")
def changes_wait_for_commit(before: RaftView, view: RaftView) -> Breach | None:
    """A leader changes the voter set only after the previous change is committed, and after it has committed an entry of its own epoch.

    Hazard: two uncommitted changes, possibly from different leaders, together change more than one voter.
    Source: the thesis, 4.1; Ongaro, "bug in single-server membership changes" (2015); KIP-853.
    """
    role = view.role
    if not isinstance(role, Leader) or before.role is not role or view.last_change <= before.last_change:
        return None  # A snapshot lowers `last_change`, but changes no voter.
    if view.high_watermark > max(before.last_change, role.start_offset):
        return None
    text = phrase("violations.early-voter-change", who=view.node_id, offset=view.last_change, end=view.high_watermark)
    return Breach(text, f"previous change at {before.last_change}, epoch starts at {role.start_offset}", str(view))


@invariant("Q16b", "leader-is-a-voter")
def leader_is_a_voter(view: RaftView) -> Breach | None:
    """A node becomes the leader only if it is a voter, or if the entry that removes it from the voter set may not be committed yet.

    Hazard: a removed node, or a node with a replaced disk, becomes the controller.
    Source: the thesis, 4.2.2; KIP-853 (a node with a wiped disk is a different voter).
    """
    if view.is_voter or view.last_change >= view.high_watermark:
        return None
    return Breach(phrase("violations.non-voter-elected", who=view.node_id), f"voters {_names(view.voters)}", str(view))


def _names(voters: Sequence[Voter]) -> str:
    return ", ".join(f"n{node_id} {directory[:3].hex() if directory is not None else 'any'}" for node_id, directory in voters)
