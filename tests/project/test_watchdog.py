"""Runs tests that hang on purpose in another pytest process, which has this suite's `conftest.py` as a plugin."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from raftkafka.cluster.process_control.process_table import command_line_of
from raftkafka.cluster.waiting import wait_until

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]
PRELUDE = """
import signal, subprocess, threading, time
from pathlib import Path
import pytest, trio, trio.testing
from tests import watchdog

def start_node(name):
    '''Starts a process that, like a node, has a log file and a session of its own, and is no child of this process.'''
    Path(name).mkdir()
    subprocess.run(f"(echo {name} is ready; exec sleep 900) > {name}/broker.log 2>&1 & echo $! >> pids", shell=True, start_new_session=True)
    while not Path(name, "broker.log").exists() or not Path(name, "broker.log").read_text():
        time.sleep(0.01)

@pytest.fixture
def pass_time(request):
    '''A function that lets a fraction of the time limit pass at once.'''
    (plugin,) = (each for each in request.config.pluginmanager.get_plugins() if isinstance(each, watchdog.Watchdog))
    return lambda fraction: setattr(plugin, "_began_s", plugin._began_s - fraction * plugin._limit_s)
"""
HANGING = """
def blocked_in_a_thread():
    threading.Event().wait()

def test_blocked(pass_time):
    start_node("node1")
    threading.Thread(target=blocked_in_a_thread, daemon=True).start()
    with subprocess.Popen(["sleep", "900"]):
        pass_time(0.8)
        threading.Event().wait()

async def blocked_in_a_task():
    await trio.sleep_forever()

async def test_blocked_in_trio(pass_time):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(blocked_in_a_task)
        await trio.testing.wait_all_tasks_blocked()
        pass_time(0.8)

async def test_next():
    await trio.sleep(0)
"""
STUCK = """
def test_stuck_in_c(pass_time):
    start_node("node1")
    with open("runs", "a") as runs:
        runs.write("x")
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])  # As in a C call, the handler does not run.
    pass_time(0.9)
    threading.Event().wait()
"""


def run_tests(directory: Path, tests: str, *options: str) -> str:
    """Returns the output of a run that must fail, after the processes that its tests have started are gone."""
    (directory / "test_hanging.py").write_text(PRELUDE + tests)
    command = [sys.executable, "-m", "pytest", "-c", str(ROOT / "pyproject.toml"), "--rootdir", ".", "-p", "tests.conftest", *options, "."]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, cwd=directory, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode != 0, done.stdout
    pids = (directory / "pids").read_text().split()
    wait_until(lambda: not any(command_line_of(int(pid)) for pid in pids), what="the end of the test's processes")
    return done.stdout


@pytest.mark.parametrize("options", [(), ("-n", "1", "--dist", "loadgroup")], ids=["one process", "xdist"])
def test_a_hanging_test_fails_with_stacks_and_logs_and_the_next_test_runs(tmp_path: Path, options: tuple[str, ...]) -> None:
    output = run_tests(tmp_path, HANGING, *options)
    assert "2 failed, 1 passed" in output, output
    for expected in ("did not end within 600 s", "in test_blocked\n", "in blocked_in_a_thread", "in blocked_in_a_task", "node1 is ready"):
        assert expected in output, output
    is_reported_at_once = "test_hanging.py::test_blocked has failed:" in output.partition("= FAILURES =")[0]
    assert is_reported_at_once == bool(options), output


def test_a_test_that_cannot_be_interrupted_ends_its_worker_and_is_not_run_again(tmp_path: Path) -> None:
    output = run_tests(tmp_path, STUCK, "-n", "1", "--dist", "loadgroup")
    for expected in ("could not be interrupted", "in test_stuck_in_c", "node1 is ready", "1 failed"):
        assert expected in output, output
    assert (tmp_path / "runs").read_text() == "x"
