"""`scripts/setup`, which `make` runs in a fresh clone: its choice of installer, and the wheel with which it avoids a build."""

import configparser
import email
import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def installed_by(wheel: Path) -> dict:
    with zipfile.ZipFile(wheel) as archive:
        files = {name.rpartition("/")[2]: archive.read(name).decode() for name in archive.namelist()}
    metadata = email.message_from_string(files["METADATA"])
    entry_points = configparser.ConfigParser()
    entry_points.read_string(files["entry_points.txt"])
    return {
        "release": (metadata["Name"], metadata["Version"], metadata["Requires-Python"]),
        "requirements": {Requirement(each) for each in metadata.get_all("Requires-Dist") if "extra ==" not in each},
        "entry points": {group: dict(names) for group, names in entry_points.items()},
        "paths": [text.split() for name, text in files.items() if name.endswith(".pth")],
    }


def test_the_editable_wheel_installs_what_the_build_backend_would(tmp_path):
    ours, backend = tmp_path / "ours", tmp_path / "backend"
    ours.mkdir()
    subprocess.run([sys.executable, "scripts/editable_wheel.py", ours], cwd=ROOT, check=True)
    build = "import sys, hatchling.build; hatchling.build.build_editable(sys.argv[1])"
    subprocess.run([sys.executable, "-c", build, backend], cwd=ROOT, check=True)
    assert installed_by(*ours.iterdir()) == installed_by(*backend.iterdir())


@pytest.mark.parametrize(
    ("uv_exit_code", "variables", "expected"),
    [(0, {}, ["uv"]), (1, {}, ["uv", "pip", "pip"]), (0, {"RAFTKAFKA_INSTALLER": "pip"}, ["pip", "pip"])],
)
def test_uv_is_preferred_and_pip_is_the_fallback(tmp_path, uv_exit_code, variables, expected):
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    calls, fakes = tmp_path / "calls", tmp_path / "fakes"
    (fakes / "pip").mkdir(parents=True)
    (fakes / "pip/__init__.py").write_text("__version__ = '25.0'\n")
    (fakes / "pip/__main__.py").write_text(f"print('pip', file=open({str(calls)!r}, 'a'))\n")
    (fakes / "uv").write_text(f"#!/bin/sh\necho uv >> '{calls}'\nexit {uv_exit_code}\n")
    (fakes / "uv").chmod(0o755)
    environment = {"PATH": f"{fakes}{os.pathsep}{os.environ['PATH']}", "PYTHONPATH": str(fakes), "PYTHON": sys.executable, **variables}
    done = subprocess.run(["bash", "scripts/setup", "runtime"], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert calls.read_text().split() == expected
    # The fake installers install nothing, and the script must not mark such an environment as ready.
    assert done.returncode != 0 and not (tmp_path / ".venv/.runtime").exists()


def run_setup_with_fake_uv(checkout: Path, uv: str, **variables: str) -> subprocess.CompletedProcess[str]:
    shutil.copytree(ROOT / "scripts", checkout / "scripts")
    shutil.copy(ROOT / "pyproject.toml", checkout)
    (checkout / "uv").write_text(f"#!/bin/sh\n{uv}\n")
    (checkout / "uv").chmod(0o755)
    environment = {"PATH": f"{checkout}{os.pathsep}{os.environ['PATH']}", "PYTHON": sys.executable, **variables}
    command = ["bash", "scripts/setup", "runtime"]
    return subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, start_new_session=True)


def test_the_runtime_setup_creates_the_link_for_editors(tmp_path):
    for name in ("raftkafka", "cluster"):
        (tmp_path / name).mkdir()
    run_setup_with_fake_uv(tmp_path, "exit 0")
    assert (tmp_path / "raftkafka/cluster").samefile(tmp_path / "cluster")


def test_python_starts_in_the_c_locale_from_a_checkout_with_a_korean_name(tmp_path):
    checkout = tmp_path / "내 카프카"
    run_setup_with_fake_uv(checkout, 'for folder in .venv/lib/*/site-packages; do pwd > "$folder/_raftkafka.pth"; done', LC_ALL="C")
    check = "import os, sys; assert os.getcwd() in sys.path"
    subprocess.run([".venv/bin/python", "-P", "-c", check], cwd=checkout, env={"LC_ALL": "C"}, check=True)


def test_ctrl_c_during_the_installation_prints_no_traceback(tmp_path):
    # The fake installer makes the next Python process interrupt its process group, as Ctrl-C does.
    uv = 'for folder in .venv/lib/*/site-packages; do echo "import os, time; os.killpg(0, 2); time.sleep(1)" > "$folder/a.pth"; done'
    done = run_setup_with_fake_uv(tmp_path, uv)
    assert (done.returncode, "Traceback" in done.stderr, "Run the command again" in done.stderr) == (130, False, True), done.stderr
