"""The options that select faults, which `chaos` and `cluster inject` share."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from raftkafka.cluster.faults.plans import Step

MAX_OVERLAP = 8

scenario_option = click.option(
    "--scenario", metavar="NAME", help="Inject the faults of a named scenario, such as leader-crash; see --list."
)
overlap_option = click.option(
    "--overlap",
    type=click.IntRange(1, MAX_OVERLAP),
    default=1,
    is_flag=False,
    flag_value=2,
    metavar="[COUNT]",
    help="Let up to this many random faults be active at once (2 without a number). By default each fault recovers before the next.",
)


def fixed_plan(context: click.Context) -> tuple[Step, ...]:
    """Returns the steps of `--plan` or `--scenario`, or none if the faults are random. Raises a usage error for invalid input."""
    from raftkafka.cluster.faults.plans import KAFKA_FAILOVER_S, scenario_plan
    from raftkafka.faults.kinds import InvalidFault

    given = context.params
    if given["plan_file"] is None and given["scenario"] is None:
        return ()
    chosen = "--plan" if given["plan_file"] is not None else "--scenario"
    conflicts = {
        "--scenario": chosen == "--plan" and given["scenario"] is not None,
        "--faults": chosen == "--scenario" and given["faults"] is not None,
        "--fault-interval": given["fault_interval_s"],
        "--overlap": given["overlap"] > 1,
    }
    for option, is_given in conflicts.items():
        if is_given:
            raise click.UsageError(f"{option} cannot be combined with {chosen}, which gives the time of each fault.")
    if given["plan_file"] is not None:
        return read_plan(given["plan_file"], seed=given["seed"], has_application=given["application"] is not None)
    is_like_kafka = given["system"] == "kafka" or given["like_kafka"]
    try:
        return scenario_plan(given["scenario"], seed=given["seed"], failover_s=KAFKA_FAILOVER_S if is_like_kafka else 0.0)
    except InvalidFault as error:
        raise click.UsageError(str(error)) from None


def read_plan(path: str, *, seed: int, has_application: bool = False) -> tuple[Step, ...]:
    """Reads a plan file. Raises a usage error if it is unreadable or invalid."""
    from raftkafka.base.text_files import UnreadableText, read_text_file
    from raftkafka.cluster.faults.plans import parse_plan
    from raftkafka.faults.kinds import InvalidFault, Runtime

    try:
        runtime = Runtime.APPLICATION if has_application else Runtime.REAL
        return parse_plan(read_text_file(path, comment_marks="#"), seed=seed, runtime=runtime)
    except (OSError, UnreadableText) as error:
        raise click.UsageError(f"the plan cannot be read: {error}") from None
    except InvalidFault as error:
        raise click.UsageError(f"{path}: {error}") from None


def fault_list() -> str:
    """Returns the output of `--list`: every fault with its default target and amount, the targets, and the scenarios."""
    from raftkafka.cluster.faults.scenarios import SCENARIOS
    from raftkafka.faults.kinds import MOMENTS, SECTIONS, Runtime
    from raftkafka.faults.parser import TARGETS, parse_fault

    lines = []
    for title, kinds in SECTIONS.items():
        real = {name: kind for name, kind in kinds.items() if kind.only is not Runtime.SIMULATOR}
        rows = [f"  {parse_fault(name, Runtime.APPLICATION)!s:<33}{kind.summary}" for name, kind in real.items()]
        lines += [f"{title}:", *rows, ""]
    lines += ["Each fault is shown with its default target and amount, which you can omit or replace.", f"Targets: {TARGETS}"]
    lines += [f"Instances: any, or i1, i2, ... The option at={'|'.join(MOMENTS)} aims a kill or a pause.", ""]
    lines += ["Scenarios:", *(f"  {name:<33}{scenario.summary}" for name, scenario in SCENARIOS.items())]
    return "\n".join(lines)
