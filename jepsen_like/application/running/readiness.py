"""Tells from the live observations when the faults can begin, and when the application has caught up after them."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection

from jepsen_like.application.checks import progress
from jepsen_like.application.checks.evidence import DATA_KEYS, moved_times
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations
from raftkafka.protocol.api_keys import ApiKey

STABLE_S = 1.0
OUTPUT_QUIET_S = 8.0
"""An output that lacks records although all input is committed gets this long to receive more."""
UNCOMMITTED_QUIET_S = 35.0
"""The same for input that is not committed. A sink may write in large batches, and a share group redelivers after 30 s."""


def has_begun(seen: Observations) -> bool:
    """Whether a client has tried to produce or to consume."""
    return bool(seen.member_events) or any(each.api_key in DATA_KEYS for each in seen.requests)


def is_steady(seen: Observations, instances: int, *, needs_commits: bool) -> bool:
    """Whether every instance has begun, every consumer has received records, and no group is rebalancing.

    A deployed group has committed offsets. Without them, the first crash would make a consumer use auto.offset.reset.
    """
    uncommitted = {each.partition for each in seen.lookups if each.group} & {each.partition for each in seen.deliveries}
    if needs_commits and uncommitted - {each.partition for each in seen.commits if each.is_accepted}:
        return False
    users = {each.client for each in seen.requests if each.api_key in DATA_KEYS} | {each.client for each in seen.member_events}
    joins = (each for each in seen.requests if each.api_key == ApiKey.JOIN_GROUP)
    is_rebalancing = any((each.responded_s or time.time()) > time.time() - STABLE_S for each in joins)
    return len({seen.identity(each).instance for each in users}) == instances and users <= moved_times(seen).keys() and not is_rebalancing


class CatchUp:
    """`missing_ids` returns the inputs that are not in the output yet, if the run checks one."""

    def __init__(self, missing_ids: Callable[[Observations, Logs], Collection[str]] | None) -> None:
        self.state = ""
        """What the run is waiting for."""
        self._missing_ids = missing_ids
        self._missing: int | None = None
        self._start_s = time.time()
        self.output_grew_s = -math.inf

    def is_over(self, seen: Observations) -> bool:
        """Whether nothing is left to do, or all that is left has stopped."""
        logs = Logs(seen)
        missing = len(self._missing_ids(seen, logs)) if self._missing_ids is not None else None
        if self._missing is not None and missing != self._missing:
            self.output_grew_s = time.time()
        self._missing, seen.output_grew_s = missing, self.output_grew_s
        backlogs = progress.backlogs(seen, logs)
        if missing is not None:
            is_uncommitted = seen.shares or any(each.uncommitted for each in progress.group_lags(seen, logs))
            if not missing:
                backlogs = [each for each in backlogs if not each.is_lag or each.since_s < seen.healed_s]
            elif time.time() < max(self._start_s, self.output_grew_s) + (UNCOMMITTED_QUIET_S if is_uncommitted else OUTPUT_QUIET_S):
                self.state = f"{missing:,} input records are not in the output yet"
                return False
        self.state = f"{backlogs[0].client}: {backlogs[0].text}" if backlogs else ""
        return all(progress.is_stuck(seen, each, time.time()) for each in backlogs)
