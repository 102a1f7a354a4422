"""Ends the plugin's clusters after each module. Idle, they would record their traces for the rest of the suite, in every worker.

`test_plugin.py` tests the plugin's own fixtures, which last for a session.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import pytest

from raftkafka.testing import Cluster
from raftkafka.testing.plugin import _shared_cluster


@pytest.fixture(scope="module")
def kafka_cluster(request: pytest.FixtureRequest, kafka_nodes: int, kafka_settings: Mapping[str, str]) -> Iterator[Cluster]:
    with _shared_cluster(request, nodes=kafka_nodes, settings=kafka_settings, secure=False) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def secure_kafka_cluster(request: pytest.FixtureRequest, kafka_nodes: int, kafka_settings: Mapping[str, str]) -> Iterator[Cluster]:
    with _shared_cluster(request, nodes=kafka_nodes, settings=kafka_settings, secure=True) as cluster:
        yield cluster
