"""Each way of installing works outside the checkout, without a compiler, and starts a cluster.

By default two combinations run. `make test-install` sets INSTALL_MATRIX=full, which runs each method with each Python on the PATH.
"""

from __future__ import annotations

import base64
import json
import os
import re
import sys
import urllib.request
import zipfile
from pathlib import Path

import pytest

from tests.installation.sources import SUPPORTED_PYTHONS, TIMEOUT_S, find_python, run
from tests.ports import free_first_port

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

IS_FULL_MATRIX = os.environ.get("INSTALL_MATRIX") == "full"
CASES = [("git", "3.11", "lowest"), ("zip", "3.15", "locked")]
if IS_FULL_MATRIX:
    CASES += [(method, python, "latest") for python in SUPPORTED_PYTHONS for method in ("wheel", "sdist", "git", "zip")]

LOWEST_PYTEST = "pytest==8.0.0"
IMPORT_EVERYTHING = """
import importlib, pkgutil, sys, raftkafka, jepsen_like
assert raftkafka.__file__.startswith(sys.prefix), raftkafka.__file__
codecs = (".schema_decoders", ".avro_codec", ".protobuf_codec", ".protobuf_files")
for package in (raftkafka, jepsen_like):
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        # sim-coverage needs the dev dependencies, and the schema codecs need the extra schema-registry.
        if not module.name.endswith(("__main__", *codecs)) and "coverage" not in module.name:
            importlib.import_module(module.name)
"""


def package(method: str, repository: Path, directory: Path) -> str | Path:
    """Returns the argument for `pip install`."""
    if method == "git":
        return f"git+{repository.as_uri()}"
    if method == "zip":
        run("git", "archive", "--prefix=raftkafka-main/", "--output", directory / "main.zip", "HEAD", cwd=repository)
        return directory / "main.zip"
    run(sys.executable, "-m", "hatchling", "build", "--target", method, "--directory", directory / "dist", cwd=repository)
    (built,) = (directory / "dist").iterdir()
    return built


@pytest.mark.parametrize(("method", "python", "versions"), CASES)
def test_pip_installs_a_working_program(method: str, python: str, versions: str, repository: Path, tmp_path: Path) -> None:
    interpreter = find_python(python)
    if interpreter is None:
        pytest.skip(f"python{python} is not on the PATH")
    constraints = {
        "lowest": run(sys.executable, "scripts/lowest_versions.py", cwd=repository) + LOWEST_PYTEST,
        "locked": (repository / "requirements.lock").read_text(),
        "latest": "",
    }
    (tmp_path / "constraints.txt").write_text(constraints[versions])
    run(interpreter, "-m", "venv", "venv", cwd=tmp_path)
    scripts = tmp_path / "venv" / "bin"
    options = ("--no-compile", "--only-binary", ":all:", "--constraint", "constraints.txt")
    run(scripts / "python", "-m", "pip", "install", *options, package(method, repository, tmp_path), "pytest", cwd=tmp_path)

    folder = tmp_path / "work"
    folder.mkdir()
    run(scripts / "python", "-c", IMPORT_EVERYTHING, cwd=folder)
    check_secured_cluster(scripts / "raftkafka", folder)
    assert "chaos.toml, service.py" in run(scripts / "raftkafka", "generate", "example", "billing", cwd=folder)
    (folder / "test_plugin.py").write_text("def test_topic(kafka):\n    assert kafka.topic('orders')\n")
    assert "1 passed" in run(scripts / "pytest", cwd=folder)


def check_secured_cluster(program: Path, folder: Path) -> None:
    """Uses TLS, compression, a pattern subscription and the console, which together call most of the dependencies."""
    port = free_first_port(3)
    admin = folder / ".raftkafka" / "dev" / "security" / "admin.properties"
    connection = ("--bootstrap-server", f"localhost:{port}", "--command-config", admin)
    try:
        run(program, "cluster", "up", "--port", str(port), "--secure", cwd=folder)
        run(program, "topics", *connection, "--create", "--topic", "orders", "--config", "compression.type=lz4", cwd=folder)
        run(program, "console-producer", *connection, "--topic", "orders", "--compression-codec", "zstd", cwd=folder, stdin="a" * 500)
        assert "LeaderId" in run(program, "metadata-quorum", *connection, "describe", "--status", cwd=folder)
        subscription = ("--include", "ord.*", "--command-property", "group.protocol=consumer", "--from-beginning")
        assert run(program, "console-consumer", *connection, *subscription, "--max-messages", "1", cwd=folder).strip() == "a" * 500

        console = json.loads((folder / ".raftkafka" / "dev" / "console.json").read_text())["address"].rstrip("/")
        (password,) = re.findall(r'password="([^"]+)"', admin.read_text())
        authorization = {"Authorization": f"Basic {base64.b64encode(f'admin:{password}'.encode()).decode()}"}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(f"{console}/api/session", headers=authorization), timeout=TIMEOUT_S) as response:
            assert json.load(response)
    finally:
        run(program, "cluster", "clean", cwd=folder)


@pytest.fixture
def checkout(repository: Path, tmp_path: Path) -> Path:
    """An unpacked zip of the repository. Like Windows Explorer, zipfile restores neither links nor execute permissions."""
    with zipfile.ZipFile(package("zip", repository, tmp_path)) as archive:
        archive.extractall(tmp_path)
    return tmp_path / "raftkafka-main"


def test_a_checkout_without_links_finds_its_top_level_folders(checkout: Path) -> None:
    code = "from raftkafka.base.data_files import CONFIGS; from raftkafka.cluster import nodes; print(CONFIGS); print(nodes.__file__)"
    assert run(sys.executable, "-c", code, cwd=checkout).splitlines() == [str(checkout / "configs"), str(checkout / "cluster" / "nodes.py")]


@pytest.mark.skipif(not IS_FULL_MATRIX, reason="only `make test-install` runs it")
def test_make_cluster_works_in_an_unpacked_zip(checkout: Path, tmp_path: Path) -> None:
    try:
        run("make", "cluster", f"PORT={free_first_port(1)}", "NODES=1", "CONSOLE=0", f"PYTHON={sys.executable}", cwd=checkout)
    finally:
        run("make", "cluster-clean", cwd=checkout)
    assert not (checkout / "raftkafka" / "cluster").exists()

    moved = checkout.rename(tmp_path / "another name")
    assert "quorum" in run(moved / ".venv" / "bin" / "raftkafka", "profiles", cwd=tmp_path)
