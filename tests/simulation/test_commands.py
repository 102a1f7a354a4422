"""The output and the exit codes of the simulator's commands. Most tests use fake runs, because real failing runs are hard to find."""

from __future__ import annotations

import tempfile
import time
from functools import cache
from pathlib import Path
from typing import Any

import attrs
import pytest
from click.testing import CliRunner, Result

from jepsen_like.history import read_history
from raftkafka.base.rules import Rule
from raftkafka.cli.commands import commands
from raftkafka.cli.simulator import jobs, many, one_run
from raftkafka.cli.simulator.arguments import run_input
from raftkafka.cli.simulator.trace import merged
from raftkafka.simulation import run as simulation
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.profiles import Profile, profile_names
from raftkafka.simulation.script import Script, parse_script
from raftkafka.simulation.world import Violation
from raftkafka.trace.event_log import TraceLine
from raftkafka.trace.phrases import Category

pytestmark = pytest.mark.essential

PLAN = FaultPlan(
    (
        Fault(at_ms=1_200, duration_ms=300, kind="kill", node="n2"),
        Fault(at_ms=3_000, duration_ms=10, kind="pause", node="n1"),
    )
)
BAD_SEEDS = (5, 7)


def call(*arguments: str) -> Result:
    return CliRunner().invoke(commands, arguments)


def fake_run(seed: int, *, profile: Profile | None = None, plan: FaultPlan | None = None, **_: Any) -> simulation.Result:
    """Returns a fake result, which fails for `BAD_SEEDS` if the plan contains a kill. The lowest failing seed is slow."""
    if seed == min(BAD_SEEDS):
        time.sleep(0.3)
    plan = plan if plan is not None else PLAN
    killed = any(fault.kind == "kill" for fault in plan.faults)
    bad = seed in BAD_SEEDS and killed
    violations = (Violation("a record is lost", invariant="D1 lost", before="it was there", after="it is gone"),) if bad else ()
    values: dict[str, Any] = {field.name: 0 for field in attrs.fields(simulation.Result)}
    return simulation.Result(
        **{**values, "seed": seed, "profile": profile or Profile(), "plan": plan, "violations": violations, "virtual_ms": 20_000}
    )


@cache
def short_plan() -> str:
    """Returns the path of a plan file for a short run."""
    path = Path(tempfile.mkdtemp()) / "short.plan"
    path.write_text("seed 3\nset duration_ms 700\n200 ms +100 kill n2\n", encoding="utf-8")
    return str(path)


@pytest.fixture
def _fake_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (jobs, one_run):
        monkeypatch.setattr(module, "run_seed", fake_run)


# Invalid input


@pytest.mark.parametrize("command", ["sim", "sim-many", "sim-shrink"])
def test_non_numeric_seed_is_rejected(command: str) -> None:
    result = call(command, "--seed", "seven")
    assert result.exit_code == 2
    assert "'seven' is not a valid integer" in result.output


@pytest.mark.parametrize("command", ["sim", "sim-many", "sim-shrink"])
def test_unknown_rule_is_rejected_with_a_suggestion(command: str) -> None:
    result = call(command, "--break", "truncate-by-epochs")
    assert result.exit_code == 2
    assert Rule.TRUNCATE_BY_EPOCH.value in result.output


@pytest.mark.parametrize("command", ["sim", "sim-many", "sim-shrink"])
def test_unknown_profile_is_rejected(command: str) -> None:
    result = call(command, "--profile", "nowhere")
    assert result.exit_code == 2
    assert "nowhere" in result.output


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("seed 7\nset workload.partition 1\n", "workload.partition"),
        ("seed\n", "line 1"),
        ("profile nowhere\n", "nowhere"),
        ("break truncate\n", "truncate"),
        ("seed 1\n\n100 ms +20 kil n1\n", "kil"),
    ],
)
def test_invalid_plan_is_rejected(tmp_path: Path, text: str, expected: str) -> None:
    path = tmp_path / "a.plan"
    path.write_text(text, encoding="utf-8")
    result = call("sim", "--plan", str(path))
    assert result.exit_code == 2
    assert expected in result.output


