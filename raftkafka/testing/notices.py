"""Logs the notices about a fault or a plan in the test's own process.

They are log records and not Python warnings, because many test suites turn warnings into errors. The supervisor reports invalid text.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Collection, Mapping
from pathlib import Path

from raftkafka.faults.kinds import InvalidFault

_LOG = logging.getLogger("raftkafka.testing")


def log_fault_notices(fault: str, node_ids: Collection[int]) -> None:
    """Logs a warning for each part of a fault that has no effect, or that could be read in another way."""
    from raftkafka.faults.parser import parse_fault

    with contextlib.suppress(InvalidFault):
        for notice in parse_fault(fault, node_ids=node_ids).notices:
            _LOG.warning("raftkafka fault %r: %s", fault, notice)


def log_plan_notices(plan: str, log_paths: Mapping[int, Path]) -> None:
    """Like `log_fault_notices`, for the lines of a plan."""
    with contextlib.suppress(InvalidFault):
        for notice in plan_notices(plan, log_paths):
            _LOG.warning("raftkafka plan: %s", notice)


def plan_notices(plan: str, log_paths: Mapping[int, Path]) -> list[str]:
    """Returns the notices of a plan for the nodes that log to these files. Raises `InvalidFault` if it cannot run on them."""
    from raftkafka.cluster.faults.plans import plan_for_running_cluster
    from raftkafka.cluster.layout import NodeLayout

    # Only the supervisor has the layout. A plan needs nothing of it but each node's id and directory.
    nodes = [NodeLayout(node_id=node_id, port=0, controller_port=0, directory=path.parent) for node_id, path in log_paths.items()]
    return list(plan_for_running_cluster(plan, nodes).notices)
