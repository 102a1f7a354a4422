"""Profile files are validated strictly, and each random choice is drawn from the seed independently of the others."""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest

from raftkafka.faults.kinds import KINDS
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile, ProfileError, load_profile, profile_from, profile_names
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.settings_paths import changed_settings, with_settings

CANARY_SEEDS = range(6)


@pytest.mark.slow
def test_all_stored_profiles_load_and_have_a_description() -> None:
    profiles = {name: load_profile(name) for name in profile_names()}
    assert {"swarm", "calm", "canary", "wide"} <= set(profiles)
    assert all(profile.name == name and profile.description for name, profile in profiles.items())
    assert [name for name, profile in profiles.items() if profile.must_fail] == ["canary", "late-commit"]


@pytest.mark.slow
def test_profiles_with_disk_loss_require_two_in_sync_replicas_for_group_offsets() -> None:
    profiles = [profile for profile in map(load_profile, profile_names()) if not profile.must_fail and profile.workload.group_members]
    losing = [profile for profile in profiles if any(KINDS[kind].loses_records for kind in profile.faults.kinds)]
    assert {"default", "power", "swarm"} <= {profile.name for profile in losing}
    assert [profile.name for profile in losing if int(profile.properties.get("min.insync.replicas", "1")) < 2] == []


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("node_cont = 5", "there is no setting 'node_cont'; did you mean 'node_count'?"),
        ("node_count = '5'", "node_count is '5', but must be of type int"),
        ("[faults]\nkinds = ['kil']", "there is no fault 'kil'. Did you mean kill?"),
        ("[faults]\nkind = 5", "there is no setting 'faults.kind'"),
        ("[choices]\n'workload.partition' = [1]", "there is no setting 'partition'; did you mean 'partitions'?"),
        ("name = 'x'", "named after its file"),
        ("node_count = ", "Invalid"),
        ("format = 2\nnodes = 'many'", "it was written by a newer version of raftkafka (format 2; this one reads up to 1)"),
    ],
)
def test_invalid_profile_file_is_rejected(tmp_path: Path, text: str, message: str) -> None:
    path = tmp_path / "mine.toml"
    path.write_text(text.replace("'", '"'))
    with pytest.raises(ProfileError) as raised:
        load_profile(str(path))
    assert message in str(raised.value).replace('"', "'")


def test_unknown_profile_gets_a_suggestion() -> None:
    with pytest.raises(ProfileError, match="did you mean 'swarm'"):
        load_profile("swrm")


def test_choices_are_drawn_independently() -> None:
    both = profile_from("x", {"choices": {"node_count": [3, 5], "properties.log.roll.ms": ["1", "2", "3"]}})
    alone = profile_from("x", {"choices": {"node_count": [3, 5]}})
    assert {both.drawn(seed).node_count for seed in range(20)} == {3, 5}
    assert all(both.drawn(seed).node_count == alone.drawn(seed).node_count for seed in range(20))
    assert both.drawn(1).properties["log.roll.ms"] in ("1", "2", "3")


def test_overridden_setting_is_no_longer_random() -> None:
    before = profile_from("x", {"choices": {"node_count": [5]}})
    after = with_settings(before, {"node_count": 3})
    assert after.drawn(1).node_count == 3
    assert changed_settings(before, after) == {"node_count": 3}


@pytest.mark.slow
def test_canary_profile_fails() -> None:
    assert any(run_seed(seed, profile=load_profile("canary")).violations for seed in CANARY_SEEDS)


@pytest.mark.slow
def test_late_commit_affects_only_transaction_protocol_version_1() -> None:
    lesson = load_profile("late-commit")
    seed = next(seed for seed in range(20) if run_seed(seed, profile=lesson).violations)
    assert not run_seed(seed, profile=with_settings(lesson, {"workload.transactions_old_share": 0.0})).violations


@pytest.mark.slow
def test_healed_core_makes_progress_while_other_nodes_stay_down() -> None:
    profile = attrs.evolve(Profile(), duration_ms=2_000, core_share=1.0)
    for seed in range(3):
        lines: list[str] = []
        result = run_seed(seed, profile=profile, sink=lines.append)
        assert result.violations == ()
        assert any("heals the core" in line for line in lines)


@pytest.mark.slow
def test_faults_do_not_overlap_when_unclean_elections_are_enabled() -> None:
    """This seed plans to stop both in-sync replicas while the third replica is down."""
    result = run_seed(411735084, profile=load_profile("unclean"))
    assert result.plan.faults and result.violations == ()


@pytest.mark.slow
def test_mixed_profile_runs_every_kind_of_client() -> None:
    lines: list[str] = []
    assert run_seed(3, profile=load_profile("quorum+mixed"), sink=lines.append).violations == ()
    for sign in ("transactions were committed", "group=workers", "group=readers"):
        assert any(sign in line for line in lines), sign


@pytest.mark.slow
def test_members_stop_crashing_after_faults_end() -> None:
    profile = with_settings(load_profile("consumer-groups"), {"workload.crash_share": 0.9, "duration_ms": 1_000})
    assert run_seed(1, profile=profile).violations == ()


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_core_does_not_count_on_a_voter_that_has_lost_its_disk(seed: int) -> None:
    auto_join = {"controller.quorum.auto.join.enable": "true"}
    profile = Profile(duration_ms=500, core_share=1.0, dynamic_quorum=True, liveness_ms=15_000, properties=auto_join)
    lines: list[str] = []
    result = run_seed(seed, profile=profile, plan=FaultPlan.parse("400 ms +500 lose-disk n1"), sink=lines.append)
    assert result.violations == ()
    assert any("heals the core n2, n3" in line for line in lines)
