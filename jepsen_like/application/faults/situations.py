"""The situations in which a fault can meet the application, and the steps that bring them about."""

from __future__ import annotations

import enum
from random import Random

import attrs

from jepsen_like.application.faults.instance_plan import DOWN_S
from jepsen_like.application.faults.trials import Load, step_of, usage_of
from jepsen_like.application.observations import Observations
from raftkafka.cluster.faults.plans import Step
from raftkafka.protocol.api_keys import ApiKey

ELECTED_S = 2.0
"""The former leaders return after this long, so a second election meets the retries that the first one has caused."""
HEARTBEAT_TIMEOUT_S = 12.0
"""How long a rebalance waits for the heartbeat that begins it."""
_REBALANCE_ERRORS: dict[int, str] = {
    ApiKey.JOIN_GROUP: "api=Heartbeat error=REBALANCE_IN_PROGRESS",
    ApiKey.CONSUMER_GROUP_HEARTBEAT: "api=ConsumerGroupHeartbeat error=FENCED_MEMBER_EPOCH",
    ApiKey.SHARE_GROUP_HEARTBEAT: "api=ShareGroupHeartbeat error=FENCED_MEMBER_EPOCH",
}
"""The response that makes a member join again, for each group protocol."""


class Situation(enum.Enum):
    """Each value ends a trial's purpose."""

    BUSY = "under steady input"
    IDLE = "while the application is idle"
    LAST_RECORD = "at the last inputs before a pause"
    BURST = "in a burst of input"
    START = "during a start"
    OFFSET_RESET = "during a start without committed offsets"
    REBALANCE = "during a rebalance"
    ELECTION = "after an election"
    RECONNECT = "on new connections"
    SHUTDOWN = "during a graceful shutdown"

    @property
    def word(self) -> str:
        """Its part of a trial's name."""
        return self.name.lower().replace("_", "-")

    @property
    def load(self) -> Load:
        if self is Situation.OFFSET_RESET:
            return Load.IDLE
        return Load.__members__.get(self.name, Load.BUSY)


@attrs.frozen(kw_only=True)
class RoundOptions:
    """What the run may do, and what its cluster is like. `failover_s` is added to faults that the cluster detects only by a timeout."""

    may_crash: bool = False
    may_lose_data: bool = False
    may_change_ports: bool = True
    may_change_load: bool = False
    outage_s: float = 0.0
    """How long a prolonged failure of a request lasts."""
    racks: frozenset[str] = frozenset()
    failover_s: float = 0.0


def possible_situations(seen: Observations, options: RoundOptions, rng: Random) -> dict[Situation, list[Step]]:
    """Returns the situations that this run can bring about, each with the steps that do so."""
    elected = ["all", *usage_of(seen).coordinators]
    situations = {
        Situation.BUSY: [],
        Situation.ELECTION: [step_of(f"elect-leader {target}", rng, duration_s=ELECTED_S) for target in elected],
        Situation.RECONNECT: [step_of("drop-client-connections all", rng, duration_s=0.1)],
    }
    if options.may_change_load:
        situations |= {Situation.IDLE: [], Situation.LAST_RECORD: [], Situation.BURST: []}
    if options.may_crash:
        situations[Situation.START] = [step_of("kill-instance", rng, duration_s=DOWN_S)]
        situations[Situation.SHUTDOWN] = [step_of("restart-instance", rng, duration_s=DOWN_S)]
    if options.may_crash and options.may_change_load and _has_reset_offsets(seen):
        situations[Situation.OFFSET_RESET] = [step_of("expire-offsets", rng, duration_s=DOWN_S)]
    if protocols := sorted({session.api_key for session in seen.sessions.values()}):
        texts = [f"inject-error all {_REBALANCE_ERRORS[api_key]} times=1" for api_key in protocols]
        situations[Situation.REBALANCE] = [step_of(text, rng, duration_s=HEARTBEAT_TIMEOUT_S) for text in texts]
    return situations


def _has_reset_offsets(seen: Observations) -> bool:
    """Returns whether the application commits its input, and has used ListOffsets when its group had no offsets in it."""
    inputs = {send.partition for send in seen.inputs}
    without_offsets = {lookup.partition for lookup in seen.lookups if lookup.group and lookup.offset < 0}
    listed = {lookup.partition for lookup in seen.lookups if lookup.group is None}
    return seen.measured.commit_interval_s is not None and bool(inputs & without_offsets & listed)
