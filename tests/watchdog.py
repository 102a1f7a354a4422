"""Ends a test that hangs, and reports the stacks of all threads and Trio tasks and the logs of the nodes.

The one setting is pytest's `faulthandler_timeout`, and `-o faulthandler_timeout=0` turns everything off. There are three steps:

1. At 80 % of it, the test's processes are killed and the test fails. The other tests continue.
2. At 90 %, the test is stuck in a C library, where no exception can reach it. The report goes to stderr, and this process exits.
3. At 100 %, even this module's thread cannot run, so pytest's faulthandler prints the stacks and exits.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import sys
import threading
import traceback
import uuid
from collections.abc import Generator, Iterable, Iterator
from pathlib import Path
from time import monotonic, sleep  # Imported by name, because some tests patch the module.

import psutil
import pytest
import trio

from raftkafka.cluster.process_control.process_table import output_of

OWNER_VARIABLE = "TEST_PROCESS_OWNER"
"""Marks the processes that this pytest process has started. Nodes are detached, so their parent does not identify them."""
_PHASE_VARIABLE = "PYTEST_CURRENT_TEST"
_LOG_LINES = 40


class Watchdog:
    """A pytest plugin. It also adds the nodes' logs to the report of each failed `cluster` test."""

    def __init__(self, config: pytest.Config) -> None:
        self._limit_s = float(config.getini("faulthandler_timeout"))
        self._owner = os.environ[OWNER_VARIABLE] = uuid.uuid4().hex
        self._stderr = os.dup(2)  # pytest redirects descriptor 2 during tests
        self._began_s: float | None = None
        self._dump = ""
        if self._limit_s > 0:
            signal.signal(signal.SIGUSR2, self._fail_test)
            threading.Thread(target=self._watch, name="watchdog", daemon=True).start()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self) -> Generator[None, object, object]:
        self._began_s, self._dump = monotonic(), ""
        try:
            return (yield)
        finally:
            self._began_s = None

    def pytest_enter_pdb(self) -> None:
        self._began_s = None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if self._dump:
            if not report.failed:  # The test may have continued normally when its processes were killed.
                report.outcome, report.longrepr = "failed", self._message()
            report.sections.append(("stacks and logs at the timeout", self._dump))
            self._dump = ""
        elif report.failed and item.get_closest_marker("cluster"):
            report.sections.append(("logs of the nodes", _logs(self._processes())))
        return report

    def _watch(self) -> None:
        interrupted_s, dump = None, ""
        while True:
            sleep(0.5)
            began_s = self._began_s
            if began_s is None or monotonic() - began_s < 0.8 * self._limit_s:
                continue
            if interrupted_s != began_s:
                processes, phase = self._processes(), os.environ.get(_PHASE_VARIABLE)
                interrupted_s, dump = began_s, f"{phase}: {self._message()}\n{_thread_stacks()}{_logs(processes)}"
                self._dump = dump
                signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGUSR2)
                # Earlier processes may belong to a cluster that later tests share, and their fixtures end them.
                _kill(process for process, its_phase in processes.items() if its_phase in (phase, None))
            elif monotonic() - began_s >= 0.9 * self._limit_s:
                os.write(self._stderr, f"\n{dump}\nThe test could not be interrupted.\n".encode(errors="replace"))
                _kill(self._processes())
                os._exit(1)

    def _fail_test(self, *_: object) -> None:
        if not self._dump:
            return
        if trio.lowlevel.in_trio_run():
            self._dump += "".join(_task_stacks(trio.lowlevel.current_root_task()))
            if not trio.lowlevel.in_trio_task():  # An exception in Trio's own wait would break every later `trio.run`.
                trio.lowlevel.current_trio_token().run_sync_soon(pytest.fail, self._message())
                return
        pytest.fail(self._message())

    def _message(self) -> str:
        return f"The test did not end within {0.8 * self._limit_s:g} s."

    def _processes(self) -> dict[psutil.Process, str | None]:
        """Returns the live processes that tests have started from this process, each with the test and phase that started it."""
        found = {}
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error, OSError):
                environment = process.environ()
                if environment.get(OWNER_VARIABLE) == self._owner and process.pid != os.getpid():
                    found[process] = environment.get(_PHASE_VARIABLE)
        # A child that was forked, or was given an environment of its own, lacks the variable.
        return dict.fromkeys(psutil.Process().children(recursive=True)) | found


def _kill(processes: Iterable[psutil.Process]) -> None:
    for process in processes:
        with contextlib.suppress(psutil.Error):
            process.kill()


def _thread_stacks() -> str:
    names = {thread.ident: thread.name for thread in threading.enumerate() if thread is not threading.current_thread()}
    frames = {ident: frame for ident, frame in sys._current_frames().items() if ident in names}
    return "".join(f"\nThread {names[ident]}:\n{_own_frames(traceback.format_stack(frame))}" for ident, frame in frames.items())


def _own_frames(entries: Iterable[str]) -> str:
    return "".join(entry for entry in entries if not re.search(r"/(_pytest|pluggy|xdist|execnet|trio/_core)/", entry))


def _task_stacks(task: trio.lowlevel.Task | None) -> Iterator[str]:
    if task is not None:
        yield f"\nTask {task.name}:\n{_own_frames(traceback.StackSummary.extract(task.iter_await_frames()).format())}"
        for nursery in task.child_nurseries:
            for child in nursery.child_tasks:
                yield from _task_stacks(child)


def _logs(processes: Iterable[psutil.Process]) -> str:
    """Returns the last lines of the processes' log files. Logs of the same name in neighbouring directories are of nodes that are down."""
    outputs = {path for process in processes if (path := output_of(process.pid)) and path.suffix == ".log"}
    paths = outputs.union(*(path.parent.parent.glob(f"node*/{path.name}") for path in outputs))
    return "".join(f"\nThe end of {path}:\n{_last_lines(path)}" for path in sorted(paths))


def _last_lines(path: Path) -> str:
    try:
        return "".join(path.read_text(errors="replace").splitlines(keepends=True)[-_LOG_LINES:])
    except OSError as error:
        return f"{error}\n"
