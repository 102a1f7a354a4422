"""`raftkafka chaos --run` on a service in a container. The checkout's image has confluent-kafka, so it can run the service."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.containers.engine import Engine
from tests.installation.sources import ROOT
from tests.jepsen_like.application.test_runs import ONE_NODE, report_of
from tests.jepsen_like.chaos.test_runs import TIMEOUT_S, chaos, command, environment

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

MOUNT = f"{ROOT / 'tests'}:/tests:ro"
CORRECT_SERVICE = "python /tests/jepsen_like/application/copy_service.py"
PIPELINE = (*ONE_NODE, "--input-topic", "orders", "--output-topic", "invoices", "--input-rate", "10")
DOCKER_HOST_NAME = "--add-host host.docker.internal:host-gateway"


def run_option(engine: Engine, options: str = "", *, service: str = CORRECT_SERVICE) -> str:
    return f"--run={engine.program} run {options} --name {engine.name}-$$ -v {MOUNT} -e KAFKA_BOOTSTRAP_SERVERS {engine.image} {service}"


def in_container(engine: Engine, options: str = "", *, service: str = CORRECT_SERVICE) -> tuple[str, ...]:
    return (run_option(engine, options, service=service).replace("-$$", ""), "--container", engine.name)


@pytest.fixture
def plan(tmp_path: Path) -> str:
    (tmp_path / "faults.plan").write_text("0 ms +300 kill-instance any\n1000 ms +3000 pause-instance any\n")
    return f"--plan={tmp_path / 'faults.plan'}"


@pytest.mark.parametrize(
    ("program", "options", "host"), [("docker", DOCKER_HOST_NAME, "host.docker.internal"), ("podman", "", "host.containers.internal")]
)
def test_faults_reach_a_container_as_in_the_recipe(
    tmp_path: Path, request: pytest.FixtureRequest, plan: str, program: str, options: str, host: str
) -> None:
    engine = request.getfixturevalue(program)
    volumes_before = engine("volume", "ls", "--quiet")
    done = chaos(tmp_path, *PIPELINE, plan, *in_container(engine, options), "--advertise", host)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Working through 2 faults: kill-instance, pause-instance" in done.stdout
    assert "Warning" not in done.stdout + done.stderr
    assert (engine.states(), engine("volume", "ls", "--quiet")) == ({}, volumes_before)


@pytest.mark.parametrize(("is_fixed", "result"), [(0, "failed"), (1, "passed")])
def test_kill_of_a_container_loses_what_was_committed_before_it_was_processed(
    tmp_path: Path, docker: Engine, is_fixed: int, result: str
) -> None:
    options = f"--network host -e FIXED={is_fixed} -e PYTHONPATH=/tests/jepsen_like/buggy_services"
    container = in_container(docker, options, service="python /tests/containers/commit_first.py")
    template = '--input-template={"id": {id}}'
    done = chaos(tmp_path, *PIPELINE, template, *container, "--faults", "kill-instance", "--time", "40", "--catch-up", "20", "--seed", "1")
    assert report_of(tmp_path)["result"] == result, done.stdout + done.stderr
    assert ("input-lost" in done.stdout) == (not is_fixed)


def test_result_is_unknown_if_the_signals_reach_only_the_client(tmp_path: Path, docker: Engine, plan: str) -> None:
    done = chaos(tmp_path, *PIPELINE, plan, run_option(docker, "--network host"))
    assert report_of(tmp_path)["result"] == "unknown", done.stdout + done.stderr
    assert "name it with --container" in " ".join(done.stdout.split())


def test_forgotten_advertise_is_recognized(tmp_path: Path, docker: Engine) -> None:
    done = chaos(tmp_path, *PIPELINE, *in_container(docker), "--start-timeout", "15")
    assert "which in a container is the container. Add --advertise host.docker.internal" in " ".join(done.stdout.split())


def test_container_that_outlives_its_compose_command_is_reported(tmp_path: Path, docker: Engine) -> None:
    # A shell as the first process does not pass SIGTERM on.
    service = {"image": docker.image, "network_mode": "host", "command": ["sh", "-c", f"{CORRECT_SERVICE}; true"], "volumes": [MOUNT]}
    (tmp_path / "compose.yaml").write_text(json.dumps({"name": docker.name, "services": {"billing": service}}))
    compose_run = f"docker compose --file {tmp_path / 'compose.yaml'} run --rm -e KAFKA_BOOTSTRAP_SERVERS billing"
    done = chaos(tmp_path, *PIPELINE, "--run", compose_run, "--no-crash", "--faults", "stop", "--time", "5")
    assert list(docker.states().values()) == ["running"]
    assert "the application still runs, although its command has ended" in done.stdout, done.stdout + done.stderr
    assert "no-graceful-shutdown" in json.dumps(report_of(tmp_path))


@pytest.mark.skipif(sys.platform != "linux", reason="Docker Desktop maps the container's user to the developer")
def test_files_of_another_user_are_named(tmp_path: Path, docker: Engine, plan: str) -> None:
    service = f"sh -c 'mkdir -p /data/state && touch /data/state/db && exec {CORRECT_SERVICE}'"
    container = in_container(docker, "--network host --user 12345 -v {dir}:/data", service=service)
    without_privileges = ["setpriv", "--inh-caps=-all", "--bounding-set=-all"] if os.geteuid() == 0 else []
    arguments = [*without_privileges, *command(tmp_path, *PIPELINE, plan, *container)]
    done = subprocess.run(arguments, env=environment(tmp_path), capture_output=True, text=True, timeout=TIMEOUT_S)
    (leftover,) = (tmp_path / "data").iterdir()
    docker("run", "--rm", "--network=none", "--user=0", f"--volume={leftover}:/leftover", docker.image, "rm", "-r", "/leftover/instance-1")
    assert f"could not delete all files in {leftover}" in done.stderr
