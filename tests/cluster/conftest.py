"""Cluster fixtures: a shared cluster that no test may break, and private clusters for tests that inject faults."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests import balancing
from tests.cluster.real_cluster import RealCluster


@pytest.fixture(scope="module")
def shared_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    """A three-broker cluster, shared by the tests of a module that inject no faults.

    Starting another costs less CPU time than letting this one idle in each worker until the end of the run.
    """
    cluster = RealCluster(tmp_path_factory.mktemp("shared"))
    try:
        cluster.up()
        yield cluster
    finally:
        cluster.close()


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[Callable[..., RealCluster]]:
    """A function that starts a cluster for this test alone: `own_cluster(node_count=3, settings={...})`."""
    made: list[RealCluster] = []

    def start(**options: object) -> RealCluster:
        cluster = RealCluster(tmp_path / f"cluster{len(made)}", **options)  # type: ignore[arg-type]
        made.append(cluster)
        cluster.up()
        return cluster

    yield start
    for cluster in made:
        cluster.close()


@pytest.fixture
def balancing_cluster(own_cluster: Callable[..., RealCluster], monkeypatch: pytest.MonkeyPatch) -> Callable[..., RealCluster]:
    """Like `own_cluster`, but with automatic leader balancing on."""
    monkeypatch.delenv(balancing.VARIABLE)
    return lambda settings=None: own_cluster(settings={balancing.KEY: "true", **(settings or {})})


@pytest.fixture
def fresh_name(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """A function that makes names for topics and groups that no other test uses."""
    return lambda stem: f"{stem}-{uuid.uuid4().hex[:8]}"
