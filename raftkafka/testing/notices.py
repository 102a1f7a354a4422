"""Logs the notices about a fault or a plan in the test's own process.

They are log records and not Python warnings, because many test suites turn warnings into errors. The supervisor reports invalid text.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Collection

from raftkafka.faults.kinds import InvalidFault

_LOG = logging.getLogger("raftkafka.testing")


def log_fault_notices(fault: str, node_ids: Collection[int]) -> None:
    """Logs a warning for each part of a fault that has no effect, or that could be read in another way."""
    from raftkafka.faults.parser import parse_fault

    with contextlib.suppress(InvalidFault):
        for notice in parse_fault(fault, node_ids=node_ids).notices:
            _LOG.warning("raftkafka fault %r: %s", fault, notice)


def log_plan_notices(plan: str, node_ids: Collection[int]) -> None:
    """Like `log_fault_notices`, for the lines of a plan."""
    from raftkafka.cluster.faults.plans import plan_notices

    with contextlib.suppress(InvalidFault):
        for notice in plan_notices(plan, node_ids):
            _LOG.warning("raftkafka plan: %s", notice)
