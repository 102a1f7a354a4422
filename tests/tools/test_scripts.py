"""Tests the scripts in `bin/`, and uses them to format, start, query and stop a node."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import psutil
import pytest

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from raftkafka.tools.registry import SCRIPTS
from raftkafka.tools.scripts import write_scripts
from tests.ports import unused_ports
from tests.tools.test_storage import CLUSTER_ID

ROOT = Path(__file__).parents[2]
PROGRAM = Path(sys.executable).parent / "raftkafka"


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory of scripts like the one that `make setup` writes."""
    directory = tmp_path_factory.mktemp("set-up") / "bin"
    write_scripts(directory, PROGRAM)
    return directory


def run(script: Path, *arguments: str, cwd: Path | None = None, environ: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run([str(script), *arguments], capture_output=True, text=True, timeout=60, cwd=cwd, env=os.environ | (environ or {}))


def test_every_tool_has_its_script_with_and_without_sh(scripts: Path) -> None:
    assert {path.name for path in scripts.iterdir()} == {f"{name}{ending}" for name in SCRIPTS for ending in ("", ".sh")}


def test_only_generated_scripts_are_removed(tmp_path: Path) -> None:
    write_scripts(tmp_path, PROGRAM)
    (tmp_path / "kafka-topics.sh").rename(tmp_path / "kafka-old.sh")
    (tmp_path / "kafka-mirror-maker.sh").write_text("#!/bin/sh\n")
    write_scripts(tmp_path, PROGRAM)
    assert not (tmp_path / "kafka-old.sh").exists()
    assert (tmp_path / "kafka-mirror-maker.sh").exists()


@pytest.mark.slow
def test_script_runs_from_any_directory_and_through_a_symlink(scripts: Path, tmp_path: Path) -> None:
    """A file in the working directory must not shadow a module."""
    (tmp_path / "trio.py").write_text("raise ImportError")
    link = tmp_path / "topics"
    link.symlink_to(scripts / "kafka-topics.sh")
    for script in (scripts / "kafka-topics", link):
        done = run(script, "--version", cwd=tmp_path)
        assert (done.returncode, done.stdout) == (0, "4.3.1\n"), done


@pytest.mark.slow
def test_a_checkout_may_be_moved(tmp_path: Path) -> None:
    old, new = tmp_path / "old", tmp_path / "new, place"
    for package in ("raftkafka", "cluster"):
        shutil.copytree(ROOT / package, old / package, ignore=shutil.ignore_patterns("__pycache__"))
    venv.create(old / ".venv", symlinks=True)
    (packages,) = (old / ".venv").glob("lib/python*/site-packages")
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
    (packages / "_editable_impl_raftkafka.pth").write_text(str(old))
    set_up = [old / ".venv/bin/python", "-m", "raftkafka.tools.scripts", "bin", ".venv/bin/raftkafka"]
    subprocess.run(set_up, cwd=old, check=True)
    old.rename(new)
    (tmp_path / "queue.py").write_text("raise ImportError")
    for command in ("bin/kafka-topics.sh", "bin/kafka-topics"):
        done = run(new / command, "--version", cwd=tmp_path)
        assert (done.returncode, done.stdout) == (0, "4.3.1\n"), done
    where = "import raftkafka; print(raftkafka.__file__)"
    done = run(new / ".venv/bin/python", "-P", "-c", where, cwd=tmp_path)
    assert done.stdout == f"{new}/raftkafka/__init__.py\n", done


@pytest.mark.slow
def test_a_tool_starts_fast(scripts: Path) -> None:
    """A tool imports only what it needs, so most of its startup time is the interpreter's."""
    code = (
        "import sys; from raftkafka.cli.main import main\ntry: main(['kafka-topics', '--version'])\nexcept SystemExit: print(*sys.modules)"
    )
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout.split()
    assert not {"click", "rich", "confluent_kafka", "asyncio", "raftkafka.broker.node", "raftkafka.server"} & set(loaded)


@pytest.mark.slow
def test_help_of_the_program_names_the_tools() -> None:
    done = subprocess.run([sys.executable, "-m", "raftkafka.cli.main", "--help"], capture_output=True, text=True)
    assert all(f"\n  {subcommand} " in done.stdout for subcommand in SCRIPTS.values())


def test_docs_name_the_tools_correctly() -> None:
    """The page gives the naming rule. tests/project/test_compatibility.py checks the list of tools that it links to."""
    text = (Path(__file__).parents[2] / "docs" / "reference" / "tools.md").read_text()
    assert all(script == f"kafka-{subcommand}" for script, subcommand in SCRIPTS.items())
    named = set(re.findall(r"\bkafka-[a-z0-9-]*[a-z0-9](?=\.sh)", text))
    assert named <= set(SCRIPTS)


@pytest.mark.cluster
def test_node_is_formatted_started_and_stopped(scripts: Path, tmp_path: Path) -> None:
    port, controller_port = unused_ports(2)
    properties = tmp_path / "server.properties"
    properties.write_text(
        f"process.roles=broker,controller\nnode.id=4711\nlisteners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\n"
        f"controller.listener.names=CONTROLLER\ncontroller.quorum.voters=4711@127.0.0.1:{controller_port}\nlog.dirs={tmp_path}/data\n"
    )
    unformatted = run(scripts / "kafka-server-start.sh", str(properties))
    assert unformatted.returncode == 1
    assert "is not formatted" in unformatted.stderr
    assert "Traceback" not in unformatted.stderr
    assert run(scripts / "kafka-storage.sh", "format", "-c", str(properties), "-t", CLUSTER_ID).returncode == 0
    environ = {"LOG_DIR": str(tmp_path / "logs")}
    started = run(
        scripts / "kafka-server-start.sh", "-daemon", "server.properties", "--override", "num.partitions=4", cwd=tmp_path, environ=environ
    )
    assert (started.returncode, started.stdout, started.stderr) == (0, "", "")
    output = tmp_path / "logs" / "kafkaServer.out"
    try:
        where = ("--bootstrap-server", f"127.0.0.1:{port}")
        created = run(scripts / "kafka-topics.sh", *where, "--create", "--topic", "born")
        assert created.stdout == "Created topic born.\n", (created, output.read_text())
        described = run(scripts / "kafka-topics", *where, "--describe", "--topic", "born")
        assert "PartitionCount: 4\tReplicationFactor: 1\t" in described.stdout
    finally:
        stopped = run(scripts / "kafka-server-stop.sh", "--node-id", "4711")
    assert (stopped.returncode, stopped.stdout, stopped.stderr) == (0, "", "")
    wait_until(lambda: run(scripts / "kafka-server-stop.sh", "--node-id", "4711").returncode == 1, what="the node has stopped")
    foreground = subprocess.Popen([str(scripts / "kafka-server-start"), str(properties)], stderr=subprocess.DEVNULL)
    try:
        assert run(scripts / "kafka-topics", *where, "--list").stdout == "born\n"
        assert run(scripts / "kafka-server-stop", "--node-id", "4711").returncode == 0
        assert foreground.wait(timeout=TIMEOUT_S) == 0
    finally:
        foreground.kill()
        foreground.wait()
    again = run(scripts / "kafka-server-stop", "--node-id", "4711")
    assert again.stderr == "No kafka server to stop with the given node id or process role\n"


def test_only_processes_that_run_a_node_are_stopped() -> None:
    """A process that merely has a node's command among its arguments is not a node."""
    from raftkafka.tools.node.server_stop import running_nodes

    bystander = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(600)", "kafka.Kafka", "raftkafka", "broker", "x"])
    try:
        wait_until(lambda: "kafka.Kafka" in psutil.Process(bystander.pid).cmdline())
        assert bystander.pid not in {node.pid for node in running_nodes()}
    finally:
        bystander.kill()
        bystander.wait()


def test_scripts_work_in_a_directory_that_is_named_through_a_symlink(tmp_path: Path) -> None:
    """On macOS, /tmp is such a symlink."""
    program = tmp_path / "raftkafka"
    program.write_text('#!/bin/sh\necho "$@"\n')
    program.chmod(0o755)
    (tmp_path / "private" / "tmp").mkdir(parents=True)
    (tmp_path / "tmp").symlink_to(tmp_path / "private" / "tmp")
    write_scripts(tmp_path / "tmp" / "bin", program)
    done = run(tmp_path / "tmp" / "bin" / "kafka-topics.sh", "--list")
    assert done.stdout == "kafka-topics --list\n", done.stderr
