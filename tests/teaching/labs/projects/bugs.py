"""The bugs that students typically write, for each project, and those of them whose explanation the tests check."""

from __future__ import annotations

import attrs

from tests.teaching.labs.projects.designs import SOLUTIONS, edited
from tests.teaching.labs.projects.kafka_bugs import KAFKA_BUGS
from tests.teaching.labs.projects.raft_bugs import RAFT_BUGS

__all__ = ["BUGS", "BUG_KINDS", "SOLUTIONS", "Bug", "edited"]

BUG_KINDS = {"raft": RAFT_BUGS, "kafka-replication": KAFKA_BUGS}


@attrs.frozen
class Bug:
    """A reference solution with a bug. `cause` is the key of the explanation that the report of `stage` must give."""

    stage: int
    cause: str
    source: str


BUGS = {
    f"{prefix}: {kind.name}": Bug(kind.stage, kind.cause, kind.source_for(reference))
    for prefix, reference, kinds in (("raft", "raft", RAFT_BUGS), ("kafka", "kafka_replication", KAFKA_BUGS))
    for kind in kinds
    if kind.cause is not None
}
