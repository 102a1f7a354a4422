"""Setup for all tests: deterministic Hypothesis profiles, the timeout, no leader balancing, free ports, and the markers that skip."""

from __future__ import annotations

import contextlib
import gc
import os
import shutil
import signal
from collections.abc import Callable, Iterator, Mapping

import pytest
from hypothesis import HealthCheck, settings

from raftkafka.cluster.apache_kafka import missing_reason
from raftkafka.operating_system import is_linux, raise_open_file_limit
from tests import balancing, workers
from tests.chromium import CHROMIUM
from tests.durations import Durations
from tests.early_failures import EarlyFailures
from tests.java import stored_output
from tests.java.tool_server import end_open_clients
from tests.open_clients import end_unused_clients, end_waiting_producers
from tests.ports import unused_ports
from tests.shared_fork_server import SharedForkServer
from tests.watchdog import Watchdog

# Tests talk only to servers on this machine, which a proxy cannot reach.
os.environ["no_proxy"] = ",".join(filter(None, ("127.0.0.1,localhost", os.environ.get("no_proxy") or os.environ.get("NO_PROXY"))))
os.environ[balancing.VARIABLE] = "false"

settings.register_profile(
    "default", derandomize=True, deadline=None, print_blob=True, suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large]
)
settings.register_profile("fast", settings.get_profile("default"), max_examples=10)
settings.register_profile("thorough", settings.get_profile("default"), derandomize=False, max_examples=2000)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "default"))
gc.set_threshold(50_000, 5, 50)  # with the default, garbage collection takes a seventh of the time of collecting the tests
raise_open_file_limit()  # some tests open more than the 256 descriptors that macOS allows by default


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    parser.addoption("--durations-name", default="pytest", metavar="NAME", help="save the tests' durations in build/durations/NAME.csv")
    parser.addoption("--apache-tools", choices=stored_output.MODES, default="stored", help="see tests/java/stored_output.py")
    if pluginmanager.has_plugin("xdist"):
        pluginmanager.register(workers)  # pytest-xdist counts its workers before `pytest_configure`.


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Watchdog(config))
    config.pluginmanager.register(Durations(config))
    config.pluginmanager.register(EarlyFailures(config))


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Marks the tests that need Java because of a fixture, or because stored output is not used."""
    is_live = config.getoption("apache_tools") != "stored"
    for item in items:
        if "apache_cluster" in getattr(item, "fixturenames", ()) or (is_live and item.get_closest_marker("stored_output")):
            item.add_marker(pytest.mark.java)


def pytest_collection_finish() -> None:
    """Otherwise every full garbage collection scans all test modules, which takes a tenth of the time of a simulation."""
    gc.freeze()


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("java") and (reason := missing_reason()):
        pytest.skip(reason)
    if item.get_closest_marker("browser") and CHROMIUM is None:
        pytest.skip("Chromium is not installed: `apt install chromium`")
    for program in ("go", "node"):
        if item.get_closest_marker(program) and shutil.which(program) is None:
            pytest.skip(f"{program} is not installed")
    marker = item.get_closest_marker("linux")
    if marker is not None and not is_linux():
        pytest.skip(f"needs Linux: {marker.args[0]}")


@pytest.fixture(scope="session", autouse=True)
def _isolated_cluster_registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Keeps the tests from changing the user's cluster registry, which `raftkafka cluster list` reads."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
        yield


@pytest.fixture(scope="session", autouse=True)
def _shared_fork_server(_isolated_cluster_registry: None) -> Iterator[None]:
    with contextlib.closing(SharedForkServer()) as server, pytest.MonkeyPatch.context() as patch:
        patch.setattr("raftkafka.cluster.nodes.fastest_launch", server.fastest_launch)
        yield


@pytest.fixture(scope="module", autouse=True)
def _no_clients_after_a_module() -> Iterator[None]:
    yield
    end_open_clients()
    end_waiting_producers()


@pytest.fixture(autouse=True)
def _no_clients_after_a_test(request: pytest.FixtureRequest) -> Iterator[None]:
    yield
    if request.node.get_closest_marker("cluster"):
        end_unused_clients()


@pytest.fixture(scope="session")
def kafka_settings() -> Mapping[str, str]:
    """The configs of the clusters of raftkafka's own pytest plugin."""
    return balancing.NO_BALANCING


@pytest.fixture
def free_ports() -> Callable[[int], list[int]]:
    """A function that returns a given number of distinct unused ports."""

    return unused_ports


@pytest.fixture(scope="session", autouse=True)
def _signals_reach_child_processes() -> None:
    """Replaces ignored signals with handlers, because a child process inherits an ignored signal but not a handler.

    A shell starts a background job with SIGINT and SIGQUIT ignored, and `nohup` ignores SIGHUP. This process still survives the last two.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in (signal.SIGHUP, signal.SIGQUIT):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


@pytest.fixture(autouse=True)
def _restored_sigterm() -> Iterator[None]:
    """A console consumer that runs in this process ends with SIGTERM ignored, which the processes of later tests would inherit."""
    before = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, before)