def test_missing_plan_file_is_rejected() -> None:
    result = call("sim", "--plan", "/nowhere.plan")
    assert result.exit_code == 2
    assert "/nowhere.plan" in result.output


# One seed


@pytest.mark.slow
def test_passing_seed_exits_with_0_and_prints_its_digest() -> None:
    result = call("sim", "--plan", short_plan())
    assert result.exit_code == 0
    assert "seed 3, profile default: passed" in result.output
    assert "digest" in result.output


@pytest.mark.usefixtures("_fake_runs")
def test_violation_report_has_details_plan_and_command_to_reproduce() -> None:
    result = call("sim", "--seed", "5", "--break", "truncate-by-epoch")
    assert result.exit_code == 1
    assert "BROKEN: D1 lost\n  a record is lost\n  before: it was there\n  after:  it is gone\n" in result.output
    assert "seed 5, profile default, without truncate-by-epoch; the plan:\n  1200 ms +300 kill n2\n" in result.output
    assert "Repeat it with: make sim SEED=5 BREAK=truncate-by-epoch\n" in result.output


@pytest.mark.slow
def test_trace_has_no_colors_without_a_terminal() -> None:
    result = call("sim", "--plan", short_plan(), "--trace")
    assert result.exit_code == 0
    assert "\x1b" not in result.output
    assert "LEADS the quorum in epoch 1" in result.output


def test_plan_with_a_misspelled_config_is_a_usage_error(tmp_path: Path) -> None:
    (tmp_path / "plan").write_text("set properties.min.insync.replica 1\n")
    result = call("sim", "--plan", str(tmp_path / "plan"))
    assert (result.exit_code, "Did you mean min.insync.replicas?" in result.output) == (2, True)


@pytest.mark.slow
def test_passed_run_names_the_faults_and_rules_that_had_no_effect(tmp_path: Path) -> None:
    (tmp_path / "plan").write_text("set duration_ms 500\nbreak a-late-end-ends-nothing\n100 ms +100 pause n2\n900000 ms +1000 kill n1\n")
    result = call("sim", "--plan", str(tmp_path / "plan"))
    assert (result.exit_code, " 1 fault in " in result.output) == (0, True)
    assert "'900000 ms +1000 kill n1' was not injected" in result.output
    assert "`raftkafka rules reject-stale-end-txn`" in result.output


def test_unknown_config_is_named_directly_after_its_plan(tmp_path: Path) -> None:
    (tmp_path / "plan").write_text("set properties.no.such.key 3\n")
    assert "plan: no.such.key: unknown key" in call("sim", "--plan", str(tmp_path / "plan")).output


def test_option_that_overrides_a_line_of_the_plan_gets_a_notice(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "plan").write_text("seed 7\nprofile default\n")
    run_input(seed=7, profile_name="default", broken="", plan_file=str(tmp_path / "plan"))
    assert capsys.readouterr() == ("", "")
    run_input(seed=0, profile_name="lagging", broken="", plan_file=str(tmp_path / "plan"))
    output = "".join(capsys.readouterr())
    assert "--seed 0 overrides the plan's line 'seed 7'." in output
    assert "--profile lagging overrides the plan's line 'profile default'." in output


def test_plan_that_names_a_missing_machine_is_a_usage_error(tmp_path: Path) -> None:
    (tmp_path / "plan").write_text("200 ms +100 kill n7\n")
    result = call("sim", "--plan", str(tmp_path / "plan"))
    assert (result.exit_code, "Its machines are n1, n2, n3." in result.output) == (2, True)


@pytest.mark.slow
def test_summary_has_faults_elections_isr_changes_and_the_result() -> None:
    plan = short_plan()
    lines = call("sim", "--plan", plan, "--summary").output.splitlines()
    assert len(lines) < 30
    expected = ("is elected leader", "begins: kill n2", "all faults end", "replaces n2 as leader", "leaves the ISR", "joins the ISR")
    assert [text for text in expected if not any(text in line for line in lines)] == []
    assert lines[-1] == call("sim", "--plan", plan).output.strip(), "the summary must not change the run"


