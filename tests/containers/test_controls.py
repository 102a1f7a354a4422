"""Instances in containers are really killed, paused, stopped and removed."""

from __future__ import annotations

from pathlib import Path

import click
import pytest

from jepsen_like.application.observations import End
from jepsen_like.application.processes.control import ControlError
from jepsen_like.application.processes.instances import Instance
from raftkafka.cluster.waiting import wait_until
from tests.containers.engine import WAIT_S, Engine
from tests.jepsen_like.application.launching import killed_afterwards, launched
from tests.jepsen_like.application.test_controls import findings, started

pytestmark = [pytest.mark.slow, pytest.mark.long]

SERVICE = "sleep 600"


def docker_run(docker: Engine, *options: str, service: str = SERVICE) -> str:
    """Returns the command for the container NAME-1 or NAME-2. Without `--init`, the first process of a container ignores SIGTERM."""
    return f"docker run {' '.join(options)} --init --network none --name {docker.name}-{{instance}} {docker.image} {service}"


def container_option(docker: Engine) -> str:
    return f"--container={docker.name}-{{instance}}"


def state(docker: Engine, instance: int = 1) -> str | None:
    return docker.states().get(f"{docker.name}-{instance}")


def wait_until_running(docker: Engine, instance: int = 1) -> None:
    wait_until(lambda: state(docker, instance) == "running", timeout_s=WAIT_S, what="the container")


def wait_for_exit(instance: Instance) -> None:
    wait_until(lambda: not instance.poll(), timeout_s=WAIT_S, what="the exit")


@pytest.mark.parametrize("options", ["", "--rm", "-d"])
def test_container_is_paused_killed_restarted_stopped_and_removed(tmp_path: Path, docker: Engine, options: str) -> None:
    with launched(tmp_path, "--run", docker_run(docker, options), container_option(docker)) as run:
        instance = started(run)
        wait_until_running(docker)
        volume = docker("inspect", "--format", "{{(index .Mounts 0).Name}}", f"{docker.name}-1").strip()
        with instance.paused():
            assert (state(docker), instance.is_up) == ("paused", False)
        assert (state(docker), instance.is_up, instance.poll()) == ("running", True, True)
        instance.kill()
        assert (state(docker), instance.process.end) == (None, End.KILLED)
        instance.start()
        wait_until_running(docker)
        run.instances.stop()
        assert (instance.process.exit_code, run.instances.problems) == (143, [])
    assert docker.states() == {}
    assert volume not in docker("volume", "ls", "--quiet").split()


def test_named_volume_is_kept(tmp_path: Path, docker: Engine) -> None:
    with launched(tmp_path, "--run", docker_run(docker, f"--volume={docker.name}:/data"), container_option(docker)) as run:
        started(run)
        wait_until_running(docker)
    assert docker("volume", "rm", docker.name).strip() == docker.name


def test_each_instance_controls_its_own_container(tmp_path: Path, docker: Engine) -> None:
    with launched(tmp_path, "--run", docker_run(docker), container_option(docker), "--instances", "2") as run:
        run.instances.start(2)
        wait_until_running(docker, 1)
        wait_until_running(docker, 2)
        run.instances.all[1].kill()
        assert (state(docker, 1), state(docker, 2)) == ("running", None)
    assert docker.states() == {}


@pytest.mark.parametrize(("options", "ending"), [("-d", ""), ("", "|| true # as compose up")])
def test_exit_code_is_that_of_the_container(tmp_path: Path, docker: Engine, options: str, ending: str) -> None:
    command = docker_run(docker, options, service=f"sh -c 'exit 7' {ending}")
    with launched(tmp_path, "--run", command, container_option(docker)) as run:
        instance = started(run)
        wait_for_exit(instance)
        assert (instance.process.end, instance.process.exit_code, docker.states()) == (End.EXITED, 7, {})


def test_container_that_had_to_be_killed_has_not_shut_down_gracefully(tmp_path: Path, docker: Engine) -> None:
    command = docker_run(docker).replace("--init", "")
    with launched(tmp_path, "--run", command, container_option(docker), "--stop-command", f"docker stop -t 0 {docker.name}-1") as run:
        instance = started(run)
        wait_until_running(docker)
        instance.stop()
    assert (instance.process.exit_code, findings(instance.process)) == (137, ["no-graceful-shutdown"])


def test_container_that_existed_before_is_restarted_but_never_removed(tmp_path: Path, docker: Engine) -> None:
    docker("create", "--network", "none", "--name", f"{docker.name}-1", docker.image, *SERVICE.split())
    with launched(tmp_path, "--run", f"docker start -a {docker.name}-1", container_option(docker)) as run:
        instance = started(run)
        wait_until_running(docker)
        instance.kill()
        instance.start()
        wait_until_running(docker)
    assert state(docker) == "exited"


def test_container_that_is_already_running_is_left_alone(tmp_path: Path, docker: Engine) -> None:
    docker.start_node(command=tuple(SERVICE.split()))
    arguments = ("--run", docker_run(docker), container_option(docker))
    with pytest.raises(click.UsageError, match="is already running"), launched(tmp_path, *arguments):
        pass
    assert state(docker) == "running"


def test_container_is_removed_when_the_run_is_killed(tmp_path: Path, docker: Engine) -> None:
    with killed_afterwards(tmp_path, "--run", docker_run(docker), container_option(docker)):
        wait_until_running(docker)
    wait_until(lambda: not docker.states(), timeout_s=WAIT_S, what="the removal")


def test_kill_command_ends_a_container_that_the_run_command_has_left_behind(tmp_path: Path, docker: Engine) -> None:
    with launched(tmp_path, "--run", docker_run(docker, "-d"), "--kill-command", f"docker kill {docker.name}-1") as run:
        wait_for_exit(started(run))
    wait_until(lambda: state(docker) == "exited", timeout_s=WAIT_S, what="the end of the container")


def test_container_with_another_name_is_ended_through_its_client(tmp_path: Path, docker: Engine) -> None:
    with launched(tmp_path, "--run", docker_run(docker), "--container", f"{docker.name}-misspelled") as run:
        instance = started(run)
        wait_until_running(docker)
        with pytest.raises(ControlError, match="No such container"):
            instance.kill()
    wait_until(lambda: state(docker) == "exited", timeout_s=WAIT_S, what="the end of the container")
