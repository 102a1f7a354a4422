"""Calls the `docker` or `podman` command for one test."""

from __future__ import annotations

import secrets
import subprocess
from collections.abc import Mapping
from pathlib import Path

from raftkafka.cluster.waiting import wait_until
from tests.installation.sources import clean_environment

BUILD_TIMEOUT_S = 550
WAIT_S = 120
READY = "Transitioning from RECOVERY to RUNNING"


def unique_name() -> str:
    return f"raftkafka-test-{secrets.token_hex(4)}"


class Engine:
    """The test's containers must have names that begin with `name`. Other containers on the engine are never touched."""

    def __init__(self, program: str, image: str) -> None:
        self.program = program
        self.image = image
        self.name = unique_name()

    def attempt(
        self, *words: str | Path, env: Mapping[str, str] = {}, stdin: str = "", timeout_s: float = WAIT_S
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail."""
        environment = clean_environment() | dict(env)
        return subprocess.run([self.program, *words], env=environment, input=stdin, capture_output=True, text=True, timeout=timeout_s)

    def __call__(self, *words: str | Path, env: Mapping[str, str] = {}, stdin: str = "", timeout_s: float = WAIT_S) -> str:
        """Runs a command that must succeed, and returns its standard output."""
        done = self.attempt(*words, env=env, stdin=stdin, timeout_s=timeout_s)
        assert done.returncode == 0, f"{words}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def states(self) -> dict[str, str]:
        """Returns the state of each of the test's containers, such as `running` or `exited`."""
        lines = self("ps", "--all", "--filter", f"name={self.name}", "--format", "{{.Names}} {{.State}}").splitlines()
        return dict(line.split(maxsplit=1) for line in lines)

    def logs(self, container: str) -> str:
        done = self.attempt("logs", container)
        return done.stdout + done.stderr

    def wait_for_log(self, container: str, text: str) -> None:
        """Waits until a container has logged a text. Fails if it exits before."""

        def has_logged() -> bool:
            is_running = self.states()[container] == "running"
            logs = self.logs(container)
            assert is_running or text in logs, logs
            return text in logs

        wait_until(has_logged, timeout_s=WAIT_S, what=f"{text!r} in the log of {container}")

    def start_node(self, *options: str, variables: Mapping[str, str] = {}, command: tuple[str, ...] = ()) -> str:
        """Starts a container of the image without a network, and returns its name."""
        name = f"{self.name}-{len(self.states()) + 1}"
        assignments = [f"--env={variable}={value}" for variable, value in variables.items()]
        self("run", "--detach", "--name", name, "--network", "none", *options, *assignments, self.image, *command)
        return name

    def remove_containers(self) -> None:
        if names := list(self.states()):
            self.attempt("rm", "--force", "--volumes", *names)
