"""`raftkafka chaos --run` on a service in a container of the stand-in engine."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from tests.application.stand_in_engine import Engine
from tests.application.test_runs import ONE_NODE, report_of
from tests.chaos.test_runs import chaos

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

SERVICE = shlex.join(["exec", sys.executable, str(Path(__file__).with_name("copy_service.py"))])
PIPELINE = ("--input-topic", "orders", "--output-topic", "invoices", "--input-rate", "10")


def docker_run(name: str) -> str:
    return f"docker run --name {name} -e KAFKA_BOOTSTRAP_SERVERS {shlex.quote(SERVICE)}"


@pytest.fixture
def plan(tmp_path: Path) -> str:
    (tmp_path / "faults.plan").write_text("0 ms +300 kill-instance any\n1000 ms +300 pause-instance any\n")
    return str(tmp_path / "faults.plan")


def test_faults_reach_a_named_container(tmp_path: Path, engine: Engine, plan: str) -> None:
    done = chaos(tmp_path, *ONE_NODE, *PIPELINE, "--plan", plan, "--run", docker_run("billing"), "--container", "billing")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Working through 2 faults: kill-instance, pause-instance" in done.stdout
    assert [container.wait() for container in engine.history] == [137, 0]
    assert engine.containers == {}


@pytest.mark.usefixtures("engine")
def test_result_is_unknown_if_the_signals_reach_only_the_client(tmp_path: Path, plan: str) -> None:
    done = chaos(tmp_path, *ONE_NODE, *PIPELINE, "--plan", plan, "--run", docker_run("billing-$$"))
    assert report_of(tmp_path)["result"] == "unknown", done.stdout + done.stderr
    assert "name it with --container" in done.stdout
