"""The options and the errors that all modes of `raftkafka chaos` share, and the plan of faults that the options describe."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from jepsen_like.chaos.clients.worker import WorkloadSettings
from jepsen_like.chaos.systems import SYSTEMS
from raftkafka.cluster.faults.injector import require_supported
from raftkafka.cluster.faults.plans import DEFAULT_FAULTS, KAFKA_FAILOVER_S, Step, faults_named, random_plan
from raftkafka.cluster.nodes import supported_needs
from raftkafka.faults.kinds import InvalidFault, Runtime


class ChaosError(Exception):
    """The run could not be completed. The message gives the reason."""


class InvalidOptions(ChaosError):
    """The options of the run are invalid. Nothing was started."""


@attrs.frozen(kw_only=True)
class Options:
    """The options of a chaos run."""

    time_s: float = 120.0
    faults: str = DEFAULT_FAULTS
    fault_interval_s: float | None = None
    """The time from the start of one fault to the start of the next. By default, faults follow each other after a few seconds."""
    overlap: int = 1
    """The number of random faults that may be active at once."""
    busy_loops: int = 0
    """The number of processes that compete for CPU time during `time_s`."""
    system: str = "raftkafka"
    broken_rules: str = ""
    like_kafka: bool = False
    settings: Mapping[str, str] = attrs.field(factory=dict)
    """Broker or topic configs for all nodes."""
    max_outage_s: float | None = None
    """The run fails if an outage is longer. By default, outages are only reported."""
    seed: int = 1
    node_count: int = 3
    cluster: str = ""
    """The name of a running cluster to use instead of a temporary one."""
    script: tuple[Step, ...] = ()
    """Faults at fixed times, instead of random faults from the seed."""
    min_after_plan_s: float | None = None
    """If this is set, the run continues for at least this long after the last fault has recovered, even beyond `time_s`."""
    command: str = ""
    """The command that repeats the run."""
    workload: WorkloadSettings = attrs.field(factory=WorkloadSettings)
    directory: Path = Path("chaos")
    """The parent directory of the report directories."""


def checked_plan(options: Options, node_ids: Sequence[int], runtime: Runtime = Runtime.REAL) -> tuple[Step, ...]:
    """Returns the faults of a run. Raises `InvalidOptions` if the cluster cannot execute them."""
    try:
        plan = _plan(options, runtime, node_ids)
        supports = supported_needs(is_raftkafka=options.system == "raftkafka", has_control_sockets=not options.cluster)
        for step in plan:
            require_supported(step.fault, node_ids=node_ids, supports=supports)
    except InvalidFault as error:
        raise InvalidOptions(str(error)) from None
    return plan


def _plan(options: Options, runtime: Runtime, node_ids: Sequence[int]) -> tuple[Step, ...]:
    if options.system not in SYSTEMS:
        raise InvalidOptions(f"there is no system {options.system!r}. The systems are: {', '.join(SYSTEMS)}.")
    if options.broken_rules and options.system != "raftkafka":
        raise InvalidOptions("safety rules can be disabled only in raftkafka.")
    if options.node_count < 1 or options.time_s <= 0:
        raise InvalidOptions("a run needs at least one node and a positive duration.")
    return options.script or random_plan(
        seed=options.seed,
        faults=faults_named(options.faults, runtime, node_ids=node_ids),
        time_s=options.time_s,
        interval_s=options.fault_interval_s,
        overlap=options.overlap,
        failover_s=KAFKA_FAILOVER_S if options.system == "kafka" or options.like_kafka else 0.0,
    )
