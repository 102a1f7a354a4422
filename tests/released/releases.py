"""Runs the nodes of a test cluster with the code of a released version, which comes from the git history."""

from __future__ import annotations

import contextlib
import io
import subprocess
import sys
import tarfile
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.cluster.real_cluster import RealCluster

REPOSITORY = Path(__file__).parents[2]
RELEASES = {"0.1.0": "dea369a", "0.2.0": "9f1aef9", "0.3.0": "cf6fc08", "0.4.0": "99e4e3bd", "0.5.0": "82f3e50b", "0.6.0": "795a89c4"}
"""The commit of each release."""


def checkout(release: str, target: Path) -> Path:
    """Extracts the source code of a release into `target`. Skips the test if the clone does not have its commit."""
    commit = RELEASES[release]
    done = subprocess.run(
        ["git", "archive", commit, "raftkafka", "cluster", "jepsen_like"], cwd=REPOSITORY, capture_output=True, check=False
    )
    if done.returncode:
        pytest.skip(f"this clone does not have commit {commit}: {done.stderr.decode().strip()}")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as tar:
        tar.extractall(target, filter="data")
    return target


@contextlib.contextmanager
def running_from(source: Path, cluster: RealCluster, *, program: Sequence[str] = ("-m", "raftkafka.cli.main")) -> Iterator[None]:
    """Runs the nodes that start in this block with the code in `source`. A node that restarts afterwards runs this checkout."""
    in_source = ["sh", "-c", 'cd "$0" && exec "$@"', str(source)]
    cluster.nodes.foreign_command = lambda path: [*in_source, sys.executable, *program, "broker", str(path)]
    try:
        yield
    finally:
        cluster.nodes.foreign_command = None


def unpacked(archive: Path, home: Path) -> RealCluster:
    """Returns the cluster that an archive holds, with its files in `home`."""
    with tarfile.open(archive) as tar:
        tar.extractall(home, filter="data")
    (home / "released").rename(home / "test")
    for properties in (home / "test").glob("node*/server.properties"):
        properties.write_text(properties.read_text().replace("@HOME@/released", str(home / "test")))
    return RealCluster.of_folder(home)
