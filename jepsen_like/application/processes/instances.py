"""Starts, kills, pauses and restarts the instances of the application, and records each of their processes.

Invariants
- The thread that holds an instance's lock controls it. The run's regular `poll` skips an instance that a fault or a restart holds.
- After `stop` or `close`, no process is started.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator

from jepsen_like.application.checks.lifecycle import has_just_resumed
from jepsen_like.application.observations import End, Process
from jepsen_like.application.processes.control import ControlError
from jepsen_like.application.processes.launcher import Launcher
from jepsen_like.application.thresholds import MAX_RESTARTS
from raftkafka.cluster.threads import BackgroundThread

_RESTART_DELAY_S = 0.5


class Instance:
    """One instance, which is started at once. It adds to `processes` whenever it starts, and to `problems` if it cannot clean up."""

    def __init__(self, number: int, launcher: Launcher, *, processes: list[Process], problems: list[str]) -> None:
        self.number = number
        self.lock = threading.RLock()
        self.is_closed = False
        self._excuses: list[Callable[[], bool]] = []
        """Each says whether an exit is acceptable now, as in a long outage. The instance is then restarted, however often it fails."""
        self.failure_count = 0
        """How often it has exited by itself while that was not acceptable."""
        self._launcher = launcher
        self._processes = processes
        self._problems = problems
        self._is_paused = False
        self._control = launcher.control(number)
        self.process = self._record_start()

    @property
    def may_fail(self) -> bool:
        return any(excuse() for excuse in list(self._excuses))

    def excuse_while(self, condition: Callable[[], bool]) -> None:
        """Excuses an exit whenever a condition holds."""
        self._excuses.append(condition)

    @contextlib.contextmanager
    def allowed_to_fail(self) -> Iterator[None]:
        """Excuses an exit within the block. A correct application may give up in a long outage, and rely on its supervisor."""

        def excuse() -> bool:
            return True

        self.excuse_while(excuse)
        try:
            yield
        finally:
            self._excuses.remove(excuse)

    @property
    def is_up(self) -> bool:
        """Whether the instance is running and not paused. This needs no lock."""
        return self.process.end is None and not self._is_paused and not self.has_failed

    @property
    def has_failed(self) -> bool:
        """Whether the command has exited with an error. This needs no lock."""
        return bool(self._control.command.exit_code)

    def start(self) -> None:
        """Starts a new process, unless one is running."""
        if self.process.end is None or self.is_closed:
            return
        self._control = self._launcher.control(self.number)
        self._is_paused = False
        self.process = self._record_start()
        if self.is_closed:  # Another thread has closed the previous control in the meantime.
            self._clean_up()

    def poll(self) -> bool:
        """Records it if the process has exited, and returns whether it runs. A command that fails takes its background processes along."""
        if self.process.end is not None:
            return False
        command = self._control.command
        if command.poll() and not self.has_failed:
            return True
        self.process.may_fail = self.may_fail
        if not self.may_fail:
            self.failure_count += 1
        self._record_end(End.EXITED, time.time(), command.exit_code)
        return False

    def kill(self) -> None:
        """Ends the process without warning. Raises `ControlError`."""
        if self._poll_quickly():
            killed_s = self._control.kill()
            self._record_end(End.KILLED, killed_s, None)

    def stop(self, *, await_moment: Callable[[], None] | None = None) -> None:
        """Shuts the process down gracefully as soon as `await_moment` returns, and kills it if that fails. Raises `ControlError`."""
        if not self.poll():
            return
        if await_moment is not None:
            await_moment()
        if self._poll_quickly():
            stopped_s = time.time()
            exit_code = self._control.stop(is_aimed=await_moment is not None)
            self._record_end(End.STOPPED, stopped_s, exit_code)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Pauses the process for the duration of the block. Raises `ControlError`."""
        paused_s = self._control.pause()
        self._is_paused = True
        try:
            yield
        finally:
            self.process.pauses.append((paused_s, time.time()))
            self._control.resume()
            self._is_paused = False

    def close(self) -> None:
        """Kills the process without taking the lock, because the run is over."""
        self.is_closed = True
        self._clean_up()

    def _poll_quickly(self) -> bool:
        """Like `poll`, but skips the slow search for processes while the shell runs, because a fault is aimed at this moment."""
        if self.process.end is None and self._control.command.exit_code is None:
            return True
        return self.poll()

    def _record_start(self) -> Process:
        process = Process(instance=self.number, at_s=self._control.command.started_s)
        self._processes.append(process)
        return process

    def _record_end(self, end: End, at_s: float, exit_code: int | None) -> None:
        """Completes the record of the process, and cleans up after it."""
        self.process.until_s = at_s
        self.process.exit_code = exit_code
        if end is not End.KILLED:
            self.process.last_output = self._control.command.last_output()
        self.process.end = end  # Other threads take this as the sign that the record is complete.
        self._clean_up()

    def _clean_up(self) -> None:
        try:
            self._control.close()
        except ControlError as error:
            self._problems.append(str(error))


