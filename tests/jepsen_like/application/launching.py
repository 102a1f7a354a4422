"""Starts an application's commands without a cluster, from the options that a user would give."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.processes.launcher import Launcher
from raftkafka.base.program import module
from raftkafka.cli.application_options import application_of, check_application_options
from raftkafka.cli.chaos_commands import chaos


class Launched(NamedTuple):
    launcher: Launcher
    instances: Instances


@contextlib.contextmanager
def launched(directory: Path, *arguments: str) -> Iterator[Launched]:
    """The commands run in `directory`, which also gets their logs and the run's temporary directory `scratch`."""
    with chaos.make_context("chaos", list(arguments)) as context:
        check_application_options(context)
        application = application_of(context)
    (directory / "scratch").mkdir(mode=0o700, exist_ok=True)
    bootstrap = {number: f"127.0.0.1:{number}1,127.0.0.1:{number}2" for number in range(1, application.instances + 1)}
    launcher = Launcher(
        application, own_bootstrap="127.0.0.1:1", bootstrap=bootstrap, scratch=directory / "scratch", logs=directory, watch=lambda pid: None
    )
    instances = Instances(launcher, release=lambda process: None)
    with contextlib.chdir(directory):
        try:
            yield Launched(launcher, instances)
        finally:
            instances.close()
            launcher.tear_down()


@contextlib.contextmanager
def killed_afterwards(directory: Path, *arguments: str) -> Iterator[None]:
    """Runs the setup and one instance in another process, which gets SIGKILL at the end of the block."""
    with subprocess.Popen(
        module(__name__, str(directory), *arguments), stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=_with_tests()
    ) as run:
        try:
            assert run.stdout is not None
            assert run.stdout.readline() == b"started\n"
            yield
        finally:
            run.kill()


def _with_tests() -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(Path(__file__).parents[3])}


if __name__ == "__main__":
    with launched(Path(sys.argv[1]), *sys.argv[2:]) as run:
        run.launcher.set_up()
        run.instances.start(1)
        print("started", flush=True)
        sys.stdin.read()
