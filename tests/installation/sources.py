"""Copies of the working tree, interpreters to install them with, and a command runner that reports the output of a failure."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from tests import balancing

ROOT = Path(__file__).parents[2]
SUPPORTED_PYTHONS = ("3.11", "3.12", "3.13", "3.14", "3.15")
TIMEOUT_S = 600


def clean_environment() -> dict[str, str]:
    """Returns the environment without the variables that would lead to this checkout or configure a broker. Balancing stays off."""
    prefixes = ("PYTHON", "PYTEST_", "KAFKA_", "RAFTKAFKA_", "GIT_", "MAKE", "MFLAGS", "CLUSTER_ID")
    # Without the worker's number, a cluster would also take the ports of the other workers.
    kept = (balancing.VARIABLE, "PYTEST_XDIST_WORKER", "PYTEST_XDIST_WORKER_COUNT")
    return {name: value for name, value in os.environ.items() if name in kept or not name.startswith(prefixes)}


def run(*command: str | Path, cwd: Path, env: Mapping[str, str] | None = None, stdin: str = "") -> str:
    """Runs a command that must succeed, and returns its standard output."""
    environment = clean_environment() | dict(env or {})
    done = subprocess.run(command, cwd=cwd, env=environment, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0, f"{command}:\n{done.stdout}{done.stderr}"
    return done.stdout


def commit_working_tree(repository: Path) -> None:
    """Creates a Git repository with one commit, which holds the working tree including uncommitted changes."""
    repository.mkdir()
    git = ("git", f"--git-dir={repository / '.git'}", "-c", "user.name=Test", "-c", "user.email=test@example.org")
    run("git", "init", "--quiet", cwd=repository)
    run(*git, f"--work-tree={ROOT}", "add", "--all", cwd=ROOT)
    run(*git, "-c", "commit.gpgsign=false", "commit", "--quiet", "--no-verify", "--message", "Snapshot", cwd=repository)
    run(*git, "reset", "--quiet", "--hard", cwd=repository)


def find_python(version: str) -> str | None:
    """Returns a working interpreter of this version. A pyenv shim can be on the PATH without working."""
    if version == f"{sys.version_info.major}.{sys.version_info.minor}":
        return sys.executable
    path = shutil.which(f"python{version}")
    return path if path and subprocess.run([path, "-c", "import ensurepip"], capture_output=True).returncode == 0 else None
