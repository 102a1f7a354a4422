"""A stand-in for Docker, with the behaviour that matters to a run.

The engine is a thread of the test, and a container is a child of the test's process. The `docker` program is only a client, so SIGKILL and
SIGSTOP to it do not reach the container. Like Docker's, an attached client forwards SIGTERM and exits with the container's code.

An "image" is a shell command: `docker run --name NAME [-d] [--rm] [-e VARIABLE] COMMAND`.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import signal
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import attrs

_CLIENT = """#!{python} -IS
import json, os, signal, socket, sys

def call(*arguments):
    with socket.create_connection(("127.0.0.1", {port})) as connection:
        connection.sendall(json.dumps([arguments, dict(os.environ)]).encode() + b"\\n")
        return json.loads(connection.makefile().readline())

code, output, attach_to = call(*sys.argv[1:])
print(output, end="", file=sys.stderr if code else sys.stdout)
if attach_to:
    signal.signal(signal.SIGTERM, lambda *_: call("kill", "-s", "SIGTERM", attach_to))
    code = call("attach", attach_to)[0]
sys.exit(code)
"""


@attrs.define(kw_only=True, eq=False)
class Container:
    name: str
    image: str
    variables: dict[str, str] = attrs.field(factory=dict)
    removes_itself: bool = False
    process: subprocess.Popen[bytes] | None = None
    is_paused: bool = False

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def send_signal(self, number: signal.Signals) -> None:
        if self.process is not None and self.is_running:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self.process.pid, number)

    def wait(self, timeout_s: float | None = None) -> int:
        code = 0 if self.process is None else self.process.wait(timeout_s)
        return code if code >= 0 else 128 - code


class _Rejected(Exception):
    """The engine rejects a command with this exit code and message."""


class Engine:
    """`history` has every container that was ever created, and `calls` has the name of every command."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.history: list[Container] = []
        self.calls: list[str] = []
        self._removed: set[Container] = set()

    @property
    def containers(self) -> dict[str, Container]:
        """The containers that exist, by name."""
        return {
            container.name: container
            for container in self.history
            if container not in self._removed and (container.is_running or container.process is None or not container.removes_itself)
        }

    def handle(self, arguments: list[str], environment: dict[str, str]) -> tuple[int, str, str | None]:
        """Returns the client's exit code, its output, and the container to which it attaches."""
        action, *rest = arguments[1:] if arguments[0] == "container" else arguments
        options = _parser().parse_args(rest)
        self.calls.append(action)
        try:
            if action in ("run", "create"):
                container = self._create(options, environment)
            elif action == "attach":
                return next(old for old in reversed(self.history) if old.name == options.subject).wait(), "", None
            else:
                container = self._find(options.subject)
            output = self._act(action, container, options)
        except _Rejected as rejection:
            return rejection.args[0], f"Error response from daemon: {rejection.args[1]}\n", None
        attaches = options.attach or (action == "run" and not options.detach)
        return 0, output, container.name if attaches else None

    def _create(self, options: argparse.Namespace, environment: dict[str, str]) -> Container:
        if options.name in self.containers:
            raise _Rejected(125, f"Conflict. The container name {options.name} is already in use.")
        variables = {name: environment[name] for name in ["PATH", *options.env]}
        self.history.append(Container(name=options.name, image=options.subject, variables=variables, removes_itself=options.rm))
        return self.history[-1]

    def _find(self, name: str) -> Container:
        if (container := self.containers.get(name)) is None:
            raise _Rejected(1, f"No such container: {name}")
        return container

    def _act(self, action: str, container: Container, options: argparse.Namespace) -> str:
        if action in ("kill", "pause", "unpause") and not container.is_running:
            raise _Rejected(1, f"container {container.name} is not running")
        match action:
            case "run" | "start":
                self._start(container)
            case "kill":
                container.send_signal(signal.Signals[options.signal])
                if options.signal == "SIGKILL":
                    container.wait()
            case "stop":
                container.send_signal(signal.SIGTERM)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    container.wait(options.timeout)
                container.send_signal(signal.SIGKILL)
                container.wait()
            case "pause" | "unpause":
                container.is_paused = action == "pause"
                container.send_signal(signal.SIGSTOP if container.is_paused else signal.SIGCONT)
            case "rm":
                container.send_signal(signal.SIGKILL)
                container.wait()
                self._removed.add(container)
            case "wait":
                return f"{container.wait()}\n"
            case "logs":
                container.wait()
            case "inspect":
                return "running\n" if container.is_running else "exited\n"
        return ""

    def _start(self, container: Container) -> None:
        with (self.directory / f"{container.name}.log").open("ab") as log:
            container.process = subprocess.Popen(
                container.image, shell=True, env=container.variables, stdout=log, stderr=log, cwd=self.directory, start_new_session=True
            )


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser()
    for names in (("-d", "--detach"), ("-a", "--attach"), ("--rm",), ("-f",), ("--follow",)):
        parser.add_argument(*names, action="store_true")
    parser.add_argument("--name")
    parser.add_argument("--format")
    parser.add_argument("-e", "--env", action="append", default=[])
    parser.add_argument("-s", "--signal", default="SIGKILL")
    parser.add_argument("-t", "--timeout", type=float, default=10)
    parser.add_argument("subject")
    return parser


@contextlib.contextmanager
def running_engine(directory: Path) -> Iterator[Engine]:
    """Runs an engine, and writes its client to `directory` as `docker` and `podman`. Put that directory first on the PATH."""
    engine = Engine(directory)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            response = engine.handle(*json.loads(self.rfile.readline()))
            with contextlib.suppress(ConnectionError):  # The client may have been killed.
                self.wfile.write(json.dumps(response).encode() + b"\n")

    directory.mkdir(exist_ok=True)
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        for name in ("docker", "podman"):
            (directory / name).write_text(_CLIENT.format(python=os.path.realpath(sys.executable), port=server.server_address[1]))
            (directory / name).chmod(0o755)
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
        try:
            yield engine
        finally:
            server.shutdown()
            for container in engine.history:
                container.send_signal(signal.SIGKILL)
                container.wait()


def main() -> None:
    """Runs an engine until SIGTERM. The argument is the directory for its clients."""
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    with running_engine(Path(sys.argv[1])):
        stopping.wait()


if __name__ == "__main__":
    main()
