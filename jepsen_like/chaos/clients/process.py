"""The run's handle for one client process. `main` is the other side.

A client library can block forever, even while it holds Python's global lock. The run therefore creates no Kafka client in its own process,
and every wait for a client has a deadline, after which the client is killed.

The two sides exchange JSON lines. The run sends the `ClientTask`, then "go", and later "stop". The client sends:

    ["ready"]                                           it has started, and waits for "go"
    ["op", time, type, process, f, value, error]        a line of the history, timed by the monotonic clock that all processes share
    ["alive"]                                           once a second
    ["note", text], ["failed", text]                    a sentence for the report, or the exception that ended the client
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import time
from pathlib import Path

from jepsen_like.chaos.clients.worker import ClientTask
from jepsen_like.chaos.reaper import Reaper, kill_group
from jepsen_like.chaos.recording import Recording
from jepsen_like.history import OpType
from raftkafka.base.program import module
from raftkafka.cluster.threads import BackgroundThread


class ClientProcess:
    """A client process. It starts at construction, and writes its stderr to `log`."""

    def __init__(self, task: ClientTask, *, reaper: Reaper, log: Path) -> None:
        self.task = task
        self.notes: list[str] = []
        self.error: str | None = None
        """The exception that ended the client, if any."""
        self.is_ready = False
        self.heard_s = time.monotonic()
        """The time of the client's last message."""
        self._recording: Recording | None = None
        with log.open("ab") as errors:
            command = module("jepsen_like.chaos.clients.main")
            self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, start_new_session=True)
        reaper.watch(self._process.pid)
        self._reader = BackgroundThread(self._read, name=task.name)
        self._reader.start()
        self._send(task.as_json())

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def exit_code(self) -> int | None:
        """None until the process has exited and all its messages have been read."""
        return None if self._reader.is_alive() else self._process.wait()

    def go(self, recording: Recording | None) -> None:
        """Lets the client begin. `recording` gets its operations."""
        self._recording = recording
        self._send("go")

    def stop(self) -> None:
        """Asks the client to finish its current operation and exit."""
        self._send("stop")

    def wait(self, deadline_s: float) -> bool:
        """Waits for the exit until this time of the monotonic clock, and then kills the client. Returns whether it exited in time."""
        while self._reader.is_alive() and time.monotonic() < deadline_s:
            time.sleep(0.02)
        has_exited = not self._reader.is_alive()
        self.kill()
        return has_exited

    def kill(self) -> None:
        """Kills the client if it still runs. Its unfinished operations stay in the history with an unknown outcome."""
        assert self._process.stdin is not None
        if self._reader.is_alive():
            kill_group(self._process.pid)
        self._process.wait()
        self._reader.join()
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.close()

    def _send(self, message: object) -> None:
        assert self._process.stdin is not None
        with contextlib.suppress(BrokenPipeError, ValueError):  # the client has exited, or was killed
            self._process.stdin.write(json.dumps(message).encode() + b"\n")
            self._process.stdin.flush()

    def _read(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as lines:
            for line in lines:
                self.heard_s = time.monotonic()
                match json.loads(line) if line.endswith(b"\n") else None:  # a killed client can leave half a line
                    case ["op", time_ns, kind, process, f, value, error] if self._recording is not None:
                        self._recording.add(time_ns, OpType(kind), process, f, value, error)
                    case ["ready"]:
                        self.is_ready = True
                    case ["note", text]:
                        self.notes.append(text)
                    case ["failed", text]:
                        self.error = text
