"""Parses the arguments of the simulator's commands. An unknown name raises a usage error (exit code 2) that suggests similar names."""

from __future__ import annotations

import attrs
import click

from raftkafka.base.advice import suggested_command
from raftkafka.base.former_names import CURRENT_NAMES
from raftkafka.base.rules import Rule, UnknownRule, rule_named
from raftkafka.broker.config.loader import ConfigError
from raftkafka.cli.fault_options import plan_text, print_notices
from raftkafka.faults.kinds import InvalidFault
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import DEFAULT, MIXED, SUFFIX, Profile, ProfileError, load_profile, profile_names
from raftkafka.simulation.script import Script, parse_script
from raftkafka.simulation.settings_paths import UnknownSetting, changed_settings, with_settings

DEFAULT_SEED = 1
ALL_PROFILES = "all"


@attrs.frozen(kw_only=True)
class RunInput:
    """The input of one simulation. `profile_name` is the command-line name of the profile that `profile` was derived from."""

    seed: int
    profile_name: str
    profile: Profile
    broken_rules: tuple[Rule, ...] = ()
    plan: FaultPlan | None = None
    ignored_invariants: tuple[str, ...] = ()

    def without_search(self) -> RunInput:
        """Returns the same run as changes to the default profile, if it is a seed of the search.

        A plan file of that form keeps its meaning when the search's tables get new rows.
        """
        if not profile_of(self.profile_name).is_search:
            return self
        return attrs.evolve(self, profile_name=DEFAULT, profile=self.profile.drawn(self.seed))

    def script(self, plan: FaultPlan, profile: Profile) -> Script:
        """Returns a script that reproduces this run with the given fault plan and profile."""
        return Script(
            plan=plan,
            seed=self.seed,
            profile=self.profile_name,
            broken_rules=tuple(rule.value for rule in self.broken_rules),
            ignored_invariants=self.ignored_invariants,
            settings=changed_settings(profile_of(self.profile_name), profile),
        )

    def command(self, *, plan_file: str | None = None, target: str = "sim", page: str | None = None) -> str:
        """Returns the command that runs `target` with this input. `page` is the HTML file that the command should write."""
        rules = tuple(rule.value for rule in self.broken_rules)
        return repeat_command(self.seed, self.profile_name, rules, plan_file=plan_file, target=target, page=page)


def repeat_command(
    seed: int,
    profile_name: str,
    broken_rules: tuple[str, ...],
    *,
    plan_file: str | None = None,
    target: str = "sim",
    page: str | None = None,
) -> str:
    """Returns the shortest command that reproduces a run."""
    variables: dict[str, object] = {"SEED": seed}
    if profile_name != DEFAULT:
        variables["PROFILE"] = profile_name
    if broken_rules:
        variables["BREAK"] = ",".join(broken_rules)
    if plan_file is not None:
        variables["PLAN"] = plan_file
    if page is not None:
        variables["HTML"] = page
    return suggested_command(target, **variables)


def run_input(*, seed: int | None, profile_name: str | None, broken: str, plan_file: str | None) -> RunInput:
    """Builds the input of a run. The command line takes precedence, and the plan file supplies the remaining values."""
    script = script_of(plan_file) if plan_file is not None else None
    name = profile_name or (script.profile if script is not None else None) or DEFAULT
    profile = profile_of(name)
    if script is None:
        return RunInput(seed=DEFAULT_SEED if seed is None else seed, profile_name=name, profile=profile, broken_rules=rules_of(broken))
    for keyword, in_option, in_plan in (("seed", seed, script.seed), ("profile", profile_name, script.profile)):
        if in_option is not None and in_plan is not None and in_option != in_plan:
            print_notices(str(plan_file), [f"--{keyword} {in_option} overrides the plan's line '{keyword} {in_plan}'."])
    if seed is None:
        seed = DEFAULT_SEED if script.seed is None else script.seed
    if profile.is_search:
        profile = profile.drawn(seed)  # The plan's settings must override those of the swarm.
    try:
        profile = with_settings(profile, script.settings)
        _check_configs(profile)
    except (UnknownSetting, ConfigError) as error:
        raise click.UsageError(f"{plan_file}: {error}") from None
    machines = [f"n{number}" for number in range(1, profile.node_count + profile.spare_count + 1)]
    for fault in script.plan.faults:
        if not set(fault.machines) <= set(machines):
            raise click.UsageError(f"{plan_file}: '{fault}' names a machine that this run lacks. Its machines are {', '.join(machines)}.")
    broken_rules = rules_of(broken or ",".join(script.broken_rules))
    enabled = {rule.value for rule in Rule} - {rule.value for rule in broken_rules}
    if left_out := [name for name in script.broken_rules if CURRENT_NAMES.get(name, name) in enabled]:
        print_notices(str(plan_file), [f"--break replaces the plan's `break` line, so these rules stay enabled: {', '.join(left_out)}."])
    return RunInput(
        seed=seed,
        profile_name=name,
        profile=profile,
        broken_rules=broken_rules,
        plan=script.plan,
        ignored_invariants=script.ignored_invariants,
    )


def profile_of(name: str) -> Profile:
    """Loads a profile by name or from a file."""
    try:
        profile = load_profile(name)
        if SUFFIX in name:
            _check_configs(profile.drawn(DEFAULT_SEED))
    except ProfileError as error:
        raise click.UsageError(str(error)) from None
    except ConfigError as error:
        raise click.UsageError(f"{name}: {error}") from None
    return profile


def _check_configs(profile: Profile) -> None:
    """Raises `ConfigError` for a mistake in the broker configs, so that it is not reported as a failed run."""
    SimCluster(seed=0, node_count=profile.node_count, default_timeouts=profile.default_timeouts, overrides=profile.properties)


def profiles_of(name: str | None) -> list[tuple[str, Profile]]:
    """Returns the profiles to rotate through: the named one, or for `all` every profile that is not expected to fail.

    `all` leaves out the search, which has its own command.
    """
    if name not in (ALL_PROFILES, ALL_PROFILES + MIXED):
        return [(name or DEFAULT, profile_of(name or DEFAULT))]
    ending = "" if name == ALL_PROFILES else MIXED
    profiles = [(each + ending, profile_of(each + ending)) for each in profile_names()]
    return [(each, profile) for each, profile in profiles if not profile.must_fail and not profile.is_search]


def rules_of(names: str) -> tuple[Rule, ...]:
    """Parses safety rule names that are separated by commas or spaces."""
    try:
        return tuple(rule_named(name) for name in names.replace(",", " ").split())
    except UnknownRule as error:
        raise click.UsageError(str(error)) from None


def script_of(path: str) -> Script:
    """Reads and parses a plan file, and prints its notices."""
    try:
        script = parse_script(plan_text(path))
    except InvalidFault as error:
        raise click.UsageError(f"{path}: {error}") from None
    print_notices(path, script.notices)
    return script
