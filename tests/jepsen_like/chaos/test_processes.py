"""No client can block a run, and no process outlives it. SIGSTOP stands for a client that is frozen inside its library."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest

from jepsen_like.chaos.clients.load import FROZEN_AFTER_S, Load
from jepsen_like.chaos.clients.process import ClientProcess
from jepsen_like.chaos.clients.worker import ClientKind, ClientTask, Target, WorkloadSettings
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.recording import Recording
from jepsen_like.checker import Outcome, check
from jepsen_like.history import read_history
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster
from tests.jepsen_like.chaos.test_runs import TIMEOUT_S, command, environment

pytestmark = [pytest.mark.slow, pytest.mark.cluster]

SMALL_RUN = ("--nodes", "1", "--workers", "1", "--transactional-workers", "0", "--pipelined-producers", "0", "--faults", "none")


@contextlib.contextmanager
def frozen_run(directory: Path, *frozen: str) -> Iterator[tuple[subprocess.Popen[str], list[psutil.Process]]]:
    """Starts a run, and stops the children that have one of these words as an argument. Yields the run and all its children."""
    arguments = command(directory, "--time", "600", *SMALL_RUN)
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment(directory)) as run:
        try:
            read_until(run, "acked")
            children = psutil.Process(run.pid).children(recursive=True)
            for word in frozen:
                chosen = [child for child in children if word in child.cmdline()]
                assert chosen
                for child in chosen:
                    child.suspend()
            yield run, children
        finally:
            run.kill()


def read_until(run: subprocess.Popen[str], text: str) -> None:
    assert run.stdout is not None
    assert any(text in line for line in run.stdout)


def call_with_interrupt(function: Callable[[], object], *, after_s: float) -> None:
    """Calls a function, and ends it after this time with a `KeyboardInterrupt`, as Ctrl-C does."""
    previous_handler = signal.signal(signal.SIGALRM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        signal.setitimer(signal.ITIMER_REAL, after_s)
        function()
        signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, previous_handler)


def is_running(process: psutil.Process) -> bool:
    with contextlib.suppress(psutil.NoSuchProcess):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


def test_killed_run_leaves_no_process_and_no_data(tmp_path: Path) -> None:
    with frozen_run(tmp_path, "jepsen_like.chaos.clients.main", "broker") as (run, children):
        run.kill()
        wait_until(lambda: not any(map(is_running, children)), what="the end of all processes")
    assert list((tmp_path / "data").iterdir()) == []


def test_ctrl_c_ends_a_run_whose_clients_are_frozen(tmp_path: Path) -> None:
    with frozen_run(tmp_path, "jepsen_like.chaos.clients.main") as (run, children):
        run.send_signal(signal.SIGINT)
        read_until(run, "Reading everything back")
        run.send_signal(signal.SIGINT)
        assert run.stdout is not None
        text = run.stdout.read()
        assert run.wait(TIMEOUT_S) == 3, text
    assert "Safety: unknown. The records were not read back, because the run was interrupted twice." in text
    assert not any(map(is_running, children))


def test_interrupts_during_the_wait_for_a_client_do_not_hide_its_process(tmp_path: Path) -> None:
    target = Target(client={}, ports={}, directory=str(tmp_path), topic="records")
    task = ClientTask(kind=ClientKind.PROBE, seed=1, target=target, settings=WorkloadSettings(), first=1, step=1)
    with Reaper(tmp_path / "scratch") as reaper:
        client = ClientProcess(task, reaper=reaper, log=tmp_path / "clients.log")
        os.kill(client.pid, signal.SIGSTOP)

        def poll_for_exit() -> None:
            while client.exit_code is None:
                pass

        for _ in range(200):
            call_with_interrupt(poll_for_exit, after_s=0.001)
        call_with_interrupt(client.kill, after_s=TIMEOUT_S)
        assert not psutil.pid_exists(client.pid)


def test_frozen_client_is_replaced_and_its_successor_sends_new_values(tmp_path: Path) -> None:
    settings = WorkloadSettings(workers=0, transactional_workers=0, pipelined_producers=1)
    with Cluster(nodes=1) as cluster, Reaper(tmp_path / "scratch") as reaper:
        ports = {1: int(cluster.bootstrap.rpartition(":")[2])}
        target = Target(client=cluster.confluent_config(), ports=ports, directory=str(tmp_path), topic="records")
        with contextlib.closing(Load(target, settings, seed=1, reaper=reaper, log=tmp_path / "clients.log")) as load:
            load.prepare()
            with contextlib.closing(Recording(tmp_path / "history.jsonl", {})) as recording:
                load.start(recording)
                wait_until(lambda: recording.progress.acknowledged, what="an acknowledgement")
                producer = load.clients[0]
                os.kill(producer.pid, signal.SIGSTOP)

                def is_replaced() -> bool:
                    producer.heard_s = time.monotonic() - FROZEN_AFTER_S - 1
                    load.check()
                    return load.clients[0] is not producer

                wait_until(is_replaced, what="a new producer")
                before = recording.progress.acknowledged
                wait_until(lambda: recording.progress.acknowledged > before, what="an acknowledgement for the new producer")
                assert load.finish() is None
    assert load.notes == ["The process of producer-1 was frozen for 30 s, and was replaced."]
    assert check(read_history(tmp_path / "history.jsonl")).outcome is Outcome.VALID


def test_reaper_names_a_directory_that_it_cannot_delete(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    # Root can delete the files of any user, but the reaper does not follow a link.
    (tmp_path / "scratch").symlink_to(tmp_path)
    Reaper(tmp_path / "scratch").close()
    assert f"could not delete all files in {tmp_path / 'scratch'}" in capfd.readouterr().err
