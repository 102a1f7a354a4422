"""Starts, signals and restarts the instances of the application, and records each of their processes.

Invariants
- The thread that holds an instance's lock controls it. The run's regular `poll` skips an instance that a fault or a restart holds.
- After `close`, no process is started.
"""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from collections.abc import Callable, Iterator

from jepsen_like.application.checks.lifecycle import GRACE_S, has_just_resumed
from jepsen_like.application.observations import End, Process
from jepsen_like.application.running.process import Command

MAX_RESTARTS = 4
"""How often an instance that fails by itself is restarted."""
RESTART_DELAY_S = 0.5


class Instance:
    """One instance. `launch` starts its command."""

    def __init__(self, number: int, launch: Callable[[int], Command], processes: list[Process]) -> None:
        self.number = number
        self.lock = threading.RLock()
        self.is_closed = False
        self._launch = launch
        self._processes = processes
        self._command = launch(number)
        self.process = self._record()

    def start(self) -> None:
        """Starts a new process, unless one is running."""
        if self.process.end is not None and not self.is_closed:
            self._command = self._launch(self.number)
            self.process = self._record()

    def is_running(self) -> bool:
        """Also notes that the process has exited. A command that fails takes its background processes with it."""
        if self.process.end is None and not (self._command.is_running() and not self._command.exit_code):
            self._ended(End.EXITED, time.time(), self._command.exit_code)
            self._command.kill()
        return self.process.end is None

    @property
    def has_failed(self) -> bool:
        """Whether the command has failed. This needs no lock."""
        return bool(self._command.exit_code)

    def kill(self) -> None:
        if (self.process.end is None and self._command.exit_code is None) or self.is_running():  # The second test is slow.
            self._ended(End.KILLED, time.time(), None)
            self._command.send_signal(signal.SIGKILL)
            self._command.kill()

    def stop(self, *, await_moment: Callable[[], None] | None = None) -> None:
        """Sends SIGTERM, and SIGKILL if that is not enough. The first signal follows `await_moment` without a search for processes."""
        if not self.is_running():
            return
        if await_moment is not None:
            await_moment()
        if self._command.exit_code is None or self.is_running():  # The second test is slow.
            at_s = time.time()
            has_exited = self._command.stop(grace_s=GRACE_S, is_aimed=await_moment is not None)
            self._ended(End.STOPPED, at_s, self._command.exit_code if has_exited else None)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        at_s = time.time()
        self._command.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.pauses.append((at_s, time.time()))
            self._command.send_signal(signal.SIGCONT)

    def close(self) -> None:
        """Kills the processes without taking the lock, because the run is over."""
        self.is_closed = True
        self._command.kill()

    def _record(self) -> Process:
        self._processes.append(Process(instance=self.number, at_s=self._command.started_s))
        return self._processes[-1]

    def _ended(self, end: End, at_s: float, exit_code: int | None) -> None:
        self.process.end, self.process.until_s, self.process.exit_code = end, at_s, exit_code
        self.process.last_output = "" if end is End.KILLED else self._command.last_output()


class Instances:
    """All instances. `release` is called with a process that has ended, before its successor starts."""

    def __init__(self, launch: Callable[[int], Command], release: Callable[[Process], None]) -> None:
        self.all: list[Instance] = []
        self.processes: list[Process] = []
        self.restarts_failures = False
        """Whether the run acts as a supervisor. Otherwise the first failure ends the application."""
        self.release = release
        self._launch = launch
        self._restarts: dict[int, threading.Thread] = {}

    def start(self, count: int) -> None:
        self.all += (Instance(number, self._launch, self.processes) for number in range(1, count + 1))

    def poll(self) -> bool:
        """Restarts the instances that need it. Returns whether the application still runs."""
        states = [self._poll(each) for each in self.all]
        return any(states) and not any(not runs and each.process.exit_code for each, runs in zip(self.all, states, strict=True))

    def stop(self) -> None:
        """Stops all instances at the same time."""
        threads = [threading.Thread(target=self._stop, args=(each,), daemon=True) for each in self.all]
        for instance, thread in zip(self.all, threads, strict=True):
            instance.is_closed = True
            thread.start()
        for thread in threads:
            thread.join()

    def close(self) -> None:
        for each in self.all:
            each.close()

    def _stop(self, instance: Instance) -> None:
        with instance.lock:
            instance.stop()

    def _poll(self, instance: Instance) -> bool:
        restart = self._restarts.get(instance.number)
        if (restart is not None and restart.is_alive()) or not instance.lock.acquire(blocking=False):
            return True
        try:
            if instance.is_running():
                return True
            process = instance.process
            failures = sum(each.instance == instance.number and each.end is End.EXITED for each in self.processes)
            if failures > MAX_RESTARTS or not (has_just_resumed(process) or (self.restarts_failures and process.exit_code)):
                return False
            self._restarts[instance.number] = threading.Thread(target=self._restart, args=(instance,), name="restart", daemon=True)
            self._restarts[instance.number].start()
            return True
        finally:
            instance.lock.release()

    def _restart(self, instance: Instance) -> None:
        with instance.lock:
            self.release(instance.process)
            time.sleep(RESTART_DELAY_S)
            instance.start()
