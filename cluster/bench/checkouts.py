"""Fresh clones of this repository: the first `make cluster`, its CPU time while idle, and an earlier commit as a system to compare with."""

from __future__ import annotations

import json
import resource
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import attrs
import psutil

from raftkafka.base.data_files import CONFIGS
from raftkafka.cluster import systems
from raftkafka.cluster.bench.measures import cpu_s_of
from raftkafka.cluster.network.ports import free_range
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.process_control.environment import isolated_environment

_REPOSITORY = CONFIGS.parent
_SETTLE_S = 10.0
_MAKE_TIMEOUT_S = 900


def has_commit(commit: str) -> bool:
    """Whether raftkafka runs from a git clone that contains this commit."""
    if not (_REPOSITORY / ".git").exists() or shutil.which("git") is None:
        return False
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=_REPOSITORY, capture_output=True, check=False).returncode == 0


@attrs.frozen
class FirstCluster:
    seconds: float
    cpu_s: float
    processes: list[psutil.Process]
    """The nodes and the console."""

    def idle_percent(self, seconds: float) -> float:
        """Returns the CPU usage without clients, in percent of one core."""
        time.sleep(_SETTLE_S)
        before, begin = cpu_s_of(self.processes), time.monotonic()
        time.sleep(seconds)
        return 100 * (cpu_s_of(self.processes) - before) / (time.monotonic() - begin)


@attrs.frozen
class Checkout:
    name: str
    commit: str
    directory: Path

    @contextmanager
    def first_cluster(self, *, installer: str) -> Iterator[FirstCluster]:
        """Replaces the directory with a fresh copy of the commit, and runs `make cluster` there with empty package caches."""
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        archive = subprocess.run(["git", "archive", "--end-of-options", self.commit], cwd=_REPOSITORY, capture_output=True, check=True)
        subprocess.run(["tar", "-x"], input=archive.stdout, cwd=self.directory, check=True)
        try:
            cpu_before, begin = _children_cpu_s(), time.monotonic()
            self._make("cluster", f"PORT={free_range(3)}", installer=installer)
            seconds, processes = time.monotonic() - begin, self._processes()
            yield FirstCluster(seconds, _children_cpu_s() - cpu_before + cpu_s_of(processes), processes)
        finally:
            if (self.directory / ".venv" / ".runtime").exists():
                self._make("cluster-clean", installer=installer)

    def program(self, *arguments: str) -> list[str]:
        """Returns the command that runs this checkout's `raftkafka`. `first_cluster` installs it."""
        return [str(self.directory / ".venv" / "bin" / "python"), "-P", "-m", "raftkafka.cli.main", *arguments]

    def system(self, directory: Path, node_count: int, settings: systems.Settings) -> Nodes:
        formatted = systems.raftkafka(directory, node_count, settings)
        return attrs.evolve(formatted, name=self.name, foreign_command=lambda path: self.program("broker", str(path)))

    def _make(self, *arguments: str, installer: str) -> None:
        # The variables of an outer `make`, and those that choose a cluster, must not reach this one.
        outer = ("MAKEFLAGS", "MAKELEVEL", "MFLAGS", "NAME", "NODES", "CONSOLE", "SECURE", "ADVERTISE")
        environment = {name: value for name, value in isolated_environment().items() if name not in outer}
        environment.update(RAFTKAFKA_INSTALLER=installer, PIP_NO_CACHE_DIR="1", UV_NO_CACHE="1", XDG_STATE_HOME=str(self.directory))
        subprocess.run(["make", *arguments], cwd=self.directory, env=environment, capture_output=True, check=True, timeout=_MAKE_TIMEOUT_S)

    def _processes(self) -> list[psutil.Process]:
        home = self.directory / ".raftkafka" / "dev"
        nodes = [int(path.read_text()) for path in home.glob("node*/pid")]
        console = json.loads((home / "console.json").read_text())["pid"]
        return [psutil.Process(pid) for pid in (*nodes, console)]


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
