"""The simulator's commands: run one seed, run many seeds, search, shrink a failure, and measure coverage and speed."""

from __future__ import annotations

import math
import random
import sys
from importlib.util import find_spec
from pathlib import Path

import click

from raftkafka.cluster.options.output_files import writable_file
from raftkafka.cluster.options.repeated_options import comma_joined
from raftkafka.operating_system import usable_cpu_count

EXIT_CODES = "Exit codes: 0 success, 1 invariant violation, 2 bad input."
MAX_SEARCH_MINUTES = 1_000_000

seed_option = click.option("--seed", type=int, help="The random seed. The same seed and profile always give the same run. Default: 1.")
profile_option = click.option(
    "--profile",
    "profile_name",
    metavar="NAME|FILE",
    help="The profile to run; see `raftkafka profiles`. NAME+mixed adds every kind of client.",
)
break_option = click.option(
    "--break",
    "broken",
    multiple=True,
    callback=comma_joined,
    metavar="RULE[,RULE]",
    help="Disable these safety rules; see `raftkafka rules`.",
)
plan_option = click.option("--plan", "plan_file", metavar="FILE", help="Inject the faults in this file instead of random faults.")
processes_option = click.option(
    "--jobs", "processes", type=click.IntRange(min=1), help="The number of parallel processes. Default: one per core."
)


@click.command("sim", epilog=EXIT_CODES)
@seed_option
@profile_option
@break_option
@plan_option
@click.option("--summary", is_flag=True, help="Print the faults, elections and ISR changes.")
@click.option("--trace", is_flag=True, help="Print a trace of the important events.")
@click.option("--verbose", is_flag=True, help="Print a full trace, including fetches, heartbeats and follower appends.")
@click.option(
    "--history",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Write the client history to this file, for `raftkafka check`.",
)
@click.option(
    "--html",
    "page",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Write an HTML page with a timeline of the run. It works offline.",
)
def sim(
    seed: int | None,
    profile_name: str | None,
    broken: str,
    plan_file: str | None,
    summary: bool,
    trace: bool,
    verbose: bool,
    page: Path | None,
    history: Path | None,
) -> None:
    """Run one deterministic simulation of a cluster.

    The cluster runs in virtual time. The same seed always gives the same run.
    """
    from raftkafka.cli.simulator.arguments import run_input
    from raftkafka.cli.simulator.one_run import RunOutputs, simulate

    given = run_input(seed=seed, profile_name=profile_name, broken=broken, plan_file=plan_file)
    wanted = RunOutputs(summary=summary, trace=trace or verbose, verbose=verbose, page=page, history=history)
    sys.exit(simulate(given, wanted, plan_file=plan_file))


@click.command("profiles")
def profiles() -> None:
    """List the simulation profiles."""
    from raftkafka.simulation.profiles import load_profile, profile_names

    for name in profile_names():
        description = load_profile(name).description.strip().partition("\n")[0]
        click.echo(f"{name:<16} {description}")


