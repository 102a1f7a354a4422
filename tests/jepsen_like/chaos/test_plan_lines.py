"""Every line of a plan for real brokers has an effect, gets a notice or is rejected. No processes are started."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen_like.chaos.options import ChaosError, Options
from raftkafka.cli.commands import commands
from raftkafka.cluster.faults.plans import parse_whole_plan, plan_for_running_cluster
from raftkafka.cluster.layout import NodeLayout
from raftkafka.faults.kinds import InvalidFault

FAULT = "1 ms +1 pause n1\n"
Chaos = Callable[..., tuple[Options | None, str]]


@pytest.fixture(params=[[], ["--run", "true"]], ids=["chaos", "chaos --run"])
def chaos(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Chaos:
    """Runs `raftkafka chaos` up to the start of the run. Returns the run's options, or None after a usage error, and the output."""
    started: list[Options] = []

    def start(*arguments: Options) -> None:
        started.append(arguments[-1])
        raise ChaosError("the test ends here")

    monkeypatch.setattr("jepsen_like.chaos.run.run_chaos", start)
    monkeypatch.setattr("jepsen_like.application.running.run.run_application", start)

    def run(plan: str, *words: str) -> tuple[Options | None, str]:
        (tmp_path / "my.plan").write_text(plan)
        arguments = ["chaos", *request.param, "--plan", str(tmp_path / "my.plan"), "--output", str(tmp_path), *words]
        done = CliRunner().invoke(commands, arguments, catch_exceptions=False)
        assert done.exit_code == (3 if started else 2), done.output
        return started.pop() if started else None, done.output

    return run


@pytest.mark.slow
def test_run_with_its_own_brokers_applies_rules_configs_and_the_node_count(chaos: Chaos) -> None:
    lines = ["break vote-once-per-epoch", "set properties.num.partitions 7", "set retention.ms=60000", "set node_count 5"]
    options, output = chaos("\n".join([*lines, "1 ms +1 pause n5"]), "--break", "truncate-by-epoch")
    assert options.broken_rules == "truncate-by-epoch,vote-once-per-epoch"
    assert (options.settings, options.node_count) == ({"num.partitions": "7", "retention.ms": "60000"}, 5)
    assert "Notice" not in output


@pytest.mark.slow
def test_command_line_overrides_the_plan_with_a_notice(chaos: Chaos) -> None:
    options, output = chaos(f"set properties.num.partitions 7\nset node_count 5\n{FAULT}", "--set", "num.partitions=2", "--nodes", "3")
    assert (options.settings, options.node_count) == ({"num.partitions": "2"}, 3)
    assert "--set overrides the plan's value of num.partitions" in output
    assert "sets node_count to 5, but the cluster has 3" in output


@pytest.mark.slow
def test_each_line_for_the_simulator_gets_one_notice(chaos: Chaos) -> None:
    lines = ["seed 3", "profile swarm", "ignore D2", "set duration_ms 2000", "set properties.log.dirs /a", "seed", "set workload.x 1 2"]
    options, output = chaos("\n".join([*lines, FAULT]))
    assert options.settings == {}
    for number, line in enumerate(lines, start=1):
        assert output.count(f"line {number}: {line!r} concerns only the simulator") == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ("break vote-twice", "line 1: there is no rule 'vote-twice'"),
        ("set properties.num.partitions many", "num.partitions"),
        ("set node_count 5\n1 ms +1 slow-disk 5", "line 2: 'slow-disk 5': 5 could be a node or an amount"),
    ],
)
def test_line_that_cannot_be_applied_is_rejected(chaos: Chaos, lines: str, reason: str) -> None:
    options, output = chaos(f"{lines}\n{FAULT}")
    assert options is None
    assert reason in output


@pytest.mark.slow
def test_running_cluster_must_already_have_the_rules_and_configs(tmp_path: Path) -> None:
    node = NodeLayout(node_id=1, port=1, controller_port=2, directory=tmp_path)
    node.properties_path.write_text("raftkafka.broken.rules=truncate-by-epoch\nlog.retention.ms=60000\n")
    in_effect = "break truncate-by-epoch\nset retention.ms 60000\nset properties.num.partitions 1\n"
    assert plan_for_running_cluster(in_effect + FAULT, [node]).notices == ()
    for line in ("break vote-once-per-epoch", "set retention.ms 1000", "set properties.num.partitions 2"):
        with pytest.raises(InvalidFault, match="node 1 was started without that"):
            plan_for_running_cluster(f"{line}\n{FAULT}", [node])


def test_hash_inside_a_value_belongs_to_it() -> None:
    plan = parse_whole_plan("0 ms +1 drop-response client=app#1 times=3 # a comment\n1 ms +1 kill group-coordinator:a#b")
    first, second = (step.fault for step in plan.steps)
    assert (first.requests.client, first.requests.times, second.target, plan.notices) == ("app#1", 3, "group-coordinator:a#b", ())
    assert parse_whole_plan(f"set properties.broker.rack a#1\n{FAULT}").settings.configs == {"broker.rack": "a#1"}


@pytest.mark.parametrize(
    "line", ["0 ms +1 kill n2", "0 ms +1 drop-response client=app", "break truncate-by-epoch", "set properties.num.partitions 2"]
)
def test_comment_directly_after_a_word_still_works_with_a_notice(line: str) -> None:
    plain, commented = parse_whole_plan(f"{line}\n{FAULT}"), parse_whole_plan(f"{line}# the reason\n{FAULT}")
    assert (commented.steps, commented.settings) == (plain.steps, plain.settings)
    (notice,) = commented.notices
    assert notice.startswith(f"line 1: '# the reason' is dropped as a comment, so the line is read as '{line}'.")


def test_value_that_a_later_one_replaces_gets_a_notice() -> None:
    plan = parse_whole_plan("set properties.num.partitions 2\nset num.partitions=3\n0 ms +1 drop-response times=1 times=2")
    assert (plan.settings.configs, plan.steps[0].fault.requests.times) == ({"num.partitions": "3"}, 2)
    assert plan.notices == (
        "line 1: 'set num.partitions 2' has no effect, because line 2 replaces it.",
        "line 3: 'times=1' has no effect, because the later 'times=2' replaces it.",
    )
