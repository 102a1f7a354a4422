"""The Dockerfile and compose.yaml, tested without a Docker engine: the image is built and run in a temporary folder."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import attrs
import pytest
import yaml

from raftkafka.broker.config.loader import load_config
from raftkafka.cluster.waiting import wait_until
from tests.installation.network import WAIT_S, Client, Network
from tests.installation.sources import ROOT, clean_environment, run

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

SERVICES = yaml.safe_load((ROOT / "compose.yaml").read_text())["services"]
IMAGE_PATHS = re.compile(r"/opt/kafka|/usr/src/raftkafka|/var/lib/kafka|/mnt/shared")


@attrs.define(eq=False)
class Image:
    """The result of the Dockerfile, with its paths moved below `root`."""

    root: Path
    environment: dict[str, str] = attrs.field(factory=dict)
    command: list[str] = attrs.field(factory=list)

    def relocate(self, text: str) -> str:
        return IMAGE_PATHS.sub(lambda found: f"{self.root}{found[0]}", text)


@pytest.fixture(scope="module")
def image(repository: Path, tmp_path_factory: pytest.TempPathFactory) -> Image:
    """Runs the instructions of both stages in one folder. This test's Python stands in for the base image."""
    built = Image(tmp_path_factory.mktemp("image"))
    context = {line[1:] for line in (repository / ".dockerignore").read_text().splitlines() if line.startswith("!")}
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    for line in built.relocate((repository / "Dockerfile").read_text()).replace("\\\n", "").splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "COPY" and not rest.startswith("--from"):
            *sources, target = (word for word in rest.split() if not word.startswith("--"))
            assert context.issuperset(sources), ".dockerignore hides a source"
            Path(target).mkdir(parents=True, exist_ok=True)
            for source in (repository / name for name in sources):
                if source.is_dir():
                    shutil.copytree(source, target, dirs_exist_ok=True)
                else:
                    shutil.copy(source, target)
        elif instruction == "RUN" and rest.startswith("python "):  # The other RUN instruction creates a user account.
            run("sh", "-c", rest, cwd=built.root, env={"PATH": path})
        elif instruction == "ENV":
            name, _, value = rest.partition("=")
            built.environment[name] = value.replace("$PATH", os.environ["PATH"])
        elif instruction == "CMD":
            built.command = json.loads(rest)
    shutil.rmtree(built.relocate("/usr/src/raftkafka"))  # The second stage does not have the sources.
    for file in Path(built.relocate("/opt/kafka/docker")).iterdir():
        file.write_text(built.relocate(file.read_text()))
    return built


@contextlib.contextmanager
def container(image: Image, variables: Mapping[str, str], *, port: int, arguments: tuple[str, ...] = ()) -> Iterator[Callable[..., str]]:
    """Runs the image's command until the block ends, and yields a function that runs kafka-topics.sh against it."""
    environment = clean_environment() | image.environment | dict(variables)
    command = ["kafka-topics.sh", "--bootstrap-server", f"127.0.0.1:{port}"]

    def is_ready() -> bool | None:
        assert process.poll() is None
        return subprocess.run([*command, "--list"], env=environment, capture_output=True).returncode == 0 or None

    with subprocess.Popen([*image.command, *arguments], cwd=image.root, env=environment) as process:
        try:
            wait_until(is_ready, timeout_s=WAIT_S, what="the broker")
            yield lambda *options: run(*command, *options, cwd=image.root, env=image.environment)
            process.terminate()
            assert process.wait(WAIT_S) == 0, "SIGTERM must reach the broker"
        finally:
            process.kill()


def test_variables_override_the_single_node_defaults_and_data_survives_a_restart(
    image: Image, free_ports: Callable[[int], list[int]]
) -> None:
    port, controller_port = free_ports(2)
    variables = {
        "KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
        "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://127.0.0.1:{port}",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@127.0.0.1:{controller_port}",
        "KAFKA_NUM_PARTITIONS": "5",
    }
    with container(image, variables, port=port) as topics:
        topics("--create", "--topic", "orders")
    with container(image, variables, port=port) as topics:
        assert "PartitionCount: 5" in topics("--describe", "--topic", "orders")
    assert Path(image.relocate("/var/lib/kafka/data/meta.properties")).exists()


def test_a_mounted_file_the_cluster_id_and_format_arguments_are_used(
    image: Image, free_ports: Callable[[int], list[int]], tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    port, controller_port = free_ports(2)
    mounted = Path(image.relocate("/mnt/shared/config/server.properties"))
    mounted.parent.mkdir(parents=True)
    request.addfinalizer(mounted.unlink)
    mounted.write_text(
        f"node.id=7\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nlog.dirs={tmp_path}\n"
        f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\n"
        f"controller.quorum.bootstrap.servers=127.0.0.1:{controller_port}\n"
    )
    with container(image, {"CLUSTER_ID": "bW91bnRlZC1maWxlLWlkIQ"}, port=port, arguments=("--standalone",)):
        assert {"cluster.id=bW91bnRlZC1maWxlLWlkIQ", "node.id=7"} <= set((tmp_path / "meta.properties").read_text().splitlines())


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_advertises_its_published_port_and_keeps_its_data_in_a_volume(name: str) -> None:
    service = SERVICES[name]
    config = load_config(ROOT / "docker" / "cluster-node.properties", environ=service["environment"])
    (published,) = service["ports"]
    address, _, container_port = published.rpartition(":")
    assert address.startswith("127.0.0.1:")
    (listener,) = (each.name for each in config.listeners if each.port == int(container_port))
    assert f"{listener}://{address}" in config.static["advertised.listeners"].split(",")
    assert service["volumes"] == [f"{name}:{directory}" for directory in config.log_dirs]


def test_the_services_form_a_cluster_and_find_a_container_that_returns_with_another_address(
    image: Image, network: Network, tmp_path: Path
) -> None:
    def start(name: str) -> subprocess.Popen[bytes]:
        volume = {"KAFKA_LOG_DIRS": str(tmp_path / name / "data")}
        return network.start(name, image.command, image.environment | SERVICES[name]["environment"] | volume)

    processes = {}
    for number, name in enumerate(SERVICES, start=1):  # As with Docker, a name does not resolve before its container exists.
        network.add_host(name, f"10.0.0.{number}")
        processes[name] = start(name)
    client = Client(network, "kafka-1:19092")
    client.create_topic()
    client.produce("before")
    run(*network.on("kafka-1", *SERVICES["kafka-1"]["healthcheck"]["test"][1:]), cwd=tmp_path, env=image.environment)

    processes["kafka-2"].terminate()
    assert processes["kafka-2"].wait(WAIT_S) == 0
    client.wait_for_isr({1, 3})
    client.produce("during")
    network.set_address("kafka-2", "10.0.0.22")
    start("kafka-2")
    client.wait_for_isr({1, 2, 3})
    assert client.consume(2) == ["before", "during"]


@pytest.mark.skipif(shutil.which("docker-compose") is None, reason="docker-compose is not installed")
def test_compose_accepts_the_file() -> None:
    assert sorted(run("docker-compose", "config", "--services", cwd=ROOT).split()) == ["kafka-1", "kafka-2", "kafka-3"]
