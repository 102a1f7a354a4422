"""Tests the variables, ports and directories of a run's commands."""

from __future__ import annotations

import contextlib
import json
import shlex
import socket
import sys
from pathlib import Path

import click
import pytest

from jepsen_like.application.processes import free_ports
from jepsen_like.application.processes.placeholders import expand, near_misses
from jepsen_like.chaos.options import ChaosError
from raftkafka.cluster.network.ports import FIRST_PORTS, node_ports
from tests.jepsen_like.application.launching import launched

pytestmark = pytest.mark.slow

PRINT_VARIABLES = shlex.join([sys.executable, "-IS", "-c", "import json, os; print(json.dumps(dict(os.environ)))"])


def last_variables(log: Path) -> dict[str, str]:
    variables: dict[str, str] = json.loads(log.read_text().splitlines()[-1])
    return variables


def test_instances_get_their_own_values_which_stay_the_same_after_a_restart(tmp_path: Path) -> None:
    env = ["OWN={instance} {port} {port:admin} {dir}", "SHARED={shared_port} {shared_port:db} {scratch}", "ONE={broker}", "log.level=3"]
    with launched(tmp_path, "--run", PRINT_VARIABLES, "--instances", "2", "--setup", PRINT_VARIABLES, *(f"--env={e}" for e in env)) as run:
        assert run.launcher.set_up() is None
        seen = []
        for instance in (1, 2, 1):
            assert run.launcher.control(instance).command.complete(60) is None
            seen.append(last_variables(tmp_path / run.launcher.log_name(instance)))
    first, second, restarted = seen
    setup = last_variables(tmp_path / "setup.log")
    assert first == restarted
    assert first["SHARED"] == second["SHARED"] == setup["SHARED"]
    assert len({*first["OWN"].split(), *second["OWN"].split(), *first["SHARED"].split()}) == 11
    assert (second["ONE"], second["log.level"], setup["log.level"]) == ("127.0.0.1:21", "3", "3")
    assert second["SPRING_KAFKA_BOOTSTRAP_SERVERS"] == second["KAFKA_BOOTSTRAP_SERVERS"] == "127.0.0.1:21,127.0.0.1:22"
    assert setup["RAFTKAFKA_PORTS"].split() == [first["SERVER_PORT"], second["QUARKUS_HTTP_PORT"]]
    assert (setup["KAFKA_BOOTSTRAP_SERVERS"], "SERVER_PORT" in setup) == ("127.0.0.1:1", False)
    assert Path(second["RAFTKAFKA_DIR"]).is_dir()


def test_single_instance_keeps_its_own_port_and_env_overrides_the_defaults(tmp_path: Path) -> None:
    with launched(tmp_path, "--run", PRINT_VARIABLES, "--env", "KAFKA_BOOTSTRAP_SERVERS=PLAINTEXT://{broker}") as run:
        assert run.launcher.control(1).command.complete(60) is None
    variables = last_variables(tmp_path / "application.log")
    assert (variables["KAFKA_BOOTSTRAP_SERVERS"], "SERVER_PORT" in variables) == ("PLAINTEXT://127.0.0.1:11", False)


def test_run_command_keeps_its_braces_with_a_warning(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with launched(tmp_path, "--run", "echo {port}", "--env", "A={boostrap}") as run:
        assert run.launcher.control(1).command.complete(60) is None
    assert (tmp_path / "application.log").read_text() == "{port}\n"
    warnings = capsys.readouterr().err
    assert "--run contains {port}, which is not replaced there" in warnings
    assert "Did you mean {bootstrap}?" in warnings


@pytest.mark.parametrize("text", ["${port}", "{{port}}", "{{.Name}}", '{"a": {"b": 1}}', "{}", "{level} {message}", "%d{ISO8601}"])
def test_other_braces_stay_text_without_a_warning(text: str) -> None:
    assert (expand(text, lambda placeholder: "replaced"), near_misses(text)) == (text, {})


@pytest.mark.parametrize(
    ("text", "placeholder"),
    [
        ("{PORT}", "{port}"),
        ("{ port }", "{port}"),
        ("{port:}", "{port}"),
        ("{shared-port}", "{shared_port}"),
        ("{bootstrap_servers}", "{bootstrap}"),
        ("{directory}", "{dir}"),
        ("{dir:state}", "{dir}"),
    ],
)
def test_near_miss_is_recognized(text: str, placeholder: str) -> None:
    assert near_misses(text) == {text: placeholder}


def test_parallel_run_does_not_get_a_port_whose_program_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    with contextlib.closing(free_ports.FreePorts()) as one, contextlib.closing(free_ports.FreePorts()) as other:
        port = one.port_for("web")
        socket.create_server(("127.0.0.1", port)).close()
        monkeypatch.setattr("random.SystemRandom.sample", lambda *_: [port])
        with pytest.raises(ChaosError, match="none of the ports"):
            other.port_for("web")
        one.close()
        assert other.port_for("web") == port


def test_ports_are_between_those_of_clusters_and_the_ephemeral_ones() -> None:
    assert max(node_ports(FIRST_PORTS[-1] + 99)) < free_ports.PORTS[0]
    assert free_ports.PORTS[-1] + len(free_ports.PORTS) < 32_768


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (["--env", "NAME"], "needs NAME=VALUE"),
        (["--env", "=value"], "needs NAME=VALUE"),
        (["--env", "A B=1"], "no spaces in the name"),
        (["--teardown", " "], "--teardown needs a command"),
        (["--pause-command", "true"], "need each other"),
        (["--container-engine", "podman"], "--container-engine needs --container"),
        (["--container", "app", "--container-engine", "podman", "--instances", "2"], "must contain {instance}"),
        (["--container", "my app", "--container-engine", "podman"], "is no container name"),
    ],
)
def test_bad_option_is_rejected(tmp_path: Path, arguments: list[str], error: str) -> None:
    with pytest.raises(click.UsageError, match=error), launched(tmp_path, "--run", "true", *arguments):
        pass
