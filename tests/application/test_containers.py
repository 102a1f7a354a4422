"""Tests that instances in containers are really killed, paused and stopped, with a stand-in for the engine."""

from __future__ import annotations

import subprocess
from pathlib import Path

import click
import pytest

from jepsen_like.application.checks.lifecycle import check_processes
from jepsen_like.application.observations import End, Observations, Process
from jepsen_like.application.processes.container import engine_for
from jepsen_like.application.processes.control import ControlError
from jepsen_like.application.processes.instances import Instance
from jepsen_like.application.thresholds import MAX_RESTARTS
from raftkafka.cluster.waiting import wait_until
from tests.application.launching import Launched, killed_afterwards, launched
from tests.application.stand_in_engine import Container, Engine

pytestmark = pytest.mark.slow

SERVICE = "'exec sleep 600'"
ATTACHED = f"docker run --name app-{{instance}} {SERVICE}"


def started(run: Launched) -> Instance:
    run.instances.start(1)
    return run.instances.all[0]


def running(engine: Engine, name: str = "app-1") -> Container:
    wait_until(lambda: name in engine.containers and engine.containers[name].is_running, what="the container")
    return engine.containers[name]


def findings(process: Process) -> list[str]:
    return [incident.kind.name for incident in check_processes(Observations(processes=[process]))]


@pytest.mark.parametrize("options", ["", "--rm", "-d"])
def test_container_is_paused_killed_restarted_stopped_and_removed(tmp_path: Path, engine: Engine, options: str) -> None:
    with launched(tmp_path, "--run", f"docker run {options} --name $RAFTKAFKA_CONTAINER {SERVICE}", "--container", "app-{instance}") as run:
        instance = started(run)
        first = running(engine)
        with instance.paused():
            assert (first.is_paused, instance.is_up) == (True, False)
        assert (first.is_paused, instance.is_up, instance.poll()) == (False, True, True)
        instance.kill()
        assert (first.is_running, instance.process.end) == (False, End.KILLED)
        instance.start()
        second = running(engine)
        run.instances.stop()
        assert (second.wait(), instance.process.exit_code, run.instances.problems) == (143, 143, [])
    assert engine.containers == {}


def test_each_instance_controls_its_own_container(tmp_path: Path, engine: Engine) -> None:
    with launched(tmp_path, "--run", ATTACHED, "--container", "app-{instance}", "--instances", "2") as run:
        run.instances.start(2)
        first, second = running(engine, "app-1"), running(engine, "app-2")
        run.instances.all[1].kill()
        assert (first.is_running, second.is_running) == (True, False)
    assert engine.containers == {}


@pytest.mark.parametrize("command", ["docker run -d --name app-1 'exit 7'", "docker run --name app-1 'exit 7' || true # as compose up"])
def test_exit_code_is_that_of_the_container(tmp_path: Path, engine: Engine, command: str) -> None:
    with launched(tmp_path, "--run", command, "--container", "app-1") as run:
        instance = started(run)
        wait_until(lambda: not instance.poll(), what="the exit")
        assert (instance.process.end, instance.process.exit_code, engine.containers) == (End.EXITED, 7, {})


def test_container_that_had_to_be_killed_has_not_shut_down_gracefully(tmp_path: Path, engine: Engine) -> None:
    command = "docker run --name app-1 'trap \"\" TERM; touch ready; sleep 600'"
    with launched(tmp_path, "--run", command, "--container", "app-1", "--stop-command", "docker stop -t 0 app-{instance}") as run:
        instance = started(run)
        wait_until((engine.directory / "ready").exists, what="the container")
        instance.stop()
    assert (instance.process.exit_code, findings(instance.process)) == (137, ["no-graceful-shutdown"])


@pytest.mark.parametrize(("exit_code", "expected"), [(130, []), (143, []), (1, ["failed-shutdown"])])
def test_exit_code_of_compose_after_sigterm_is_no_failure(exit_code: int, expected: list[str]) -> None:
    assert findings(Process(instance=1, at_s=0, until_s=1, end=End.STOPPED, exit_code=exit_code)) == expected


def test_container_that_existed_before_is_restarted_but_never_removed(tmp_path: Path, engine: Engine) -> None:
    subprocess.run(f"docker create --name app-1 {SERVICE}", shell=True, check=True)
    with launched(tmp_path, "--run", "docker start -a app-1", "--container", "app-1") as run:
        instance = started(run)
        container = running(engine)
        instance.kill()
        instance.start()
        running(engine)
    assert (engine.containers, container.is_running) == ({"app-1": container}, False)


def test_container_that_is_already_running_is_left_alone(tmp_path: Path, engine: Engine) -> None:
    subprocess.run(f"docker run -d --name app-1 {SERVICE}", shell=True, check=True)
    with pytest.raises(click.UsageError, match="app-1 is already running"), launched(tmp_path, "--run", ATTACHED, "--container", "app-1"):
        pass
    assert engine.containers["app-1"].is_running


def test_container_is_removed_when_the_run_is_killed(tmp_path: Path, engine: Engine) -> None:
    with killed_afterwards(tmp_path, "--run", ATTACHED, "--container", "app-1"):
        running(engine)
    wait_until(lambda: not engine.containers, what="the removal")


def test_kill_command_ends_a_container_that_the_run_command_has_left_behind(tmp_path: Path, engine: Engine) -> None:
    with launched(tmp_path, "--run", f"docker run -d --name app-1 {SERVICE}", "--kill-command", "docker kill app-{instance}") as run:
        instance = started(run)
        wait_until(lambda: not instance.poll(), what="the exit")
    assert not engine.containers["app-1"].is_running


def test_container_with_another_name_is_ended_through_its_client(tmp_path: Path, engine: Engine) -> None:
    with launched(tmp_path, "--run", ATTACHED, "--container", "misspelled") as run:
        instance = started(run)
        container = running(engine)
        with pytest.raises(ControlError, match="No such container: misspelled"):
            instance.kill()
    assert not container.is_running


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
@pytest.mark.usefixtures("engine")
def test_engine_is_the_one_that_the_command_names(command: str, expected: str) -> None:
    assert engine_for(command) == expected
