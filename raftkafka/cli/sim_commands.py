"""The simulator's commands: run one seed, run many seeds, shrink a failure, and measure coverage and speed."""

from __future__ import annotations

import random
import sys
from importlib.util import find_spec
from pathlib import Path

import click

from raftkafka.cluster.output_files import writable_file
from raftkafka.operating_system import usable_cpu_count

EXIT_CODES = "Exit code: 0 good, 1 an invariant is broken, 2 bad input."

seed_option = click.option("--seed", type=int, help="The seed; with its profile it decides everything. Default: 1.")
profile_option = click.option(
    "--profile",
    "profile_name",
    metavar="NAME|FILE",
    help="What to run; `raftkafka profiles` lists them. NAME+mixed: with clients of every kind.",
)
break_option = click.option(
    "--break", "broken", default="", metavar="RULE[,RULE]", help="Run without these rules; `raftkafka rules` lists them."
)
plan_option = click.option("--plan", "plan_file", metavar="FILE", help="Do this to the cluster instead of what the seed draws.")
processes_option = click.option("--jobs", "processes", type=click.IntRange(min=1), help="Processes at once. Default: one per core.")


@click.command("sim", epilog=EXIT_CODES)
@seed_option
@profile_option
@break_option
@plan_option
@click.option("--trace", is_flag=True, help="Print what happens, a line for each thing worth knowing.")
@click.option("--verbose", is_flag=True, help="Print everything: fetches, heartbeats, what followers append.")
@click.option(
    "--history",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Write what the clients did and saw, as `raftkafka check` reads it.",
)
@click.option(
    "--html",
    "page",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Write a page that shows the run: open it in a browser, no network needed.",
)
def sim(
    seed: int | None,
    profile_name: str | None,
    broken: str,
    plan_file: str | None,
    trace: bool,
    verbose: bool,
    page: Path | None,
    history: Path | None,
) -> None:
    """Run one deterministic simulation of a cluster.

    The cluster runs in virtual time. The same seed always gives the same run.
    """
    from raftkafka.cli.sim_input import run_input
    from raftkafka.cli.simulate import RunOutputs, simulate

    given = run_input(seed=seed, profile_name=profile_name, broken=broken, plan_file=plan_file)
    sys.exit(simulate(given, RunOutputs(trace=trace or verbose, verbose=verbose, page=page, history=history), plan_file=plan_file))


@click.command("profiles")
def profiles() -> None:
    """List the simulation profiles."""
    from raftkafka.simulation.profiles import load_profile, profile_names

    for name in profile_names():
        description = load_profile(name).description.strip().partition("\n")[0]
        click.echo(f"{name:<16} {description}")


@click.command("sim-many", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--fresh", is_flag=True, help="Begin at a seed that chance chooses.")
@click.option("--count", type=click.IntRange(min=1), default=100, show_default=True, help="How many seeds.")
@click.option("--profile", "profile_name", metavar="NAME|FILE|all", help="`all`: the profiles take turns, but for those that must fail.")
@break_option
@click.option("--keep-going", is_flag=True, help="Run all seeds, and tell of every failure.")
@processes_option
def sim_many(seed: int, fresh: bool, count: int, profile_name: str | None, broken: str, keep_going: bool, processes: int | None) -> None:
    """Simulate many seeds in parallel until one fails."""
    from raftkafka.cli.sim_input import profiles_of, rules_of
    from raftkafka.cli.sim_many import SeedBatch, run_many

    if fresh:
        seed = random.SystemRandom().randrange(1, 1_000_000_000)
        click.echo(f"from seed {seed} on")
    batch = SeedBatch(
        first_seed=seed,
        count=count,
        profiles=profiles_of(profile_name),
        broken_rules=rules_of(broken),
        keep_going=keep_going,
        processes=processes or usable_cpu_count(),
    )
    sys.exit(run_many(batch))


@click.command("sim-coverage", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--count", type=click.IntRange(min=1), help="How many seeds. Default: one per profile.")
@click.option("--profile", "profile_name", metavar="NAME|FILE|all", default="all", show_default=True, help="As for sim-many.")
@processes_option
def sim_coverage(seed: int, count: int | None, profile_name: str, processes: int | None) -> None:
    """Report the broker code that simulations never reach.

    This command needs coverage.py.
    """
    from raftkafka.cli.sim_input import profiles_of

    profile_count = len(profiles_of(profile_name))
    if find_spec("coverage") is None:
        raise click.UsageError("coverage.py is not installed; install it with: pip install coverage")
    from raftkafka.cli.sim_coverage import measure

    sys.exit(
        measure(profile_name=profile_name, seeds=range(seed, seed + (count or profile_count)), processes=processes or usable_cpu_count())
    )


@click.command("sim-shrink", epilog=EXIT_CODES)
@seed_option
@profile_option
@break_option
@plan_option
@click.option("--tries", type=click.IntRange(min=1), default=400, show_default=True, help="How many runs to spend on it.")
@click.option("--output", type=click.Path(path_type=Path), callback=writable_file, help="Where to write the script. Default: seed-N.plan")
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
    from raftkafka.cli.sim_input import run_input
    from raftkafka.cli.sim_shrink import shrink_seed

    given = run_input(seed=seed, profile_name=profile_name, broken=broken, plan_file=plan_file)
    sys.exit(shrink_seed(given, max_tries=tries, processes=processes or usable_cpu_count(), output=output))


@click.command("sim-speed", epilog=EXIT_CODES)
@click.option("--seed", type=int, default=1, show_default=True, help="The first seed.")
@click.option("--count", type=click.IntRange(min=1), default=5, show_default=True, help="How many seeds.")
@click.option("--batches-per-second", type=click.IntRange(min=1), default=50, show_default=True, help="Of both producers together.")
def sim_speed(seed: int, count: int, batches_per_second: int) -> None:
    """Measure the speed of the simulator.

    The output is JSON with the virtual seconds that a cluster under load advances per second of CPU time.
    """
    from raftkafka.cli.sim_speed import measure

    sys.exit(measure(first_seed=seed, count=count, batches_per_second=batches_per_second))
