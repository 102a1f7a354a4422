"""The installed package, used from a directory outside the repository whose name has spaces and accents."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.ports import free_first_port

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]

ROOT = Path(__file__).parents[2]
OTHERS_NAMES = ("queue", "cluster", "configs", "trio", "types")
"""Modules in the user's directory that must not shadow the ones that the program imports."""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Builds the wheel from the source distribution, so that files missing there are noticed. A copy keeps the repository clean."""
    directory = tmp_path_factory.mktemp("wheel")
    everywhere = shutil.ignore_patterns(".*", "__pycache__", "*.egg-info")

    def ignored(folder: str, names: list[str]) -> set[str]:
        return everywhere(folder, names) | ({"build", "bin", "reports"} if Path(folder) == ROOT else set())

    shutil.copytree(ROOT, directory / "source", symlinks=True, ignore=ignored)
    build = "from hatchling.build import build_sdist; build_sdist('..')"
    subprocess.run([sys.executable, "-c", build], cwd=directory / "source", check=True, capture_output=True)
    (sources,) = directory.glob("*.tar.gz")
    subprocess.run([sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", str(directory), str(sources)], check=True)
    (built,) = directory.glob("*.whl")
    return built


@pytest.fixture(scope="module")
def site(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder of installed packages with the wheel in it."""
    directory = tmp_path_factory.mktemp("site")
    with zipfile.ZipFile(wheel) as contents:
        contents.extractall(directory)
    return directory


def test_wheel_has_no_generic_top_level_names(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as contents:
        names = {name.partition("/")[0] for name in contents.namelist()}
    assert {name for name in names if not name.endswith(".dist-info")} == {"raftkafka", "jepsen_like"}


def test_nothing_is_missing(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as contents:
        installed = set(contents.namelist())
    expected = {
        prefix + path.relative_to(ROOT).as_posix()
        for folder, prefix in {"raftkafka": "", "jepsen_like": "", "cluster": "raftkafka/", "configs": "raftkafka/"}.items()
        for path in (ROOT / folder).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }
    # A build or a chaos run may have left files in an example, so its folder is not compared as a whole.
    examples = {name for name in installed if name.startswith("raftkafka/examples/")}
    assert {name for name in installed - examples if ".dist-info/" not in name} == expected - {"raftkafka/cluster.py"}
    assert {f"raftkafka/{path.relative_to(ROOT).as_posix()}" for path in ROOT.glob("examples/*/chaos.toml")} <= examples
    assert [name for name in examples if {"target", "reports", ".venv"} & set(name.split("/"))] == []


def test_pytest_does_not_rewrite_the_installed_modules(site: Path, tmp_path: Path) -> None:
    """Otherwise pytest would rewrite the assertions of hundreds of modules before the first broker starts."""
    (tmp_path / "test_import.py").write_text(
        "from raftkafka.broker import node\n\n\ndef test_import():\n    assert [type(node.__loader__).__name__] == ['SourceFileLoader']\n"
    )
    command = [sys.executable, "-P", "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    done = subprocess.run(command, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(site)}, capture_output=True, text=True, timeout=120)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_everything_works_from_the_wheel_in_any_folder(site: Path, tmp_path: Path) -> None:
    folder = tmp_path / "déjà vu"
    folder.mkdir()
    for name in OTHERS_NAMES:
        (folder / f"{name}.py").write_text(f"raise SystemExit('{name}.py of the folder was imported')\n")
    unrelated = {name: value for name, value in os.environ.items() if name != "RAFTKAFKA_HOME"}

    def logs() -> str:
        """Returns the end of each node's log, which `cluster clean` is about to delete."""
        return "".join(f"\n{path}:\n{path.read_text()[-2000:]}" for path in sorted(folder.glob(".raftkafka/*/node*/broker.log")))

    def run(*arguments: str, module: str = "raftkafka.cli.main") -> str:
        command = [sys.executable, "-P", "-m", module, *arguments]
        done = subprocess.run(command, cwd=folder, env=unrelated | {"PYTHONPATH": str(site)}, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}{logs()}"
        return done.stdout

    port = free_first_port(3)
    try:
        output = run("cluster", "up", "--port", str(port), "--no-console")
        assert "make " not in output, "there is no Makefile here"
        run("topics", "--bootstrap-server", f"localhost:{port}", "--create", "--topic", "orders", "--partitions", "2")
        assert json.loads(run("cluster", "status", "--json"))["well"]
        assert str(folder) in run("cluster", "list")
        run("chaos", "--name", "dev", "--time", "3", "--faults", "kill")
        (history,) = folder.glob("reports/chaos/*/history.jsonl")
        assert history.exists()
    finally:
        run("cluster", "clean")
    assert "passed" in run("sim", "--seed", "7", "--profile", "quorum", "--history", "a history.jsonl")
    run("check", "a history.jsonl")
    run("check", "a history.jsonl", module="jepsen_like")
    assert "raftkafka sim --plan" in run("rules", "acks-all-waits-for-the-high-watermark")
    assert not (folder / ".raftkafka").exists()
