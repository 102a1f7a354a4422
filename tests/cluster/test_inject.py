"""`raftkafka cluster inject` on a cluster that outlives the command."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from raftkafka.base.program import program
from raftkafka.cluster.process_control.processes import ProcessState, pid_of, process_state
from raftkafka.cluster.waiting import wait_until
from raftkafka.console.routes.faults import command_of
from tests.cluster.real_cluster import RealCluster

pytestmark = [pytest.mark.cluster, pytest.mark.essential]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with closing(RealCluster(tmp_path_factory.mktemp("inject"))) as started:
        started.up()
        started.create_topic("orders", replicas=3)
        yield started


def launch(cluster: RealCluster, verb: str, *words: str) -> subprocess.Popen[str]:
    environment = os.environ | {"RAFTKAFKA_HOME": str(cluster.layout.directory.parent)}
    command = program("cluster", verb, "--name", cluster.layout.name, *words)
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def run(cluster: RealCluster, *words: str) -> tuple[int, str]:
    with launch(cluster, *words) as process:
        output, _ = process.communicate(timeout=200)
    return process.returncode, output


def test_command_of_the_console_returns_when_the_node_is_back_in_the_isr(cluster: RealCluster) -> None:
    pid = pid_of(cluster.node(2))
    code, output = run(cluster, *command_of({"what": "inject", "fault": "kill 2", "seconds": 0}))
    assert (code, "kill: kill node 2" in output, "kill: over; recovered" in output) == (0, True, True), output
    assert pid_of(cluster.node(2)) not in (pid, None)
    partition = cluster.partition_view("orders")
    assert partition is not None and 2 in partition.isr


def test_ctrl_c_removes_only_the_commands_own_fault(cluster: RealCluster) -> None:
    path = cluster.node(1).faults_path
    path.write_text('{"delay_to_ms": {"3": 1}}')
    with launch(cluster, "inject", "clock-skew", "n1", "-5000", "ms", "--time", "600") as process:
        try:
            wait_until(lambda: "offset_ms=-5000" in cluster.log_of(1), what="the clock skew")
        finally:
            process.send_signal(signal.SIGINT)
        assert process.wait(60) == 0
    assert path.read_text().strip() == '{"delay_to_ms": {"3": 1}}'
    cluster.heal()


def test_node_that_was_down_before_stays_down_and_is_not_awaited(cluster: RealCluster) -> None:
    cluster.kill(3)
    code, output = run(cluster, "inject", "delay-clients n1 1 ms", "--time", "0")
    assert (code, process_state(cluster.node(3))) == (0, ProcessState.STOPPED), output
    cluster.start(3)


@pytest.mark.parametrize(
    ("fault", "code", "reason"),
    [("drop-response", 2, "needs a temporary raftkafka cluster"), ("kill leader:nothing", 1, "skipped: there is no topic nothing")],
)
def test_fault_that_cannot_be_injected_is_an_error(cluster: RealCluster, fault: str, code: int, reason: str) -> None:
    found, output = run(cluster, "inject", fault)
    assert (found, reason in output) == (code, True), output


def test_plan_that_disables_a_safety_rule_is_rejected(cluster: RealCluster, tmp_path: Path) -> None:
    (tmp_path / "my.plan").write_text("break truncate-by-epoch\n0 ms +1 pause n1\n")
    code, output = run(cluster, "inject", "--plan", str(tmp_path / "my.plan"))
    assert (code, "need raftkafka.broken.rules=truncate-by-epoch, but node 1" in output) == (2, True), output


def test_plan_from_the_simulator_runs_with_notices(cluster: RealCluster, tmp_path: Path) -> None:
    (tmp_path / "my.plan").write_text("set duration_ms 2000\nset properties.num.io.threads 1\n0 ms +1 slow-links 2\n")
    code, output = run(cluster, "inject", "--plan", str(tmp_path / "my.plan"))
    assert (code, "line 1: 'set duration_ms 2000' concerns only the simulator" in output) == (0, True), output