class Instances:
    """All instances. `release` is called with a process that has ended, before its successor starts."""

    def __init__(self, launcher: Launcher, release: Callable[[Process], None]) -> None:
        self.all: list[Instance] = []
        self.processes: list[Process] = []
        self.problems: list[str] = []
        """Sentences about control commands that have failed outside of a fault."""
        self.restarts_failures = False
        """Whether the run acts as a supervisor. Otherwise the first failure ends the application."""
        self.release = release
        self._launcher = launcher
        self._restarts: dict[int, BackgroundThread] = {}

    def start(self, count: int) -> None:
        for number in range(1, count + 1):
            self.all.append(Instance(number, self._launcher, processes=self.processes, problems=self.problems))

    def poll(self) -> bool:
        """Restarts the instances that need it. Returns whether the application still runs: some instance does, and none has failed."""
        is_any_running = False
        has_any_failed = False
        for instance in self.all:
            if self._supervise(instance):
                is_any_running = True
            elif instance.process.exit_code:
                has_any_failed = True
        return is_any_running and not has_any_failed

    @contextlib.contextmanager
    def allowed_to_fail(self) -> Iterator[None]:
        """Excuses the exit of any instance within the block."""
        with contextlib.ExitStack() as stack:
            for instance in self.all:
                stack.enter_context(instance.allowed_to_fail())
            yield

    def stop(self) -> None:
        """Shuts all instances down at the same time."""
        threads = []
        for instance in self.all:
            instance.is_closed = True
            thread = BackgroundThread(self._stop, args=(instance,), name="stop")
            thread.start()
            threads.append(thread)
        for thread in threads:
            thread.join()

    def close(self) -> None:
        """Kills whatever still runs."""
        for instance in self.all:
            instance.close()

    def _stop(self, instance: Instance) -> None:
        with instance.lock:
            try:
                instance.stop()
            except ControlError as error:
                self.problems.append(str(error))
                self._kill_instead(instance)

    def _kill_instead(self, instance: Instance) -> None:
        try:
            instance.kill()
        except ControlError as error:
            self.problems.append(str(error))

    def _supervise(self, instance: Instance) -> bool:
        """Begins to restart an instance if it needs that. Returns false if it has ended for good."""
        restart = self._restarts.get(instance.number)
        if restart is not None and restart.is_alive():
            return True
        if not instance.lock.acquire(blocking=False):
            return True
        try:
            if instance.poll():
                return True
            if not self._should_restart(instance):
                return False
            restart = BackgroundThread(self._restart, args=(instance,), name="restart")
            self._restarts[instance.number] = restart
            restart.start()
            return True
        finally:
            instance.lock.release()

    def _should_restart(self, instance: Instance) -> bool:
        process = instance.process
        if instance.is_closed:
            return False
        if process.may_fail:
            # An application that is never crashed may be a job that has finished, and a restart would repeat its work.
            return bool(process.exit_code) or self.restarts_failures
        if instance.failure_count > MAX_RESTARTS:
            return False
        # A zombie may exit when it learns that it was fenced.
        return has_just_resumed(process) or (self.restarts_failures and bool(process.exit_code))

    def _restart(self, instance: Instance) -> None:
        with instance.lock:
            self.release(instance.process)
            time.sleep(_RESTART_DELAY_S)
            instance.start()
