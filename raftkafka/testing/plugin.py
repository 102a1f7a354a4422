"""The pytest plugin: fixtures for a cluster that all tests share, with separate topics and groups for each test.

pytest loads this module in every run of an environment that has raftkafka installed, on any operating system. So it imports nothing else
from raftkafka, and has no per-test hooks, until a test uses a fixture.
"""

from __future__ import annotations

import contextlib
import itertools
import sys
from collections.abc import Iterator, Mapping, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pathlib import Path

    from raftkafka.testing import Cluster


class NoAssertionRewriting:
    """Finds raftkafka's modules before pytest's import hook does. That hook would rewrite all their assertions, which is slow.

    It must not inherit from `PathFinder`: `importlib.metadata` would then list every installed distribution twice.
    """

    @staticmethod
    def find_spec(fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None) -> ModuleSpec | None:
        return PathFinder.find_spec(fullname, path, target) if fullname.startswith("raftkafka.") else None


sys.meta_path.insert(0, NoAssertionRewriting())


class Kafka:
    """One test's view of the shared cluster, which the fixtures `kafka` and `secure_kafka` return.

    No other test uses its topic and group names. The attribute `cluster` is the shared `Cluster`, and `produce` and `read` are that
    cluster's methods.
    """

    def __init__(self, cluster: Cluster, numbers: Iterator[int]) -> None:
        self.cluster = cluster
        self.produce = cluster.produce
        self.read = cluster.read
        self._numbers = numbers

    @property
    def bootstrap_servers(self) -> str:
        """The value for a client's `bootstrap.servers`."""
        return self.cluster.bootstrap_servers

    @property
    def bootstrap(self) -> str:
        """The same as `bootstrap_servers`."""
        return self.cluster.bootstrap_servers

    def confluent_config(self, user: str | None = None) -> dict[str, Any]:
        """See `Cluster.confluent_config`."""
        return self.cluster.confluent_config(user)

    def kafka_python_config(self, user: str | None = None) -> dict[str, Any]:
        """See `Cluster.kafka_python_config`."""
        return self.cluster.kafka_python_config(user)

    def aiokafka_config(self, user: str | None = None) -> dict[str, Any]:
        """See `Cluster.aiokafka_config`."""
        return self.cluster.aiokafka_config(user)

    def properties_file(self, user: str | None = None) -> Path:
        """See `Cluster.properties_file`."""
        return self.cluster.properties_file(user)

    def topic(
        self,
        name: str = "topic",
        *,
        partitions: int = 1,
        replication_factor: int | None = None,
        replicas: int | None = None,
        config: Mapping[str, str] | None = None,
    ) -> str:
        """Creates a topic for this test, and returns its name, which is `name` with a unique number appended, such as `orders-3`.

        The other arguments are those of `Cluster.create_topic`.
        """
        name = f"{name}-{next(self._numbers)}"
        return self.cluster.create_topic(
            name, partitions=partitions, replication_factor=replication_factor, replicas=replicas, config=config
        )

    def group(self, name: str = "group") -> str:
        """Returns a name for a consumer group, or for a transactional id, that no other test has."""
        return f"{name}-{next(self._numbers)}"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("raftkafka").addoption(
        "--kafka-reports",
        metavar="DIR",
        help="The directory for the broker logs and the trace of a failed test (default: pytest's temporary directory).",
    )


@pytest.fixture(scope="session")
def kafka_nodes() -> int:
    """The number of brokers in the shared cluster. Override it in your conftest.py."""
    return 3


@pytest.fixture(scope="session")
def kafka_settings() -> Mapping[str, str]:
    """Extra `server.properties` entries for the shared cluster. Override it in your conftest.py."""
    return {}


@pytest.fixture(scope="session")
def kafka_cluster(request: pytest.FixtureRequest, kafka_nodes: int, kafka_settings: Mapping[str, str]) -> Iterator[Cluster]:
    """The cluster that all tests share. If a test injects faults, they are removed before the next test."""
    with _shared_cluster(request, nodes=kafka_nodes, settings=kafka_settings, secure=False) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def secure_kafka_cluster(request: pytest.FixtureRequest, kafka_nodes: int, kafka_settings: Mapping[str, str]) -> Iterator[Cluster]:
    """A second shared cluster, with TLS, SASL and ACLs."""
    with _shared_cluster(request, nodes=kafka_nodes, settings=kafka_settings, secure=True) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def _kafka_numbers() -> Iterator[int]:
    return itertools.count(1)


@pytest.fixture
def kafka(kafka_cluster: Cluster, _kafka_numbers: Iterator[int]) -> Kafka:
    """The shared cluster, with topics and groups for this test alone."""
    return Kafka(kafka_cluster, _kafka_numbers)


@pytest.fixture
def secure_kafka(secure_kafka_cluster: Cluster, _kafka_numbers: Iterator[int]) -> Kafka:
    """The shared secured cluster, with topics and groups for this test alone."""
    return Kafka(secure_kafka_cluster, _kafka_numbers)


@contextlib.contextmanager
def _shared_cluster(request: pytest.FixtureRequest, *, nodes: int, settings: Mapping[str, str], secure: bool) -> Iterator[Cluster]:
    from raftkafka.testing.cluster import Cluster
    from raftkafka.testing.plugin_hooks import installed_hooks

    with Cluster(nodes=nodes, settings=settings, secure=secure, record=True) as cluster, installed_hooks(request, cluster):
        yield cluster
