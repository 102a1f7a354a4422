"""The table of the searches that `raftkafka sim-search` runs besides the search of whole clusters.

To add a search, write a function that runs one seed and add a row to `SEARCHES`. The command then gives the search its share of the CPU
time, reports its failures, and runs it alone with `--only NAME`.

The weights are percentages. A search gets more time if it keeps reaching new code, and at least the time that it needs for its planted
bugs. The section "CPU time" of docs/internals/search.md has the measurements.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.rules import Rules
from raftkafka.simulation.components import (
    controller_search,
    fetch_session_search,
    group_search,
    log_search,
    share_search,
    transaction_search,
)
from raftkafka.simulation.components.raft import short_run as raft_short_run
from raftkafka.simulation.components.replication import walk as replication_walk
from raftkafka.simulation.disk_cases import simulated as disk_cases

CLUSTER = "cluster"
"""The name of the search of whole clusters, which runs the profile `search`."""
CLUSTER_WEIGHT = 55


@attrs.frozen(kw_only=True)
class Search:
    """A search whose runs depend only on their seeds."""

    run: Callable[[int, Rules], object]
    """Runs one seed with these safety rules disabled. It fails by raising `Violation` or any other exception, whose notes are printed."""
    weight: int
    """The CPU time of this search, relative to the other weights and to `CLUSTER_WEIGHT`."""
    seeds_per_job: int = 1
    """How many seeds a worker process runs at a time. They should take about a second together."""


SEARCHES: Mapping[str, Search] = {
    "log": Search(run=log_search.run_seed, weight=5, seeds_per_job=20),
    "replication": Search(run=replication_walk.run_seed, weight=8, seeds_per_job=8),
    "controller": Search(run=controller_search.run_seed, weight=2, seeds_per_job=15),
    "raft": Search(run=raft_short_run.run_seed, weight=10, seeds_per_job=10),
    "groups": Search(run=group_search.run_seed, weight=4, seeds_per_job=20),
    "transactions": Search(run=transaction_search.run_seed, weight=1, seeds_per_job=30),
    "shares": Search(run=share_search.run_seed, weight=1, seeds_per_job=25),
    "fetch-sessions": Search(run=fetch_session_search.run_seed, weight=1, seeds_per_job=25),
    "disks": Search(run=disk_cases.run_seed, weight=13),
}