@click.command("sim-many", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--fresh", is_flag=True, help="Start at a random seed.")
@click.option("--count", type=click.IntRange(min=1), default=100, show_default=True, help="The number of seeds.")
@click.option(
    "--profile",
    "profile_name",
    metavar="NAME|FILE|all",
    help="The profile to run. `all` rotates through every profile that is not expected to fail.",
)
@break_option
@click.option("--keep-going", is_flag=True, help="Run all seeds and report every failure.")
@processes_option
def sim_many(seed: int, fresh: bool, count: int, profile_name: str | None, broken: str, keep_going: bool, processes: int | None) -> None:
    """Simulate many seeds in parallel until one fails."""
    from raftkafka.cli.simulator.arguments import profiles_of, rules_of
    from raftkafka.cli.simulator.many import SeedBatch, run_many

    if fresh:
        seed = _fresh_seed()
        click.echo(f"starting at seed {seed}")
    batch = SeedBatch(
        first_seed=seed,
        count=count,
        profiles=profiles_of(profile_name),
        broken_rules=rules_of(broken),
        keep_going=keep_going,
        processes=processes or usable_cpu_count(),
    )
    sys.exit(run_many(batch))


@click.command("sim-search", epilog=EXIT_CODES)
@click.option(
    "--minutes",
    type=click.FloatRange(min=0, max=MAX_SEARCH_MINUTES, min_open=True),
    default=5,
    show_default=True,
    help="The CPU time to spend, summed over all processes.",
)
@click.option("--seed", type=int, help="The first seed. Default: a random one.")
@break_option
@click.option("--keep-going", is_flag=True, help="Spend all the time and report every failure.")
@click.option(
    "--pairs",
    "pairs_file",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Write each pair of features that never occurred together in a run to this file.",
)
@click.option("--exclusions", is_flag=True, help="List the combinations that the search avoids, with the reasons, and exit.")
@click.option("--only", metavar="NAMES", help="Run only these searches, such as cluster or log, separated by commas.")
@processes_option
def sim_search(
    minutes: float,
    seed: int | None,
    broken: str,
    keep_going: bool,
    pairs_file: Path | None,
    exclusions: bool,
    only: str | None,
    processes: int | None,
) -> None:
    """Search for bugs in random combinations of workloads and faults.

    Each seed of a cluster combines workloads, cluster conditions, faults and held messages. A part of the time goes to searches of single
    components. The command ends at the first failure or when its time is spent, and reports the pairs of these
    features that never occurred together in a run.
    """
    from raftkafka.cli.simulator.arguments import rules_of
    from raftkafka.cli.simulator.search import SearchOptions, print_exclusions, search, search_weights

    if math.isnan(minutes):
        raise click.UsageError("--minutes must be a number.")
    if exclusions:
        print_exclusions()
        return
    names = tuple(only.split(",")) if only else ()
    for name in names:
        if name not in search_weights():
            raise click.UsageError(f"--only: there is no search {name!r}. The searches are {', '.join(search_weights())}.")
    options = SearchOptions(
        only=names,
        first_seed=_fresh_seed() if seed is None else seed,
        cpu_minutes=minutes,
        broken_rules=rules_of(broken),
        keep_going=keep_going,
        pairs_file=pairs_file,
        processes=processes or usable_cpu_count(),
    )
    sys.exit(search(options))


def _fresh_seed() -> int:
    return random.SystemRandom().randrange(1, 1_000_000_000)


@click.command("sim-coverage", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--count", type=click.IntRange(min=1), help="The number of seeds. Default: one per profile.")
@click.option(
    "--profile", "profile_name", metavar="NAME|FILE|all", default="all", show_default=True, help="The profile to run, as for sim-many."
)
@processes_option
def sim_coverage(seed: int, count: int | None, profile_name: str, processes: int | None) -> None:
    """Report the broker code that simulations never reach.

    This command needs coverage.py.
    """
    from raftkafka.cli.simulator.arguments import profiles_of

    profile_count = len(profiles_of(profile_name))
    if find_spec("coverage") is None:
        raise click.UsageError("coverage.py is not installed; install it with: pip install coverage")
    from raftkafka.cli.simulator.coverage_run import measure

    sys.exit(
        measure(profile_name=profile_name, seeds=range(seed, seed + (count or profile_count)), processes=processes or usable_cpu_count())
    )


@click.command("sim-shrink", epilog="Exit codes: 0 success, 2 bad input or a run that does not fail.")
@seed_option
@profile_option
@break_option
@plan_option
@click.option("--tries", type=click.IntRange(min=1), default=400, show_default=True, help="The maximum number of runs to try.")
@click.option("--output", type=click.Path(path_type=Path), callback=writable_file, help="The plan file to write. Default: seed-N.plan.")
@processes_option
def sim_shrink(
    seed: int | None,
    profile_name: str | None,
    broken: str,
    plan_file: str | None,
    tries: int,
    output: Path | None,
    processes: int | None,
) -> None:
    """Shrink a failing simulation to a smaller fault plan.

    The result fails in the same way, and `raftkafka sim --plan` runs it.
    """
    from raftkafka.cli.simulator.arguments import run_input
    from raftkafka.cli.simulator.shrink import shrink_seed

    given = run_input(seed=seed, profile_name=profile_name, broken=broken, plan_file=plan_file)
    sys.exit(shrink_seed(given, max_tries=tries, processes=processes or usable_cpu_count(), output=output))


@click.command("sim-speed", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--count", type=click.IntRange(min=1), default=5, show_default=True, help="The number of seeds.")
@click.option("--batches-per-second", type=click.IntRange(min=1), default=50, show_default=True, help="The total rate of both producers.")
def sim_speed(seed: int, count: int, batches_per_second: int) -> None:
    """Measure the speed of the simulator.

    The output is JSON with the virtual seconds that a cluster under load advances per second of CPU time.
    """
    from raftkafka.cli.simulator.speed import measure

    sys.exit(measure(first_seed=seed, count=count, batches_per_second=batches_per_second))
