"""Tests that what `--setup` starts runs until the end of the run, and no longer."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

import psutil
import pytest

from jepsen_like.application.processes import setup_keeper
from raftkafka.cluster.waiting import wait_until
from raftkafka.operating_system import is_linux
from tests.jepsen_like.application.launching import killed_afterwards, launched
from tests.jepsen_like.application.test_process import has_exited

pytestmark = pytest.mark.slow

BACKGROUND = "sleep 600 & echo $! >server.pid"


def daemon(arguments: str = "") -> str:
    """Returns a command whose child leaves the session and loses its parent at once, as that of `pg_ctl start` does."""
    program = f"import subprocess; print(subprocess.Popen(['sleep', '600'], start_new_session=True, {arguments}).pid)"
    return f"{shlex.join([sys.executable, '-IS', '-c', program])} >server.pid"


def server(directory: Path) -> psutil.Process:
    return psutil.Process(int((directory / "server.pid").read_text()))


@pytest.mark.parametrize(
    "setup",
    [
        BACKGROUND,
        daemon(),
        pytest.param(daemon("env={}"), marks=pytest.mark.skipif(not is_linux(), reason="only Linux lets a process adopt orphans")),
    ],
    ids=["background", "daemon", "daemon without variables"],
)
def test_server_runs_until_after_the_teardown(tmp_path: Path, setup: str) -> None:
    with launched(tmp_path, "--run", "true", "--setup", setup, "--teardown", "kill -0 $(cat server.pid) && echo alive") as run:
        assert run.launcher.set_up() is None
        process = server(tmp_path)
        assert (run.launcher.tear_down(), run.launcher.tear_down()) == (None, None)
        assert has_exited(process)
    assert (tmp_path / "teardown.log").read_text() == "alive\n"


def test_variable_identifies_a_daemon_where_orphans_cannot_be_adopted(tmp_path: Path) -> None:
    mark = str(tmp_path)
    subprocess.run(daemon(), shell=True, env={**os.environ, "RAFTKAFKA_SETUP_ID": mark}, check=True, cwd=tmp_path)
    process = server(tmp_path)
    try:
        assert process in setup_keeper.started_processes(mark)
        assert process not in setup_keeper.started_processes("the mark of another run")
    finally:
        process.kill()


def test_server_is_stopped_when_the_run_is_killed(tmp_path: Path) -> None:
    with killed_afterwards(tmp_path, "--run", "true", "--setup", daemon()):
        process = server(tmp_path)
        assert not has_exited(process)
    wait_until(lambda: has_exited(process) and not (tmp_path / "scratch").exists(), what="the cleanup")


def test_failures_are_described_and_the_server_is_stopped_anyway(tmp_path: Path) -> None:
    with launched(tmp_path, "--run", "true", "--setup", f"{BACKGROUND}; echo no table; exit 6", "--teardown", "exit 2") as run:
        assert run.launcher.set_up() == "exited with code 6. Its last output was: no table"
        process = server(tmp_path)
        assert run.launcher.tear_down() == "exited with code 2."
        assert has_exited(process)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process as another user")
def test_other_user_can_write_to_the_scratch_directory_but_cannot_read_the_captures() -> None:
    def may_run(command: str) -> bool:
        return subprocess.run(command, shell=True, cwd=directory / "scratch", user=65534, group=65534, check=False).returncode == 0

    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # Only its owner can reach pytest's directory.
        directory = Path(name)
        directory.chmod(0o755)
        (directory / "scratch").mkdir(mode=0o700)
        (directory / "scratch" / "captures").mkdir()
        with launched(directory, "--run", "true", "--setup", daemon("user=65534")) as run:
            assert run.launcher.set_up() is None
            process = server(directory)
            assert (may_run("mkdir application/database"), may_run("ls captures")) == (True, False)
        assert has_exited(process)