@pytest.mark.slow
def test_history_and_html_are_written_to_the_given_paths(tmp_path: Path) -> None:
    history, page = tmp_path / "history.jsonl", tmp_path / "page.html"
    result = call("sim", "--plan", short_plan(), "--history", str(history), "--html", str(page))
    assert result.exit_code == 0
    assert any(operation.f == "send" for operation in read_history(history).operations)
    assert f"make sim SEED=3 PLAN={short_plan()}" in page.read_text(encoding="utf-8")


def test_identical_trace_lines_of_several_partitions_are_merged() -> None:
    line = TraceLine(at_us=5, who="n1", what=Category.ISR, where="records-0", text="isr is now 1,2")
    others = [attrs.evolve(line, where="records-1"), attrs.evolve(line, where="records-2"), attrs.evolve(line, at_us=6)]
    assert [each.where for each in merged([line, *others])] == ["records-0 +2", "records-0"]


@pytest.mark.slow
def test_every_profile_is_listed() -> None:
    assert [line.split()[0] for line in call("profiles").output.splitlines()] == profile_names()


# Many seeds


@pytest.mark.usefixtures("_fake_runs")
@pytest.mark.slow
def test_lowest_failing_seed_is_reported_even_if_it_finishes_last() -> None:
    result = call("sim-many", "--seed", "1", "--count", "20", "--jobs", "4")
    assert result.exit_code == 1
    assert "Repeat it with: make sim SEED=5\n" in result.output
    assert "SEED=7" not in result.output
    assert "5/20 seeds" in result.output


@pytest.mark.usefixtures("_fake_runs")
def test_keep_going_reports_all_failing_seeds() -> None:
    result = call("sim-many", "--seed", "1", "--count", "20", "--keep-going", "--jobs", "2")
    assert result.exit_code == 1
    assert "seed 5, profile default: D1 lost: a record is lost" in result.output
    assert "make sim SEED=7" in result.output
    assert "20/20 seeds" in result.output
    assert "2 failed" in result.output


@pytest.mark.usefixtures("_fake_runs")
def test_summary_counts_passing_seeds_and_faults() -> None:
    result = call("sim-many", "--seed", "8", "--count", "6", "--jobs", "2")
    assert result.exit_code == 0
    assert "6/6 seeds" in result.output
    assert "all passed\nfaults: 6 kill, 6 pause\n" in result.output


def test_profiles_rotate_by_seed_and_are_summarized_in_a_table() -> None:
    profiles = [("a", Profile(name="a")), ("b", Profile(name="b"))]
    what = many.SeedBatch(first_seed=4, count=3, profiles=profiles)
    assert [what.profile_of(job.seed)[0] for job in what.jobs()] == ["a", "b", "a"]
    stats = many.BatchStats(3)
    for job in what.jobs():
        stats.add(job.profile.name, jobs.Report(job=job, failure=None, virtual_ms=10_000, faults={"kill": 2}))
    table = stats.summary(with_table=True).splitlines()[2:]
    assert [line.split()[:5] for line in table] == [
        ["profile", "seeds", "failed", "virtual", "s"],
        ["a", "2", "0", "20", "4"],
        ["b", "1", "0", "10", "2"],
    ]


# Scripts and shrinking


def test_script_round_trips() -> None:
    script = Script(plan=PLAN, seed=7, profile="default", broken_rules=("a-rule", "b-rule"), settings={"workload.partitions": 1})
    assert parse_script(str(script)) == script
    assert parse_script(f"# A comment\u2028of two lines.\n\n{script}\n# Another.\n") == script


def test_script_with_newer_format_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "x.plan"
    path.write_text("format 1\nseed 7\n")
    assert parse_script(path.read_text()).seed == 7
    path.write_text("format 2\nseeds 7 to 9\n")
    result = call("sim", "--plan", str(path))
    assert result.exit_code == 2
    assert "line 1: it was written by a newer version of raftkafka (format 2; this one reads up to 1)" in result.output


@pytest.mark.usefixtures("_fake_runs")
def test_passing_seed_cannot_be_shrunk(tmp_path: Path) -> None:
    result = call("sim-shrink", "--seed", "1", "--jobs", "1", "--output", str(tmp_path / "x.plan"))
    assert result.exit_code == 2
    assert "violates no invariant" in result.output
