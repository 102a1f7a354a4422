"""The general search derives its runs from the tables, honours its exclusions, and counts only the pairs that really met."""

from __future__ import annotations

import itertools
import random
import re
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner, Result

from raftkafka.base.observed import observed
from raftkafka.base.rules import Rules
from raftkafka.cli.commands import commands
from raftkafka.cli.simulator.arguments import RunInput, run_input
from raftkafka.faults.kinds import KINDS, RELEASE_EVENTS, Runtime, kinds_of
from raftkafka.operating_system import is_linux
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.profiles import SEARCH, Profile, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.search import ingredients
from raftkafka.simulation.search.episodes import draw_episodes
from raftkafka.simulation.search.exclusions import EXCLUSIONS, REQUIREMENTS, UNUSED_FAULTS, describe_exclusions, is_excluded
from raftkafka.simulation.search.ingredients import CONDITIONS, INGREDIENTS, Ingredient
from raftkafka.simulation.search.pairs import MeetingRecorder, Meetings, coverage_of, pair_of
from raftkafka.simulation.search.searches import SEARCHES, Search
from raftkafka.simulation.search.swarm import SEARCHED_KINDS, draw_swarm
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.simulation.world import Violation

NOT_A_WORKLOAD = {
    "crowded_brokers": "places the replicas for the lessons and the balancing profiles",
    "transactions_careless": "is one of the search's limits",
}
HOLDS = [name for name, kind in KINDS.items() if kind.holds_messages]


def call(*arguments: str) -> Result:
    return CliRunner().invoke(commands, arguments)


def plan_of(seed: int) -> FaultPlan:
    profile = load_profile(SEARCH).drawn(seed)
    nodes = tuple(f"n{number}" for number in range(1, profile.node_count + 1))
    return draw_episodes(random.Random(seed), attrs.evolve(profile.faults, duration_ms=profile.duration_ms), nodes)


def test_every_fault_of_the_simulator_is_searched_or_has_a_reason() -> None:
    assert sorted([*SEARCHED_KINDS, *HOLDS, *UNUSED_FAULTS]) == sorted(kinds_of(Runtime.SIMULATOR))


def test_every_client_that_is_off_by_default_has_a_row() -> None:
    base = load_profile(SEARCH).workload
    switched_off = {field.name for field in attrs.fields(WorkloadSettings) if not getattr(base, field.name)}
    switched_on = {path.removeprefix("workload.") for row in INGREDIENTS.values() for path in row.choices}
    assert switched_off - switched_on == set(NOT_A_WORKLOAD)


def test_exclusions_name_existing_rows() -> None:
    rows = [*INGREDIENTS, *kinds_of(Runtime.SIMULATOR)]
    assert len(set(rows)) == len(rows)
    assert {name for each in EXCLUSIONS for name in (*each.these, *each.those)} <= set(rows)
    assert {condition for condition, _ in REQUIREMENTS.values()} <= set(CONDITIONS)


@pytest.mark.slow
def test_two_rows_share_a_swarm_unless_an_exclusion_forbids_it() -> None:
    together = set()
    for seed in range(12_000):
        swarm = draw_swarm(seed)
        together.update(itertools.combinations(sorted((*swarm.kinds, *swarm.ingredients)), 2))
    rows = sorted((*SEARCHED_KINDS, *INGREDIENTS))
    assert together == {pair for pair in itertools.combinations(rows, 2) if not is_excluded(*pair)}


@pytest.mark.slow
def test_no_swarm_overloads_a_slow_disk() -> None:
    overload = {"slow-disks", "frequent-fsyncs", "small-segments"}
    assert not any(overload <= set(draw_swarm(seed).ingredients) for seed in range(2_000))


