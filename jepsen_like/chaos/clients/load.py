"""The built-in clients of a run, each in a process of its own: it starts them, replaces those that freeze, and reads everything back.

Invariants
- Every method returns within a bounded time, and `close` leaves no client process.
- The groups of a steady load keep running after the producers have stopped, until each has read the whole log or `CATCH_UP_S` has passed.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path

import attrs

from jepsen_like.chaos.clients.process import ClientProcess
from jepsen_like.chaos.clients.share_worker import MEMBERS
from jepsen_like.chaos.clients.worker import ClientKind, ClientTask, Consumers, Target, WorkloadSettings
from jepsen_like.chaos.clients.workload import FINAL_GROUP
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.recording import Recording
from raftkafka.cluster.waiting import poll_until

FROZEN_AFTER_S = 30.0
"""A client process that has sent no heartbeat for this long is replaced."""
CATCH_UP_S = 120.0
"""Longer than the default group session timeout (45 s) and record lock duration (30 s) together."""
_START_TIMEOUT_S = 120.0
_STOP_TIMEOUT_S, _STEADY_STOP_TIMEOUT_S = 30.0, 130.0
_ADMIN_TIMEOUT_S = 180.0
_READ_BACK_TIMEOUT_S = 420.0
_MAX_REPLACEMENTS = 20
_NUMBERS_PER_PROCESS = 10**8
_MEMBERS_PER_GROUP = 2
_STEADY_MEMBERS = (ClientKind.CLASSIC_MEMBER, ClientKind.CONSUMER_MEMBER, ClientKind.SHARE)


class ClientFailed(Exception):
    """A built-in client could not do its work."""


class Load:
    """Call `prepare`, `start`, `check` regularly, `stop` and `finish`, and always `close`. `notes` collects sentences for the report."""

    def __init__(self, target: Target, settings: WorkloadSettings, *, seed: int, reaper: Reaper, log: Path) -> None:
        self.notes: list[str] = []
        self.clients: list[ClientProcess] = []
        self._reaper = reaper
        self._log = log
        self._settings = settings
        self._recording: Recording | None = None
        self._jobs: list[ClientProcess] = []
        self._replacements = 0
        self._kinds = [(kind, number) for kind, count in _client_counts(settings).items() for number in range(1, count + 1)]
        step = len(self._kinds) + 1
        self._job = ClientTask(kind=ClientKind.READ_BACK, seed=seed, target=target, settings=settings, first=step, step=step)

    def prepare(self, *, warms_up: bool = False) -> None:
        """Creates the topics and starts the client processes, which then wait for `start`. Raises `ClientFailed`."""
        for first, (kind, number) in enumerate(self._kinds, start=1):
            self.clients.append(self._spawn(attrs.evolve(self._job, kind=kind, number=number, first=first)))
        for kind in (ClientKind.CREATE_TOPICS, *([ClientKind.WARM_UP] if warms_up else [])) if self.clients else ():
            if problem := self._run_job(attrs.evolve(self._job, kind=kind), _ADMIN_TIMEOUT_S):
                raise ClientFailed(problem)
        poll_until(lambda: all(each.is_ready or each.exit_code is not None for each in self.clients), timeout_s=_START_TIMEOUT_S)
        for client in self.clients:
            if not client.is_ready:
                raise ClientFailed(f"{client.task.name} did not start; {self._log} may say why.")

    def start(self, recording: Recording) -> None:
        """Lets all clients begin."""
        self._recording = recording
        for client in self.clients:
            client.go(recording)

    def check(self) -> None:
        """Replaces the clients that have frozen or crashed. Raises `ClientFailed` if one has ended with an exception."""
        for index, client in enumerate(self.clients):
            exit_code = client.exit_code
            if client.error is not None:
                raise ClientFailed(f"{client.task.name} failed: {client.error}; see {self._log}.")
            if exit_code is not None:
                self.clients[index] = self._replace(client, f"exited with code {exit_code}")
            elif time.monotonic() - client.heard_s > FROZEN_AFTER_S:
                self.clients[index] = self._replace(client, f"was frozen for {FROZEN_AFTER_S:.0f} s")

    def stop(self) -> None:
        """Asks the clients to stop, except for the groups of a steady load. Does not wait."""
        for client in self._writers():
            client.stop()

    def finish(self, *, reads_back: bool = True) -> str | None:
        """Waits for the clients to stop, and reads everything back. Returns the reason if the final reads could not be completed."""
        if not self.clients:
            return None
        assert self._recording is not None
        self._wait_for(self._writers(), _STEADY_STOP_TIMEOUT_S if self._settings.is_steady else _STOP_TIMEOUT_S)
        if not reads_back:
            return None
        problem = self._run_job(attrs.evolve(self._job, ends=self._recording.end_offsets()), _READ_BACK_TIMEOUT_S)
        if self._settings.is_steady:
            if not poll_until(lambda: not self._lagging_groups(), timeout_s=CATCH_UP_S, interval_s=0.1):
                self.notes.append(f"These groups did not catch up within {CATCH_UP_S:.0f} s: {', '.join(self._lagging_groups())}.")
            self._wait_for([each for each in self.clients if each.task.kind in _STEADY_MEMBERS], _STOP_TIMEOUT_S)
        return problem

    def delete_topics(self) -> None:
        """Deletes the topics of this load."""
        if self.clients and (problem := self._run_job(attrs.evolve(self._job, kind=ClientKind.DELETE_TOPICS), _ADMIN_TIMEOUT_S)):
            self.notes.append(f"The topic {self._job.target.topic} was not deleted: {problem}")

    def close(self) -> None:
        """Kills the processes that still run, and removes the log if it is empty."""
        for client in (*self.clients, *self._jobs):
            client.kill()
        if self._log.exists() and not self._log.stat().st_size:
            self._log.unlink()

    def _spawn(self, task: ClientTask) -> ClientProcess:
        return ClientProcess(task, reaper=self._reaper, log=self._log)

    def _replace(self, client: ClientProcess, what_happened: str) -> ClientProcess:
        client.kill()
        task = client.task
        self._replacements += 1
        if self._replacements > _MAX_REPLACEMENTS:
            raise ClientFailed(f"{task.name} {what_happened}, and {_MAX_REPLACEMENTS} clients were replaced before; see {self._log}.")
        self.notes.append(f"The process of {task.name} {what_happened}, and was replaced.")
        successor = self._spawn(attrs.evolve(task, first=task.first + task.step * _NUMBERS_PER_PROCESS))
        successor.go(self._recording)
        return successor

    def _writers(self) -> list[ClientProcess]:
        return [each for each in self.clients if not (self._settings.is_steady and each.task.kind in _STEADY_MEMBERS)]

    def _wait_for(self, clients: Sequence[ClientProcess], timeout_s: float) -> None:
        deadline_s = time.monotonic() + timeout_s
        for client in clients:
            client.stop()
        for client in clients:
            if not client.wait(deadline_s):
                self.notes.append(f"The process of {client.task.name} did not stop within {timeout_s:.0f} s, and was killed.")
            elif client.error is not None:
                self.notes.append(f"The process of {client.task.name} failed: {client.error}")

    def _run_job(self, task: ClientTask, timeout_s: float) -> str | None:
        """Runs a client that ends by itself. Returns what went wrong, if anything."""
        job = self._spawn(task)
        self._jobs.append(job)
        job.go(self._recording)
        is_in_time = job.wait(time.monotonic() + timeout_s)
        self.notes += job.notes
        if not is_in_time:
            return f"the {task.kind.value} did not finish within {timeout_s:.0f} s."
        return f"the {task.kind.value} failed: {(job.error or f'exit code {job.exit_code}').rstrip('.')}." if job.exit_code else None

    def _lagging_groups(self) -> list[str]:
        recording = self._recording
        assert recording is not None
        log = {key: recording.values_read(FINAL_GROUP, key) for key in self._settings.keys}
        return [group for group in recording.groups() if any(values - recording.values_read(group, key) for key, values in log.items())]


def _client_counts(settings: WorkloadSettings) -> dict[ClientKind, int]:
    if not settings.has_clients:
        return {}
    counts = {ClientKind.TRANSACTIONAL: settings.transactional_workers, ClientKind.PROBE: 1}
    if settings.is_steady:
        members = {ClientKind.CLASSIC_MEMBER: _MEMBERS_PER_GROUP, ClientKind.CONSUMER_MEMBER: _MEMBERS_PER_GROUP, ClientKind.SHARE: MEMBERS}
        return {ClientKind.PIPELINED: settings.workers, **counts, **members}
    return {
        ClientKind.PLAIN: settings.workers,
        ClientKind.PIPELINED: settings.pipelined_producers,
        ClientKind.WITHOUT_RETRIES: settings.producers_without_retries,
        ClientKind.SHARE: MEMBERS if settings.consumers is Consumers.SHARE else 0,
        **counts,
    }
