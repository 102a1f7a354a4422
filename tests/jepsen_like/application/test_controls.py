"""Tests the control of instances by commands. `tests/containers` has the tests that need a container engine."""

from __future__ import annotations

from pathlib import Path

import pytest

from jepsen_like.application.checks.lifecycle import check_processes
from jepsen_like.application.observations import End, Observations, Process
from jepsen_like.application.processes.container import engine_for
from jepsen_like.application.processes.control import ControlError
from jepsen_like.application.processes.instances import Instance
from jepsen_like.application.thresholds import MAX_RESTARTS
from raftkafka.cluster.waiting import wait_until
from tests.jepsen_like.application.launching import Launched, launched

pytestmark = pytest.mark.slow


def started(run: Launched) -> Instance:
    run.instances.start(1)
    return run.instances.all[0]


def findings(process: Process) -> list[str]:
    return [incident.kind.name for incident in check_processes(Observations(processes=[process]))]


@pytest.mark.parametrize(("exit_code", "expected"), [(130, []), (143, []), (1, ["failed-shutdown"])])
def test_exit_code_of_compose_after_sigterm_is_no_failure(exit_code: int, expected: list[str]) -> None:
    assert findings(Process(instance=1, at_s=0, until_s=1, end=End.STOPPED, exit_code=exit_code)) == expected


def test_clients_that_outlive_their_command_have_not_shut_down_gracefully() -> None:
    process = Process(instance=1, at_s=0, until_s=1, end=End.STOPPED, exit_code=130, has_survived=True)
    assert findings(process) == ["no-graceful-shutdown"]


def test_instance_keeps_running_if_its_commands_fail(tmp_path: Path) -> None:
    failing = [f"--{action}-command=echo no such service; exit 4" for action in ("kill", "stop", "pause", "resume")]
    with launched(tmp_path, "--run", "sleep 600", *failing) as run:
        instance = started(run)
        with pytest.raises(ControlError, match=r"to kill instance 1 exited with code 4\. Its last output was: no such service"):
            instance.kill()
        with pytest.raises(ControlError, match="to pause"), instance.paused():
            pass
        assert instance.is_up
        run.instances.stop()
        assert "to stop instance 1" in run.instances.problems[0]
    assert instance.has_failed


def test_exits_during_an_outage_do_not_count_as_failures(tmp_path: Path) -> None:
    with launched(tmp_path, "--run", "exit 1") as run:
        instance = started(run)
        with instance.allowed_to_fail():
            wait_until(lambda: not run.instances.poll() or len(run.instances.processes) > MAX_RESTARTS + 2, what="the restarts")
            assert (run.instances.poll(), findings(run.instances.processes[0])) == (True, [])
        wait_until(lambda: not run.instances.poll(), what="the end")
        assert instance.failure_count == 1


@pytest.mark.parametrize(
    ("command", "expected"),
    [("podman run docker.io/library/app", "podman"), ("podman-compose up", "podman"), ("./docker/start.sh", "docker")],
)
def test_engine_is_the_one_that_the_command_names(monkeypatch: pytest.MonkeyPatch, command: str, expected: str) -> None:
    monkeypatch.setattr("shutil.which", lambda program: f"/usr/bin/{program}")
    assert engine_for(command) == expected