def test_new_row_joins_the_search_without_a_profile(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(ingredients.INGREDIENTS, "fewer-in-flight", Ingredient({"workload.max_in_flight": (4,)}))
    profile = load_profile(SEARCH)
    assert {profile.drawn(seed).workload.max_in_flight for seed in range(50)} == {4, 5}


@pytest.mark.slow
def test_every_swarm_is_a_valid_cluster_and_its_plan_round_trips() -> None:
    for seed in range(200):
        profile = load_profile(SEARCH).drawn(seed)
        SimCluster(seed=seed, node_count=profile.node_count, default_timeouts=profile.default_timeouts, overrides=profile.properties)
        plan = plan_of(seed)
        assert FaultPlan.parse(str(plan)) == plan


@pytest.mark.slow
def test_plans_hold_messages_across_faults_until_every_event() -> None:
    spanning = []
    for seed in range(30):
        faults = plan_of(seed).faults
        for hold, other in itertools.product(faults, faults):
            spans = hold.at_ms < other.at_ms and other.end_ms <= hold.end_ms
            if hold.kind in HOLDS and other.kind not in HOLDS and other.node == hold.node and spans:
                spanning.append(hold)
    assert {hold.hold.until for hold in spanning} == set(RELEASE_EVENTS)


def test_pairs_meet_only_while_both_are_active() -> None:
    kill, cut, pause = (Fault.parse(f"0 ms +1 {text}") for text in ("kill n1", "cut n1 n2", "pause n2"))
    recorder = MeetingRecorder()
    recorder.fault_injected(kill)
    recorder.observed("n1", observed("message-held", message="VoteRequest"))
    recorder.fault_undone(kill)
    recorder.fault_injected(cut)
    recorder.observed("n1", observed("messages-released", message="VoteRequest", count=1, after="restart"))
    recorder.fault_injected(pause)
    expected = [("VoteRequest", "kill"), ("VoteRequest", "cut"), ("VoteRequest", "restart"), ("cut", "pause")]
    assert recorder.meetings([]).pairs == {pair_of(*pair) for pair in expected}


@pytest.mark.slow
def test_skipped_fault_and_idle_hold_meet_nothing() -> None:
    profile = Profile(duration_ms=1_000)
    profile = attrs.evolve(profile, faults=attrs.evolve(profile.faults, protects_last_replica=True))
    plan = FaultPlan.parse("100 ms +800 hold-inbound n1 message=SnapshotRequest\n200 ms +500 kill-all all\n300 ms +100 power-off n1")
    meetings = run_seed(1, profile=profile, plan=plan).meetings
    assert meetings.kinds == {"kill-all"}
    assert meetings.pairs == set()


def test_coverage_lists_the_pairs_that_never_met_but_not_the_excluded_ones() -> None:
    meetings = Meetings(kinds=frozenset({"kill"})).with_ingredients(["consumers", "quotas"])
    missing = {pair_of(*pair) for table in coverage_of(meetings) for pair in table.missing}
    assert missing.isdisjoint({("consumers", "quotas"), ("consumers", "kill"), ("plain-producers", "acks-one-producers")})
    assert missing >= {("acls", "consumers"), ("consumers", "pause"), ("kill", "pause"), ("VoteRequest", "kill")}


@pytest.mark.slow
def test_plan_file_of_a_seed_repeats_it_without_the_tables(tmp_path: Path) -> None:
    given = RunInput(seed=5, profile_name=SEARCH, profile=load_profile(SEARCH))
    searched = run_seed(given.seed, profile=given.profile)
    concrete = given.without_search()
    path = tmp_path / "seed.plan"
    path.write_text(str(concrete.script(searched.plan, concrete.profile)))
    assert "profile default\n" in path.read_text()
    saved = run_input(seed=None, profile_name=None, broken="", plan_file=str(path))
    assert run_seed(saved.seed, profile=saved.profile, plan=saved.plan).digest == searched.digest


def test_plan_overrides_the_settings_of_the_swarm(tmp_path: Path) -> None:
    seed = next(seed for seed in itertools.count() if "five-nodes" in draw_swarm(seed).ingredients)
    path = tmp_path / "seed.plan"
    path.write_text(f"seed {seed}\nprofile search\nset node_count 4\nset default_timeouts false\n")
    profile = run_input(seed=None, profile_name=None, broken="", plan_file=str(path)).profile.drawn(seed)
    assert (profile.node_count, profile.default_timeouts) == (4, False)


@pytest.mark.long
def test_command_spends_its_time_and_reports_the_missing_pairs(tmp_path: Path) -> None:
    done = call("sim-search", "--seed", "1", "--minutes", "0.0001", "--jobs", "1", "--pairs", str(tmp_path / "pairs.txt"))
    assert done.exit_code == 0, done.output
    assert "1 seed in " in done.output
    assert "a held message and a fault: " in done.output
    assert "SnapshotRequest + ring\n" in (tmp_path / "pairs.txt").read_text()


@pytest.mark.long
def test_command_stops_at_a_failure_and_says_how_to_repeat_it() -> None:
    done = call("sim-search", "--seed", "1", "--jobs", "1", "--only", "cluster", "--break", "acks-all-waits-for-the-high-watermark")
    assert done.exit_code == 1
    assert " failed: " in done.output
    assert "Shrink it with: " in done.output


def _fails_at_seed_12(seed: int, disabled_rules: Rules) -> None:
    if seed == 12:
        raise Violation("the value is wrong", invariant="model")


@pytest.mark.slow
@pytest.mark.skipif(not is_linux(), reason="only a forked worker sees the changed table")
def test_command_runs_another_search_and_says_how_to_repeat_its_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SEARCHES, "example", Search(run=_fails_at_seed_12, weight=1, seeds_per_job=5))
    done = call("sim-search", "--only", "example", "--seed", "1", "--jobs", "1")
    assert done.exit_code == 1
    assert "seed 12 of the search example failed: model: the value is wrong" in done.output
    assert "raftkafka sim-search --only example --seed 12\n" in done.output
    assert "15 seeds in " in done.output


def test_command_rejects_an_unknown_search() -> None:
    done = call("sim-search", "--only", "clutser")
    assert done.exit_code == 2
    assert "The searches are cluster" in done.output


@pytest.mark.parametrize("minutes", ["nan", "inf", "0", "soon"])
def test_command_rejects_a_time_that_is_not_a_positive_number(minutes: str) -> None:
    assert call("sim-search", "--minutes", minutes).exit_code == 2


@pytest.mark.slow
def test_example_plan_of_the_docs_holds_a_marker_until_the_leader_returns(tmp_path: Path) -> None:
    page = (Path(__file__).parents[2] / "docs" / "internals" / "search.md").read_text(encoding="utf-8")
    (plan,) = re.findall(r"```\n(profile .*?)```", page, flags=re.DOTALL)
    (tmp_path / "late.plan").write_text(plan)
    done = call("sim", "--summary", "--plan", str(tmp_path / "late.plan"))
    assert done.exit_code == 0, done.output
    assert "the network releases WriteTxnMarkersRequest, event: leader-return" in done.output


def test_command_lists_every_exclusion_with_its_reason() -> None:
    output = " ".join(call("sim-search", "--exclusions").output.split())
    assert output == " ".join(f"{combination} {reason}" for combination, reason in describe_exclusions())
