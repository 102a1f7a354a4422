"""Builds the checkout's image on the engine that `DOCKER_HOST` names, and removes what each test has created there."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator

import pytest

from tests.containers.engine import BUILD_TIMEOUT_S, Engine, unique_name
from tests.installation.sources import ROOT


@pytest.fixture(scope="session")
def image() -> Iterator[str]:
    """The image's name. Testcontainers for Python and Node.js reads its tag as the version of Confluent's image."""
    if os.environ.get("TEST_CONTAINERS") != "1":
        pytest.skip("needs a container engine; `make test-containers` runs it")
    name = f"{unique_name()}:8.0.0"
    docker = Engine("docker", name)
    # The classic builder accepts less than BuildKit does, which builds the same files in the test of compose.yaml.
    docker("build", "--quiet", "--force-rm", "--tag", name, ROOT, env={"DOCKER_BUILDKIT": "0"}, timeout_s=BUILD_TIMEOUT_S)
    yield name
    docker("rmi", "--no-prune", name)  # The layers remain as the builder's cache.


@pytest.fixture
def docker(image: str) -> Iterator[Engine]:
    engine = Engine("docker", image)
    yield engine
    engine.remove_containers()


@pytest.fixture
def podman(docker: Engine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Engine]:
    """Podman, with a copy of the image."""
    if shutil.which("podman") is None:
        pytest.skip("podman is not installed")
    engine = Engine("podman", docker.image)
    archive = tmp_path_factory.mktemp("podman") / "image.tar"
    docker("save", "--output", archive, docker.image, timeout_s=BUILD_TIMEOUT_S)
    engine("load", "--input", archive, timeout_s=BUILD_TIMEOUT_S)
    archive.unlink()
    yield engine
    engine.remove_containers()
    engine("rmi", engine.image)
